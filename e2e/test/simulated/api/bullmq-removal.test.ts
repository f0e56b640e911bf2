// The broker decides about BullMQ's ids, removals, counts and lists.
import { expect, jest, test } from '@jest/globals'
import { sluiceBackend } from '@sluice/bullmq'
import { type Message, type Sluice, SluiceError } from '@sluice/client'
import { delay } from '@sluice/foundation'
import { eventually } from '@sluice/foundation/testing'
import {
  Job,
  type JobsOptions,
  type Processor,
  Queue,
  QueueEvents,
  setDefaultBackendFactory,
  Worker,
  type WorkerOptions,
} from 'bullmq'
import { cluster, connect, onCleanup, sluice, useClusterPerTest } from '../fixture.js'

const connection = {}
const TOKEN = 'token'
const LARGE = 'x'.repeat(70_000)

const start = useClusterPerTest({
  brokers: 1,
  env: { SLUICE_ADMIN_KEY: 'a'.repeat(40), BROKER_RETENTION_ACKED_MS_MIN: '1000' },
})

// As in separate processes, no two objects share any state.

function openQueue(client: Sluice = sluice, factory = sluiceBackend(client)): Queue {
  setDefaultBackendFactory(factory)
  const queue = new Queue('mail', { connection })
  onCleanup(() => queue.close())
  return queue
}

function work(processor: Processor | null, options: Partial<WorkerOptions> = {}, client = sluice): Worker {
  setDefaultBackendFactory(sluiceBackend(client))
  const worker = new Worker('mail', processor, { connection, ...options })
  onCleanup(() => worker.close(true))
  return worker
}

async function listen(factory = sluiceBackend(sluice)): Promise<QueueEvents> {
  setDefaultBackendFactory(factory)
  const events = new QueueEvents('mail', { connection })
  onCleanup(() => events.close())
  await events.waitUntilReady()
  return events
}

/** Adds a job, and completes it with its data as the result. */
async function complete(queue: Queue, worker: Worker, options: JobsOptions, data: unknown = 1): Promise<Job> {
  const added = await queue.add('send', data, options)
  const job = await worker.getNextJob(TOKEN)
  expect(job.id).toBe(added.id)
  await job.moveToCompleted(data, TOKEN, false)
  return added
}

/** Returns a client whose events are lost, as in a crash. */
function clientWithoutEvents(): Sluice {
  const client = connect()
  const publish = client.publish.bind(client) as (topic: string, ...rest: unknown[]) => Promise<unknown>
  const lossy: typeof publish = (topic, ...rest) =>
    topic.endsWith('-events') ? Promise.resolve({ offset: 0 }) : publish(topic, ...rest)
  return Object.assign(client, { publish: lossy })
}

/** Returns a client whose acks never discard, like those of the releases that hid completed jobs. */
function clientWithoutDiscards(): Sluice {
  const client = connect()
  const nativeWork = client.work.bind(client)
  const keeping = (topic: string, options: object, handle: (message: Message) => unknown) =>
    nativeWork(topic, options, (message) => {
      const ackAndWait = message.ackAndWait.bind(message)
      return handle(
        Object.assign(message, { ackAndWait: (given: object) => ackAndWait({ ...given, discard: false }) }),
      )
    })
  return Object.assign(client, { work: keeping })
}

/** Stores notes as an earlier release has left them. `null` is a tombstone. */
async function storeNotes(notes: Readonly<Record<string, unknown>>): Promise<void> {
  for (const [key, value] of Object.entries(notes))
    await (value === null
      ? sluice.publish('mail.bullmq-notes', null, { key, tombstone: true })
      : sluice.publish('mail.bullmq-notes', JSON.stringify(value), { key }))
}

const statusOfKey = (key: string) => sluice.job({ topic: 'mail', id: `key:${key}` }).status()
const idsOf = (jobs: readonly Job[]) => jobs.map(({ id }) => id).join('')
const storedCount = async () => (await sluice.queue('mail').countJobs()).completed.count
const bulkOf = (ids: string, options: JobsOptions = {}) =>
  ids.split('').map((jobId) => ({ name: 'send', data: 1, opts: { jobId, ...options } }))

test('add() with a new custom id reads no status', async () => {
  await start()
  const queue = openQueue()
  await queue.add('send', 1)
  const requests = jest.spyOn(sluice, 'request')
  await queue.add('send', 1, { jobId: 'a' })
  expect(requests.mock.calls.filter(([, path]) => path.includes('/job'))).toEqual([])
  expect(await queue.getJobState('a')).toBe('waiting')
})

test('a failed job keeps its id beyond the deduplication window, and also after a retry', async () => {
  await start()
  const [queue, worker] = [openQueue(), work(null)]
  await queue.add('send', 'first', { jobId: 'a' })
  await sluice.alterTopic('mail', { dedupWindowMs: 1000 })
  await (await worker.getNextJob(TOKEN)).moveToFailed(new Error('bounced'), TOKEN, false)
  await worker.close()
  await delay(200_000)
  await queue.add('send', 'second', { jobId: 'a' })
  await queue.retryJobs()
  expect(await queue.getWaiting()).toMatchObject([{ data: 'first' }])
  expect(await openQueue().getJobState('a')).toBe('waiting')
})

test.each<[string, (queue: Queue) => Promise<unknown>]>([
  ["BullMQ's", (queue) => queue.retryJobs()],
  ['a native', () => sluice.queue('mail').retryJobs({ all: true })],
])('remove() finds a job of version 0.9.0 that has lost its key, after %s retry', async (_, retry) => {
  await start()
  const [queue, worker] = [openQueue(), work(null)]
  await queue.waitUntilReady()
  const headers = { name: 'send', bullmq: JSON.stringify({ opts: { jobId: 'a' } }) }
  await sluice.publish('mail', '1', { dedupKey: 'a', dedupUntil: 'finished', headers })
  await sluice.alterTopic('mail', { dedupWindowMs: 1000 })
  await (await worker.getNextJob(TOKEN)).moveToFailed(new Error('bounced'), TOKEN, false)
  await worker.close()
  await eventually(async () => {
    await delay(10_000)
    expect((await statusOfKey('a')).state).toBe('unknown')
  }, 600_000)
  await retry(queue)
  expect(await queue.getWaitingCount()).toBe(1)
  expect([await openQueue().remove('a'), await queue.getWaitingCount()]).toEqual([1, 0])
})

test('jobs that are added together run once, although the first is removed as it finishes', async () => {
  await start()
  const ran: Job[] = []
  const queue = openQueue()
  await work((job) => Promise.resolve(ran.push(job))).waitUntilReady()
  const publish = jest.spyOn(sluice, 'publish')
  await queue.addBulk(bulkOf('aba', { removeOnComplete: true }))
  await Promise.all([1, 2].map(() => queue.add('send', 1, { jobId: 'c', removeOnComplete: true })))
  await delay(1000)
  expect(idsOf(ran)).toBe('abc')
  expect(publish.mock.calls.filter(([topic]) => topic === 'mail')).toHaveLength(3)
})

