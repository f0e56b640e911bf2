// What BullMQ's own suite cannot check: native clients, separate processes, and whatever it tests with a fake clock.
import { subscribe } from 'node:diagnostics_channel'
import { afterEach, beforeEach, expect, test } from '@jest/globals'
import { sluiceBackend } from '@sluice/bullmq'
import { delay } from '@sluice/foundation'
import {
  DelayedError,
  FlowProducer,
  type Job,
  type JobsOptions,
  type Processor,
  Queue,
  QueueEvents,
  setDefaultBackendFactory,
  Worker,
  type WorkerOptions,
} from 'bullmq'
import { connect, onCleanup, sluice, useCluster } from '../fixture.js'

const connection = {}
const DAY = 86_400_000

let queue: Queue
let queueCount = 0

const violations: unknown[] = []
subscribe('sluice:invariant', (error) => void violations.push(error))
afterEach(() => {
  expect(violations.splice(0)).toEqual([])
})

useCluster()
beforeEach(async () => {
  // As in separate processes, no two objects share any state.
  setDefaultBackendFactory((...args) => sluiceBackend(sluice)(...args))
  queue = new Queue(`queue-${++queueCount}`, { connection })
  onCleanup(() => queue.close())
  await queue.waitUntilReady()
})

function work(processor: Processor | null, options: Partial<WorkerOptions> = {}): Worker {
  const worker = new Worker(queue.name, processor, { connection, ...options })
  onCleanup(() => worker.close(true))
  return worker
}

/** Runs a worker for some time, and returns the jobs that it has started. */
async function run(forMs: number, processor?: Processor, options?: Partial<WorkerOptions>): Promise<Job[]> {
  const started: Job[] = []
  const worker = work(async (job, token) => {
    started.push(job)
    return (await processor?.(job, token)) as unknown
  }, options)
  await delay(forMs)
  await worker.close()
  return started
}

const fail = (): Promise<never> => Promise.reject(new Error('no paper'))

test('a completion resolves only once the broker has stored it', async () => {
  const { id } = await queue.add('print', undefined)
  const job = await work(null).getNextJob('token')
  await job.moveToCompleted({ pages: 2 }, 'token', false)
  expect(await sluice.job(id!).status()).toMatchObject({ state: 'completed', result: { pages: 2 } })
})

test('a completion is rejected if the job has gone to another worker', async () => {
  const { id } = await queue.add('print', {})
  const job = await work(null, { lockDuration: 1000 }).getNextJob('token')
  expect(await run(3000, () => Promise.resolve('second'))).toMatchObject([{ stalledCounter: 1 }])
  await expect(job.moveToCompleted('first', 'token', false)).rejects.toThrow('Missing lock')
  expect(await sluice.job(id!).result()).toBe('second')
})

test('a forced close neither completes nor fails a running job', async () => {
  const job = await queue.add('print', {})
  const worker = work(() => new Promise(() => undefined), { lockDuration: 2000 })
  await delay(500)
  await worker.close(true)
  expect(await run(3000)).toMatchObject([{ id: job.id, attemptsStarted: 2, stalledCounter: 1 }])
  expect(await job.getState()).toBe('completed')
  expect(await sluice.job(job.id!).status()).toMatchObject({ attempts: 1 })
})

test('waitUntilFinished() returns the result of a native worker', async () => {
  setDefaultBackendFactory(sluiceBackend(sluice))
  const [own, events] = [new Queue(queue.name, { connection }), new QueueEvents(queue.name, { connection })]
  onCleanup(() => own.close())
  onCleanup(() => events.close())
  const finished = (await own.add('double', 21)).waitUntilFinished(events)
  await delay(500)
  void connect().work(queue.name, { results: true }, (message) => 2 * message.json<number>())
  expect(await finished).toBe(42)
})

test('a worker receives native jobs, even those that are not JSON', async () => {
  await sluice.publish(queue.name, 'plain text', { headers: { name: 'print' } })
  expect(await run(1000)).toMatchObject([{ name: 'print', data: 'plain text' }])
})

