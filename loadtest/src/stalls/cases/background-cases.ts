import { delay } from '@sluice/foundation'
import { END_TXN, INCREMENTAL_ALTER_CONFIGS, PRODUCE } from '@sluice/kafka-protocol'
import { persistently, verified } from '../failure.js'
import type { Site } from '../site.js'
import type { StallCase } from '../stall-case.js'
import { partitionIdOf, populated } from './admin-cases.js'
import { ALONE } from './http-case.js'
import { batchOf } from './kafka-cases.js'
import { openTransactions } from './kafka-data.js'
import {
  active,
  backlog,
  completed,
  consumed,
  type Data,
  deadLettered,
  empty,
  ERROR,
  expire,
  expired,
  filled,
  type Fixture,
  GROUP,
  job,
  offsetSum,
  overdue,
  queue,
  STORED,
} from './topic-data.js'

/** The interval of the cleanup tasks, whose results no request shows. */
const ROUND_MS = 5000

/** A case that gives background tasks work, and waits for their result. Its items are those of the data. */
function task<Seeded extends Data>(
  name: string,
  covers: readonly string[],
  fixture: Fixture<Seeded>,
  act: (site: Site, data: Seeded) => Promise<unknown>,
): StallCase {
  return {
    name: `background: ${name}`,
    covers,
    ...ALONE,
    async prepare(site) {
      const data = await fixture(site, 1)
      return { run: () => act(site, data).then(() => data.count) }
    },
  }
}

const until = (isDone: () => Promise<boolean>): Promise<number> =>
  persistently(async () => verified(Number(await isDone())))

async function rowCount({ http }: Site, table: string, topic: string): Promise<number> {
  const { rows } = await http.send('querySql', {
    broker_id: 1,
    query: `SELECT count(*) FROM ${table} WHERE topic = '${topic}'`,
  })
  return Number(rows[0]![0])
}

/** Waits until the first broker's database has all rows. */
const flushed =
  (fixture: Fixture, table = 'messages'): Fixture =>
  async (site, requestCount) => {
    const data = await fixture(site, requestCount)
    await until(async () => (await rowCount(site, table, data.topic)) >= data.count)
    return data
  }

const deep = async (site: Site, group = {}): Promise<Data> =>
  filled(site, await queue(site, {}, group), site.size * 4, (index) => job(site, index))

/** A backlog that exceeds a default limit. */
const inheriting: Fixture = async (site) => {
  await site.http.send('changeSettings', { default_retention: { retention_ms: 1000 } })
  const data = await queue(site).finally(() =>
    site.http.send('changeSettings', { default_retention: { retention_ms: null } }),
  )
  return filled(site, data, site.size * 4, (index) => job(site, index))
}

const grown: Fixture = async (site) => {
  const data = await queue(site)
  await site.http.send('alterTopic', { topic: data.topic, partitions: 8 })
  return filled(site, data, site.size * 4, () => ({ message: 'row' }))
}

async function retain(site: Site, { topic }: Data, settings: object): Promise<void> {
  await site.http.send('alterTopic', { topic, ...settings })
  await until(async () => (await offsetSum(site, topic, 'start')) > 0)
}

/** Kafka's batches have no idempotency keys, so compaction need not wait ten minutes for them. */
const rewritten: Fixture = async (site, requestCount) => {
  const data = await empty(site, requestCount)
  const [leader] = await site.kafka.leadersOf(data.topic)
  const count = Math.min(2 * site.size, 10_000)
  const topicData = [
    { name: data.topic, partitionData: [{ records: batchOf(count, 'row'.repeat(20), 0, count / 2) }] },
  ]
  await site.seed(4, () => site.kafka.send(leader!, PRODUCE, { acks: -1, timeoutMs: 10_000, topicData }))
  return { ...data, count: 4 * count }
}

/** Compares the replicas of a partition as the background tasks do, through the route of `sluice verify`. */
async function compare(site: Site, { topic }: Data): Promise<void> {
  const { partitions } = await site.http.send('listPartitions', { topic })
  const { partition, leader } = partitions[0]!
  const client = site.cluster.newHttpClient(
    site.cluster.local.processes().find(({ kind, id }) => kind === 'broker' && id === leader)!.port,
  )
  const verify = async (fields: object) =>
    (await (await client.request('POST', '/verify', { partition, ...fields })).json()) as {
      readonly to: number
      readonly end: number
      readonly next?: { readonly consumerId: number; readonly offset: number }
    }
  try {
    let range = await verify({ from: 0 })
    while (range.to < range.end) range = await verify({ from: range.to })
    verified(range.to)
    for (let next: typeof range.next = { consumerId: 0, offset: 0 }; next !== undefined;)
      ({ next } = await verify({ outcomes_of: next.consumerId, from: next.offset }))
  } finally {
    await client.close()
  }
}

/** These need no trigger: their work depends on the numbers of partitions, clients and connections, if on anything. */
const PERIODIC = [
  'registration',
  'broker heartbeat',
  'failure detector for forced recovery',
  'health of producers, consumers and brokers',
  'log truncation',
  'election watch',
  'idle leaders without a majority',
  'database watch',
  'disk watch',
  'slice rollover',
  'storage latency',
  'vitals of peers',
  'links to peers',
  'clock jumps',
  'clock check',
  'search for moved brokers',
  'access/guarded-streams',
  'broker-client/activity-reporter',
  'broker-client/share-rates',
  'broker/coordinators',
  'broker/overdue-transactions',
  'load-balancer/client-connections',
  'load-balancer/manager',
  'load-balancer/open-requests',
  'read-manager/web-socket-client',
  'rpc/connection',
  'service/certificates',
  'service/http-service',
  'service/process-metrics',
  'service/process-reports',
  'service/stall-watch',
  'write-manager/batch-accumulators',
]

