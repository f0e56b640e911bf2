// The options and values that BullMQ accepts on Redis, including those that its types do not allow.
import { beforeEach, expect, test } from '@jest/globals'
import { sluiceBackend } from '@sluice/bullmq'
import { delay } from '@sluice/foundation'
import { eventually } from '@sluice/foundation/testing'
import { type JobsOptions, Queue, QueueEvents, setDefaultBackendFactory, Worker } from 'bullmq'
import { onCleanup, sluice, useCluster } from '../fixture.js'
import { recordWarnings } from './process-warnings.js'

const connection = {}
const HOUR = 3_600_000
const WAIT_MS = 60_000
const TOKEN = 'token'
const RESCHEDULE = { id: 'cart', reschedule: true }

let queue: Queue
let queueCount = 0

useCluster({ brokers: 1 })
beforeEach(async () => {
  setDefaultBackendFactory((...args) => sluiceBackend(sluice)(...args))
  queue = new Queue(`queue-${++queueCount}`, { connection })
  onCleanup(() => queue.close())
  await queue.waitUntilReady()
})

function openWorker(): Worker {
  const worker = new Worker(queue.name, null, { connection })
  onCleanup(() => worker.close(true))
  return worker
}

async function removedIds(): Promise<string[]> {
  const events = new QueueEvents(queue.name, { connection })
  onCleanup(() => events.close())
  const ids: string[] = []
  await events.on('removed', ({ jobId }) => ids.push(jobId)).waitUntilReady()
  return ids
}

const waitingData = async (): Promise<unknown[]> =>
  (await queue.getWaiting()).map(({ data }): unknown => data)

test('reschedule moves a delayed job to the due time of the latest duplicate, and keeps its id and data', async () => {
  const remind = (data: number, delayMs: number) =>
    queue.add('remind', data, { delay: delayMs, deduplication: RESCHEDULE })
  const first = await remind(1, 5000)
  const later = await Promise.all([remind(2, 3 * HOUR), remind(3, HOUR)])
  expect(later.map(({ id }) => id)).toEqual([first.id, first.id])
  await delay(6000)
  expect(await sluice.job({ topic: queue.name, id: first.id! }).status()).toMatchObject({
    state: 'delayed',
    deliverAt: later[1].timestamp + HOUR,
  })
  expect(await queue.getDelayed()).toMatchObject([{ id: first.id, data: 1, delay: HOUR }])
  await remind(4, 0)
  await eventually(async () => expect(await waitingData()).toEqual([1]), WAIT_MS)
  await remind(5, HOUR)
  expect([await waitingData(), await queue.getDelayedCount()]).toEqual([[1], 0])
})

test('reschedule throws for a job that is waiting for a retry', async () => {
  const options = { attempts: 2, backoff: HOUR, deduplication: RESCHEDULE }
  await queue.add('remind', {}, options)
  await (await openWorker().getNextJob(TOKEN)).moveToFailed(new Error('no paper'), TOKEN, false)
  await expect(queue.add('remind', {}, options)).rejects.toThrow('"deduplication.reschedule"')
})

test.each<object>([
  { parent: null, deduplication: null, priority: null, delay: null, backoff: null, lifo: null },
  { deduplication: { id: 5 } },
  { timeout: 5000, tenant: 'acme' },
])('a job with the options %j is added, and keeps them', async (options) => {
  const { id } = await queue.add(5 as never, {}, options)
  expect(await queue.getWaiting()).toMatchObject([{ id, name: '5' }])
  const { backoff: _normalised, ...kept } = options as JobsOptions
  expect((await queue.getJob(id!))!.opts).toMatchObject(kept)
})

test('a delay and a timestamp can be strings', async () => {
  const timestamp = Date.now()
  const job = await queue.add('print', {}, { delay: `${HOUR}`, timestamp: `${timestamp}` } as never)
  const dueTime = async () => (await sluice.job({ topic: queue.name, id: job.id! }).status()).deliverAt
  expect(await dueTime()).toBe(timestamp + HOUR)
  await job.changeDelay(`${2 * HOUR}` as never)
  expect(await dueTime()).toBeGreaterThanOrEqual(timestamp + 2 * HOUR)
})