test('a bulk keeps its order although a trim has yet to free one of its ids', async () => {
  await start()
  const [queue, worker] = [openQueue(), work(null, { removeOnComplete: { count: 1 } })]
  for (const jobId of 'ab') await complete(queue, worker, { jobId })
  await queue.pause()
  await queue.addBulk(bulkOf('cabd'))
  expect(idsOf(await queue.getJobs('waiting', 0, -1, true))).toBe('cad')
})

test("a worker's count of 0 discards its own jobs with their acks, and spares earlier jobs", async () => {
  await start()
  const [queue, keeping] = [openQueue(), work(null)]
  await complete(queue, keeping, { jobId: 'a' })
  await keeping.close()
  await complete(queue, work(null, { removeOnComplete: { count: 0 } }), { jobId: 'b' })
  expect(await storedCount()).toBe(1)
  expect(idsOf(await queue.getCompleted())).toBe('a')
})

test('a key without admin removes, trims and cleans completed jobs', async () => {
  await start()
  await openQueue().waitUntilReady()
  const { key } = await sluice.request('POST', '/access-keys', { scopes: ['publish:mail*', 'consume:mail*'] })
  const client = connect({ key: key as string })
  const [queue, worker] = [openQueue(client), work(null, { removeOnComplete: { count: 4 } }, client)]
  for (const jobId of 'abcde') await complete(queue, worker, { jobId })
  await worker.close()
  expect([await queue.remove('c'), await queue.clean(0, 2)]).toEqual([1, ['b', 'd']])
  expect([await storedCount(), await queue.getCompletedCount()]).toEqual([1, 1])
})

test('counts and pages are exact beyond 1,000 jobs, from both ends', async () => {
  await start()
  const queue = openQueue()
  const plain = Array.from({ length: 1100 }, (_, index) => ({
    name: 'send',
    data: 1,
    opts: { jobId: `w${index}` },
  }))
  await queue.addBulk([...plain, ...bulkOf('cd', { priority: 9 }), ...bulkOf('ab', { priority: 2 })])
  expect(await queue.getJobCounts('waiting', 'prioritized')).toMatchObject({ waiting: 1100, prioritized: 4 })
  expect(await queue.getCountsPerPriority([0, 2, 3, 9])).toEqual({ 0: 1100, 2: 2, 3: 0, 9: 2 })
  const pages = [
    queue.getJobs('prioritized', 1, 2, true),
    queue.getJobs('prioritized', 0, 2, false),
    queue.getJobs('waiting', 1, 2, true),
    queue.getJobs('waiting', -2, -1, true),
  ]
  expect((await Promise.all(pages)).map(idsOf)).toEqual(['bc', 'dcb', 'w1w2', 'w1098w1099'])
})

test.each([
  ['small', 'sent'],
  ['large', LARGE],
])(
  'waitUntilFinished() returns the %s result of a job that its ack has discarded, if the event is lost',
  async (_, result) => {
    await start()
    const factory = sluiceBackend(sluice)
    const [queue, events] = [openQueue(sluice, factory), await listen(factory)]
    const early = await queue.add('send', 1, { removeOnComplete: true })
    const late = await queue.add('send', 1, { removeOnComplete: true, jobId: 'a' })
    const waiting = early.waitUntilFinished(events)
    work(() => Promise.resolve(result), {}, clientWithoutEvents())
    expect(await waiting).toBe(result)
    // A sweep of the notes runs meanwhile.
    await delay(40_000)
    expect([await storedCount(), await late.waitUntilFinished(events)]).toEqual([0, result])
  },
)

test('waitUntilFinished() returns the result of a completed job long after any removal', async () => {
  await start()
  const [queue, worker] = [openQueue(), work(null)]
  const jobs = [
    await complete(queue, worker, { jobId: 'a', removeOnComplete: true }, 'replaced'),
    await complete(queue, worker, { jobId: 'a', removeOnComplete: true }, 'with its ack'),
    await complete(queue, worker, { removeOnComplete: true }, LARGE),
    await complete(queue, worker, { jobId: 'b' }, 'trimmed'),
    await complete(queue, worker, { removeOnComplete: 1 }, 'removed'),
  ].slice(1)
  await delay(2000)
  await jobs.at(-1)!.remove()
  await delay(180_000)
  const events = await listen()
  expect(await storedCount()).toBe(0)
  for (const job of jobs) expect(await job.waitUntilFinished(events)).toBe(job.data)
})

test('waitUntilFinished() does not return the result of an earlier job with the same id', async () => {
  await start()
  const [queue, worker, events] = [openQueue(), work(null), await listen()]
  await complete(queue, worker, { jobId: 'a', removeOnComplete: true })
  await worker.close()
  const second = await queue.add('send', 2, { jobId: 'a' })
  await queue.drain()
  await expect(second.waitUntilFinished(events)).rejects.toThrow('Missing key for job')
})

/** Leaves the completed job d, and three hidden ones: a by `clean()`, b by its own rule, and c by `remove()`. */
async function storeHiddenJobs(): Promise<void> {
  const [queue, worker] = [openQueue(), work(null, {}, clientWithoutDiscards())]
  for (const jobId of 'abcd') {
    await complete(queue, worker, { jobId, removeOnComplete: jobId === 'b' })
    await delay(10)
  }
  await Promise.all([queue.close(), worker.close()])
  await storeNotes({
    'time/cleanedBefore': (await statusOfKey('a')).finishedAt! + 1,
    'flag/removeOnComplete': true,
    [`removed/${(await statusOfKey('c')).receiptId}`]: true,
    'converted/completed': null,
  })
  expect(await storedCount()).toBe(4)
}

test('jobs that an earlier release has hidden are not found, and a count discards them', async () => {
  await start()
  await storeHiddenJobs()
  const queue = openQueue()
  expect(
    idsOf(
      (await Promise.all(['a', 'b', 'c', 'd'].map((id) => queue.getJob(id)))).flatMap((job) => job ?? []),
    ),
  ).toBe('d')
  expect([await queue.getCompletedCount(), await storedCount()]).toEqual([1, 1])
})

test('jobs that an earlier release has hidden free their ids', async () => {
  await start()
  await storeHiddenJobs()
  const queue = openQueue()
  for (const jobId of 'abcd') await queue.add('send', 2, { jobId })
  expect(idsOf(await queue.getJobs('waiting', 0, -1, true))).toBe('abc')
})

test('a key with only consume counts and lists a queue with hidden jobs', async () => {
  await start()
  await storeHiddenJobs()
  const { key } = await sluice.request('POST', '/access-keys', { scopes: ['consume:mail*'] })
  const monitor = openQueue(connect({ key: key as string }))
  expect([await monitor.getCompletedCount(), idsOf(await monitor.getCompleted())]).toEqual([1, 'd'])
})

