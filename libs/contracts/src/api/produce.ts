import { defineOperation } from '../definition/operation.js'
import { rejectUnread } from '../definition/request.js'
import { JOB_OPTION_NAMES } from '../parsers/job-options.js'
import { EXAMPLE_PRODUCER, PRODUCER_ERRORS, producerFields } from './shared/producer.js'
import {
  batchField,
  messageFields,
  PUBLISH_ERRORS,
  PublishResponse,
  requestFields,
} from './shared/publishing.js'

const body = { ...producerFields, ...requestFields, ...messageFields, messages: batchField(messageFields) }

export const produce = defineOperation({
  method: 'POST',
  path: '/producer/produce',
  servedBy: 'write-manager',
  scopes: ['publish:{topic}'],
  retry: 'deduplicated-publish',
  isCommonPath: true,
  transport: 'relay',
  tag: 'Producers',
  summary: 'Publish messages as a registered producer',
  description:
    'Publishes one message (`message` or `message_base64`) or a batch (`messages`), and responds when they are stored.',
  // Publishing is a hot path. The write manager passes the body to the hand-written `parseProduceRequest`, with its size limit.
  request: {
    bodies: [{ fields: body }],
    parse: (parts) => rejectUnread(parts, parts.body, (name) => JOB_OPTION_NAMES.has(name)),
  },
  response: PublishResponse,
  example: {
    body: { ...EXAMPLE_PRODUCER, key: 'customer-7', message: 'one tea, please', headers: { source: 'shop' } },
  },
  errors: [...PRODUCER_ERRORS, ...PUBLISH_ERRORS, 'OUT_OF_ORDER'],
})
