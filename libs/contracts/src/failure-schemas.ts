const commonFields = {
  code: { type: 'string', description: 'Stable; branch on it' },
  component: { type: 'string' },
  retriable: { type: 'boolean', description: 'The same call may succeed later' },
  outcome: { enum: ['no', 'unknown'], description: 'unknown: the call may have taken effect' },
  field: { type: 'string', description: 'The field at fault, as it was spelt' },
  ack_ids: {
    type: 'array',
    items: { type: 'string' },
    description: 'With LEASE_EXPIRED: the messages that were refused. The call took effect for all others',
  },
  skipped: {
    type: 'object',
    additionalProperties: { type: 'integer' },
    description: 'With NO_MESSAGES: messages that were deleted before the consumer read them, by partition',
  },
}

/** What failures look like, by media type. The client asks for the second one with `Accept`. */
export const FAILURE_SCHEMAS = {
  Failure: {
    type: 'object',
    required: ['status', 'code', 'message', 'component', 'retriable', 'outcome'],
    properties: {
      status: { const: 'failure' },
      message: { type: 'string', description: 'For people; may change' },
      ...commonFields,
      leaderId: { type: 'integer', description: 'With NOT_LEADER: the broker that leads' },
    },
    additionalProperties: false,
  },
  Problem: {
    type: 'object',
    description: 'The same failure by RFC 9457, for clients that send Accept: application/problem+json',
    required: [
      'type',
      'title',
      'status',
      'detail',
      'instance',
      'code',
      'component',
      'retriable',
      'outcome',
      'summary',
    ],
    properties: {
      type: { type: 'string', format: 'uri-reference' },
      title: { type: 'string' },
      status: { type: 'integer', description: 'That of the answer' },
      detail: { type: 'string', description: 'For people; may change' },
      instance: { type: 'string', description: 'The path of the call' },
      summary: { type: 'string', description: 'What the code means' },
      ...commonFields,
    },
    additionalProperties: false,
  },
}

export const FAILURE_CONTENT = {
  'application/json': { schema: { $ref: '#/components/schemas/Failure' } },
  'application/problem+json': { schema: { $ref: '#/components/schemas/Problem' } },
}
