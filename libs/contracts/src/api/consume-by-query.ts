import { defineOperation } from '../definition/operation.js'
import { consumeFields, consumeOperation, parseConsume } from './shared/consume.js'
import { EXAMPLE_CONSUMER } from './shared/consumer.js'

export const consumeByQuery = defineOperation({
  method: 'GET',
  ...consumeOperation,
  summary: 'Consume messages with GET',
  description:
    'Works like `POST /consumer/consume`, but takes its fields as query parameters. A JSON body is accepted instead of the query.',
  request: { query: consumeFields, parse: parseConsume },
  example: { query: EXAMPLE_CONSUMER },
})
