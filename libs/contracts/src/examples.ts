import type { SCHEMAS } from './schemas.js'

/** An example of each call: what a body, a query or a part of a path may be. */
interface Example {
  readonly body?: Readonly<Record<string, unknown>>
  readonly query?: Readonly<Record<string, unknown>>
  readonly path?: Readonly<Record<string, unknown>>
}

const producer = { producer_id: 1, topic_name: 'orders' }
const consumer = { consumer_id: 1, topic_name: 'orders' }
const topic = { topic: 'orders' }
const ackIds = ['1.17.1.-AaPAYpDMLGSNRpWAAABrA']

export const EXAMPLES: Readonly<Record<keyof typeof SCHEMAS, Example>> = {
  createTopic: { body: { topic_name: 'orders', partitions: 3, retention_ms: 604_800_000 } },
  listTopics: {},
  getTopic: { path: topic },
  alterTopic: { path: topic, body: { retention_messages: 1_000_000 } },
  deleteTopic: { path: topic },
  addPartition: { body: { topic_name: 'orders' } },
  registerProducer: { body: { topic_name: 'orders' } },
  deregisterProducer: { body: producer },
  produce: {
    body: { ...producer, key: 'customer-7', message: 'one tea, please', headers: { source: 'shop' } },
  },
  registerConsumer: { body: { topic_name: 'orders', group: 'billing', ack: 'each' } },
  deregisterConsumer: { body: consumer },
  pauseConsumer: { body: consumer },
  resumeConsumer: { body: consumer },
  consumeByBody: { body: { ...consumer, max_messages: 100, wait_ms: 5000 } },
  consumeByQuery: { query: consumer },
  stream: { query: consumer },
  acknowledge: { body: { ...consumer, partition: 'orders.1', offset: 17 } },
  nack: { body: { ...consumer, ack_ids: ackIds, delay_ms: 5000, error: 'the printer is out of paper' } },
  release: { body: { ...consumer, ack_ids: ackIds } },
  extend: { body: { ...consumer, ack_ids: ackIds, lease_ms: 60_000 } },
  leave: { body: { ...consumer, member: 'worker-1' } },
  seek: { body: { ...consumer, to: '2026-02-28T09:30:00Z' } },
  listGroups: {},
  getGroup: { path: { group: 'billing' } },
  alterGroup: { path: { group: 'billing' }, body: { topic_name: 'orders', deliveries_max: 10 } },
  lag: { query: consumer },
  size: { query: consumer },
  listPartitions: { path: topic },
  browseMessages: { path: topic, query: { key: 'customer-7' } },
  discard: { path: { topic: 'orders.dead' }, body: { partition: 1, offset: 0 } },
  redrive: { path: { topic: 'orders.dead' }, body: { dry_run: true } },
  addBroker: { body: { host: '127.0.0.1', port: 7004 } },
  removeBroker: { path: { broker_id: 4 } },
  removeBrokerByBody: { body: { broker_id: 4 } },
  setMaintenance: { path: { broker_id: 2 }, body: { enabled: true } },
  querySql: { path: { broker_id: 1 }, body: { query: 'SELECT name FROM topics', rows_max: 10 } },
  rebalance: { query: { dry_run: true } },
  getRebalance: {},
  cancelRebalance: {},
  listBrokers: {},
  listHealthChecks: { query: { type: 'consumer', status: 'dead' } },
  listAuditEvents: { query: { subject: 'topic/orders', order: 'newest' } },
  time: {},
  getSettings: {},
  createAccessKey: {
    body: { name: 'web shop', scopes: ['publish:orders.*', 'consume:prices'], calls_per_second: 100 },
  },
  listAccessKeys: {},
  revokeAccessKey: { path: { key_id: 'k3y1d' } },
  changeSettings: { body: { dead_after_ms: { consumer: 120_000 } } },
}
