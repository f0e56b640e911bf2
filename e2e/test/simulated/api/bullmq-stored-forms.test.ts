// What the BullMQ backend stores. Processes of the previous release share its queues, so these forms must not change.
import { createHash } from 'node:crypto'
import { beforeEach, expect, test } from '@jest/globals'
import { sluiceBackend, topicOf } from '@sluice/bullmq'
import { delay } from '@sluice/foundation'
import { type Job, Queue, setDefaultBackendFactory, Worker, type WorkerOptions } from 'bullmq'
import { onCleanup, sluice, useCluster } from '../fixture.js'

interface Stored {
  readonly key?: string
  readonly message?: string
  readonly tombstone?: true
}

const connection = {}
const DAY = 86_400_000
const TOKEN = 'token'
const A_NUMBER = expect.any(Number)

let queue: Queue
let queueCount = 0

useCluster({ brokers: 1 })
beforeEach(async () => {
  setDefaultBackendFactory(sluiceBackend(sluice))
  queue = new Queue(`stored-${++queueCount}`, { connection })
  onCleanup(() => queue.close())
  await queue.waitUntilReady()
})

async function stored(suffix: string): Promise<Stored[]> {
  const path = `/topics/${queue.name}.bullmq-${suffix}/messages?partition=1&offset=0&max_messages=1000`
  return (await sluice.request('GET', path))['messages'] as Stored[]
}

/** Returns the latest value of each note. A tombstone is null. */
async function notes(): Promise<Record<string, unknown>> {
  return Object.fromEntries(
    (await stored('notes')).map(({ key, message, tombstone }) => [
      key!,
      tombstone ? null : JSON.parse(message!),
    ]),
  )
}

function openWorker(options: Partial<WorkerOptions> = {}): Worker {
  const worker = new Worker(queue.name, null, { connection, ...options })
  onCleanup(() => worker.close(true))
  return worker
}

async function startJob(options: Partial<WorkerOptions> = {}): Promise<Job> {
  await queue.add('print', {})
  return openWorker(options).getNextJob(TOKEN)
}

const headersOf = async (id: string) => (await sluice.job({ topic: queue.name, id }).data()).headers

test('a queue with a prefix or an invalid name has a topic that ends in a hash', () => {
  expect(topicOf('mail', 'shop')).toBe('shop.mail-b9f167c762ba')
})

test('a job is a message with its data as the value, and its options in the header bullmq', async () => {
  const options = { attempts: 3, priority: 7, backoff: 500, removeOnFail: 5 }
  const { id, timestamp } = await queue.add('print', { pages: 2 }, options)
  const job = sluice.job(id!)
  const { headers, bytes } = await job.data()
  expect(Buffer.from(bytes).toString()).toBe('{"pages":2}')
  expect(headers['name']).toBe('print')
  expect(JSON.parse(headers['bullmq']!)).toEqual({
    opts: { ...options, backoff: { type: 'fixed', delay: 500 } },
    timestamp,
  })
  expect(await job.status()).toMatchObject({ priority: -7, maxDeliveries: 3 })
})

test('custom ids and deduplication ids are dedup keys', async () => {
  const long = 'x'.repeat(201)
  await queue.add('short', {}, { jobId: 'order-1' })
  await queue.add('long', {}, { jobId: long })
  await queue.add('deduplicated', {}, { deduplication: { id: 'a:b%' } })
  const keys = ['order-1', createHash('sha256').update(long).digest('hex'), 'deduplication:a%3Ab%25']
  const headers = await Promise.all(keys.map((key) => headersOf(`key:${key}`)))
  expect(headers.map(({ name }) => name)).toEqual(['short', 'long', 'deduplicated'])
})

test('a debounced job has its schedule id in the header bullmq-debounce', async () => {
  const deduplication = { id: 'draft', ttl: DAY, extend: true, replace: true }
  const { id } = await queue.add('save', {}, { delay: DAY, deduplication })
  expect(await headersOf(id!)).toMatchObject({ 'bullmq-debounce': 'deduplication:draft' })
})

test('a job scheduler is a schedule, and its immediate first job has the headers of a tick', async () => {
  const { id } = await queue.upsertJobScheduler(
    'daily',
    { every: DAY },
    { name: 'report', data: { pages: 2 } },
  )
  const [schedule] = await sluice.schedules(queue.name)
  expect(schedule).toMatchObject({
    id: 'daily',
    every: DAY,
    value: '{"pages":2}',
    headers: { name: 'report', 'bullmq-extra-run': 'true' },
  })
  expect(JSON.parse(schedule!.headers!['bullmq']!)).toEqual({
    opts: { repeat: { every: DAY, offset: null } },
  })
  const headers = await headersOf('key:repeat:daily')
  expect(headers['schedule-id']).toBe('daily')
  expect(id).toBe(`repeat:daily:${Date.parse(headers['scheduled-at']!)}`)
  expect(await stored('events')).toMatchObject([{ message: '[]' }])
})

