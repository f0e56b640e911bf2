import Type from 'typebox'
import { defineOperation } from '../definition/operation.js'
import { NO_FIELDS } from '../definition/request.js'
import {
  Count,
  DateTime,
  Flag,
  List,
  Nullable,
  Positive,
  Strict,
  Success,
  Text,
} from '../definition/response.js'
import { BrokerId, FlushStall } from './shared/broker.js'
import { ACTOR_STATUSES } from './shared/health.js'

const Broker = Strict({
  broker_id: BrokerId,
  host: Text('Host name or IP address of the broker.'),
  port: Positive('Port of the broker.'),
  rack: Text('The rack of the broker, which replica placement takes into account.'),
  kafka_listeners: List(
    Strict({
      name: Text('Name of the listener.'),
      host: Text('Advertised host name or IP address.'),
      port: Positive('Advertised port.'),
    }),
    'The addresses that the broker advertises to Kafka clients. Empty if it has no Kafka listener.',
  ),
  status: Type.Enum(ACTOR_STATUSES, { description: 'The result of the health check.' }),
  last_seen: DateTime('When the broker was last active.'),
  state: Text('`joining`, `active`, `maintenance`, `removing` or `evicted`.'),
  replicas: Count('Number of replicas that the broker holds.'),
  preferred: Count('Number of partitions for which the broker is the preferred leader.'),
  leads: Nullable(Count('Number of partitions that the broker leads.')),
  leads_metadata: Nullable(Flag('Whether the broker leads the cluster metadata.')),
  appended: Nullable(
    Count('Total number of messages ever appended to the partitions that the broker leads.'),
  ),
  lag: Count('Replication lag: the number of committed log entries that the broker does not have yet.'),
  version: Nullable(Text('The version of Sluice that the broker runs.')),
  disk: Nullable(
    Strict(
      { free_bytes: Count('Free space in bytes.'), total_bytes: Count('Capacity in bytes.') },
      {
        description:
          'The disk of the broker, or that of its database if it is monitored and has less free space.',
      },
    ),
  ),
  flush_stall: FlushStall,
})

export const listBrokers = defineOperation({
  method: 'GET',
  path: '/brokers',
  servedBy: 'write-manager',
  scopes: ['view'],
  retry: 'idempotent',
  tag: 'Brokers',
  summary: 'List brokers',
  description:
    'Returns the address, state and load of every broker. Fields that only the broker itself can report are `null` if it does not respond.',
  request: NO_FIELDS,
  response: Success({ brokers: List(Broker, 'The brokers of the cluster.') }),
})