test.each([
  ['was never checked', { 'converted/completed': null }],
  ['was checked long ago', { 'converted/completed': { cleanedBefore: 0, scannedTo: 0, checkedAt: 1 } }],
  ['has had a hiding client since its check', { 'client/hiding': null }],
])(
  "the jobs that a worker's rule has hidden stay gone under another rule, in a queue that %s",
  async (_, notes) => {
    await start()
    const [queue, hiding] = [openQueue(), work(null)]
    for (const jobId of 'ab') await complete(queue, hiding, { jobId })
    await hiding.close()
    await storeNotes({ 'keep/completed': { count: 0 }, 'flag/removeOnComplete': true, ...notes })
    await complete(queue, work(null), { jobId: 'c' })
    expect([idsOf(await queue.getCompleted()), await storedCount()]).toEqual(['c', 1])
  },
)

test('a count reads no job of a queue that has had no hiding client', async () => {
  await start()
  const [queue, worker] = [openQueue(), work(null)]
  await worker.waitUntilReady()
  await storeNotes({ 'flag/removeOnComplete': true })
  for (const jobId of 'abc') await complete(queue, worker, { jobId, removeOnComplete: jobId === 'b' })
  const client = connect()
  const native = client.queue('mail')
  jest.spyOn(client, 'queue').mockReturnValue(native)
  const lists = jest.spyOn(native, 'jobs')
  expect(await openQueue(client).getCompletedCount()).toBe(2)
  expect(lists).not.toHaveBeenCalled()
})

test("clean() returns BullMQ's ids of a scheduler's job, and of jobs with a long or a generated id", async () => {
  await start()
  const [queue, worker] = [openQueue(), work(null)]
  const jobs = [
    await complete(queue, worker, { jobId: 'x'.repeat(2000) }),
    await complete(queue, worker, { deduplication: { id: 'a' } }),
  ]
  await queue.upsertJobScheduler('report', { every: 60_000, startDate: Date.now() + 1000 })
  await delay(3000)
  const tick = await worker.getNextJob(TOKEN)
  await tick.moveToCompleted(1, TOKEN, false)
  expect(await queue.clean(0, 0)).toEqual([...jobs, tick].map(({ id }) => id))
})

test.each([{ jobId: 'a' }, { deduplication: { id: 'a' } }])(
  'after obliterate(), a running job with %j can neither complete nor keep a new one out',
  async (options) => {
    await start()
    const [queue, events, oldWorker] = [openQueue(), await listen(), work(null)]
    await queue.add('send', 'old', options)
    // The worker reports its lost lease.
    oldWorker.on('error', () => undefined)
    const old = await oldWorker.getNextJob(TOKEN)
    await queue.obliterate({ force: true })
    expect(await queue.getActiveCount()).toBe(0)
    const result = (await queue.add('send', 'new', options)).waitUntilFinished(events)
    await expect(old.moveToCompleted('old', TOKEN, false)).rejects.toThrow('Missing key for job')
    await oldWorker.close()
    work((job) => Promise.resolve(job.data))
    expect(await result).toBe('new')
    expect(await queue.getCompleted()).toMatchObject([{ data: 'new' }])
  },
)

test.each([null, Infinity])('an age of %s removes no job', async (age) => {
  await start()
  const removeOnComplete = { age: age as number, count: 2 }
  const [queue, worker] = [openQueue(), work(null, { removeOnComplete })]
  await complete(queue, worker, { jobId: 'a' })
  await complete(queue, worker, { jobId: 'b', removeOnComplete })
  await complete(queue, worker, { jobId: 'c' })
  await delay(3000)
  expect(idsOf(await queue.getCompleted())).toBe('cb')
})

test("a worker's removeOnFail with a count of 0 spares the jobs that failed earlier, and their ids", async () => {
  await start()
  const queue = openQueue()
  for (const [jobId, options] of [
    ['a', {}],
    ['b', { removeOnFail: { count: 0 } }],
  ] as const) {
    const worker = work(null, options)
    await queue.add('send', 'first', { jobId })
    await (await worker.getNextJob(TOKEN)).moveToFailed(new Error('bounced'), TOKEN, false)
    await worker.close()
  }
  await queue.addBulk(bulkOf('ab'))
  expect([idsOf(await queue.getFailed()), idsOf(await queue.getWaiting())]).toEqual(['a', 'b'])
})

test('a trim still runs after its job has been removed', async () => {
  await start()
  const [queue, worker] = [openQueue(), work(null, { removeOnComplete: { count: 2 } })]
  for (const jobId of 'abcde') await complete(queue, worker, { jobId })
  await queue.remove('e')
  await delay(3000)
  expect(idsOf(await queue.getCompleted())).toMatch(/^dc?$/)
})

/** Returns a client whose events arrive a third of a second late. */
function clientWithLateEvents(): Sluice {
  const client = connect()
  const publish = client.publish.bind(client) as (topic: string, ...rest: unknown[]) => Promise<unknown>
  const late: typeof publish = (topic, ...rest) =>
    topic.endsWith('-events') ? delay(300).then(() => publish(topic, ...rest)) : publish(topic, ...rest)
  return Object.assign(client, { publish: late })
}

/** Opens a queue and its events in one process, and records the results that the events report. */
async function openWithEvents(client = sluice) {
  const factory = sluiceBackend(client)
  const [queue, events, results] = [openQueue(client, factory), await listen(factory), [] as unknown[]]
  events.on('completed', (event) => results.push(event))
  return { queue, events, results }
}

test.each([
  ['at once', 0, false],
  ['after a pause', 50, false],
  ['beside a wait for the earlier job', 0, true],
])(
  'a wait that begins %s ignores the late event of an earlier job with its id',
  async (_, pauseMs, awaitsBoth) => {
    await start()
    const { queue, events, results } = await openWithEvents()
    const worker = work(null, {}, clientWithLateEvents())
    const options = { jobId: 'a', removeOnComplete: true }
    const first = await queue.add('send', 'old', options)
    const earlier = awaitsBoth ? first.waitUntilFinished(events) : 'old'
    await (await worker.getNextJob(TOKEN)).moveToCompleted('old', TOKEN, false)
    const second = await queue.add('send', 'new', options)
    if (pauseMs > 0) await delay(pauseMs)
    const later = second.waitUntilFinished(events)
    await delay(1000)
    await (await worker.getNextJob(TOKEN)).moveToCompleted('new', TOKEN, false)
    expect(await Promise.all([earlier, later])).toEqual(['old', 'new'])
    await delay(3000)
    const reported = ['old', 'new'].map((returnvalue) => ({ jobId: 'a', returnvalue, prev: 'active' }))
    expect(results).toEqual(reported)
  },
)

test('a wait after a retry ignores the late event of the failure', async () => {
  await start()
  const { queue, events } = await openWithEvents()
  const worker = work(null, {}, clientWithLateEvents())
  const job = await queue.add('send', 1)
  await (await worker.getNextJob(TOKEN)).moveToFailed(new Error('bounced'), TOKEN, false)
  await job.retry()
  const result = job.waitUntilFinished(events)
  await delay(1000)
  await (await worker.getNextJob(TOKEN)).moveToCompleted('sent', TOKEN, false)
  expect(await result).toBe('sent')
})