test("the next worker sees an attempt's data and logs", async () => {
  const { id } = await queue.add('print', { step: 1 })
  await run(1000, async (job, token) => {
    await job.updateData({ step: 2 })
    await job.log('step 1')
    await job.moveToDelayed(Date.now() + 2000, token)
    throw new DelayedError()
  })
  expect(await run(3000, (job) => job.log('step 2'))).toMatchObject([{ data: { step: 2 }, returnvalue: 2 }])
  expect(await queue.getJobLogs(id!)).toEqual({ logs: ['step 1', 'step 2'], count: 2 })
})

test('a backoff of over a day outlasts its nack, and promote() ends it', async () => {
  const job = await queue.add('print', {}, { attempts: 2, backoff: 3 * DAY })
  await run(1000, fail)
  await sluice.job(job.id!).retry()
  expect(await run(1000)).toEqual([])
  await job.promote()
  expect(await run(1000)).toHaveLength(1)
})

test('a result can exceed the limit of an ack', async () => {
  const { id } = await queue.add('print', {})
  await run(1000, () => Promise.resolve('x'.repeat(100_000)))
  expect((await queue.getJob(id!))!.returnvalue).toHaveLength(100_000)
})

test.each([
  [false, 0],
  [true, 1],
])('with removeOnComplete: %s, a completed custom id runs %i more times', async (removeOnComplete, count) => {
  await queue.add('print', {}, { jobId: 'a', removeOnComplete })
  await run(1000)
  await queue.add('print', {}, { jobId: 'a', removeOnComplete })
  expect(await run(1000)).toHaveLength(count)
})

test.each([
  [true, []],
  [2, ['d', 'c']],
  [{ age: 2 }, ['d', 'c']],
])('removeOnComplete and removeOnFail of %j keep %j', async (keep, names) => {
  for (const name of 'abcd') {
    if (name === 'c') await delay(3000)
    for (const fails of [true, false])
      await queue.add(name, fails, { removeOnComplete: keep, removeOnFail: keep })
    await run(600, (job) => (job.data === true ? fail() : Promise.resolve()))
  }
  for (const jobs of [await queue.getCompleted(), await queue.getFailed()])
    expect(jobs.map(({ name }) => name)).toEqual(names)
  expect(await queue.getJobCounts()).toMatchObject({ completed: names.length, failed: names.length })
})

test.each([1, 3])(
  'an interval runs at once and %i times in all, and again if it is upserted after that',
  async (limit) => {
    const upsert = () => queue.upsertJobScheduler('sync', { every: 2000, limit }, { data: { a: 1 } })
    const first = await upsert()
    expect(await (await upsert()).getState()).not.toBe('unknown')
    expect(await run(1000)).toMatchObject([
      { id: first.id, name: 'sync', data: { a: 1 }, repeatJobKey: 'sync' },
    ])
    if (limit > 1) await upsert()
    expect(await run(8000)).toHaveLength(limit - 1)
    expect(await first.getState()).toBe('completed')
    const again = await upsert()
    expect(await run(8000)).toHaveLength(limit)
    expect(await again.getState()).toBe('completed')
  },
)

test("a pattern's next job is delayed, and ends with its scheduler", async () => {
  const { id } = await queue.upsertJobScheduler('sync', { pattern: '*/5 * * * * *', tz: 'UTC' })
  expect(await queue.getDelayed()).toMatchObject([{ id }])
  expect(await queue.getJobSchedulers()).toMatchObject([
    { key: 'sync', pattern: '*/5 * * * * *', iterationCount: 1 },
  ])
  expect((await run(5500))[0]).toMatchObject({ id })
  expect(await queue.removeJobScheduler('sync')).toBe(true)
  expect(await queue.getDelayedCount()).toBe(0)
})

