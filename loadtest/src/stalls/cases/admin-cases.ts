import { MetadataState } from '@sluice/metadata'
import { Failure, persistently, verified } from '../failure.js'
import type { Fields, OperationId } from '../http-client.js'
import type { Site } from '../site.js'
import type { StallCase } from '../stall-case.js'
import { ALONE, http, LARGE } from './http-case.js'
import { committedGroups, idleTransactionalIds, openTransactions, sharedTransactions } from './kafka-data.js'
import {
  accessKeys,
  backlog,
  type Data,
  empty,
  type Fixture,
  producers,
  range,
  shared,
  sharedGroups,
  sharedKeys,
  sharedProducers,
  STORED,
  TOPIC_BURST,
  topics,
  wide,
} from './topic-data.js'

/** A cluster with many partitions, producers, groups and access keys. */
export const populated = shared(async (site) => {
  for (const fixture of [sharedProducers, sharedGroups, sharedKeys]) await fixture(site)
  return wide(site)
})

/** Returns the id of a topic's first partition in a backup. */
export async function partitionIdOf({ http }: Site, topic: string): Promise<number> {
  const state = MetadataState.fromJSON((await http.send('getBackupMetadata')).metadata)
  return state.topics().find(({ name }) => name === topic)!.partitions[0]!.groupId
}

const partitionOf =
  (fixture: Fixture): Fixture =>
  async (site, requestCount) => {
    const data = await fixture(site, requestCount)
    return { ...data, ids: [String(await partitionIdOf(site, data.topic))] }
  }
const backupOf =
  (fields: Fields) =>
  (_index: number, { ids }: Data): Fields => ({ partition_id: ids[0], ...fields })

/** Schedules that one access key has created. */
const keySchedules: Fixture = async (site, requestCount) => {
  const data = await empty(site, requestCount)
  const { key, key_id } = await site.http.send('createAccessKey', {
    scopes: [`admin:${data.topic}`, `publish:${data.topic}`],
  })
  const client = site.cluster.newHttpClient(undefined, key)
  const schedule = { topic: data.topic, cron: '0 3 29 2 *', message: 'report' }
  await site.seed(Math.ceil(site.size / 50), (index) =>
    client.send('setSchedule', { ...schedule, schedule_id: `id-${index}` }),
  )
  await client.close()
  return { ...data, ids: [key_id] }
}

const deadProducers: Fixture = async (site, requestCount) => {
  const data = await producers(site, requestCount)
  const request = { type: 'producer', topic: data.topic, dry_run: true }
  await persistently(async () => verified((await site.http.send('deleteClients', request)).count, data.count))
  return data
}

const byQueue = (index: number, { topic }: Data): Fields => ({ topic, group: `${topic}-${index}` })
const byTransaction = (index: number, { ids }: Data): Fields => ({ transactional_id: ids[index] })

