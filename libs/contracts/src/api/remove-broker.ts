import { defineOperation } from '../definition/operation.js'
import { validated } from '../definition/request.js'
import { mergedFields } from '../request-fields.js'
import { brokerIdField, forceField, removalOperation, type RemoveBrokerRequest } from './shared/broker.js'

export const removeBroker = defineOperation({
  path: '/broker/{broker_id}',
  ...removalOperation,
  summary: 'Remove a broker',
  description:
    'Starts moving all replicas off a broker, and removes the broker afterwards. The response does not wait for that: `GET /brokers` shows the state `removing` until the broker is gone.',
  request: validated(
    {
      params: { broker_id: brokerIdField },
      query: { force: forceField },
      input: ({ body, query }) => mergedFields(body, query),
      tolerated: ['broker_id'],
    },
    ({ broker_id, force }): RemoveBrokerRequest => ({ brokerId: broker_id, force }),
  ),
  example: { params: { broker_id: 4 } },
})
