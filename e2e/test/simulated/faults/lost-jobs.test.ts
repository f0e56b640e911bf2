import { expect, test } from '@jest/globals'
import { encodeRecordBatch, encodeSparseBatch, stampBatch, toOffset } from '@sluice/domain'
import { delay } from '@sluice/foundation'
import { ErrorCode, PRODUCE } from '@sluice/kafka-protocol'
import { DedupKeys } from '@sluice/partition'
import { digestOfBatches } from '@sluice/persistence'
import { WireClient } from '../../../src/harness/kafka-wire-client.js'
import { SimulatedBackups } from '../../../src/simulation/simulated-backups.js'
import { currentWorld } from '../../../src/simulation/world/world.js'
import { sluice as command } from '../command.js'
import { valuesOf } from '../api/queries.js'
import { cluster, sluice as client, useClusterPerTest } from '../fixture.js'

const FLUSH_MS = 6000
const DELAY_MS = 50_000
const REMEDIES = [
  ['--skip-lost', 1],
  ['--skip-lost', 3],
  ['--allow-incomplete', 1],
] as const

let backups: SimulatedBackups
let clusterCount = 0

const startCluster = useClusterPerTest()

async function start(brokers: number): Promise<void> {
  await startCluster({ brokers })
  backups = new SimulatedBackups(currentWorld(), cluster.simulated, `/simulated/backups-${++clusterCount}`)
  await client.createTopic('orders', { partitions: 1 })
  const done = new AbortController()
  const working = client.work('orders', { signal: done.signal }, () => undefined)
  await delay(1000)
  done.abort()
  await working
}

async function restart(meanwhile?: () => Promise<void>): Promise<void> {
  await delay(FLUSH_MS)
  for (const broker of cluster.simulated.brokers) broker.kill()
  await meanwhile?.()
  for (const broker of cluster.simulated.brokers) broker.start()
  await delay(FLUSH_MS)
}

function lose(topic: string, offset: number, batchCount: number, { withIndex = false } = {}): Promise<void> {
  return restart(async () => {
    for (const { database, groupId } of replicasOf(topic)) {
      database.damage({ kind: 'missing', groupId, offset, batchCount })
      if (withIndex) await database.stores().scheduleIndexes.abandon(groupId)
    }
  })
}

function replicasOf(topic: string) {
  return cluster.simulated.brokers.map(({ database }) => ({
    database,
    groupId: database.partitions().find((one) => one.topic === topic)!.groupId,
  }))
}

/** Stores the gap and changes nothing else, as version 0.6.0 did. */
function skipWithoutCorrection(topic: string, from: number, to: number): Promise<void> {
  const bytes = encodeSparseBatch({ records: [], offsetCount: to - from, maxTimestamp: 0 })
  stampBatch(bytes, toOffset(from), 1)
  const batches = [{ baseOffset: from, lastOffset: to - 1, term: 1, index: 1, maxTimestamp: 0, bytes }]
  return restart(async () => {
    for (const { database, groupId } of replicasOf(topic))
      await database
        .stores()
        .ranges.replace({ groupId, from, to }, { batches, digest: digestOfBatches(batches) })
  })
}

async function skipLost(topic: string): Promise<string> {
  const addresses = cluster.simulated.brokers.map(({ url }) => new URL(url).host)
  return (await command(['verify', '--topic', topic, '--skip-lost', '--broker', ...addresses], cluster))
    .output
}

async function apply(remedy: (typeof REMEDIES)[number][0], topic = 'orders'): Promise<void> {
  if (remedy === '--allow-incomplete') {
    const backup = await backups.take({ allowsIncomplete: true })
    expect(backups.isIncomplete(backup)).toBe(true)
    await backups.restore(backup)
    return
  }
  expect(await skipLost(topic)).toMatch(/\d skipped\n.*--skip-lost succeeded/s)
}

const consumed = () => valuesOf('orders')

const publishDelayed = (text: string) => client.publish('orders', text, { delayMs: DELAY_MS, dedupKey: text })

