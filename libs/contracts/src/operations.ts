import type { Need } from './access/scopes.js'
import type { SCHEMAS } from './schemas.js'

interface Operation {
  readonly method: string
  readonly path: string
  readonly operation: keyof typeof SCHEMAS
  /** What a key must allow where there is access control: one of these. */
  readonly needs: readonly [Need, ...Need[]]
}

/** Where each operation is served, and to whom. */
export const OPERATIONS = [
  { method: 'POST', path: '/topics', operation: 'createTopic', needs: ['admin:{topic}'] },
  { method: 'GET', path: '/topics', operation: 'listTopics', needs: ['view'] },
  {
    method: 'GET',
    path: '/topics/{topic}',
    operation: 'getTopic',
    needs: ['view', 'publish:{topic}', 'consume:{topic}'],
  },
  { method: 'PATCH', path: '/topics/{topic}', operation: 'alterTopic', needs: ['admin:{topic}'] },
  { method: 'DELETE', path: '/topics/{topic}', operation: 'deleteTopic', needs: ['admin:{topic}'] },
  { method: 'POST', path: '/partition', operation: 'addPartition', needs: ['admin:{topic}'] },
  { method: 'POST', path: '/producer/register', operation: 'registerProducer', needs: ['publish:{topic}'] },
  {
    method: 'POST',
    path: '/producer/deregister',
    operation: 'deregisterProducer',
    needs: ['publish:{topic}'],
  },
  { method: 'POST', path: '/producer/produce', operation: 'produce', needs: ['publish:{topic}'] },
  { method: 'POST', path: '/consumer/register', operation: 'registerConsumer', needs: ['consume:{topic}'] },
  {
    method: 'POST',
    path: '/consumer/deregister',
    operation: 'deregisterConsumer',
    needs: ['consume:{topic}'],
  },
  { method: 'POST', path: '/consumer/pause', operation: 'pauseConsumer', needs: ['consume:{topic}'] },
  { method: 'POST', path: '/consumer/resume', operation: 'resumeConsumer', needs: ['consume:{topic}'] },
  { method: 'POST', path: '/consumer/consume', operation: 'consumeByBody', needs: ['consume:{topic}'] },
  { method: 'GET', path: '/consumer/consume', operation: 'consumeByQuery', needs: ['consume:{topic}'] },
  { method: 'GET', path: '/consumer/stream', operation: 'stream', needs: ['consume:{topic}'] },
  { method: 'POST', path: '/consumer/ack', operation: 'acknowledge', needs: ['consume:{topic}'] },
  {
    method: 'GET',
    path: '/topics/{topic}/partitions',
    operation: 'listPartitions',
    needs: ['view', 'publish:{topic}', 'consume:{topic}'],
  },
  {
    method: 'GET',
    path: '/topics/{topic}/messages',
    operation: 'browseMessages',
    needs: ['consume:{topic}'],
  },
  { method: 'POST', path: '/topics/{topic}/redrive', operation: 'redrive', needs: ['admin:{topic}'] },
  { method: 'POST', path: '/topics/{topic}/discard', operation: 'discard', needs: ['admin:{topic}'] },
  { method: 'POST', path: '/consumer/nack', operation: 'nack', needs: ['consume:{topic}'] },
  { method: 'POST', path: '/consumer/release', operation: 'release', needs: ['consume:{topic}'] },
  { method: 'POST', path: '/consumer/extend', operation: 'extend', needs: ['consume:{topic}'] },
  { method: 'POST', path: '/consumer/leave', operation: 'leave', needs: ['consume:{topic}'] },
  { method: 'POST', path: '/consumer/seek', operation: 'seek', needs: ['consume:{topic}'] },
  { method: 'GET', path: '/groups', operation: 'listGroups', needs: ['view'] },
  { method: 'GET', path: '/groups/{group}', operation: 'getGroup', needs: ['view'] },
  {
    method: 'PATCH',
    path: '/groups/{group}',
    operation: 'alterGroup',
    needs: ['consume:{topic}', 'admin:*'],
  },
  { method: 'GET', path: '/consumer/lag', operation: 'lag', needs: ['consume:{topic}', 'view'] },
  { method: 'GET', path: '/size', operation: 'size', needs: ['consume:{topic}', 'view'] },
  { method: 'POST', path: '/broker', operation: 'addBroker', needs: ['admin:*'] },
  { method: 'DELETE', path: '/broker/{broker_id}', operation: 'removeBroker', needs: ['admin:*'] },
  { method: 'DELETE', path: '/broker/remove', operation: 'removeBrokerByBody', needs: ['admin:*'] },
  {
    method: 'POST',
    path: '/broker/{broker_id}/maintenance',
    operation: 'setMaintenance',
    needs: ['admin:*'],
  },
  { method: 'POST', path: '/broker/{broker_id}/sql', operation: 'querySql', needs: ['admin:*'] },
  { method: 'POST', path: '/rebalance', operation: 'rebalance', needs: ['admin:*'] },
  { method: 'GET', path: '/rebalance', operation: 'getRebalance', needs: ['view'] },
  { method: 'DELETE', path: '/rebalance', operation: 'cancelRebalance', needs: ['admin:*'] },
  { method: 'GET', path: '/brokers', operation: 'listBrokers', needs: ['view'] },
  { method: 'GET', path: '/health-checks', operation: 'listHealthChecks', needs: ['view'] },
  { method: 'GET', path: '/audit-events', operation: 'listAuditEvents', needs: ['view'] },
  { method: 'GET', path: '/time', operation: 'time', needs: ['view'] },
  { method: 'GET', path: '/settings', operation: 'getSettings', needs: ['view'] },
  { method: 'PATCH', path: '/settings', operation: 'changeSettings', needs: ['admin:*'] },
  { method: 'POST', path: '/access-keys', operation: 'createAccessKey', needs: ['admin:*'] },
  { method: 'GET', path: '/access-keys', operation: 'listAccessKeys', needs: ['view'] },
  { method: 'DELETE', path: '/access-keys/{key_id}', operation: 'revokeAccessKey', needs: ['admin:*'] },
] as const satisfies readonly Operation[]