test('one handler keeps the order while confirmations are slow, and across pauses', async () => {
  const client = connect()
  const request = client.request.bind(client)
  let requestCount = 0
  client.request = async (method, path, body) => {
    if (path.endsWith('/job-changes') && ++requestCount % 7 === 0) await delay(400)
    return request(method, path, body)
  }
  setDefaultBackendFactory(sluiceBackend(client))
  const numbers = Array.from({ length: 40 }, (_, index) => index)
  await queue.addBulk(numbers.map((data) => ({ name: 'print', data })))
  const seen: unknown[] = []
  const worker = work((job) => Promise.resolve(seen.push(job.data)))
  worker.on('completed', ({ data }) => {
    if (data % 9 === 8) void worker.pause().then(() => worker.resume())
  })
  await delay(15_000)
  expect(seen).toEqual(numbers)
})

test('drain() removes a job whose backoff has ended, and keeps a delayed one', async () => {
  await queue.add('print', {}, { attempts: 2, backoff: 1500 })
  await queue.add('print', {}, { delay: DAY })
  await run(1000, fail)
  await delay(1000)
  expect(await queue.getJobCounts()).toMatchObject({ waiting: 1, delayed: 1 })
  await queue.drain()
  expect(await queue.getJobCounts()).toMatchObject({ waiting: 0, delayed: 1 })
})

test('processes that start an interval together run its first job once', async () => {
  const running = run(10_000)
  await delay(1000)
  const backend = (delayMs: number): Queue => {
    const client = connect()
    const schedule = client.schedule.bind(client)
    // Every process has seen no schedule, and the first job has completed before the last one writes.
    client.schedule = (...args) => delay(delayMs).then(() => schedule(...args))
    setDefaultBackendFactory(sluiceBackend(client))
    const other = new Queue(queue.name, { connection })
    onCleanup(() => other.close())
    return other
  }
  await Promise.all([1000, 2000, 3000].map((ms) => backend(ms).upsertJobScheduler('sync', { every: DAY })))
  expect(await running).toHaveLength(1)
})

test('a job with removeOnFail frees its id after a native worker has failed it', async () => {
  const add = () => queue.add('print', {}, { jobId: 'a', removeOnFail: true })
  let runCount = 0
  void connect().work(queue.name, { onError: () => undefined }, () => (runCount++, fail()))
  for (const count of [1, 2]) {
    await add()
    await delay(3000)
    expect(runCount).toBe(count)
  }
})

test('drain() and clean() spare a job that a forced close has interrupted', async () => {
  const worker = work(() => new Promise(() => undefined), { lockDuration: 10_000 })
  await queue.add('print', {}, { jobId: 'a' })
  await queue.add('print', {}, { delay: DAY })
  await delay(1000)
  await worker.close(true)
  await queue.drain(true)
  expect(await queue.clean(0, 0, 'delayed')).toEqual([])
  expect(await queue.getDelayed()).toMatchObject([{ id: 'a' }])
  expect(await run(12_000)).toMatchObject([{ id: 'a' }])
})

test('clean() with a limit removes the most urgent prioritised jobs', async () => {
  for (const [i, priority] of [5, 1, 9, 7, 8, 1].entries())
    await queue.add('print', {}, { jobId: `p${i}`, priority })
  await delay(10)
  expect(await queue.clean(0, 2, 'prioritized')).toEqual(['p1', 'p5'])
})

test('a bulk with an oversized job says which jobs it has added', async () => {
  const jobs = ['a', 'x'.repeat(20_000_000), 'c'].map((data) => ({ name: 'print', data }))
  await expect(queue.addBulk(jobs)).rejects.toMatchObject({
    outcome: 'unknown',
    message: expect.stringContaining('added 2 of 3 jobs. Those at the indexes 1 failed'),
  })
  expect(await queue.count()).toBe(2)
})

test('a native resume ends the pause of a BullMQ queue', async () => {
  await queue.pause()
  await queue.add('print', {})
  expect(await run(1000)).toEqual([])
  await sluice.queue(queue.name).resume()
  expect(await run(1000)).toHaveLength(1)
})