export const ADMIN_CASES: readonly StallCase[] = [
  http(
    'createTopic',
    empty,
    (_index, _, site) => ({ topic: site.newTopicName() }),
    'partitions',
    TOPIC_BURST,
  ),
  http(
    'createTopic: many partitions',
    empty,
    (_index, _, site) => ({ topic: site.newTopicName(), partitions: 64 }),
    'partitions',
    ALONE,
  ),
  http('addPartition', topics, (index, { ids }) => ({ topic: ids[index] }), 'partition', TOPIC_BURST),
  http('alterTopic', wide, (index) => ({ dedup_window_ms: 600_000 + index }), 'topic'),
  http('deleteTopic', topics, (index, { ids }) => ({ topic: ids[index] }), 'topic', TOPIC_BURST),
  http('getTopic', wide, {}, 'partitions'),
  http('listPartitions', wide, {}, 'partitions'),
  http('registerProducer', empty, (_, { topic }) => ({ topic }), 'producer_id'),
  http(
    'deregisterProducer',
    producers,
    (index, { topic, ids }) => ({ topic, producer_id: Number(ids[index]) }),
    'producer_id',
  ),
  http('deleteClients', deadProducers, (_, { topic }) => ({ type: 'producer', topic }), 'count', ALONE),
  http(
    'registerConsumer',
    empty,
    (index, { topic }) => ({ topic, group: `group-${index}`, ack: 'each', start: 'latest' }),
    'consumer_id',
  ),
  http(
    'alterGroup',
    sharedGroups,
    (index, { topic }) => ({ topic, group: `${topic}-${index}`, max_deliveries: 9 }),
    'topics',
  ),
  http(
    'createQueue',
    empty,
    (_index, _, site) => ({
      topic: site.newTopicName(),
      group: 'workers',
      retention_acked_ms: 3_600_000,
      dead_letter_retention_ms: 3_600_000,
    }),
    'topics',
    TOPIC_BURST,
  ),
  http('getQueueStatus', sharedGroups, byQueue, 'group'),
  http('pauseQueue', sharedGroups, byQueue, 'paused'),
  http('resumeQueue', sharedGroups, byQueue, 'paused=false'),
  http('getTopicGroup', sharedGroups, (index, { topic }) => ({ group: `${topic}-${index}` }), 'consumer_id'),
  http('getGroup', sharedGroups, (index, { topic }) => ({ group: `${topic}-${index}` }), 'topics'),
  http('listGroups', populated, {}, 'groups'),
  http('listGroupStats', populated, {}, 'groups'),
  http('listTopics', populated, {}, 'topics'),
  http('listTopicStats', populated, {}, 'topics'),
  http('listBrokers', populated, {}, 'brokers'),
  http('getOverview', populated, {}, 'verdict'),
  http('listHealthChecks', populated, {}, 'health_checks'),
  http('listAuditEvents', populated, {}, 'audit_events'),
  http('time', populated, {}, 'processes'),
  http('getSettings', populated, {}, 'dead_after_ms'),
  http(
    'changeSettings',
    populated,
    (index) => ({ dead_after_ms: { consumer: 3_600_000 + index } }),
    'dead_after_ms',
  ),
  http('getPermissions', populated, {}, 'permissions'),
  http('rebalance: dry run', populated, { dry_run: true }, 'dry_run'),
  http(
    'querySql',
    backlog,
    (_, { topic }) => ({
      broker_id: 1,
      query: `SELECT * FROM messages WHERE topic = '${topic}' LIMIT 1000`,
      rows_max: 1000,
    }),
    'rows',
  ),
  http('createAccessKey', populated, { scopes: range(20, (index) => `consume:orders-${index}.*`) }, 'key_id'),
  http('listAccessKeys', populated, {}, 'access_keys'),
  http('revokeAccessKey', accessKeys, (index, { ids }) => ({ key_id: ids[index] }), 'key_id'),
  http('listKeySchedules', keySchedules, (_, { ids }) => ({ key_id: ids[0] }), 'schedules'),
  http('getBackupMetadata', populated, {}, 'metadata', LARGE),
  http('getBackupMetadataChunk', populated, {}, 'data', LARGE),
  http('getBackupBatches', partitionOf(backlog), backupOf({}), 'data', LARGE),
  http(
    'getBackupState: leases',
    partitionOf(STORED.retrying),
    backupOf({ part: 'consumers', reads_outcomes: true }),
    'snapshot',
    LARGE,
  ),
  http(
    'getBackupState: dedup keys',
    partitionOf(backlog),
    backupOf({ part: 'producers', reads_outcomes: true }),
    'snapshot',
    LARGE,
  ),
  http(
    'getBackupOutcomes',
    partitionOf(STORED.completed),
    (_, { ids, count }) => ({ partition_id: ids[0], end: count }),
    'data',
    LARGE,
  ),
  http(
    'seekKafkaGroup',
    committedGroups,
    (index, { topic, ids }) => ({ topic, group: ids[index], to: 'earliest' }),
    'partitions',
  ),
  http('deleteKafkaGroup', committedGroups, (index, { ids }) => ({ group: ids[index] }), 'topics'),
  http('listTransactions', sharedTransactions, {}, 'transactions'),
  http('abortTransaction', openTransactions, byTransaction, 'partitions', { burstMax: 900 }),
  http('freeTransactionalId', idleTransactionalIds, byTransaction, 'transactional_id'),
  http('pauseCommits', sharedTransactions, { pause_id: 'backup', duration_ms: 2000 }, 'token'),
  http('resumeCommits', sharedTransactions, { pause_id: 'backup' }, 'token'),
]

/** A change of the cluster's members, with all data of the earlier cases in it. */
function change(
  id: OperationId,
  covers: readonly string[],
  prepare: (site: Site) => Promise<() => Promise<number>>,
): StallCase {
  return {
    name: id,
    covers: [id, ...covers],
    ...ALONE,
    isDisruptive: true,
    async prepare(site) {
      await populated(site)
      return { run: await prepare(site) }
    },
  }
}

async function untilBroker(site: Site, id: number, isDone: (broker?: Fields) => boolean): Promise<number> {
  return persistently(async () => {
    const { brokers } = await site.http.send('listBrokers')
    return verified(Number(isDone(brokers.find(({ broker_id }) => broker_id === id))))
  })
}

/** Adds a broker, waits for its first replicas, and returns its id. */
const addedBroker = shared(async (site) => {
  const { port } = await site.cluster.local.startExtraBroker()
  const { broker_id } = await site.http.send('addBroker', { host: '127.0.0.1', port })
  await untilBroker(site, broker_id, (broker) => Number(broker?.['replicas']) >= 8)
  return broker_id
})

export const MEMBERSHIP_CASES: readonly StallCase[] = [
  change('setMaintenance', ['preferred leaders'], (site) =>
    Promise.resolve(async () => {
      await site.http.send('setMaintenance', { broker_id: 2, enabled: true })
      await untilBroker(site, 2, (broker) => broker?.['leads'] === 0)
      await site.http.send('setMaintenance', { broker_id: 2, enabled: false })
      return untilBroker(site, 2, (broker) => broker?.['leads'] === broker?.['preferred'])
    }),
  ),
  change(
    'addBroker',
    [
      'cluster rebalancing',
      'metadata members',
      'replica moves',
      'reports of dropped replicas',
      'abandoned joins',
    ],
    (site) => Promise.resolve(async () => Math.sign(await addedBroker(site))),
  ),
  change('getRebalance', [], async (site) => {
    await addedBroker(site)
    return async () => verified((await site.http.send('getRebalance')).moves_total)
  }),
  change('cancelRebalance', [], async (site) => {
    await addedBroker(site)
    return async () => {
      const { moves_total } = await site.http.send('cancelRebalance')
      return persistently(async () => {
        const { state } = await site.http.send('getRebalance')
        if (state !== 'cancelled') throw new Failure('WRONG_RESULT', `the plan is ${state}`, true)
        return moves_total
      })
    }
  }),
  change('removeBroker', [], async (site) => {
    const broker_id = await addedBroker(site)
    return async () => {
      await site.http.send('removeBroker', { broker_id })
      return untilBroker(site, broker_id, (broker) => broker === undefined)
    }
  }),
]
