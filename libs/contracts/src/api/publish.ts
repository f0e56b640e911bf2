import { defineOperation } from '../definition/operation.js'
import { parsePublishRequest } from '../parsers/produce-request.js'
import { invalidField, retryAdviceFor, shownName } from '../request-fields.js'
import {
  batchField,
  messageFields,
  PUBLISH_ERRORS,
  PublishResponse,
  requestFields,
} from './shared/publishing.js'
import { topicParams } from './shared/topic.js'

const { after: _after, ...request } = requestFields
const { message_id: _messageId, ...message } = messageFields

export const publish = defineOperation({
  method: 'POST',
  path: '/topics/{topic}/messages',
  servedBy: 'write-manager',
  scopes: ['publish:{topic}'],
  retry: 'deduplicated-publish',
  isCommonPath: true,
  transport: 'relay',
  tag: 'Producers',
  summary: 'Publish messages',
  description:
    'Publishes one message (`message` or `message_base64`) or a batch (`messages`), and responds when they are stored. It needs no registration, and creates the topic with one partition if it does not exist.',
  request: {
    params: topicParams,
    bodies: [{ fields: { ...request, ...message, messages: batchField(message) } }],
    parse({ params, query, body }) {
      const [name] = Object.keys(query ?? {})
      if (name !== undefined)
        throw invalidField(
          shownName(name),
          `is in the query, but this route reads only its JSON body${retryAdviceFor(name)}`,
        )
      return parsePublishRequest((params as { readonly topic?: string }).topic, body)
    },
  },
  response: PublishResponse,
  example: {
    params: { topic: 'orders' },
    body: { key: 'customer-7', message: 'one tea, please', headers: { source: 'shop' } },
  },
  errors: ['TOPIC_NOT_FOUND', ...PUBLISH_ERRORS, 'NOT_ENOUGH_BROKERS'],
})