test('a wait that began before a failure rejects, although the job is retried before the event arrives', async () => {
  await start()
  const { queue, events } = await openWithEvents()
  const worker = work(null, {}, clientWithLateEvents())
  const job = await queue.add('send', 1)
  const result = job.waitUntilFinished(events).catch((error: unknown) => error)
  await (await worker.getNextJob(TOKEN)).moveToFailed(new Error('bounced'), TOKEN, false)
  await job.retry()
  expect(await result).toMatchObject({ message: 'bounced' })
})

test('a thousand waits for custom ids repeat no event', async () => {
  await start()
  const { queue, events, results } = await openWithEvents()
  for (const emitter of [queue, events]) emitter.setMaxListeners(0)
  const data = Array.from({ length: 1000 }, (_, index) => index)
  const jobs = await queue.addBulk(
    data.map((one) => ({ name: 'send', data: one, opts: { jobId: `id-${one}`, removeOnComplete: true } })),
  )
  work((job) => Promise.resolve(job.data), { concurrency: 100 }, clientWithLateEvents())
  expect(await Promise.all(jobs.map((job) => job.waitUntilFinished(events)))).toEqual(data)
  await delay(3000)
  expect(results).toHaveLength(data.length)
})

test.each(['this', 'another'])(
  'the removal of a job whose wait has timed out does not reject the wait for a job that %s process adds',
  async (process) => {
    await start()
    const { queue, events } = await openWithEvents()
    const first = await queue.add('send', 'old', { jobId: 'a', delay: 60_000 })
    await expect(first.waitUntilFinished(events, 700)).rejects.toThrow('timed out')
    await first.remove()
    await (process === 'this' ? queue : openQueue()).add('send', 'new', { jobId: 'a' })
    const result = (await queue.getJob('a'))!.waitUntilFinished(events)
    await delay(3000)
    work((job) => Promise.resolve(job.data))
    expect(await result).toBe('new')
  },
)

test.each(['add', 'a duplicate add', 'getJob'])(
  'a wait for a job from %s returns its result, although a new job has its id when the lookup arrives',
  async (source) => {
    await start()
    const client = connect()
    const { queue, events } = await openWithEvents(client)
    const [other, worker] = [openQueue(), work(null)]
    const options = { jobId: 'a', removeOnComplete: true }
    if (source !== 'add') await other.add('send', 'old', options)
    const job = source === 'getJob' ? (await queue.getJob('a'))! : await queue.add('send', 'old', options)
    const running = await worker.getNextJob(TOKEN)
    await delay(50)
    const jobOf = client.job.bind(client)
    jest.spyOn(client, 'job').mockImplementationOnce((reference) => {
      const found = jobOf(reference)
      const status = found.status.bind(found)
      return Object.assign(found, { status: () => delay(500).then(() => status()) })
    })
    const result = job.waitUntilFinished(events, 5000)
    await running.moveToCompleted('old', TOKEN, false)
    await other.add('send', 'new', options)
    expect(await result).toBe('old')
  },
)

test('a wait after a duplicate add() is not for the job that this process added earlier', async () => {
  await start()
  const { queue, events } = await openWithEvents()
  const worker = work(null, {}, clientWithoutEvents())
  const options = { jobId: 'a', removeOnComplete: true }
  await complete(queue, worker, options, 'old')
  await openQueue().add('send', 'new', options)
  await delay(50)
  const result = (await queue.add('send', 'duplicate', options)).waitUntilFinished(events)
  await (await worker.getNextJob(TOKEN)).moveToCompleted('new', TOKEN, false)
  expect(await result).toBe('new')
})

test('a wait passes from a removed job to the job that replaces it', async () => {
  await start()
  const { queue, events } = await openWithEvents()
  const first = await queue.add('send', 'old', { jobId: 'a', delay: 60_000 })
  const result = first.waitUntilFinished(events)
  await delay(500)
  await first.remove()
  await queue.add('send', 'new', { jobId: 'a', delay: 3000 })
  work((job) => Promise.resolve(job.data))
  expect(await result).toBe('new')
})

test('the listeners receive the lost event of an awaited job', async () => {
  await start()
  const { queue, events, results } = await openWithEvents()
  const result = (await queue.add('send', 'sent', { jobId: 'a' })).waitUntilFinished(events)
  await delay(500)
  work((job) => Promise.resolve(job.data), {}, clientWithoutEvents())
  expect(await result).toBe('sent')
  expect(results).toEqual([{ jobId: 'a', returnvalue: 'sent', prev: 'active' }])
})

test('an event that was held back keeps its id', async () => {
  await start()
  const { queue, events } = await openWithEvents()
  const ids: string[] = []
  events.on('completed', (_, id) => ids.push(id))
  const worker = work(null, {}, clientWithLateEvents())
  const options = { jobId: 'a', removeOnComplete: true }
  await complete(queue, worker, options)
  const result = (await queue.add('send', 'new', options)).waitUntilFinished(events)
  await delay(1000)
  await (await worker.getNextJob(TOKEN)).moveToCompleted('new', TOKEN, false)
  await result
  await delay(100)
  expect(new Set(ids).size).toBe(2)
})

test('the next add() does not replace a debounced job that has been promoted', async () => {
  await start()
  const queue = openQueue()
  const options = { delay: 60_000, deduplication: { id: 'a', ttl: 60_000, extend: true, replace: true } }
  for (const data of [1, 2, 3, 4, 5]) await (await queue.add('send', data, options)).promote()
  expect((await queue.getWaiting()).map(({ data }) => data as number).sort()).toEqual([1, 2, 3, 4, 5])
})

test.each(['add()', 'remove()'])(
  '%s frees the id of a job whose result has outlasted its message',
  async (method) => {
    await start()
    const [queue, worker] = [openQueue(), work(null)]
    await queue.waitUntilReady()
    await sluice.queue('mail').create({ retentionAckedMs: 1000 })
    await complete(queue, worker, { jobId: 'a' })
    await eventually(async () => {
      await delay(10_000)
      expect(await queue.getJob('a')).toBeUndefined()
    }, 600_000)
    if (method === 'remove()') await queue.remove('a')
    expect(await storedCount()).toBe(method === 'remove()' ? 0 : 1)
    await queue.add('send', 'second', { jobId: 'a' })
    expect(await queue.getWaiting()).toMatchObject([{ data: 'second' }])
  },
)

/** Returns a client that runs `action` before it first calls this method of a job. */
function clientThatPausesAt(method: 'cancel' | 'retry', action: () => Promise<unknown>): Sluice {
  const client = connect()
  const jobOf = client.job.bind(client) as unknown as (
    ...args: unknown[]
  ) => Record<string, (given: unknown) => unknown>
  let acting: Promise<unknown> | undefined
  const job = (...args: unknown[]) => {
    const handle = jobOf(...args)
    const late = (given: unknown) => (acting ??= action()).then(() => handle[method]!(given))
    return Object.create(handle, { [method]: { value: late } }) as unknown
  }
  return Object.assign(client, { job })
}

