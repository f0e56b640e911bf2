import { required, withDefault } from '../definition/fields.js'
import { defineOperation } from '../definition/operation.js'
import { validated } from '../definition/request.js'
import { Success } from '../definition/response.js'
import { integer, matching } from '../definition/value-types.js'
import { BrokerId } from './shared/broker.js'

export interface AddBrokerRequest {
  readonly host: string
  readonly port: number
}

export const addBroker = defineOperation({
  method: 'POST',
  path: '/broker',
  servedBy: 'write-manager',
  scopes: ['admin:*'],
  retry: 'none',
  tag: 'Brokers',
  summary: 'Add a broker',
  description:
    'Adds a running broker process to the cluster. The cluster then automatically moves a share of the replicas and leaders to it.',
  request: validated(
    {
      body: {
        host: withDefault(
          matching(/^[A-Za-z0-9._:-]{1,253}$/, 'a host name or an IP address'),
          '127.0.0.1',
          'Host name or IP address of the broker process.',
        ),
        port: required(integer({ min: 1, max: 65_535 }), 'Port of the broker process.'),
      },
    },
    (address): AddBrokerRequest => address,
  ),
  response: Success({ broker_id: BrokerId }),
  example: { body: { host: '127.0.0.1', port: 7004 } },
  errors: ['BROKER_EXISTS', 'BROKER_REFUSED', 'BROKER_UNREACHABLE'],
})
