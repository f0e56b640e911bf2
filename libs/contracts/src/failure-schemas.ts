const message = { type: 'string', description: 'A human-readable explanation. Its wording can change.' }

const commonFields = {
  code: { type: 'string', description: 'The error code. It is stable, so programs should branch on it.' },
  component: {
    type: 'string',
    description: 'The kind of process that detected the error, such as `write-manager`.',
  },
  retriable: { type: 'boolean', description: 'Whether a retry of the same request can succeed.' },
  outcome: {
    enum: ['no', 'unknown'],
    description: '`no`: the request had no effect. `unknown`: the request may have taken effect.',
  },
  field: { type: 'string', description: 'The request field that caused the error, as the client spelt it.' },
  ack_ids: {
    type: 'array',
    items: { type: 'string' },
    description:
      'With `LEASE_EXPIRED`: the ack ids that were rejected. The request took effect for all other messages.',
  },
  cancelled: {
    type: 'array',
    items: { type: 'string' },
    description:
      'With `LEASE_EXPIRED` from an extension: those of `ack_ids` whose jobs are cancelled. Their leases were extended.',
  },
  skipped: {
    type: 'object',
    additionalProperties: { type: 'integer' },
    description:
      'With `NO_MESSAGES`: the number of messages that were deleted before the consumer received them, by partition.',
  },
  progress: {
    type: 'object',
    description:
      'From a bulk operation on jobs that may have changed some: the counts of the steps that the request has finished, and the `next` that resumes after them.',
  },
}

/** The two forms of an error response. A client selects `Problem` with its `Accept` header. */
export const FAILURE_SCHEMAS = {
  Failure: {
    type: 'object',
    required: ['status', 'code', 'message', 'component', 'retriable', 'outcome'],
    properties: {
      status: { const: 'failure', description: 'Distinguishes an error from a successful response.' },
      message,
      ...commonFields,
      leaderId: {
        type: 'integer',
        description: 'With `NOT_LEADER`: the id of the broker that is the leader.',
      },
    },
    additionalProperties: false,
  },
  Problem: {
    type: 'object',
    description:
      'The same error as RFC 9457 problem details, for clients that send `Accept: application/problem+json`.',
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
      status: { type: 'integer', description: 'The HTTP status of the response.' },
      detail: message,
      instance: { type: 'string', description: 'The path of the request.' },
      summary: { type: 'string', description: 'The general meaning of the error code.' },
      ...commonFields,
    },
    additionalProperties: false,
  },
}

export const FAILURE_CONTENT = {
  'application/json': { schema: { $ref: '#/components/schemas/Failure' } },
  'application/problem+json': { schema: { $ref: '#/components/schemas/Problem' } },
}
