import { defineOperation } from '../definition/operation.js'
import { Success } from '../definition/response.js'
import { consumerLag } from './shared/consumer-lag.js'
import { CONSUMER_ERRORS, consumerInQuery, EXAMPLE_CONSUMER } from './shared/consumer.js'

export const size = defineOperation({
  method: 'GET',
  path: '/size',
  servedBy: 'read-manager',
  scopes: ['consume:{topic}', 'view'],
  retry: 'idempotent',
  tag: 'Consumers',
  summary: 'Get the backlog size',
  description:
    'Returns the total lag of a consumer as one number. A JSON body is accepted instead of the query.',
  request: consumerInQuery,
  response: Success({ size: consumerLag.lag }),
  example: { query: EXAMPLE_CONSUMER },
  errors: CONSUMER_ERRORS,
})
