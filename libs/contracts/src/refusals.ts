import type { ErrorCode } from '@sluice/domain'
import type { SCHEMAS } from './schemas.js'

const CONSUMER = ['TOPIC_NOT_FOUND', 'CONSUMER_NOT_FOUND', 'CONSUMER_TOPIC_MISMATCH'] as const
const PRODUCER = ['TOPIC_NOT_FOUND', 'PRODUCER_NOT_FOUND', 'PRODUCER_TOPIC_MISMATCH'] as const
const CONSUME = [...CONSUMER, 'NO_MESSAGES', 'OFFSET_OUT_OF_RANGE'] as const
const SETTLE = [...CONSUMER, 'PARTITION_NOT_FOUND', 'LEASE_EXPIRED'] as const
const GROW = ['TOPIC_NOT_FOUND', 'PARTITION_LIMIT', 'NOT_ENOUGH_BROKERS'] as const
const REMOVE = [
  'BROKER_NOT_FOUND',
  'LAST_BROKER',
  'BROKER_IN_USE',
  'PLAN_RUNNING',
  'NOT_ENOUGH_BROKERS',
] as const

/** Error codes that an operation has for reasons of its own. A code that stands nowhere here may come from any call. */
export const REFUSALS: Readonly<Partial<Record<keyof typeof SCHEMAS, readonly ErrorCode[]>>> = {
  createTopic: ['TOPIC_EXISTS', 'NOT_ENOUGH_BROKERS'],
  getTopic: ['TOPIC_NOT_FOUND'],
  alterTopic: GROW,
  deleteTopic: ['TOPIC_NOT_FOUND'],
  addPartition: GROW,
  registerProducer: ['NOT_ENOUGH_BROKERS'],
  deregisterProducer: PRODUCER,
  produce: [...PRODUCER, 'PARTITION_NOT_FOUND', 'PARTITION_CLOSED', 'MESSAGE_TOO_LARGE'],
  registerConsumer: ['TOPIC_NOT_FOUND', 'GROUP_MISMATCH'],
  deregisterConsumer: CONSUMER,
  pauseConsumer: CONSUMER,
  resumeConsumer: CONSUMER,
  consumeByBody: CONSUME,
  consumeByQuery: CONSUME,
  stream: [...CONSUMER, 'OFFSET_OUT_OF_RANGE'],
  acknowledge: [...SETTLE, 'OFFSET_OUT_OF_RANGE'],
  nack: SETTLE,
  release: SETTLE,
  extend: SETTLE,
  leave: CONSUMER,
  seek: [...CONSUMER, 'PARTITION_NOT_FOUND', 'OFFSET_OUT_OF_RANGE'],
  lag: CONSUMER,
  size: CONSUMER,
  getGroup: ['GROUP_NOT_FOUND'],
  alterGroup: ['GROUP_NOT_FOUND', 'GROUP_MISMATCH', 'CONSUMER_NOT_FOUND'],
  listPartitions: ['TOPIC_NOT_FOUND'],
  browseMessages: ['TOPIC_NOT_FOUND', 'PARTITION_NOT_FOUND', 'OFFSET_OUT_OF_RANGE'],
  redrive: ['TOPIC_NOT_FOUND', 'PARTITION_NOT_FOUND', 'OFFSET_OUT_OF_RANGE', 'CONSUMER_NOT_FOUND'],
  discard: ['TOPIC_NOT_FOUND', 'PARTITION_NOT_FOUND', 'OFFSET_OUT_OF_RANGE'],
  addBroker: ['BROKER_EXISTS', 'BROKER_REFUSED', 'BROKER_UNREACHABLE'],
  removeBroker: REMOVE,
  removeBrokerByBody: REMOVE,
  setMaintenance: ['BROKER_NOT_FOUND'],
  querySql: ['BROKER_NOT_FOUND', 'BROKER_UNREACHABLE', 'SQL_ROLE_MISSING'],
  rebalance: ['PLAN_RUNNING'],
  getRebalance: ['PLAN_NOT_FOUND'],
  cancelRebalance: ['PLAN_NOT_FOUND'],
  createAccessKey: ['ACCESS_CONTROL_OFF'],
  revokeAccessKey: ['ACCESS_KEY_NOT_FOUND', 'LAST_ACCESS_KEY'],
}