test.each(REMEDIES)(
  '%s on %i brokers keeps the schedules, delays and cancellations that only the index has',
  async (remedy, brokers) => {
    await start(brokers)
    await publishDelayed('intact')
    await client.job(await publishDelayed('cancelled')).cancel()
    await client.schedule('orders', 'rare', { cron: '0 0 29 2 *' }, 'tick')
    const job = client.job(await publishDelayed('rescued'))
    await lose('orders:scheduled', 2, 3)
    await apply(remedy)
    if (remedy === '--skip-lost') await backups.restore(await backups.take())
    expect(await client.schedules('orders')).toMatchObject([{ id: 'rare' }])
    expect(await job.status()).toMatchObject({ state: 'delayed' })
    await delay(DELAY_MS)
    expect(await consumed()).toEqual(['intact', 'rescued'])
  },
)

test.each(REMEDIES)('after %s on %i brokers, a lost delayed job is unknown', async (remedy, brokers) => {
  await start(brokers)
  const job = client.job(await publishDelayed('lost'))
  await publishDelayed('intact')
  await lose('orders:scheduled', 0, 1, { withIndex: true })
  expect(await skipLost('orders')).toMatch(
    /0 to 0 LOST.*can run cancelled.*--topic orders:scheduled --skip-lost/,
  )
  await apply(remedy, 'orders:scheduled')
  expect(await job.status()).toMatchObject({ state: 'unknown' })
  expect(await publishDelayed('intact')).toMatchObject({ duplicate: true })
  await client.publish('orders', 'again', { dedupKey: 'lost' })
  expect(await consumed()).toEqual(['again'])
})

test.each(REMEDIES)('%s on %i brokers frees only the dedup keys of lost jobs', async (remedy, brokers) => {
  await start(brokers)
  const publishAll = async (): Promise<void> => {
    for (const text of ['a', 'b']) await client.publish('orders', text, { dedupKey: text })
    for (const text of ['c', 'd'])
      await client.publish('orders', text, { dedupKey: text, dedupUntil: 'finished' })
  }
  await publishAll()
  await lose('orders', 1, 2)
  await apply(remedy)
  await restart()
  await publishAll()
  expect(await consumed()).toEqual(['a', 'd', 'b', 'c'])
})

async function leaderOf(partition: string): Promise<number> {
  const statuses = await Promise.all(
    cluster.simulated.brokers.map(
      async ({ url }) =>
        (await (await fetch(`${url}/status`)).json()) as { partitions: { name: string; role: string }[] },
    ),
  )
  return statuses.findIndex(({ partitions }) =>
    partitions.some(({ name, role }) => name === partition && role === 'leader'),
  )
}

test('every running replica forgets the keys of skipped messages', async () => {
  await start(3)
  const publishAll = async (): Promise<unknown[]> => {
    const duplicates = []
    for (const options of [{ id: 'a' }, { id: 'b' }, { dedupKey: 'c' }, { dedupKey: 'd' }])
      duplicates.push((await client.publish('orders', 'text', options)).duplicate === true)
    return duplicates
  }
  await publishAll()
  await delay(FLUSH_MS)
  for (const { database, groupId } of replicasOf('orders'))
    database.damage({ kind: 'missing', groupId, offset: 1, batchCount: 2 })
  await apply('--skip-lost')
  await delay(FLUSH_MS)
  for (const { database, groupId } of replicasOf('orders'))
    expect(new DedupKeys((await database.stores().partitions.load(groupId))!.dedupKeys).size).toBe(1)
  cluster.simulated.brokers[await leaderOf('orders.1')]!.kill()
  expect(await publishAll()).toEqual([true, false, false, true])
})

test('a message that version 0.6.0 has skipped is no original of a duplicate', async () => {
  await start(1)
  const publishAll = async (): Promise<void> => {
    for (const text of ['a', 'b']) await client.publish('orders', text, { dedupKey: text })
    await client.publish('orders', 'c', { dedupKey: 'c', dedupUntil: 'finished' })
  }
  await publishAll()
  await skipWithoutCorrection('orders', 1, 3)
  await publishAll()
  expect(await consumed()).toEqual(['a', 'b', 'c'])
})

/** Offsets 1 to 3 of the schedule log have a cancellation, a schedule and a delayed message. */
async function fillScheduleLog(): Promise<void> {
  await client.job(await publishDelayed('cancelled')).cancel()
  await client.schedule('orders', 'rare', { cron: '0 0 29 2 *' }, 'tick')
  await publishDelayed('rescued')
  await publishDelayed('intact')
}

