import { afterAll, afterEach, beforeAll, expect, test } from '@jest/globals'
import { Connection } from '@platformatic/kafka'
import { findCoordinatorV4, metadataV12, offsetFetchV8 } from '@platformatic/kafka/apis'
import { eventually, until } from '@sluice/foundation/testing'
import { FAULT_SETTINGS } from '../../src/harness/fault-settings.js'
import { LocalCluster } from '../../src/index.js'
import { Kcat, type KcatRecord } from './faults-kcat.js'

const BROKER_IDS = [1, 2, 3, 4, 5]
const PARTITIONS = [0, 1, 2, 3]
/** Only a cluster that never recovers reaches this limit. */
const LIMIT_MS = 150_000
const TEST_LIMIT_MS = 600_000
const BURST = 30
/** The producer pauses when it is this many messages ahead of the group, so that a slow machine gets less load. */
const BACKLOG_MAX = 600
const GROUP_KEY_TYPE = 0

let cluster: LocalCluster
const running: Kcat[] = []
let pump: NodeJS.Timeout | undefined

beforeAll(async () => {
  cluster = await LocalCluster.start({ brokers: BROKER_IDS.length, env: FAULT_SETTINGS })
})
afterEach(async () => {
  clearInterval(pump)
  await Promise.all(running.splice(0).map((one) => one.stop('SIGKILL')))
})
afterAll(() => cluster.destroy())

function kcat(
  args: readonly string[],
  settings?: ConstructorParameters<typeof Kcat>[2],
  brokers = cluster.kafkaBrokers,
): Kcat {
  const started = new Kcat(brokers, args, settings)
  running.push(started)
  return started
}

/** Starts an idempotent producer of `key:value` lines. Its small batches keep several requests in flight. */
const producerOf = (topic: string, brokers?: string[]): Kcat =>
  kcat(
    ['-P', '-t', topic, '-K:'],
    { 'enable.idempotence': true, 'linger.ms': 0, 'batch.num.messages': 3, 'message.timeout.ms': 0 },
    brokers,
  )

const memberOf = (group: string, topic: string): Kcat =>
  kcat(['-G', group, topic], {
    'auto.offset.reset': 'earliest',
    'auto.commit.interval.ms': 100,
    'session.timeout.ms': 6000,
    'heartbeat.interval.ms': 500,
  })

const range = (from: number, to: number): number[] => Array.from({ length: to - from }, (_, i) => from + i)
const linesOf = (values: readonly number[]): string =>
  values.map((value) => `key-${value % 32}:${value}\n`).join('')
const valuesOf = (records: readonly KcatRecord[]): number[] =>
  records.map(({ value }) => value).sort((a, b) => a - b)
const inPartition = (records: readonly KcatRecord[], index: number): KcatRecord[] =>
  records.filter(({ partition }) => partition === index)

async function produce(topic: string, values: readonly number[], brokers?: string[]): Promise<void> {
  const producer = producerOf(topic, brokers)
  producer.write(linesOf(values))
  await producer.finish()
}

async function readAll(topic: string, brokers?: string[]): Promise<KcatRecord[]> {
  const reader = kcat(['-C', '-t', topic, '-o', 'beginning', '-e'], {}, brokers)
  await reader.finish()
  return reader.records
}

/** Sends a request to exactly one broker. It fails if the response has any error code. */
async function ask<Result>(
  brokerId: number,
  request: (connection: Connection) => Promise<Result>,
): Promise<Result> {
  const [host, port] = cluster.kafkaBrokers[brokerId - 1]!.split(':')
  const connection = new Connection('test')
  // The request fails too.
  connection.on('error', () => undefined)
  try {
    await connection.connect(host!, Number(port))
    return await request(connection)
  } finally {
    await connection.close()
  }
}

/** Waits until a broker describes a topic without errors, and returns the first partition. */
const describeAt = (brokerId: number, topic: string): Promise<metadataV12.MetadataResponsePartition> =>
  eventually(async () => {
    const { topics } = await ask(brokerId, (to) => metadataV12.api.async(to, [topic], false, false))
    return topics[0]!.partitions[0]!
  }, LIMIT_MS)

const coordinatorOf = (group: string, askedId = 1): Promise<number> =>
  eventually(async () => {
    const { coordinators } = await ask(askedId, (to) =>
      findCoordinatorV4.api.async(to, GROUP_KEY_TYPE, [group]),
    )
    return coordinators[0]!.nodeId
  }, LIMIT_MS)

const otherThan = (brokerId: number): number => BROKER_IDS.find((id) => id !== brokerId)!

/** Returns a group's offsets by partition index, from the first response without an error. */
function committedOffsets(group: string, topic: string, askedId = 1): Promise<number[]> {
  const query = { groupId: group, memberEpoch: -1, topics: [{ name: topic, partitionIndexes: PARTITIONS }] }
  return eventually(async () => {
    const coordinator = await coordinatorOf(group, askedId)
    const { groups } = await ask(coordinator, (to) => offsetFetchV8.api.async(to, [query], false))
    return groups[0]!.topics[0]!.partitions.map(({ committedOffset }) => Number(committedOffset))
  }, LIMIT_MS)
}

