import type { API, OPERATIONS } from '@sluice/contracts'
import { fieldOf } from './option-sets.js'
import { type OptionKind, OPTIONS } from './options.js'

export type OperationId = keyof typeof API

interface Usage {
  /** The tables from which the request's options are drawn. */
  readonly options?: readonly OptionKind[]
  /** The fields that the command sets itself. */
  readonly sets?: readonly string[]
  /** The fields that are never sent, with the reason. */
  readonly omits?: Readonly<Record<string, string>>
}

const ADDRESS = ['topic_name', 'consumer_id', 'producer_id']
const ENCODINGS = {
  message_base64: 'Another encoding of `message`.',
  key_base64: 'Another encoding of `key`.',
}
const PUBLISH: Usage = {
  options: ['message'],
  sets: ['messages', 'message', 'key', 'headers'],
  omits: ENCODINGS,
}
const BULK_FIELDS = [
  'group',
  'all',
  'key',
  'filter',
  'dedup_key',
  'text',
  'search',
  'older_than_ms',
  'cutoff_at',
  'states',
  'limit',
  'dry_run',
  'after',
]
const PURPOSE = { topic_purpose: 'It is only a label.' }
const NO_JOBS = 'It changes no job.'
const KAFKA =
  'It concerns Kafka groups or open transactions, which have no jobs. The scenario `transactions` covers them.'
const QUEUES = 'The scenario `queues` covers it, through the queue handle and its workers.'
const REPLICAS = 'It moves replicas or leaders, which the scenario `chaos` covers.'
const BACKUP = 'The command `backUp` sends it through the code of `sluice backup`.'
const IDLE =
  'It deletes idle clients as `deregisterConsumer` does, and a jump in time makes all of them idle.'

/** How the test uses each operation whose method is not GET, or why it does not. */
export const USAGES: Readonly<Partial<Record<OperationId, Usage | string>>> = {
  createTopic: { options: ['topic'], omits: PURPOSE },
  alterTopic: {
    options: ['topic'],
    sets: ['force'],
    omits: { if_missing: 'It only drops settings from a change. The tests of the BullMQ backend cover it.' },
  },
  deleteTopic: {},
  addPartition: { sets: ['force'] },
  publish: PUBLISH,
  produce: { ...PUBLISH, omits: { ...ENCODINGS, after: 'The test has one publish in flight.' } },
  registerProducer: { omits: { ephemeral: NO_JOBS, original_id: NO_JOBS, ...PURPOSE } },
  deregisterProducer: {},
  deleteSource: {},
  cancelScheduled: {},
  setSchedule: {
    options: ['schedule'],
    sets: ['cron', 'message', 'headers'],
    omits: {
      ...ENCODINGS,
      ...PURPOSE,
      tombstone: 'A tick is a delayed message, and those are drawn with `tombstone`.',
    },
  },
  runSchedule: {},
  pauseSchedule: {},
  resumeSchedule: {},
  deleteSchedule: {},
  registerConsumer: { options: ['group', 'consumer'], sets: ['group'], omits: { other_topics: QUEUES } },
  consumeByBody: {
    options: ['consume'],
    sets: ['max_messages', 'member'],
    omits: { worker: 'It is only a label.' },
  },
  acknowledge: {
    sets: ['ack_ids', 'results', 'result_errors', 'may_wait', 'discard', 'partition', 'offset', 'log_epoch'],
  },
  nack: { options: ['nack'], sets: ['ack_ids', 'dead_letter'] },
  release: { options: ['release'], sets: ['ack_ids'] },
  extend: { sets: ['ack_ids', 'lease_ms', 'member', 'progress'] },
  leave: { sets: ['member'] },
  seek: { options: ['seek'], sets: ['to', 'partition', 'offset'] },
  pauseConsumer: {},
  resumeConsumer: { sets: ['keep_replacement', 'force'] },
  deregisterConsumer: {
    sets: ['discard_jobs', 'force'],
    omits: { inactive_ms: 'It only decides whether a deletion is rejected.' },
  },
  alterGroup: { options: ['group'], omits: { retention_acked_ms: QUEUES, dead_letter_retention_ms: QUEUES } },
  createQueue: QUEUES,
  pauseQueue: QUEUES,
  resumeQueue: QUEUES,
  getQueueStatus: NO_JOBS,
  watchJobs: { sets: ['group', 'jobs'], omits: { wait_ms: NO_JOBS } },
  cancelJob: { sets: ['group', 'for_all_groups', 'active', 'ready', 'delayed', 'force'] },
  promoteJob: { sets: ['group', 'for_all_groups'] },
  rescheduleJob: { sets: ['group', 'delay_ms', 'deliver_at', 'for_all_groups'] },
  retryJob: { sets: ['group', 'states'] },
  discardJob: { sets: ['group', 'states'] },
  cancelJobs: {
    options: ['cancelJobs'],
    sets: [...BULK_FIELDS, 'for_all_groups'],
  },
  retryJobs: { sets: BULK_FIELDS },
  discardJobs: { sets: [...BULK_FIELDS, 'keep', 'finished_by', 'order', 'return_jobs'] },
  promoteJobs: { sets: [...BULK_FIELDS, 'for_all_groups'] },
  redrive: { options: ['redrive'], sets: ['partition', 'offset'] },
  discard: { sets: ['partition', 'offset'] },
  changeSettings: {
    options: ['defaults'],
    sets: ['feature_level'],
    omits: {
      dead_after_ms: NO_JOBS,
      expire_after_ms: IDLE,
      rebuild_after_ms: REPLICAS,
      require_transact_scope: KAFKA,
    },
  },
  deleteClients: IDLE,
  takePermits: NO_JOBS,
  querySql: NO_JOBS,
  createAccessKey: NO_JOBS,
  revokeAccessKey: NO_JOBS,
  seekKafkaGroup: KAFKA,
  deleteKafkaGroup: KAFKA,
  abortTransaction: KAFKA,
  freeTransactionalId: KAFKA,
  addBroker: REPLICAS,
  removeBroker: REPLICAS,
  removeBrokerByBody: REPLICAS,
  setMaintenance: REPLICAS,
  rebalance: REPLICAS,
  cancelRebalance: REPLICAS,
  pauseCommits: BACKUP,
  resumeCommits: BACKUP,
}

/** Returns the operations and fields that the test neither uses nor has a reason to omit. */
export function uncoveredDeclarations(operations: typeof OPERATIONS): readonly string[] {
  return operations.flatMap(({ id, method, request: { query = {}, bodies = [] } }) => {
    const usage = USAGES[id as OperationId]
    if (method === 'GET' || typeof usage === 'string') return []
    if (usage === undefined) return [id]
    const { options = [], sets = [], omits = {} } = usage
    const drawn = options.flatMap((kind) => Object.keys(OPTIONS[kind]).map(fieldOf))
    const known = new Set([...ADDRESS, ...drawn, ...sets, ...Object.keys(omits)])
    return [query, ...bodies.map(({ fields }) => fields)]
      .flatMap((fields) => Object.entries(fields))
      .filter(([name, { aliases }]) => ![name, ...aliases].some((one) => known.has(one)))
      .map(([name]) => `${id}.${name}`)
  })
}