async function expectRescued(): Promise<void> {
  expect(await client.schedules('orders')).toMatchObject([{ id: 'rare' }])
  await delay(DELAY_MS)
  expect(await consumed()).toEqual(['rescued', 'intact'])
}

test.each([false, true])(
  'a backup has the schedules that version 0.6.0 has skipped (allowsIncomplete: %s)',
  async (allowsIncomplete) => {
    await start(1)
    await fillScheduleLog()
    await skipWithoutCorrection('orders:scheduled', 1, 4)
    const backup = await backups.take({ allowsIncomplete })
    expect(backups.isIncomplete(backup)).toBe(false)
    await backups.restore(backup)
    await expectRescued()
  },
)

test('on a nearly full disk, a schedule log with skipped entries needs an incomplete backup', async () => {
  await start(1)
  await fillScheduleLog()
  await skipWithoutCorrection('orders:scheduled', 1, 4)
  const { disk } = cluster.simulated.brokers[0]!
  Object.defineProperty(disk, 'freeBytes', { value: 32 * 2 ** 20 })
  await delay(FLUSH_MS)
  expect(backups.isIncomplete(await backups.take({ allowsIncomplete: true }))).toBe(true)
  await expect(backups.take()).rejects.toThrow(/nearly full.*--allow-incomplete/)
})

test('an incomplete backup waits for a slow rescue of delayed messages', async () => {
  await start(1)
  await fillScheduleLog()
  await lose('orders:scheduled', 1, 3)
  const { disk } = cluster.simulated.brokers[0]!
  disk.isHung = true
  const taking = backups.take({ allowsIncomplete: true })
  await delay(8000)
  disk.isHung = false
  const backup = await taking
  expect(backups.isIncomplete(backup)).toBe(true)
  await backups.restore(backup)
  await expectRescued()
})

test("--skip-lost uses a follower's index if the leader's is lost", async () => {
  await start(3)
  await fillScheduleLog()
  await lose('orders:scheduled', 1, 3)
  const leader = await leaderOf('orders:scheduled.1')
  await restart(async () => {
    for (const { database, groupId } of replicasOf('orders:scheduled').toSpliced((leader + 2) % 3, 1))
      await database.stores().scheduleIndexes.abandon(groupId)
  })
  expect(await leaderOf('orders:scheduled.1')).toBe(leader)
  await apply('--skip-lost')
  await expectRescued()
})

test('a duplicate finds the result of its deleted original', async () => {
  await start(1)
  await client.createTopic('jobs', { partitions: 1, retentionMs: 10_000 })
  const done = new AbortController()
  const working = client.work('jobs', { results: true, signal: done.signal }, () => 'sent')
  const original = await client.publish('jobs', 'a', { dedupKey: 'a', timestamp: Date.now() - 1234 })
  await delay(DELAY_MS)
  done.abort()
  await working
  for (const { database, groupId } of replicasOf('jobs'))
    expect(await database.stores().batches.extent(groupId)).toMatchObject({ logStart: 1 })
  expect(await client.publish('jobs', 'a', { dedupKey: 'a' })).toEqual({ ...original, duplicate: true })
})

test("a Kafka producer's retry of a skipped batch is rejected, and that of an intact one is acknowledged", async () => {
  await start(1)
  const produce = async (baseSequence: number): Promise<object | undefined> => {
    const record = { timestamp: Date.now(), key: null, value: Buffer.from(String(baseSequence)), headers: [] }
    const records = encodeRecordBatch({ producerId: 7n, producerEpoch: 0, baseSequence, records: [record] })
    const topicData = [{ name: 'orders', partitionData: [{ index: 0, records }] }]
    const producer = await WireClient.open(cluster.kafkaBrokers[0]!)
    const { responses } = await producer.send(PRODUCE, 9, { acks: -1, timeoutMs: 30_000, topicData })
    producer.socket.destroy()
    return responses[0]!.partitionResponses[0]
  }
  for (const sequence of [0, 1, 2]) await produce(sequence)
  await lose('orders', 1, 1)
  await skipLost('orders')
  await restart()
  expect(await produce(1)).toMatchObject({
    errorCode: ErrorCode.INVALID_RECORD,
    errorMessage: expect.stringContaining('lost'),
  })
  for (const baseOffset of [0, 2, 3])
    expect(await produce(baseOffset)).toMatchObject({ errorCode: ErrorCode.NONE, baseOffset })
})