/** Kills a broker, keeps it down during `check`, and waits until it serves Kafka clients again. */
async function whileDown(brokerId: number, topic: string, check: () => Promise<void>): Promise<void> {
  await cluster.whileDown(cluster.process('broker', brokerId - 1), check)
  await describeAt(brokerId, topic)
}

test(
  'an idempotent producer and a consumer group lose, duplicate and reorder nothing while leaders and coordinators are killed',
  async () => {
    const [topic, group] = ['orders', 'billing']
    await cluster.api.must('POST', '/topics', { topic_name: topic, partitions: PARTITIONS.length })
    const producer = producerOf(topic)
    const members = [memberOf(group, topic), memberOf(group, topic)]
    const consumed = (): KcatRecord[] => members.flatMap(({ records }) => records)
    let sentCount = 0
    pump = setInterval(() => {
      const backlog = members.reduce((rest, { records }) => rest - records.length, sentCount)
      if (backlog > BACKLOG_MAX) return
      producer.write(linesOf(range(sentCount, sentCount + BURST)))
      sentCount += BURST
    }, 20)
    /** Waits until the group has consumed, from every partition, a message that is sent after this call. */
    const awaitProgress = (): Promise<void> => {
      const first = sentCount
      return until(
        () => {
          for (const client of [producer, ...members]) client.checkRunning()
          const recent = consumed().filter(({ value }) => value >= first)
          return new Set(recent.map(({ partition }) => partition)).size === PARTITIONS.length
        },
        LIMIT_MS,
        () => `the clients have stalled:\n${[producer, ...members].map(({ errors }) => errors).join('\n')}`,
      )
    }
    const leader = async (index: number): Promise<number> =>
      (await cluster.leaderOf(`${topic}.${index + 1}`)).id
    const coordinator = (): Promise<number> => coordinatorOf(group)

    for (const victim of [() => leader(0), coordinator, () => leader(1), coordinator]) {
      await awaitProgress()
      await whileDown(await victim(), topic, awaitProgress)
    }
    clearInterval(pump)
    await producer.finish()

    const stored = await readAll(topic)
    expect(valuesOf(stored)).toEqual(range(0, sentCount))
    const ends = PARTITIONS.map((index) => inPartition(stored, index).length)
    for (const index of PARTITIONS) {
      const records = inPartition(stored, index)
      expect(records.map(({ offset }) => offset)).toEqual(range(0, records.length))
      expect(records.map(({ value }) => value)).toEqual(valuesOf(records))
    }
    // A rebalance redelivers the messages after the last commit, so the group may receive a message twice.
    const distinct = (records: readonly KcatRecord[]): string[] =>
      [...new Set(records.map(({ partition, offset, value }) => `${partition}@${offset}=${value}`))].sort()
    await until(() => new Set(valuesOf(consumed())).size >= sentCount, LIMIT_MS)
    expect(distinct(consumed())).toEqual(distinct(stored))
    await eventually(async () => expect(await committedOffsets(group, topic)).toEqual(ends), LIMIT_MS)
  },
  TEST_LIMIT_MS,
)

test(
  'committed offsets survive the loss of the coordinator, and a new member resumes at them',
  async () => {
    const [topic, group] = ['invoices', 'accounting']
    await cluster.api.must('POST', '/topics', { topic_name: topic, partitions: PARTITIONS.length })
    await produce(topic, range(0, 200))
    const stored = await readAll(topic)
    const ends = PARTITIONS.map((index) => inPartition(stored, index).length)
    const first = memberOf(group, topic)
    await eventually(async () => expect(await committedOffsets(group, topic)).toEqual(ends), LIMIT_MS)
    await first.stop('SIGTERM')

    const coordinator = await coordinatorOf(group)
    await whileDown(coordinator, topic, async () => {
      expect(await committedOffsets(group, topic, otherThan(coordinator))).toEqual(ends)
      await produce(topic, range(200, 400))
      const { records } = memberOf(group, topic)
      await until(() => new Set(valuesOf(records).filter((value) => value >= 200)).size === 200, LIMIT_MS)
      expect([...new Set(valuesOf(records))]).toEqual(range(200, 400))
    })
  },
  TEST_LIMIT_MS,
)

test(
  'a client that asks a broker without a replica finds the new leader',
  async () => {
    const topic = 'alarms'
    await cluster.api.must('POST', '/topics', { topic_name: topic, partitions: 1 })
    await produce(topic, range(0, 10))
    const before = await describeAt(1, topic)
    const outsiders = BROKER_IDS.filter((id) => !before.replicaNodes.includes(id))
    expect(outsiders).toHaveLength(2)

    await whileDown(before.leaderId, topic, async () => {
      for (const outsider of outsiders)
        await eventually(async () => {
          const { leaderId, leaderEpoch } = await describeAt(outsider, topic)
          expect(leaderId).toBe((await cluster.leaderOf(`${topic}.1`)).id)
          expect(leaderEpoch).toBeGreaterThan(before.leaderEpoch)
        }, LIMIT_MS)
      const [one, other] = outsiders.map((id) => [cluster.kafkaBrokers[id - 1]!])
      await produce(topic, range(10, 20), one)
      expect((await readAll(topic, other)).map(({ value }) => value)).toEqual(range(0, 20))
    })
  },
  TEST_LIMIT_MS,
)