test.each<[object, object]>([
  [{ every: '60000' }, { every: 60_000 }],
  [{ every: null, pattern: '0 0 * * *', tz: null }, { cron: '0 0 * * *' }],
  [{ pattern: '@weekends' }, { cron: '0 0 * * 0,6' }],
  [{ pattern: 'H/20 3 * * *' }, { cron: expect.stringMatching(/^\d+-59\/20 3 /) }],
  [{ pattern: '0 9 * * *', tz: 'UTC+3' }, { timeZone: '+03:00' }],
  [{ pattern: '0 9 * * *', tz: 'UTC-3:17' }, { timeZone: '-03:17' }],
  [{ pattern: '0 9 * * *', limit: '5' }, { limit: 5 }],
])('the scheduler %j is a schedule with %j', async (repeat, schedule) => {
  const id = 5 as never
  await queue.upsertJobScheduler(id, repeat)
  expect(await sluice.schedules(queue.name)).toMatchObject([{ id: '5', ...schedule }])
  expect(await queue.getJobScheduler(id)).toMatchObject({ name: '5' })
  expect(await queue.removeJobScheduler(id)).toBe(true)
})

test("removing a scheduler reports its next job's removal", async () => {
  const removed = await removedIds()
  const { id } = await queue.upsertJobScheduler('report', { pattern: '0 0 1 1 *' })
  await queue.removeJobScheduler('report')
  await eventually(() => expect(removed).toEqual([id]), WAIT_MS)
})

test('removing a scheduler keeps its job that is already waiting', async () => {
  await queue.add('print', 'plain')
  await queue.upsertJobScheduler('other', { pattern: '* * * * * *' }, { data: 'other' })
  await queue.upsertJobScheduler('report', { pattern: '* * * * * *' }, { data: 'report' })
  await eventually(async () => expect(await queue.getWaitingCount()).toBe(3), WAIT_MS)
  await queue.removeJobScheduler('report')
  expect((await waitingData()).sort()).toEqual(['other', 'plain', 'report'])
})

test('removing a scheduler spares its running job', async () => {
  await queue.upsertJobScheduler('report', { pattern: '* * * * * *' })
  await eventually(async () => expect(await queue.getWaitingCount()).toBe(1), WAIT_MS)
  const job = await openWorker().getNextJob(TOKEN)
  await queue.removeJobScheduler('report')
  await job.moveToFailed(new Error('no paper'), TOKEN, false)
  expect(await job.getState()).toBe('failed')
})

test.each([{ every: HOUR }, { pattern: '0 0 1 1 *', immediately: true }])(
  'the scheduler %j runs its new data once when it is created again',
  async (repeat) => {
    const upsert = (data: number) => queue.upsertJobScheduler('sync', repeat, { data })
    for (const version of [1, 2, 3]) {
      await queue.removeJobScheduler('sync')
      await upsert(version)
      await upsert(version)
    }
    expect((await waitingData()).sort()).toEqual([1, 2, 3])
  },
)

test('a postponed job has the start of its last attempt', async () => {
  await queue.add('step', {})
  const job = await openWorker().getNextJob(TOKEN)
  await job.moveToDelayed(Date.now() + HOUR, TOKEN)
  expect(await queue.getDelayed()).toMatchObject([{ processedOn: job.processedOn! }])
})

test('a listed worker has its address and its age in seconds', async () => {
  await openWorker().waitUntilReady()
  await delay(2000)
  const [{ addr, age } = {}] = await queue.getWorkers()
  expect(addr).toMatch(/^\S+:\d+$/)
  expect(Number(age)).toBeGreaterThanOrEqual(2)
})

test("a worker's limiter and a global rate limit warn if they space jobs by more than a second", async () => {
  const takeWarnings = recordWarnings()
  const worker = new Worker(queue.name, null, { connection, limiter: { max: 100, duration: HOUR } })
  onCleanup(() => worker.close(true))
  await worker.waitUntilReady()
  await queue.setGlobalRateLimit(10, HOUR)
  expect(takeWarnings()).toEqual([
    expect.stringMatching(/^SLUICE_BULLMQ_NO_BURST: .* every 36 s/),
    expect.stringMatching(/^SLUICE_BULLMQ_NO_BURST: .* every 360 s/),
  ])
})

/** Starts a worker, and returns the data of the jobs that it has started. */
function startedData(processor: (data: unknown) => unknown = () => undefined): unknown[] {
  const started: unknown[] = []
  const run = async ({ data }: { readonly data: unknown }) => {
    started.push(data)
    await processor(data)
  }
  const worker = new Worker(queue.name, run, { connection })
  onCleanup(() => worker.close(true))
  return started
}

test("an upsert with a new interval from a scheduler's first job starts the next job", async () => {
  const upsert = (step: number) =>
    queue.upsertJobScheduler('s', { every: HOUR + step, limit: 1 }, { data: step })
  const started = startedData((step) => Number(step) < 3 && upsert(Number(step) + 1))
  await upsert(0)
  await eventually(() => expect(started).toEqual([0, 1, 2, 3]), WAIT_MS)
})