test.each<[string, JobsOptions]>([
  ['lifo', { lifo: true }],
  ['parent', { parent: { id: 'a', queue: 'bull:b' } }],
  ['deduplication.keepLastIfActive', { deduplication: { id: 'a', keepLastIfActive: true } }],
])('the option %s rejects its whole bulk', async (name, opts) => {
  await expect(
    queue.addBulk([
      { name: 'a', data: {} },
      { name: 'b', data: {}, opts },
    ]),
  ).rejects.toThrow(`"${name}"`)
  expect(await queue.count()).toBe(0)
})

test('a FlowProducer is rejected with an alternative', () => {
  expect(() => new FlowProducer({ connection })).toThrow(/FlowProducer.*fan-in/)
})

test.each([0, 1, 2, 3, 5, 8, 13])(
  'a period that is set %i ms after a queue has been opened stays',
  async (waitMs) => {
    const name = `raced-${waitMs}`
    const raced = new Queue(name, { connection })
    onCleanup(() => raced.close())
    await delay(waitMs)
    await sluice.queue(name).create({ retentionAckedMs: 30 * DAY })
    await raced.waitUntilReady()
    expect(await sluice.describeTopic(name)).toMatchObject({ retentionAckedMs: 30 * DAY })
  },
)

test("a queue on an existing topic keeps that topic's longer retention", async () => {
  await sluice.createTopic('audited', { retentionAckedMs: 30 * DAY })
  const audited = new Queue('audited', { connection })
  onCleanup(() => audited.close())
  await audited.add('print', undefined)
  expect(await sluice.describeTopic('audited')).toMatchObject({ retentionAckedMs: 30 * DAY })
})

test("a queue on an existing topic keeps its day when another group lowers the topic's period", async () => {
  await sluice.createTopic('shared', { dedupWindowMs: DAY })
  const other = sluice.queue('shared', { group: 'audit' })
  await other.create({ retentionAckedMs: DAY })
  const shared = new Queue('shared', { connection })
  onCleanup(() => shared.close())
  await shared.waitUntilReady()
  await other.create({ retentionAckedMs: 2000 })
  expect(await sluice.describeTopic('shared')).toMatchObject({ retentionAckedMs: DAY })
})

test("a queue removes the cluster's default limits from an existing topic that resembles its own", async () => {
  const setDefaults = (limits: object) => sluice.request('PATCH', '/settings', { default_retention: limits })
  await setDefaults({ retention_messages: 10, retention_acked_ms: DAY })
  await sluice.createTopic('limited', { dedupWindowMs: DAY })
  await setDefaults({ retention_messages: null, retention_acked_ms: null })
  const limitOf = async () => (await sluice.request('GET', '/topics/limited'))['retention_messages'] ?? null
  expect(await limitOf()).toBe(10)
  const limited = new Queue('limited', { connection })
  onCleanup(() => limited.close())
  await limited.waitUntilReady()
  expect(await limitOf()).toBeNull()
})

test('a new queue overwrites no setting that is confirmed while it is being created', async () => {
  for (let lagMs = 0; lagMs < 60; lagMs += 2) {
    const name = `existing-${lagMs}`
    const byGroup = lagMs % 4 === 0
    await sluice.createTopic(name)
    const raced = new Queue(name, { connection })
    onCleanup(() => raced.close())
    await delay(lagMs)
    if (byGroup) await sluice.queue(name).create({ retentionAckedMs: 30 * DAY, maxStalls: 4 })
    else await sluice.alterTopic(name, { retentionAckedMs: 30 * DAY })
    await raced.waitUntilReady()
    expect(await sluice.describeTopic(name)).toMatchObject({ retentionAckedMs: 30 * DAY })
    expect(await sluice.request('GET', `/topics/${name}/groups/workers`)).toMatchObject({
      settings: { max_stalls: byGroup ? 4 : 1 },
    })
  }
})
