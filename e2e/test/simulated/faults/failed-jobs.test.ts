import { beforeAll, expect, test } from '@jest/globals'
import type { ClusterClient } from '@sluice/broker-client'
import {
  DEAD_LETTER_HEADERS,
  decodeRecords,
  encodeRecordBatch,
  withAppendTime,
  withDedupEntries,
  withoutBatchHeaders,
} from '@sluice/domain'
import { delay } from '@sluice/foundation'
import { eventually } from '@sluice/foundation/testing'
import { createTopic, outgrowLog, SMALL_LOG } from '../../faults/catch-up.js'
import { TransactionClients } from '../../kafka/stored-transactions.js'
import { connectToBrokers, moveReplicas } from '../../operating/replica-mover.js'
import { sluice as command } from '../command.js'
import { peek } from '../api/queries.js'
import { cluster, onCleanup, sluice, useCluster } from '../fixture.js'

const WAIT_MS = 20_000
const TIME = { timeoutMs: WAIT_MS }

interface Message {
  readonly message: string
  readonly ack_id: string
  readonly job_id: string
}

let brokers: ClusterClient

useCluster({
  env: {
    ...SMALL_LOG,
    BROKER_RETENTION_CHECK_MS: '500',
    BROKER_RETENTION_ACKED_MS_MIN: '1000',
    // Consumers must read the rewritten batches, not the original ones in memory.
    BROKER_RECENT_BYTES: '0',
    SLUICE_DEAD_AFTER_MS: '3600000',
  },
  client: TIME,
})
beforeAll(async () => {
  brokers = await connectToBrokers(cluster)
  onCleanup(() => brokers.close())
})

const becomes = (read: () => unknown, expected: unknown) =>
  eventually(async () => expect(await read()).toEqual(expected), WAIT_MS)
const partitionOf = (topic: string) => brokers.metadata.state.partitionsOf(topic)[0]!
const failedIn = async (topic: string, group = 'workers') =>
  (
    (await sluice.request('GET', `/topics/${topic}/jobs?state=failed&group=${group}`))['jobs'] as Message[]
  ).map(({ job_id }) => job_id)

async function join(topic: string, settings: object = {}) {
  const body = { topic, group: 'workers', ack: 'each', deliveries_max: 1, ...settings }
  const { consumer_id } = await sluice.request('POST', '/consumer/register', body)
  const send = (route: string, more: object = {}) =>
    sluice.request('POST', `/consumer/${route}`, { topic, consumer_id, ...more })
  const take = async (wait_ms = 5000) =>
    ((await send('consume', { max_messages: 1, wait_ms }))['messages'] as Message[])[0]
  const settle = (route: string, { ack_id }: Message) => send(route, { ack_ids: [ack_id] })
  return {
    consumerId: Number(consumer_id),
    send,
    take,
    settle,
    /** Returns the job's id. */
    async fail(): Promise<string> {
      const job = (await take())!
      await settle('nack', job)
      await becomes(() => peek(`${topic}.dead`), expect.arrayContaining([job.message]))
      await becomes(() => failedIn(topic), expect.arrayContaining([job.job_id]))
      return job.job_id
    },
    async drain(): Promise<string[]> {
      const texts: string[] = []
      for (let job = await take(0); job !== undefined; job = await take(0)) {
        await settle('ack', job)
        texts.push(job.message)
      }
      return texts
    },
  }
}

async function publish(topic: string, texts: readonly string[], settings: object = {}) {
  await sluice.request('POST', '/topics', { topic, partitions: 1, ...settings })
  const receipts = []
  for (const text of texts) receipts.push(await sluice.publish(topic, text))
  return receipts
}

test('a job that was reopened just before a power loss runs once, and loses its dead letter', async () => {
  const [, receipt] = await publish('crash', ['a', 'b'])
  const group = await join('crash')
  const ids = [await group.fail(), await group.fail()]
  const job = { consumerId: group.consumerId, offset: 1, timestamp: receipt!.timestamp, redrives: true }
  await brokers.partitions.retryJob(partitionOf('crash').groupId, job, TIME)
  cluster.losePower()
  await cluster.up()
  await group.settle('ack', (await group.take())!)
  expect(await sluice.job(ids[1]!).retry()).toMatchObject({ retried: false })
  await becomes(() => peek('crash.dead'), ['a'])
  expect([await group.drain(), await failedIn('crash')]).toEqual([[], [ids[0]]])
})