test('clean() of waiting jobs spares those that finish meanwhile', async () => {
  await start()
  const worker = work(null)
  const client = clientThatPausesAt('cancel', async () => {
    await (await worker.getNextJob(TOKEN)).moveToCompleted('sent', TOKEN, false)
    await (await worker.getNextJob(TOKEN)).moveToFailed(new Error('bounced'), TOKEN, false)
    await worker.close()
  })
  const queue = openQueue(client)
  await queue.addBulk(bulkOf('abc'))
  expect(await queue.clean(0, 0, 'wait')).toEqual(['c'])
  expect([await queue.getJobState('a'), await queue.getJobState('b')]).toEqual(['completed', 'failed'])
})

test('promote() does not redeliver a job that fails meanwhile', async () => {
  await start()
  const worker = work(null)
  const fail = async () => (await worker.getNextJob(TOKEN)).moveToFailed(new Error('bounced'), TOKEN, false)
  const queue = openQueue(clientThatPausesAt('retry', () => delay(6000).then(fail)))
  const job = await queue.add('send', 1, { attempts: 2, backoff: 5000 })
  await fail()
  await expect(job.promote()).rejects.toThrow('is not in the delayed state')
  expect(await job.getState()).toBe('failed')
})

test("clean() counts a delayed job's age from its latest attempt", async () => {
  await start()
  const [queue, worker] = [openQueue(), work(null)]
  await queue.addBulk(bulkOf('ab', { attempts: 2, backoff: 3_600_000 }))
  await delay(60_000)
  await (await worker.getNextJob(TOKEN)).moveToFailed(new Error('bounced'), TOKEN, false)
  await (await worker.getNextJob(TOKEN)).moveToDelayed(Date.now() + 3_600_000, TOKEN)
  expect(await queue.clean(30_000, 0, 'delayed')).toEqual([])
  await delay(60_000)
  expect(await queue.clean(30_000, 0, 'delayed')).toEqual(['a', 'b'])
})

test.each<[string, (queue: Queue) => Promise<unknown>]>([
  ['drain()', (queue) => queue.drain()],
  ['drain(true)', (queue) => queue.drain(true)],
  ['clean()', (queue) => queue.clean(0, 0, 'wait')],
])("%s spares a scheduler's waiting job, but not that of a removed scheduler", async (name, remove) => {
  await start()
  const queue = openQueue()
  for (const id of ['kept', 'removed']) await queue.upsertJobScheduler(id, { every: 3_600_000 })
  await queue.removeJobScheduler('removed')
  await queue.add('send', 1)
  await queue.add('send', 2, { delay: 60_000 })
  await delay(10)
  await remove(queue)
  expect(await queue.getWaiting()).toMatchObject([{ name: 'kept' }])
  expect(await queue.getDelayedCount()).toBe(name === 'drain(true)' ? 1 : 2)
})

test("a custom event keeps the fields with which a job's last event names its run", async () => {
  await start()
  const [queue, events, received] = [openQueue(), await listen(), [] as unknown[]]
  events.on('paid' as 'drained', (event) => received.push(event))
  await queue.getBackend().publishEvent({ event: 'paid', receiptId: 'r-1', retries: 'none' }, 1000)
  await eventually(() => expect(received).toEqual([{ receiptId: 'r-1', retries: 'none' }]))
})

test('a job that is postponed by more than a day stays delayed without a worker', async () => {
  await start()
  const [queue, worker] = [openQueue(), work(null)]
  const { id } = await queue.add('send', 1)
  const job = await worker.getNextJob(TOKEN)
  await job.moveToDelayed(Date.now() + 1000, TOKEN)
  await worker.close()
  // This is the state after the first day: the broker's part of the delay has ended, and the note has the rest.
  await sluice.publish('mail.bullmq-notes', String(Date.now() + 86_400_000), { key: `dueAt/${id}` })
  await delay(2000)
  await queue.drain()
  expect([await queue.clean(0, 0, 'wait'), await job.getState()]).toEqual([[], 'delayed'])
  expect(await queue.clean(0, 0, 'delayed')).toEqual([id])
})

/** Returns a client that finds this many further messages in every partition, and records the jobs that it lists. */
function clientAfter(laterCount: number): { readonly client: Sluice; readonly listed: string[] } {
  const [client, listed] = [connect(), [] as string[]]
  const [listOffsets, native] = [client.listOffsets.bind(client), client.queue('mail')]
  async function* jobs(query: Parameters<typeof native.jobs>[0]) {
    for await (const job of native.jobs(query)) yield (listed.push(job.id), job)
  }
  Object.assign(client, {
    listOffsets: async (topic: string) =>
      (await listOffsets(topic)).map((one) => ({ ...one, end: one.end + laterCount })),
    queue: () => ({ ...native, jobs }),
  })
  return { client, listed }
}

/** Deletes the queue's stored tickets, as the broker does with those beyond its limit. */
async function evictTickets(): Promise<void> {
  await delay(10_000)
  const { database } = cluster.simulated.brokers[0]!
  const { groupId } = database.partitions().find(({ topic }) => topic === 'mail')!
  const expiry = { now: 0, unfinishedFrom: 0, before: 0, countMax: 0, hasOutcome: () => true }
  await database.stores().tickets.expire(groupId, expiry, new AbortController().signal)
}

test('unfinished and failed jobs keep their ids and their updated data after the broker has evicted their tickets', async () => {
  await start()
  const { client } = clientAfter(1_000_000)
  const [queue, worker] = [openQueue(client), work(null, { lockDuration: 300_000 }, client)]
  const ids: string[] = []
  for (const state of ['failed', 'delayed', 'active', 'waiting']) {
    const { id } = await queue.add('send', 'first', { delay: 100 })
    await delay(1000)
    const job = state === 'waiting' ? (await queue.getJob(id!))! : await worker.getNextJob(TOKEN)
    await job.updateData(state)
    if (state === 'failed') await job.moveToFailed(new Error('bounced'), TOKEN, false)
    if (state === 'delayed') await job.moveToDelayed(Date.now() + 3_600_000, TOKEN)
    if (state === 'active') await queue.pause()
    ids.push(id!)
  }
  await evictTickets()
  for (const id of ids) expect((await sluice.job({ topic: 'mail', id }).status()).state).toBe('unknown')
  await delay(70_000)
  for (const job of await Promise.all(ids.map((id) => queue.getJob(id))))
    expect(await job!.getState()).toBe(job!.data)
  expect(await Promise.all(ids.map((id) => queue.remove(id)))).toEqual([1, 1, 0, 1])
  expect(await queue.getJobCounts('failed', 'delayed', 'active', 'waiting')).toMatchObject({
    failed: 0,
    delayed: 0,
    active: 1,
    waiting: 0,
  })
})