test('a changed job has the notes data, progress and delayMs', async () => {
  const job = await queue.add('print', {}, { delay: DAY })
  await job.updateData({ pages: 3 })
  await job.updateProgress({ page: 1 })
  await job.changeDelay(2 * DAY)
  expect(await notes()).toMatchObject({
    [`data/${job.id}`]: '{"pages":3}',
    [`progress/${job.id}`]: { page: 1 },
    [`delayMs/${job.id}`]: 2 * DAY,
  })
})

test('a failed attempt with a long backoff leaves the notes history and dueAt', async () => {
  await queue.add('print', {}, { attempts: 2, backoff: 3 * DAY })
  const job = await openWorker().getNextJob(TOKEN)
  await job.moveToFailed(new Error('no paper'), TOKEN, false)
  const written = await notes()
  expect(written[`history/${job.id}`]).toEqual({
    made: 1,
    started: 1,
    stalls: 0,
    endedInStall: false,
    processedOn: job.processedOn,
    failedReason: 'no paper',
    stacktrace: JSON.stringify(job.stacktrace),
    delayMs: 3 * DAY,
  })
  expect(Math.round(((written[`dueAt/${job.id}`] as number) - Date.now()) / DAY)).toBe(3)
})

test('a large result and the rule of a worker are notes', async () => {
  const job = await startJob({ removeOnComplete: { count: 5, age: 60 } })
  await job.moveToCompleted('x'.repeat(70_000), TOKEN, false)
  expect(await notes()).toMatchObject({
    [`result/${job.id}`]: `"${'x'.repeat(70_000)}"`,
    'keep/completed': { count: 5, age: 60 },
  })
})

test("a worker's rule for failed jobs is the note keep/failed", async () => {
  const job = await startJob({ removeOnFail: { count: 2 } })
  await job.moveToFailed(new Error('no paper'), TOKEN, false)
  expect((await notes())['keep/failed']).toEqual({ count: 2 })
})

test("a queue's settings are notes, and a tombstone deletes one", async () => {
  await openWorker({ name: 'first', limiter: { max: 10, duration: 2000 } }).waitUntilReady()
  await queue.setGlobalRateLimit(500, 1000)
  await queue.rateLimit(DAY)
  await queue.pause()
  const written = await notes()
  const client = Object.keys(written).find((key) => /^client\/[\da-f-]{36}\.discards$/.test(key))!
  expect(written).toEqual({
    [client]: {
      name: `${queue.name}:w:first`,
      expiresAt: A_NUMBER,
      addr: expect.any(String),
      openedAt: A_NUMBER,
    },
    'converted/completed': { cleanedBefore: 0, scannedTo: 0, checkedAt: A_NUMBER },
    'flag/paused': true,
    'meta/duration': '1000',
    'meta/max': '500',
    'meta/opts.maxLenEvents': '10000',
    'meta/version': expect.stringMatching(/^bullmq:6\./),
    'rate/limiter': 5,
    'time/limitedUntil': A_NUMBER,
  })
  expect(Math.round(((written['time/limitedUntil'] as number) - Date.now()) / DAY)).toBe(1)
  await queue.resume()
  expect((await notes())['flag/paused']).toBeNull()
})

test('each message of the events topic is an array of events', async () => {
  const job = await startJob()
  await job.moveToCompleted({ pages: 2 }, TOKEN, false)
  await delay(1000)
  const jobId = job.id
  expect((await stored('events')).flatMap(({ message }) => JSON.parse(message!) as unknown[])).toEqual([
    { event: 'added', jobId, name: 'print' },
    { event: 'waiting', jobId },
    { event: 'active', jobId, prev: 'waiting' },
    { event: 'completed', jobId, returnvalue: '{"pages":2}', prev: 'active' },
  ])
})

test("each message of the logs topic is an edit, with the job's receipt id as its key", async () => {
  const job = await queue.add('print', {})
  await job.log('first')
  await queue.addJobLog(job.id!, 'second', 5)
  await job.clearLogs()
  expect((await stored('logs')).map(({ key, message }) => [key, message])).toEqual([
    [job.id, '{"row":"first"}'],
    [job.id, '{"row":"second","keep":5}'],
    [job.id, '{"keep":0}'],
  ])
})
