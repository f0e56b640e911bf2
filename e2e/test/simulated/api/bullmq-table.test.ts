// Each row of the BullMQ table in the migration guide has a case here, which is named after its first cell.
import { readFileSync } from 'node:fs'
import { beforeEach, expect, test } from '@jest/globals'
import {
  type DelayOptions,
  type Handler,
  type JobListOptions,
  type Message,
  type Queue,
  type Sluice,
  UnrecoverableError,
  type WorkOptions,
} from '@sluice/client'
import { delay } from '@sluice/foundation'
import { cluster, connect, useCluster } from '../fixture.js'
import { joinGroup } from './group-member.js'
import { nonZero, previewsOf } from './queries.js'

const HOUR = 3_600_000
const textOf = (page: string): string => readFileSync(new URL(`../../../../${page}`, import.meta.url), 'utf8')

let sluice: Sluice
let topic: string
let queue: Queue
let topicCount = 0

useCluster({
  env: { BROKER_RETENTION_CHECK_MS: '500', BROKER_RETENTION_ACKED_MS_MIN: '1000' },
  client: { onRetry: () => undefined },
})
beforeEach(() => {
  sluice = connect()
  topic = `bull-${++topicCount}`
  queue = sluice.queue(topic)
})

function fail(): never {
  throw new Error('failed')
}

const add = async (value: unknown, options: DelayOptions = {}) =>
  sluice.job(await sluice.publish(topic, value, options))

/** Runs a worker for some time, and returns the messages that it has started. */
async function run(options: WorkOptions = {}, handler?: Handler, forMs = 2000): Promise<Message[]> {
  const started: Message[] = []
  const stop = new AbortController()
  const working = sluice.work(
    topic,
    { onError: () => undefined, ...options, signal: stop.signal },
    (message) => {
      started.push(message)
      return handler?.(message)
    },
  )
  await Promise.all([working, delay(forMs).then(() => stop.abort())])
  return started
}

const textsOf = (messages: readonly Message[]): string[] => messages.map(({ text }) => text)

const listed = (options: JobListOptions = {}) => previewsOf(queue.jobs(options))

const counts = async () => nonZero(await queue.countJobs())

async function addFailed(...values: string[]) {
  const jobs = []
  for (const value of values) jobs.push(await add(value))
  await run({ maxDeliveries: 1 }, fail)
  return jobs
}

/** Returns a handler that takes a second, and the highest number of its concurrent calls. */
function slowHandler() {
  const calls = { running: 0, peak: 0 }
  const handle = async (): Promise<void> => {
    calls.peak = Math.max(calls.peak, ++calls.running)
    await delay(1000)
    calls.running--
  }
  return { calls, handle }
}

const addMany = (count: number, key?: string) =>
  sluice.publishAll(
    topic,
    Array.from({ length: count }, () => ({ value: key ?? '', key })),
  )

/** Returns the times between the attempts of a job that always fails, in seconds. */
async function retryGaps(options: WorkOptions): Promise<number[]> {
  const times: number[] = []
  await add('')
  await run({ maxDeliveries: 4, ...options }, () => (times.push(Date.now()), fail()), 40_000)
  return times.slice(1).map((time, i) => Math.round((time - times[i]!) / 1000))
}

/** Returns the backoff that follows one of an hour, in a new topic. */
async function secondBackoffHours(options: WorkOptions): Promise<number> {
  topic += '-long'
  const job = await add('')
  await run({ backoffMs: HOUR, retryJitter: false, ...options }, fail)
  await sluice.queue(topic).promoteJobs({ all: true })
  await run({}, fail)
  return Math.round(((await job.status()).retryAt! - Date.now()) / HOUR)
}

