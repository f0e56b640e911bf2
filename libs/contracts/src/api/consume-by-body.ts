import { defineOperation } from '../definition/operation.js'
import { consumeFields, consumeOperation, parseConsume } from './shared/consume.js'
import { EXAMPLE_CONSUMER } from './shared/consumer.js'

export const consumeByBody = defineOperation({
  method: 'POST',
  ...consumeOperation,
  summary: 'Consume messages',
  description:
    'Returns the next messages for a consumer. Successive requests rotate through the partitions of the topic.',
  request: { bodies: [{ fields: consumeFields }], parse: parseConsume },
  example: { body: { ...EXAMPLE_CONSUMER, max_messages: 100, wait_ms: 5000 } },
})