test.each([1, 32, 1000])(
  '%i concurrent lookups of tickets with a key find an evicted one in a small queue, and download no other job',
  async (count) => {
    await start()
    const { client, listed } = clientAfter(0)
    const queue = openQueue(client)
    await queue.addBulk(bulkOf('abcdefghij'))
    const deduplication = { id: '"'.repeat(150), ttl: 100, extend: true, replace: true }
    const { id } = await queue.add('send', 'evicted', { delay: 100, deduplication })
    await evictTickets()
    const others = Array.from({ length: count - 1 }, (_, index) => id!.replace(/\.\d+/, `.${1e14 + index}`))
    const jobs = await Promise.all([...others, id!].map((one) => queue.getJob(one)))
    expect(jobs.filter(Boolean)).toMatchObject([{ id, data: 'evicted' }])
    expect(new Set(listed).size).toBe(1)
  },
)

test('a lookup of an unknown ticket without a key scans nothing in a queue that is too small to have lost it', async () => {
  await start()
  const { client, listed } = clientAfter(0)
  const queue = openQueue(client)
  await queue.add('send', 1, { delay: 100 })
  await delay(1000)
  const ids = Array.from({ length: 1000 }, (_, index) => `ticket:100000000000000.${index}:`)
  expect(new Set(await Promise.all(ids.map((id) => queue.getJob(id))))).toEqual(new Set([undefined]))
  expect(listed).toEqual([])
})

test('a list of completed jobs whose tickets were evicted scans no waiting job, and remove() finds them', async () => {
  await start()
  const { client, listed } = clientAfter(1_000_000)
  const [queue, worker] = [openQueue(client), work(null)]
  const add = () =>
    queue.addBulk(Array.from({ length: 40 }, () => ({ name: 'send', data: 1, opts: { delay: 100 } })))
  await add()
  await delay(1000)
  for (let count = 0; count < 40; count++)
    await (await worker.getNextJob(TOKEN)).moveToCompleted(1, TOKEN, false)
  await worker.close()
  await add()
  await evictTickets()
  const jobs = await queue.getCompleted()
  expect([jobs.length, new Set(listed).size]).toEqual([40, 40])
  await jobs[0]!.remove()
  expect(await queue.getCompletedCount()).toBe(39)
})

test.each([1, 40])(
  'remove() of %i completed jobs whose tickets were evicted works in a process that has not listed them',
  async (count) => {
    await start()
    const [queue, worker] = [openQueue(clientAfter(1_000_000).client), work(null)]
    const jobs = await queue.addBulk(
      Array.from({ length: 41 }, () => ({ name: 'send', data: 1, opts: { delay: 100 } })),
    )
    await delay(1000)
    for (let left = jobs.length; left > 0; left--)
      await (await worker.getNextJob(TOKEN)).moveToCompleted(1, TOKEN, false)
    await evictTickets()
    const ids = jobs.map(({ id }) => id!)
    expect((await sluice.job({ topic: 'mail', id: ids[0]! }).status()).state).toBe('unknown')
    expect(new Set(await Promise.all(ids.splice(0, count).map((id) => queue.remove(id))))).toEqual(
      new Set([1]),
    )
    expect((await queue.getCompleted()).map(({ id }) => id).sort()).toEqual(ids.sort())
  },
)

test('a hidden job whose ticket was evicted stays hidden after a sweep, and is then discarded', async () => {
  await start()
  const { client } = clientAfter(1_000_000)
  const [queue, worker] = [openQueue(client), work(null, {}, client)]
  const jobs = await queue.addBulk([1, 2].map((data) => ({ name: 'send', data, opts: { delay: 100 } })))
  await delay(1000)
  for (let left = jobs.length; left > 0; left--)
    await (await worker.getNextJob(TOKEN)).moveToCompleted(1, TOKEN, false)
  await evictTickets()
  expect((await sluice.job({ topic: 'mail', id: jobs[0]!.id! }).status()).state).toBe('unknown')
  await storeNotes({ [`removed/${jobs[0]!.id!}`]: true })
  // The worker does not know the note, so only its idle sweep reads it.
  await delay(310_000)
  expect(await storedCount()).toBe(2)
  expect(await openQueue(client).getCompleted()).toMatchObject([{ data: 2 }])
  expect(await storedCount()).toBe(1)
})

test('a job whose ticket was evicted stays hidden, although its note arrives after a sweep has read the job', async () => {
  await start()
  const { client } = clientAfter(1_000_000)
  const queue = openQueue(client)
  const worker = new Worker('mail', null, { connection })
  onCleanup(() => worker.close(true))
  const { id } = await queue.add('send', 1, { delay: 100 })
  await delay(1000)
  const job = await worker.getNextJob(TOKEN)
  await job.updateData(2)
  await job.moveToCompleted(1, TOKEN, false)
  await evictTickets()
  const request = client.request.bind(client)
  Object.assign(client, {
    async request(method: 'POST', path: string, body?: object) {
      const response = await request(method, path, body)
      if (!path.endsWith('/job-changes')) return response
      Object.assign(client, { request })
      await storeNotes({ [`removed/${id!}`]: true })
      // It makes the sweep's process read the note.
      await queue.getMeta()
      return response
    },
  })
  await delay(70_000)
  expect([await storedCount(), await queue.getCompleted()]).toEqual([1, []])
})

test.each(['running', 'waiting'])(
  'concurrent edits of a %s job with a custom id take effect in call order',
  async (state) => {
    await start()
    const client = connect()
    const [request, jobOf] = [client.request.bind(client), client.job.bind(client)]
    // Each lookup is faster than the one before it.
    let latencyMs = 0
    const slowly = async <Result>(result: Promise<Result>): Promise<Result> => {
      await delay((latencyMs = Math.max(latencyMs - 10, 0)))
      return result
    }
    Object.assign(client, {
      request: (method: 'POST', path: string, body?: object) =>
        path.endsWith('/job-changes') ? slowly(request(method, path, body)) : request(method, path, body),
      job(reference: { topic: string; id: string }) {
        const job = jobOf(reference)
        const status = job.status.bind(job)
        return Object.assign(job, { status: () => slowly(status()) })
      },
    })
    const [queue, worker] = [openQueue(client), new Worker('mail', null, { connection, autorun: false })]
    onCleanup(() => worker.close(true))
    const job = await queue.add('send', 0, { jobId: 'a' })
    const own = state === 'running' ? await worker.getNextJob(TOKEN) : job
    latencyMs = 600
    const steps = Array.from({ length: 20 }, (_, index) => index + 1)
    const edits = steps.flatMap((step) => [
      job.updateData(step),
      job.updateProgress(step),
      job.log(String(step)),
    ])
    await Promise.all([...edits, own.updateProgress(100)])
    expect(await queue.getJob('a')).toMatchObject({ data: 20, progress: 100 })
    expect((await queue.getJobLogs('a')).logs).toEqual(steps.map(String))
  },
)