/** Each case returns what it has observed, and what the row promises. */
const ROWS: Record<string, () => Promise<readonly [observed: unknown, promised: unknown]>> = {
  async '`new Queue`'() {
    await queue.create()
    await add('')
    return [await counts(), { waiting: 1 }]
  },
  async 'job name'() {
    await add('', { headers: { name: 'welcome' } })
    const [message] = await run()
    return [
      [message!.headers['name'], (await queue.jobs().next()).value?.name],
      ['welcome', 'welcome'],
    ]
  },
  async '`add`, `addBulk`'() {
    await add('a')
    await sluice.publishAll(topic, [{ value: 'b' }, { value: 'c' }])
    return [textsOf(await run()), ['a', 'b', 'c']]
  },
  async '`job.id`'() {
    const jobs = [await add(''), await add('', { delayMs: 500 })]
    return [(await run()).map(({ receiptId }) => receiptId), jobs.map(({ id }) => id)]
  },
  async '`jobId`'() {
    const unique = { dedupKey: 'b', dedupUntil: 'finished' } as const
    const addBoth = async (round: string) => [
      await add(`a${round}`, { dedupKey: 'a' }),
      await add(`b${round}`, unique),
    ]
    await addBoth('1')
    await addBoth('2')
    const first = await run()
    await addBoth('3')
    const second = await run()
    topic += '-removed'
    await sluice.queue(topic).create()
    for (const job of await addBoth('4')) await job.cancel()
    await addBoth('5')
    return [textsOf([...first, ...second, ...(await run())]), ['a1', 'b1', 'b3', 'b5']]
  },
  async '`job.data`'() {
    const job = await add({ id: 7 })
    for (const value of ['42', JSON.stringify('42')]) await add(value)
    return [
      [(await run()).map((message) => message.json()), (await job.data()).json()],
      [[{ id: 7 }, 42, '42'], { id: 7 }],
    ]
  },
  async '`attempts: 3`'() {
    await add('')
    const byDefault = await run({ group: 'default' }, fail)
    const byGroup = await run({ maxDeliveries: 3 }, fail)
    await add('', { maxDeliveries: 4 })
    return [
      [byDefault.length, byGroup.length, (await run({}, fail)).length],
      [5, 3, 4],
    ]
  },
  async '`attemptsMade`'() {
    const attempts: unknown[] = []
    await add('')
    await run({ maxDeliveries: 2 }, (job) => (attempts.push([job.deliveryCount, job.isLastAttempt]), fail()))
    return [
      attempts,
      [
        [1, false],
        [2, true],
      ],
    ]
  },
  async '`backoff`'() {
    const exponential = await retryGaps({ backoffMs: 4000, retryJitter: false })
    topic += '-fixed'
    const fixed = await retryGaps({ retryDelayMs: 4000 })
    const hours = [await secondBackoffHours({}), await secondBackoffHours({ retryDelayMaxMs: 24 * HOUR })]
    return [
      [exponential, fixed, hours],
      [
        [4, 8, 16],
        [4, 4, 4],
        [1, 2],
      ],
    ]
  },
  async '`UnrecoverableError`'() {
    await add('')
    const started = await run({}, () => Promise.reject(new UnrecoverableError('no such user')))
    return [
      [started.length, await counts()],
      [1, { failed: 1 }],
    ]
  },
  async '`delay`'() {
    await add('a', { delayMs: 5000 })
    return [
      [textsOf(await run()), textsOf(await run({}, undefined, 5000))],
      [[], ['a']],
    ]
  },
  async 'a check of `job.timestamp` in the handler'() {
    await add('old', { expiresInMs: 1000 })
    await add('fresh', { expiresAt: Date.now() + HOUR })
    await delay(2000)
    return [textsOf(await run()), ['fresh']]
  },
  async '`priority`'() {
    for (const priority of [2, 1]) await add(String(priority), { priority: -priority })
    await add('none')
    return [textsOf(await run()), ['none', '1', '2']]
  },
  async '`priority`, as one topic per level'() {
    await addMany(6, 'urgent')
    await sluice.publish(`${topic}-bulk`, 'bulk')
    const lastOf = async (strict: boolean) => {
      const started: string[] = []
      const options = { group: `strict-${strict}`, strict }
      void sluice.work(
        { [topic]: 2, [`${topic}-bulk`]: 1 },
        options,
        ({ text }) => (started.push(text), delay(200)),
      )
      await delay(5000)
      return started[6]
    }
    return [
      [await lastOf(true), await lastOf(false)],
      ['bulk', 'urgent'],
    ]
  },
  async '`limiter`'() {
    await addMany(50)
    const started = [
      await run({ rateLimit: 1 }, undefined, 9500),
      await run({ group: 'shared', sharedRateLimit: 1 }, undefined, 9500),
    ]
    return [started.map(({ length }) => Math.abs(length - 10) <= 1), [true, true]]
  },
  async 'groups (BullMQ Pro)'() {
    for (const key of ['a', 'b']) await addMany(3, key)
    const { calls, handle } = slowHandler()
    const started = await run(
      { order: 'fair', keyConcurrency: 1, keyRateLimit: 0.5, concurrency: 8 },
      handle,
      3500,
    )
    return [
      [textsOf(started).sort(), calls.peak],
      [['a', 'a', 'b', 'b'], 2],
    ]
  },
  async '`worker.concurrency`'() {
    await addMany(30)
    const { calls, handle } = slowHandler()
    const worker = sluice.work(topic, handle)
    await delay(2000)
    const before = calls.peak
    worker.setConcurrency(4)
    await delay(2000)
    return [
      [before, calls.peak],
      [1, 4],
    ]
  },
  async '`setGlobalConcurrency`'() {
    await sluice.createTopic(topic, { partitions: 1, partitionsMax: 1 })
    await addMany(30)
    const { calls, handle } = slowHandler()
    const options = { order: 'fair', keyConcurrency: 3, concurrency: 2 } as const
    await Promise.all([run(options, handle, 5000), run(options, handle, 5000), run(options, handle, 5000)])
    return [calls.peak, 3]
  },
  async 'the events `completed` and `failed`'() {
    const events: string[] = []
    sluice = connect({
      onCompleted: ({ text }, result) => events.push(`${text} completed with ${String(result)}`),
      onFailed: ({ text, isLastAttempt }) => events.push(`${text} failed, last: ${isLastAttempt}`),
    })
    for (const value of ['a', 'b']) await add(value)
    await run({ maxDeliveries: 2, retryDelayMs: 100 }, ({ text }) => text === 'a' || fail())
    return [events.sort(), ['a completed with true', 'b failed, last: false', 'b failed, last: true']]
  },
  async '`QueueEvents`, and `failed` for a stalled job'() {
    await queue.create({ leaseMs: 3000, maxDeliveries: 1 })
    const job = await add('stalled')
    await (await joinGroup(sluice, topic)).take()
    await run({}, undefined, 8000)
    const letters: string[] = []
    for await (const { text } of sluice.subscribe(`${topic}.dead`, { follow: false })) letters.push(text)
    return [
      [await job.result().catch((error: unknown) => error), letters],
      [expect.objectContaining({ code: 'JOB_FAILED' }), ['stalled']],
    ]
  },
  async 'stalled jobs, `lockDuration`'() {
    await queue.create({ leaseMs: 3000 })
    await add('stalled')
    await (await joinGroup(sluice, topic)).take()
    await add('new')
    const started = await run({}, undefined, 8000)
    return [
      started.map((job) => [job.text, job.previousLeaseExpired]),
      [
        ['new', false],
        ['stalled', true],
      ],
    ]
  },
  async '`maxStalledCount`'() {
    await queue.create({ leaseMs: 3000, maxDeliveries: 1, maxStalls: 1 })
    await add('stalled')
    await (await joinGroup(sluice, topic)).take()
    return [(await run({}, fail, 8000)).map((job) => job.deliveryCount), [1]]
  },
  async '`returnvalue`, `updateProgress`'() {
    await queue.create()
    const job = await add('')
    const progress: unknown[] = []
    const result = job.result({ onProgress: (value) => void progress.push(value) })
    await run({ results: true }, (message) => (message.progress(50), delay(1500).then(() => 'done')))
    return [
      [progress, await result],
      [[50], 'done'],
    ]
  },
  async '`getState`, `waitUntilFinished`'() {
    await queue.create()
    const job = await add('')
    const before = (await job.status()).state
    const [after] = await Promise.all([job.result().then(() => job.status()), run()])
    return [
      [before, after.state],
      ['waiting', 'completed'],
    ]
  },
  async '`remove`'() {
    const [failed] = await addFailed('a')
    await (await add('b')).cancel()
    const { discarded } = await failed!.discard()
    return [
      [discarded, await run(), await counts()],
      [true, [], { cancelled: 1 }],
    ]
  },
  async '`retry`'() {
    await (await addFailed('a', 'b'))[1]!.retry()
    return [textsOf(await run()), ['b']]
  },
  async '`promote`, `changeDelay`'() {
    await queue.create()
    await (await add('moved', { delayMs: HOUR })).reschedule({ delayMs: 1500 })
    await (await add('promoted', { delayMs: HOUR })).promote()
    return [textsOf(await run({}, undefined, 4000)), ['promoted', 'moved']]
  },
  async '`pause`, `resume`, `isPaused`'() {
    await queue.create()
    await queue.pause()
    await add('a')
    const paused = [await queue.isPaused(), textsOf(await run())]
    await queue.resume()
    return [
      [paused, [await queue.isPaused(), textsOf(await run())]],
      [
        [true, []],
        [false, ['a']],
      ],
    ]
  },
  async '`getJobCounts`'() {
    await addFailed('a')
    await addMany(2)
    await add('', { delayMs: HOUR })
    return [await counts(), { failed: 1, waiting: 2, delayed: 1 }]
  },
  async '`getJobs` with `types`, `start`, `end`, `asc`'() {
    await addFailed('a')
    for (const value of ['first', 'b', 'c', 'd', 'last']) await add(value)
    const lists = (['oldest', 'newest'] as const).map((order) =>
      listed({ state: 'waiting', skip: 1, limit: 2, order }),
    )
    return [
      await Promise.all(lists),
      [
        ['b', 'c'],
        ['d', 'c'],
      ],
    ]
  },
  async '`getFailed`, `getCompleted`'() {
    for (const value of ['900', '300', '901', '301']) await add(value)
    await run({ maxDeliveries: 1, concurrency: 4, results: true }, ({ text }) =>
      delay(Number(text)).then(() => text.endsWith('0') || fail()),
    )
    const lists = (['failed', 'completed'] as const).map((state) => listed({ state, order: 'finished' }))
    return [
      await Promise.all(lists),
      [
        ['901', '301'],
        ['900', '300'],
      ],
    ]
  },
  async '`retryJobs`'() {
    await addFailed('a', 'b')
    await queue.retryJobs({ all: true, states: ['failed'] })
    const retried = textsOf(await run())
    await (await joinGroup(sluice, topic)).send('seek', { to: 'earliest' })
    return [
      [retried, textsOf(await run())],
      [
        ['a', 'b'],
        ['a', 'b'],
      ],
    ]
  },
  async '`promoteJobs`'() {
    await add('backing off')
    await add('delayed', { delayMs: HOUR })
    await run({ retryDelayMs: HOUR }, fail)
    return [
      [await queue.promoteJobs({ all: true }), textsOf(await run())],
      [{ promoted: 2 }, ['backing off', 'delayed']],
    ]
  },
  async '`drain`'() {
    await queue.create()
    await addMany(2)
    await add('', { delayMs: HOUR })
    await queue.cancelJobs({ all: true, states: ['waiting'] })
    return [
      [await run(), await counts()],
      [[], { cancelled: 2, delayed: 1 }],
    ]
  },
  async '`clean`'() {
    await addFailed('a', 'b', 'c')
    await addMany(3)
    await queue.discardJobs({ all: true, olderThanMs: HOUR })
    await queue.discardJobs({ all: true, olderThanMs: 100, limit: 2 })
    await queue.cancelJobs({ all: true, limit: 1 })
    return [await counts(), { failed: 1, waiting: 2, cancelled: 1 }]
  },
  async '`obliterate`'() {
    await addFailed('a')
    await add('b')
    await add('c', { delayMs: 3000 })
    for (const name of [topic, `${topic}.dead`]) await sluice.request('DELETE', `/topics/${name}`)
    return [
      [await run({}, undefined, 5000), await counts()],
      [[], {}],
    ]
  },
  async '`removeOnComplete`'() {
    await queue.create({ retentionAckedMs: 2000 })
    const completed = await add('a')
    await run()
    await add('b')
    await delay(60_000)
    const code = await completed.data().catch((error: unknown) => (error as { code: string }).code)
    return [
      [code, await listed({ state: 'waiting' })],
      ['JOB_DATA_NOT_FOUND', ['b']],
    ]
  },
  async '`removeOnFail`'() {
    await queue.create({ deadLetterRetentionMs: 10_000 })
    await addFailed('a')
    const before = await counts()
    await delay(60_000)
    return [
      [before, await counts()],
      [{ failed: 1 }, {}],
    ]
  },
  async '`upsertJobScheduler`, `repeat`'() {
    for (const value of ['old', 'new']) await sluice.schedule(topic, 'report', { every: 2000 }, value)
    return [textsOf(await run({}, undefined, 5000)), ['new', 'new']]
  },
  // The recipe needs PostgreSQL, so the tests of the inbox run it.
  flows: () =>
    Promise.resolve([
      textOf('e2e/test/api/inbox.test.ts'),
      expect.stringContaining("examplesOf('docs/guides/fan-in.md')"),
    ]),
  async '`maxRetriesPerRequest: null`'() {
    await cluster.down()
    const created = connect({ startupTimeoutMs: Infinity })
      .queue(topic)
      .create({ deadLetterRetentionMs: HOUR })
    await delay(300_000)
    await Promise.all([cluster.up(), created])
    return [await counts(), {}]
  },
}

test('every row of the table has a case', () => {
  const [table] = /(?<=^## BullMQ\n)[^]*?(?=^##)/m.exec(textOf('docs/guides/migrating.md'))!
  const rows = [...table.matchAll(/^\| (.*?) +\|/gm)].map(([, cell]) => cell).slice(2)
  expect(rows).toEqual(Object.keys(ROWS))
})

test.each(Object.entries(ROWS))('%s', async (_row, observe) => {
  const [observed, promised] = await observe()
  expect(observed).toEqual(promised)
})
