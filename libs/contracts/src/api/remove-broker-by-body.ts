import { defineOperation } from '../definition/operation.js'
import { validated } from '../definition/request.js'
import { mergedFields } from '../request-fields.js'
import { brokerIdField, forceField, removalOperation, type RemoveBrokerRequest } from './shared/broker.js'

export const removeBrokerByBody = defineOperation({
  path: '/broker/remove',
  ...removalOperation,
  summary: 'Remove a broker named in the body',
  description: 'Works like `DELETE /broker/{broker_id}`, but takes the broker id from the body or the query.',
  request: validated(
    {
      body: { broker_id: brokerIdField, force: forceField },
      input: ({ query, body }) => mergedFields(query, body),
    },
    ({ broker_id, force }): RemoveBrokerRequest => ({ brokerId: broker_id, force }),
  ),
  example: { body: { broker_id: 4 } },
})