test('the dead letter of a lost message is not taken for that of another job at its offset', async () => {
  await publish('reused', ['new', 'replayed'])
  const group = await join('reused')
  await group.fail()
  await group.fail()
  // A forced recovery leaves such a dead letter, if its original was lost and the offset is used again.
  const { groupId } = partitionOf('reused.dead')
  const { batches } = await brokers.partitions.read(groupId, { offset: 0, messagesMax: 1, bytesMax: 1 }, TIME)
  const letter = withoutBatchHeaders(decodeRecords(batches[0]!)[0]!)
  const timestamp = letter.timestamp - 60_000
  const headers = letter.headers.map(({ key, value }) => ({
    key,
    value: key === DEAD_LETTER_HEADERS.deliveredAt ? Buffer.from(new Date(timestamp).toISOString()) : value,
  }))
  const records = [{ timestamp, key: null, value: Buffer.from('lost'), headers }]
  await brokers.partitions.produce(groupId, encodeRecordBatch({ records }), TIME)
  await group.send('seek', { partition: 1, offset: 1 })
  expect(await group.drain()).toEqual(['replayed'])
  await becomes(() => peek('reused.dead'), expect.not.arrayContaining(['replayed']))
  expect(await peek('reused.dead')).toEqual(['new', 'lost'])
  expect(await sluice.request('POST', '/topics/reused.dead/redrive', { offset: 2 })).toMatchObject({
    republished: 1,
  })
  expect([await group.drain(), (await failedIn('reused')).length]).toEqual([['lost'], 1])
})

test.each(['bulk', 'single'])(
  '%s retries share the commits that remove their dead letters',
  async (topic) => {
    await publish(topic, ['kept'], {})
    const group = await join(topic)
    const keptId = await group.fail()
    const texts = Array.from({ length: 200 }, (_, i) => String(i))
    await sluice.publishAll(
      topic,
      texts.map((value) => ({ value, key: 'retried' })),
    )
    const jobs = (await group.send('consume', { max_messages: 200, wait_ms: 5000 }))['messages'] as Message[]
    await group.send('nack', { ack_ids: jobs.map(({ ack_id }) => ack_id) })
    await becomes(async () => (await sluice.countJobs(topic)).failed.count, 201)
    await brokers.metadata.refresh()
    const { version } = brokers.metadata.state
    const retried =
      topic === 'bulk'
        ? (await sluice.retryJobs(topic, { key: 'retried', states: ['failed'] })).retried
        : (await Promise.all(jobs.map(({ job_id }) => sluice.job(job_id).retry()))).filter(
            (job) => job.retried,
          ).length
    await brokers.metadata.refresh()
    expect(brokers.metadata.state.version - version).toBeLessThan(40)
    expect([retried, await failedIn(topic), await peek(`${topic}.dead`)]).toEqual([200, [keptId], ['kept']])
    const again: string[] = []
    await becomes(async () => {
      const { messages = [] } = await group.send('consume', { max_messages: 1000 })
      again.push(...(messages as Message[]).map(({ message }) => message))
      return again
    }, texts)
  },
)

test('a group that takes over lists and retries the failed jobs, whose messages outlast the old group', async () => {
  await publish('heir', ['a', 'b', 'c'], { retention_acked_ms: 1000 })
  const old = await join('heir')
  const ids = [await old.fail(), await old.fail()]
  const heir = await join('heir', { group: 'new', start: { group: 'workers' } })
  expect(await sluice.job(ids[1]!).retry()).toMatchObject({ retried: true })
  await becomes(() => failedIn('heir', 'new'), [ids[0]])
  await old.send('deregister', { force: true })
  expect(await heir.drain()).toEqual(['b', 'c'])
  await becomes(() => peek('heir'), ['a'])
  expect(await sluice.job(ids[0]!).retry()).toMatchObject({ retried: true })
  expect([await heir.drain(), await peek('heir.dead')]).toEqual([['a'], []])
})

test('a stale dead letter does not make a completed job failed in the group that takes over', async () => {
  const [receipt] = await publish('stale', ['a'])
  const old = await join('stale')
  const id = await old.fail()
  // A retry whose read manager crashes before it removes the dead letter.
  const job = { consumerId: old.consumerId, offset: 0, timestamp: receipt!.timestamp, redrives: true }
  await brokers.partitions.retryJob(partitionOf('stale').groupId, job, TIME)
  await old.settle('ack', (await old.take())!)
  const heir = await join('stale', { group: 'new', start: { group: 'workers' } })
  expect(await peek('stale.dead')).toEqual([])
  expect(await sluice.job(id).retry()).toMatchObject({ retried: false, state: 'completed' })
  expect(await heir.drain()).toEqual([])
})

test('a stale dead letter that is stored after a takeover is removed, and its job stays completed', async () => {
  await publish('late', ['a'])
  const old = await join('late')
  const id = await old.fail()
  const { groupId } = partitionOf('late.dead')
  const { batches } = await brokers.partitions.read(groupId, { offset: 0, messagesMax: 1, bytesMax: 1 }, TIME)
  await sluice.job(id).retry()
  await old.drain()
  await join('late', { group: 'new', start: { group: 'workers' } })
  // The write of a read manager that stalled until its lease had expired, and another had moved the job.
  const records = [withoutBatchHeaders(decodeRecords(batches[0]!)[0]!)]
  await brokers.partitions.produce(groupId, encodeRecordBatch({ records }), TIME)
  await becomes(() => peek('late.dead'), [])
  expect([(await sluice.job(id).status()).state, await failedIn('late', 'new')]).toEqual(['completed', []])
})