test('an upsert with a limit that the scheduler has already reached restarts its count', async () => {
  const started = startedData()
  await queue.upsertJobScheduler('s', { every: HOUR }, { data: 'first' })
  await delay(2000)
  await queue.upsertJobScheduler('s', { pattern: '* * * * * *', limit: 1 }, { data: 'second' })
  await delay(5000)
  expect(started).toEqual(['first', 'second'])
})

test('an upsert after the limit keeps the interval', async () => {
  const started = startedData()
  for (let count = 0; count < 3; count++) {
    await queue.upsertJobScheduler('s', { every: 20_000, limit: 1 }, { data: count })
    await delay(2000)
  }
  expect(started).toEqual([0])
  await delay(40_000)
  expect(started).toEqual([0, 2])
})

test('an upsert with a later startDate does not postpone the next job', async () => {
  const upsert = async () => {
    await queue.upsertJobScheduler('s', { every: HOUR, startDate: Date.now() + HOUR })
    return (await queue.getJobScheduler('s'))!.next
  }
  const first = await upsert()
  await delay(1000)
  expect(await upsert()).toBe(first)
})

test('progress without JSON is stored as 0', async () => {
  const { id } = await queue.add('send', {})
  const job = await openWorker().getNextJob(TOKEN)
  await job.updateProgress(undefined as never)
  await job.moveToCompleted(null, TOKEN, false)
  expect((await queue.getJob(id!))!.progress).toBe(0)
})

test('a worker with a high concurrency starts steady jobs as they arrive', async () => {
  await queue.addBulk(Array.from({ length: 600 }, () => ({ name: 'send', data: {} })))
  const startTimes: number[] = []
  const options = { connection, concurrency: 500, lockDuration: 2000, limiter: { max: 200, duration: 1000 } }
  const worker = new Worker(queue.name, () => Promise.resolve(startTimes.push(Date.now())), options)
  onCleanup(() => worker.close(true))
  await eventually(async () => expect(await queue.getCompletedCount()).toBe(600), WAIT_MS)
  expect(startTimes).toHaveLength(600)
  expect(Math.min(...startTimes.slice(200).map((time, i) => time - startTimes[i]!))).toBeGreaterThan(500)
})

test("a worker whose concurrency is raised emits no 'drained' while it takes a backlog", async () => {
  await queue.addBulk(Array.from({ length: 300 }, () => ({ name: 'send', data: {} })))
  const worker = new Worker(queue.name, () => delay(2000), { connection, concurrency: 2 })
  onCleanup(() => worker.close(true))
  let startedCount = 0
  worker.on('active', () => ++startedCount === 1 && (worker.concurrency = 150))
  await new Promise<void>((resolve) => worker.once('drained', resolve))
  expect(startedCount).toBe(300)
})

test('a rejected upsert with a limit that has been reached keeps the scheduler', async () => {
  await queue.upsertJobScheduler('s', { every: HOUR })
  const rejected = queue.upsertJobScheduler('s', { pattern: '0 0 * * *', tz: 'UTC+24', limit: 1 })
  await expect(rejected).rejects.toThrow('+24:00')
  expect(await queue.getJobSchedulers()).toMatchObject([{ key: 's', every: HOUR }])
})

test('a scheduler that is removed and upserted during its first job starts another one', async () => {
  const started = startedData(() => delay(5000))
  await queue.upsertJobScheduler('s', { every: HOUR }, { data: 1 })
  await delay(2000)
  await queue.removeJobScheduler('s')
  await queue.upsertJobScheduler('s', { every: HOUR }, { data: 1 })
  await eventually(() => expect(started).toEqual([1, 1]), WAIT_MS)
})

test("drain() spares only a scheduler's latest job, and not those that were retried", async () => {
  const worker = openWorker()
  await queue.upsertJobScheduler('s', { every: 5000 })
  for (let count = 0; count < 2; count++) {
    await (await worker.getNextJob(TOKEN)).moveToFailed(new Error('no paper'), TOKEN, false)
    await delay(5500)
  }
  await worker.close()
  await queue.retryJobs()
  expect(await queue.getWaitingCount()).toBe(3)
  await queue.drain()
  expect(await queue.getWaiting()).toMatchObject([{ attemptsMade: 0 }])
})

test('a job that is added after promote() does not overtake the promoted job', async () => {
  for (const data of [1, 3, 5]) {
    await (await queue.add('send', data, { delay: HOUR })).promote()
    await queue.add('send', data + 1)
  }
  expect(await waitingData()).toEqual([1, 2, 3, 4, 5, 6])
})

test('an error without a message gives no failedReason', async () => {
  const { id } = await queue.add('send', {})
  await (await openWorker().getNextJob(TOKEN)).moveToFailed(new AggregateError([]), TOKEN, false)
  expect((await queue.getJob(id!))!.failedReason).toBeFalsy()
})