export const BACKGROUND_CASES: readonly StallCase[] = [
  task('release of due messages', ['scheduled messages'], empty, async (site, data) => {
    const deliver_at = Date.now() + 1500
    await filled(site, data, site.size * 2, (index) => ({ ...job(site, index), deliver_at }))
    await until(async () => (await offsetSum(site, data.topic, 'end')) === site.size * 2)
  }),
  task(
    'dead letters of failed jobs',
    ['failures and their dead letters', 'read-manager/dead-letter-sweep'],
    active,
    async (site, data) => {
      await site.http.send('nack', { ...data.member, ack_ids: data.ackIds, dead_letter: true, ...ERROR })
      await deadLettered(site, data)
    },
  ),
  task('dead letters of expired jobs', [], (site) => overdue(site), expire),
  task(
    'key queues of a backlog',
    ['key queues'],
    (site) => deep(site, { order: 'fair' }),
    async (site, data) => {
      await consumed(site, data, undefined, 1)
      await until(async () => (await site.http.send('listKeys', { topic: data.topic })).keys.length > 0)
    },
  ),
  task(
    'a filter skips messages',
    ['filters'],
    (site) => queue(site, {}, { filter: { key: 'absent' } }),
    async (site, data) => {
      await filled(site, data, site.size * 4, (index) => job(site, index))
      await until(async () => (await site.http.send('lag', data.member)).lag === 0)
    },
  ),
  task(
    'retention',
    ['retention'],
    flushed((site) => deep(site)),
    (site, data) => retain(site, data, { retention_ms: 1000 }),
  ),
  task('inherited retention', ['inherited retention'], flushed(inheriting), async (site, data) => {
    await site.http.send('seek', { ...data.member, to: 'latest' })
    await until(async () => (await offsetSum(site, data.topic, 'start')) > 0)
  }),
  task('retention of finished messages', ['retention of finished messages'], completed, (site, data) =>
    retain(site, data, { retention_acked_ms: 1000 }),
  ),
  task('retention of expired jobs', ['retention of expired jobs'], expired, async (site, { topic }) => {
    await site.http.send('alterGroup', { topic, group: GROUP, expired_retention_ms: 1000 })
    await until(async () => (await offsetSum(site, `${topic}.dead`, 'start')) > 0)
  }),
  task(
    'retention of job outcomes',
    ['retention of job outcomes'],
    flushed(completed, 'finished_jobs'),
    async (site, { topic, count }) => {
      await site.http.send('alterGroup', { topic, group: GROUP, result_retention_ms: 1000 })
      await until(async () => (await rowCount(site, 'finished_jobs', topic)) < count)
    },
  ),
  task(
    'compaction',
    ['topic compaction and batch joining'],
    flushed(rewritten),
    async (site, { topic, count }) => {
      const configs = [
        { name: 'cleanup.policy', value: 'compact' },
        { name: 'max.compaction.lag.ms', value: '1' },
      ]
      await site.kafka.send(site.kafka.brokers[0]!, INCREMENTAL_ALTER_CONFIGS, {
        resources: [{ resourceType: 2, resourceName: topic, configs }],
      })
      await until(async () => (await rowCount(site, 'messages', topic)) <= count / 2)
    },
  ),
  task(
    'removal of aborted messages',
    ['removal of aborted messages'],
    openTransactions,
    async (site, { topic, count, brokers, identities }) => {
      const coordinators = await brokers()
      await site.seed(count, (index) =>
        site.kafka.send(coordinators[index]!, END_TXN, { ...identities[index], committed: false }),
      )
      await site.http.send('publish', { topic, message: 'last' })
      const state = { partition_id: await partitionIdOf(site, topic) }
      await until(async () => ((await site.http.send('getBackupBatches', state)).aborts_removed_to ?? 0) > 0)
    },
  ),
  task('a topic shrinks', ['closing partitions'], grown, async (site, { topic }) => {
    await site.http.send('alterTopic', { topic, partitions: 1 })
    await until(async () => (await site.http.send('getTopic', { topic })).partitions.length < 8)
  }),
  task(
    'a group is deleted',
    ['cleanup of deregistered consumers'],
    flushed(completed, 'finished_jobs'),
    async (site, { topic, member }) => {
      await site.http.send('deregisterConsumer', { ...member, force: true })
      await until(async () => (await rowCount(site, 'finished_jobs', topic)) === 0)
      await delay(ROUND_MS)
    },
  ),
  task(
    'a topic is deleted',
    [
      'cleanup of deleted partitions',
      'expiry of partition tombstones',
      'cleanup of obsolete schedule indexes',
    ],
    flushed(async (site) => {
      const data = await deep(site)
      await filled(site, data, site.size, (index) => ({ ...job(site, index), delay_ms: 3_600_000 }))
      return data
    }),
    async (site, { topic }) => {
      await site.http.send('deleteTopic', { topic })
      await until(async () => (await rowCount(site, 'messages', topic)) === 0)
      await delay(ROUND_MS)
    },
  ),
  task('comparison of a backlog', ['replica comparison'], backlog, compare),
  task('comparison of job outcomes', ['comparison of job outcomes'], STORED.completed, compare),
  task('periodic work', PERIODIC, populated, () => delay(ROUND_MS)),
]

export const RESTART_CASE: StallCase = {
  ...task(
    'a broker restarts',
    ['first metadata refresh', 'check of the stored metadata', 'broker/replica-set'],
    populated,
    (site) => site.cluster.restart([site.cluster.local.process('broker', 2)]),
  ),
  isDisruptive: true,
}