test('a dead letter that arrives after its idempotency key may have expired is rejected', async () => {
  await publish('overdue', ['a'])
  await (await join('overdue')).fail()
  const { groupId } = partitionOf('overdue.dead')
  const { batches } = await brokers.partitions.read(groupId, { offset: 0, messagesMax: 1, bytesMax: 1 }, TIME)
  const entry = { id: 'a'.repeat(32), at: Date.now() - 6 * 60_000, first: 0, count: 1 }
  const records = withAppendTime(
    withDedupEntries(decodeRecords(batches[0]!).map(withoutBatchHeaders), [entry]),
  )
  await expect(brokers.partitions.produce(groupId, encodeRecordBatch({ records }), TIME)).rejects.toThrow(
    'The dead letter was sent',
  )
  expect(await peek('overdue.dead')).toEqual(['a'])
})

test('a replayed job keeps its dead letter through a takeover, also one with another timestamp', async () => {
  await publish('stamped', ['a', 'b'])
  await publish('stamped.dead', [])
  const kafkaSettings = { 'message.timestamp.type': 'LogAppendTime' }
  await brokers.metadata.propose(
    { kind: 'alter-topic', at: Date.now(), topic: 'stamped.dead', kafkaSettings },
    { ...TIME, retriable: true },
  )
  const old = await join('stamped')
  const ids = [await old.fail(), await old.fail()]
  await old.send('seek', { to: 'earliest' })
  const heir = await join('stamped', { group: 'new', start: { group: 'workers' } })
  await heir.settle('ack', (await heir.take())!)
  await heir.send('seek', { to: 'latest' })
  expect([await failedIn('stamped', 'new'), await peek('stamped.dead')]).toEqual([[ids[1]], ['b']])
})

test('an unknown job becomes failed again while its dead letter is stored, and can be retried', async () => {
  await publish('restored', ['a'])
  const group = await join('restored')
  const id = await group.fail()
  // As after a restore from a backup that lacks the outcome.
  const drop = {
    consumerId: group.consumerId,
    action: 'drop',
    letters: [{ offset: 0, attemptAt: 0 }],
  } as const
  await brokers.leaseClient.resolveFailures(partitionOf('restored').groupId, drop, TIME)
  expect(await failedIn('restored')).toEqual([])
  cluster.kill(await cluster.leaderOf('restored.1'))
  await becomes(() => failedIn('restored'), [id])
  expect(await sluice.job(id).status()).toMatchObject({ state: 'failed', attempts: 1 })
  expect(await sluice.job(id).retry()).toMatchObject({ retried: true })
  expect([await group.drain(), await peek('restored.dead')]).toEqual([['a'], []])
})

test('a job that is retried during a takeover runs in the new group', async () => {
  await sluice.createTopic('during', { partitions: 2 })
  const old = await join('during')
  await sluice.publish('during', 'failed', { partition: 1 })
  const id = await old.fail()
  await sluice.publish('during', 'running', { partition: 2 })
  const running = (await old.take())!
  const joining = join('during', { group: 'new', start: { group: 'workers' } })
  // In this virtual time, the first partition is copied, and the second waits for its job.
  await delay(500)
  await expect(old.send('seek', { to: 'earliest' })).rejects.toMatchObject({ code: 'GROUP_MISMATCH' })
  const retrying = sluice.job(id).retry()
  await delay(500)
  await old.settle('ack', running)
  const [heir, outcome] = await Promise.all([joining, retrying])
  expect([outcome.retried, await heir.drain()]).toEqual([true, ['failed']])
  await becomes(() => failedIn('during', 'new'), [])
})

test('a partition whose last batch was emptied can be fetched, copied, verified and continued', async () => {
  const topic = 'emptied'
  await publish(topic, ['a', 'b', 'c'], { retention_acked_ms: 1000, replication_factor: 2 })
  const moveTo = async (...replicas: number[]): Promise<void> => {
    await eventually(() => moveReplicas(brokers, partitionOf(topic), replicas), WAIT_MS)
    await becomes(async () => {
      const { move, departing, departed } = partitionOf(topic)
      return [move, ...departing, ...departed, (await cluster.leaderOf(`${topic}.1`)).id]
    }, [undefined, replicas[0]])
  }
  await moveTo(1, 2)
  const group = await join(topic)
  const id = await group.fail()
  await group.drain()
  await becomes(() => peek(topic), ['a'])
  await outgrowLog(cluster, await cluster.leaderOf(`${topic}.1`), await createTopic(cluster, 'filler'), 60)
  await moveTo(3, 2)
  expect(cluster.logOf(cluster.simulated.brokers[2]!)).toContain('received a snapshot of a partition')
  const addresses = cluster.simulated.brokers.map(({ port }) => `127.0.0.1:${port}`)
  expect(await command(['verify', '--topic', topic, '--broker', ...addresses], cluster)).toMatchObject({
    code: 0,
  })
  const clients = new TransactionClients(cluster.kafkaBrokers)
  await clients.expectMessages(cluster, topic, ['a']).finally(() => clients.close())
  expect(await sluice.publish(topic, 'd')).toMatchObject({ offset: 3 })
  await sluice.job(id).retry()
  expect(await group.drain()).toEqual(['a', 'd'])
})