test('remove() of an unknown id does not scan the waiting jobs', async () => {
  await start()
  const [client, states] = [connect(), [] as unknown[]]
  const native = client.queue('mail')
  const jobs: typeof native.jobs = (query) => (states.push(query?.state), native.jobs(query))
  const queue = openQueue(Object.assign(client, { queue: () => ({ ...native, jobs }) }))
  await queue.addBulk(bulkOf('abc'))
  expect(await queue.remove('d')).toBe(1)
  expect(states).toEqual([['failed', 'active', 'retrying']])
})

test('an attempt that fails during an outage keeps its outcome while its lock lasts', async () => {
  await start()
  const client = connect()
  const request = client.request.bind(client)
  let endsAt = 0
  const lost = new SluiceError('MANAGER_UNAVAILABLE', 'No response.', { retriable: true, outcome: 'unknown' })
  const unreliable: typeof request = (...args) =>
    Date.now() < endsAt ? Promise.reject(lost) : request(...args)
  const [queue, worker] = [
    openQueue(),
    work(null, { lockDuration: 300_000 }, Object.assign(client, { request: unreliable })),
  ]
  worker.on('error', () => undefined)
  await queue.add('send', 1)
  const job = await worker.getNextJob(TOKEN)
  endsAt = Date.now() + 45_000
  await job.moveToFailed(new Error('bounced'), TOKEN, false)
  expect(await queue.getFailedCount()).toBe(1)
})

test('clean() of delayed jobs spares those that are promoted meanwhile', async () => {
  await start()
  const [other, worker] = [openQueue(), work(null)]
  const retried = await other.add('send', 1, { jobId: 'a', attempts: 2, backoff: 3_600_000 })
  await (await worker.getNextJob(TOKEN)).moveToFailed(new Error('bounced'), TOKEN, false)
  await worker.close()
  const [delayed] = await other.addBulk(bulkOf('bc', { delay: 3_600_000 }))
  const queue = openQueue(
    clientThatPausesAt('cancel', () => Promise.all([retried.promote(), delayed!.promote()])),
  )
  await delay(10)
  expect(await queue.clean(0, 0, 'delayed')).toEqual(['c'])
  expect(await queue.getWaitingCount()).toBe(2)
})

test.each([{ delay: 3_600_000 }, { attempts: 2, backoff: 3_600_000 }])(
  'remove() follows a job with %j that is promoted meanwhile',
  async (options) => {
    await start()
    const [other, worker] = [openQueue(), work(null)]
    const job = await other.add('send', 1, { jobId: 'a', ...options })
    if ('backoff' in options)
      await (await worker.getNextJob(TOKEN)).moveToFailed(new Error('bounced'), TOKEN, false)
    await worker.close()
    expect(await openQueue(clientThatPausesAt('cancel', () => job.promote())).remove('a')).toBe(1)
    expect(await job.getState()).toBe('unknown')
  },
)

test('a job completes although a restarted broker has forgotten the discarding ack whose response was lost', async () => {
  await start()
  const client = connect()
  const [request, nativeWork] = [client.request.bind(client), client.work.bind(client)]
  const forgetful = async (...args: Parameters<typeof request>) =>
    JSON.parse(
      JSON.stringify(await request(...args), (name, value: unknown) =>
        name === 'was_completed' ? undefined : value,
      ),
    ) as unknown
  const lossy = (topic: string, options: object, handle: (message: Message) => unknown) =>
    nativeWork(topic, options, (message) => {
      const ackAndWait = message.ackAndWait.bind(message)
      return handle(
        Object.assign(message, { ackAndWait: (given: object) => ackAndWait(given).then(() => false) }),
      )
    })
  const worker = work(null, {}, Object.assign(client, { request: forgetful, work: lossy }))
  const { queue, results } = await openWithEvents()
  await complete(queue, worker, { jobId: 'a', removeOnComplete: true }, 'sent')
  await eventually(() => expect(results).toMatchObject([{ jobId: 'a', returnvalue: 'sent' }]))
})

test('clean() of waiting jobs spares one that runs and is postponed meanwhile', async () => {
  await start()
  const worker = work(null)
  const postpone = async () => (await worker.getNextJob(TOKEN)).moveToDelayed(Date.now() + 3_600_000, TOKEN)
  const queue = openQueue(clientThatPausesAt('cancel', postpone))
  const job = await queue.add('send', 1)
  await delay(10)
  expect([await queue.clean(0, 0, 'wait'), await job.getState()]).toEqual([[], 'delayed'])
})

test("drain(true) removes a scheduler's earlier job although its backoff ends meanwhile", async () => {
  await start()
  const [queue, worker] = [openQueue(clientThatPausesAt('cancel', () => delay(6000))), work(null)]
  await queue.upsertJobScheduler('report', { every: 3_600_000 })
  const job = await worker.getNextJob(TOKEN)
  await job.moveToDelayed(Date.now() + 5000, TOKEN)
  await worker.close()
  await queue.drain(true)
  expect(await queue.getWaitingCount()).toBe(0)
})

test('a worker whose lease has expired does not complete a job that has failed and been removed', async () => {
  await start()
  const client = connect()
  const nativeWork = client.work.bind(client)
  const options = { jobId: 'a', removeOnComplete: true, removeOnFail: true }
  // The ack is lost, and the job returns to the queue as it would at the end of its lease.
  const lose = async (message: Message) => {
    message.release()
    await delay(31_000)
    await (await work(null).getNextJob(TOKEN)).moveToFailed(new Error('bounced'), TOKEN, false)
    return false
  }
  const lossy = (topic: string, given: object, handle: (message: Message) => unknown) =>
    nativeWork(topic, given, (message) => handle(Object.assign(message, { ackAndWait: () => lose(message) })))
  const worker = work(null, {}, Object.assign(client, { work: lossy }))
  await expect(complete(openQueue(), worker, options)).rejects.toThrow('Missing key for job')
})

test('drain() spares a job that a stopping worker has released between the days of its delay', async () => {
  await start()
  const queue = openQueue()
  const [job] = await queue.addBulk([1, 2].map((data) => ({ name: 'send', data })))
  await sluice.publish('mail.bullmq-notes', String(Date.now() + 86_400_000), { key: `dueAt/${job!.id}` })
  await queue.drain()
  expect([await job!.getState(), await queue.getWaiting()]).toEqual(['delayed', []])
  await job!.promote()
  expect(await queue.getWaiting()).toMatchObject([{ data: 1 }])
})

test('a wait passes to a replacement that has already completed and been removed', async () => {
  await start()
  const { queue, events, results } = await openWithEvents()
  const options = { jobId: 'a', removeOnComplete: true }
  const first = await queue.add('send', 'old', options)
  const result = first.waitUntilFinished(events)
  await delay(500)
  await first.remove()
  await complete(openQueue(), work(null), options, 'new')
  expect(await result).toBe('new')
  await delay(3000)
  expect(results).toHaveLength(1)
})

