import type { BrokerId as Id } from '@sluice/domain'
import { withDefault } from '../definition/fields.js'
import { defineOperation } from '../definition/operation.js'
import { validated } from '../definition/request.js'
import { Flag, Success } from '../definition/response.js'
import { BOOLEAN } from '../definition/value-types.js'
import { mergedFields } from '../request-fields.js'
import { BrokerId, brokerIdField } from './shared/broker.js'

export interface MaintenanceRequest {
  readonly brokerId: Id
  readonly enabled: boolean
}

export const setMaintenance = defineOperation({
  method: 'POST',
  path: '/broker/{broker_id}/maintenance',
  servedBy: 'write-manager',
  scopes: ['admin:*'],
  retry: 'none',
  tag: 'Brokers',
  summary: 'Set maintenance mode',
  description:
    'Turns maintenance mode on or off, for example around an upgrade. A broker in maintenance transfers its leaderships to other brokers, keeps its replicas, and receives no new replicas.',
  request: validated(
    {
      params: { broker_id: brokerIdField },
      body: { enabled: withDefault(BOOLEAN, true, '`false` ends maintenance mode.') },
      input: ({ body }) => mergedFields(body),
      tolerated: ['broker_id'],
    },
    ({ broker_id, enabled }): MaintenanceRequest => ({ brokerId: broker_id, enabled }),
  ),
  response: Success({
    broker_id: BrokerId,
    maintenance: Flag('Whether the broker is now in maintenance mode.'),
  }),
  example: { params: { broker_id: 2 }, body: { enabled: true } },
  errors: ['BROKER_NOT_FOUND'],
})
