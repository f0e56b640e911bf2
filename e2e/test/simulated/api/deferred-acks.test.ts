import { afterEach, beforeAll, expect, jest, test } from '@jest/globals'
import { delay } from '@sluice/foundation'
import { currentWorld } from '../../../src/simulation/world/world.js'
import { cluster, sluice, useCluster } from '../fixture.js'

// All durations are in virtual time, on a network without jitter. A request needs 5 ms to reach the cluster.
const DEFERRED_MS = 25
const ARRIVED_MS = 9

let topicCount = 0

beforeAll(() => {
  currentWorld().network.random.next = () => 0.5
})
useCluster({ env: { SLUICE_READ_MANAGER_COUNT: '1' }, client: { timeoutMs: 120_000 } })
afterEach(() => void jest.restoreAllMocks())

async function durationOf(action: Promise<unknown>): Promise<number> {
  const startedMs = performance.now()
  await action
  return performance.now() - startedMs
}

function countSyncs(): () => number {
  const spies = cluster.simulated.brokers.map(({ disk }) => jest.spyOn(disk, 'wait'))
  return () => spies.flatMap(({ mock }) => mock.calls).filter(([kind]) => kind === 'sync').length
}

async function leaseJob({ settings = {}, publish = {} } = {}) {
  const topic = `acks-${++topicCount}`
  await sluice.createTopic(topic)
  const group = { topic, group: 'workers', ack: 'each', ...settings }
  const { consumer_id } = await sluice.request('POST', '/consumer/register', group)
  const send = (route: string, body: object) =>
    sluice.request('POST', `/consumer/${route}`, { topic, consumer_id, ...body })
  const job = sluice.job(await sluice.publish(topic, 'a', publish))
  const { ack_id } = await send('consume', { wait_ms: 5000 })
  const lag = () => sluice.request('GET', `/consumer/lag?topic=${topic}&consumer_id=${Number(consumer_id)}`)
  // Opens enough HTTP connections for the requests that are timed.
  await Promise.all([lag(), lag(), lag()])
  const ack = (fields: object = { may_wait: true }) => send('ack', { ack_ids: [ack_id], ...fields })
  return { topic, job, ack, lag, ackId: String(ack_id) }
}

type Leased = Awaited<ReturnType<typeof leaseJob>>

async function startWorker(options: object, handler: () => unknown = () => undefined) {
  const topic = `acks-${++topicCount}`
  await sluice.createTopic(topic)
  const stopping = new AbortController()
  const worker = sluice.work(topic, { ...options, signal: stopping.signal }, handler)
  await delay(2000)
  const stop = () => {
    stopping.abort()
    return worker
  }
  return { topic, stop }
}

test.each([
  [{ concurrency: 8 }, 1],
  [{ concurrency: 1 }, 1],
  [{ concurrency: 8, maxDeliveries: 1 }, 2],
])('a lone job of a worker with %j takes %i rounds', async (options, rounds) => {
  const { topic, stop } = await startWorker(options)
  const syncCount = countSyncs()
  for (let i = 0; i < 40; i++) await Promise.all([sluice.publish(topic, 'a'), delay(24)])
  expect(syncCount() / 3 / 40).toBeCloseTo(rounds, 0)
  await stop()
})

test('a deferred ack is committed without a further message', async () => {
  const { job, ack } = await leaseJob()
  const durationMs = await durationOf(ack())
  expect(durationMs).toBeGreaterThan(DEFERRED_MS)
  expect(durationMs).toBeLessThan(2 * DEFERRED_MS)
  expect(await job.status()).toMatchObject({ state: 'completed' })
})

test.each([
  { settings: { order: 'key' } },
  { settings: { order: 'fair', key_concurrency: 1 } },
  { settings: { lease_ms: 2000 } },
  { publish: { dedupKey: 'k', dedupUntil: 'finished' } },
])('an ack is not deferred with %j', async (options) => {
  const { ack } = await leaseJob(options)
  expect(await durationOf(ack())).toBeLessThan(DEFERRED_MS)
})

test.each<[string, (leased: Leased) => object]>([
  ['without may_wait', () => ({})],
  ['with a result', ({ ackId }) => ({ may_wait: true, results: { [ackId]: 1 } })],
])('an ack %s is not deferred', async (_, fieldsOf) => {
  const leased = await leaseJob()
  expect(await durationOf(leased.ack(fieldsOf(leased)))).toBeLessThan(DEFERRED_MS)
})

const WAITERS: [string, (leased: Leased) => Promise<unknown>][] = [
  ['a watcher', ({ job }) => job.result().catch(() => undefined)],
  ['another message', ({ topic }) => sluice.publish(topic, 'b')],
]

test.each(WAITERS)('an ack is not deferred after %s', async (_, start) => {
  const leased = await leaseJob()
  const waiter = start(leased)
  await delay(500)
  expect(await durationOf(leased.ack())).toBeLessThan(DEFERRED_MS)
  await waiter
})

test.each(WAITERS)('%s ends the delay of an ack', async (_, start) => {
  const leased = await leaseJob()
  const [durationMs] = await Promise.all([durationOf(leased.ack()), delay(3).then(() => start(leased))])
  expect(durationMs).toBeLessThan(DEFERRED_MS)
})

test.each<[string, (leased: Leased) => Promise<unknown>, Record<string, unknown>]>([
  ['status', ({ job }) => job.status(), { state: 'completed' }],
  ['lag', ({ lag }) => lag(), { leased: 0, partitions: [{ lag: 0 }] }],
])('the %s includes a deferred ack, without waiting for its delay', async (_, read, expected) => {
  const leased = await leaseJob()
  const acked = durationOf(leased.ack())
  await delay(3)
  expect(await read(leased)).toMatchObject(expected)
  expect(await acked).toBeLessThan(DEFERRED_MS)
})

test('a worker that stops does not wait for the delay of its ack', async () => {
  const handled = Promise.withResolvers<undefined>()
  const { topic, stop } = await startWorker({ concurrency: 8 }, () => handled.resolve(undefined))
  const receipt = sluice.publish(topic, 'a')
  await handled.promise
  expect(await durationOf(delay(2).then(stop))).toBeLessThan(DEFERRED_MS)
  expect(await sluice.job(await receipt).status()).toMatchObject({ state: 'completed' })
})

test.each(['kill', 'stop'] as const)('a deferred ack survives the %s of its leader', async (action) => {
  const { topic, job, ack } = await leaseJob()
  const leader = cluster.service(await cluster.leaderOf(`${topic}.1`))
  const acked = ack()
  await delay(ARRIVED_MS)
  await leader[action]()
  await acked
  expect(await job.status()).toMatchObject({ state: 'completed' })
  await cluster.up()
})

test('an ack that a power failure loses was never confirmed', async () => {
  const { job, ack } = await leaseJob({ settings: { lease_ms: 600_000 } })
  const acked = ack().catch((error: unknown) => error)
  await delay(2 * ARRIVED_MS)
  cluster.losePower()
  expect(await acked).toMatchObject({ outcome: 'unknown' })
  await cluster.up()
  expect(await job.status()).toMatchObject({ state: 'active' })
})