test.each(['this', 'another'])(
  'edits reach the job that %s process has added with the id of an obliterated, running one',
  async (adder) => {
    await start()
    const [queue, worker] = [openQueue(), new Worker('mail', null, { connection })]
    onCleanup(() => worker.on('error', () => undefined).close(true))
    const other = adder === 'this' ? queue : openQueue()
    await queue.add('send', 'old', { jobId: 'a' })
    await (await worker.getNextJob(TOKEN)).updateProgress(77)
    await other.obliterate({ force: true })
    await other.add('send', 'new', { jobId: 'a', delay: 60_000 })
    const job = (await queue.getJob('a'))!
    await queue.addJobLog('a', 'row')
    expect(job.progress).toBe(0)
    await Promise.all([job.updateData('updated'), job.updateProgress(5)])
    expect(await other.getJob('a')).toMatchObject({ data: 'updated', progress: 5 })
    expect(await other.getJobLogs('a')).toEqual({ logs: ['row'], count: 1 })
  },
)

test('edits of a job that is read through a worker reach it, although an obliterated job with its id runs there', async () => {
  await start()
  const [other, worker] = [openQueue(), work(null)]
  worker.on('error', () => undefined)
  await other.add('send', 'old', { jobId: 'a' })
  await worker.getNextJob(TOKEN)
  await other.obliterate({ force: true })
  await other.add('send', 'new', { jobId: 'a', delay: 60_000 })
  await (await Job.fromId(worker, 'a'))!.updateData('updated')
  expect(await other.getJob('a')).toMatchObject({ data: 'updated' })
})

test('edits after a duplicate add() reach the job that has replaced an obliterated, running one', async () => {
  await start()
  const [other, queue, worker] = [openQueue(), openQueue(), new Worker('mail', null, { connection })]
  onCleanup(() => worker.on('error', () => undefined).close(true))
  await queue.add('send', 'old', { jobId: 'a' })
  await worker.getNextJob(TOKEN)
  await other.obliterate({ force: true })
  await other.add('send', 'new', { jobId: 'a', delay: 60_000 })
  await (await queue.add('send', 'duplicate', { jobId: 'a' })).updateData('updated')
  expect(await other.getJob('a')).toMatchObject({ data: 'updated' })
})

test('edits of a job that runs in this process read no status, and keep their order', async () => {
  await start()
  const client = connect()
  const [queue, worker] = [openQueue(client), new Worker('mail', null, { connection })]
  onCleanup(() => worker.close(true))
  await queue.add('send', 1, { jobId: 'a' })
  const job = await worker.getNextJob(TOKEN)
  const [request, jobOf] = [jest.spyOn(client, 'request'), jest.spyOn(client, 'job')]
  await Promise.all([
    queue.updateJobProgress('a', 50),
    queue.addJobLog('a', 'old'),
    job.clearLogs(),
    job.log('new'),
  ])
  expect([
    ...jobOf.mock.calls,
    ...request.mock.calls.filter(([, path]) => path.endsWith('/job-changes')),
  ]).toEqual([])
  expect((await queue.getJobLogs('a')).logs).toEqual(['new'])
})

test("an edit in a listener of `failed` does not overwrite the next attempt's", async () => {
  await start()
  const client = connect()
  const jobOf = client.job.bind(client)
  const slowJob = (reference: { topic: string; id: string }) => {
    const job = jobOf(reference)
    const status = job.status.bind(job)
    return Object.assign(job, { status: () => delay(500).then(() => status()) })
  }
  const [queue, edits] = [openQueue(), [] as Promise<void>[]]
  const attempt = (job: Job) =>
    job.attemptsMade === 0 ? Promise.reject(new Error('bounced')) : job.updateData('second')
  work(attempt, {}, Object.assign(client, { job: slowJob })).on('failed', (job) =>
    edits.push(job!.updateData('failed')),
  )
  const { id } = await queue.add('send', 'first', { attempts: 2 })
  await eventually(async () => expect(await queue.getCompletedCount()).toBe(1))
  expect(await Promise.all(edits)).toHaveLength(1)
  expect(await queue.getJob(id!)).toMatchObject({ data: 'second' })
})

test('a small progress replaces a large one that is still being stored', async () => {
  await start()
  const [queue, worker] = [openQueue(), work(null)]
  const { id } = await queue.add('send', 1)
  const job = await worker.getNextJob(TOKEN)
  await Promise.all([job.updateProgress({ text: LARGE }), job.updateProgress(100)])
  await job.moveToCompleted(1, TOKEN, false)
  expect((await queue.getJob(id!))!.progress).toBe(100)
})

test('a job that has returned is acknowledged without waiting for the notes, so a forced close does not repeat it', async () => {
  await start()
  const client = connect()
  const request = client.request.bind(client)
  let isSlow = false
  const slow: typeof request = async (...args) => {
    if (isSlow && args[1].includes('bullmq-notes')) await delay(5000)
    return request(...args)
  }
  const [queue, worker] = [openQueue(), work(null, {}, Object.assign(client, { request: slow }))]
  await queue.add('send', 1)
  const job = await worker.getNextJob(TOKEN)
  await delay(200)
  isSlow = true
  const completing = job.moveToCompleted(1, TOKEN, false)
  await delay(1)
  await Promise.all([completing, worker.close(true)])
  expect(await queue.getCompletedCount()).toBe(1)
})

test.each([30_000, 2000])(
  "the rule of a worker that has come and gone during an attempt does not free that job's id, with a lock of %i ms",
  async (lockDuration) => {
    await start()
    const [queue, keeping] = [openQueue(), work(null, { lockDuration })]
    await queue.add('send', 'first', { jobId: 'a' })
    const job = await keeping.getNextJob(TOKEN)
    const removing = work(null, { removeOnFail: { count: 0 } })
    await queue.add('send', 1)
    await (await removing.getNextJob(TOKEN)).moveToFailed(new Error('bounced'), TOKEN, false)
    await removing.close()
    await delay(200)
    await job.moveToFailed(new Error('bounced'), TOKEN, false)
    await queue.add('send', 'second', { jobId: 'a' })
    expect(await queue.getJob('a')).toMatchObject({ data: 'first', failedReason: 'bounced' })
  },
)

test('a running job keeps its progress for its retry, although its process adds a duplicate', async () => {
  await start()
  const [queue, worker] = [openQueue(), new Worker('mail', null, { connection })]
  onCleanup(() => worker.close(true))
  const add = () => queue.add('send', 1, { jobId: 'a', delay: 100, attempts: 5 })
  await add()
  for (const progress of [0, 10, 20]) {
    await delay(1000)
    const job = await worker.getNextJob(TOKEN)
    expect(job.progress).toBe(progress)
    await add()
    await job.updateProgress(progress + 10)
    await job.moveToFailed(new Error('bounced'), TOKEN, false)
  }
})
