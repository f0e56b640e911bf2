// The outcome of a BullMQ job whose values are hard to store, or whose worker crashes, and the events that report it.
import { beforeEach, describe, expect, jest, test } from '@jest/globals'
import { sluiceBackend } from '@sluice/bullmq'
import { Sluice } from '@sluice/client'
import { delay } from '@sluice/foundation'
import {
  type Job,
  type Processor,
  Queue,
  QueueEvents,
  setDefaultBackendFactory,
  Worker,
  type WorkerOptions,
} from 'bullmq'
import { currentWorld } from '../../../src/simulation/world/world.js'
import { cluster, connect, onCleanup, sluice, useCluster } from '../fixture.js'

const connection = {}
const TOO_LARGE = 'x'.repeat(1_100_000)
const DEEP = Array.from({ length: 40 }).reduce((child) => ({ children: [child] }), 'leaf') as object
const REJECTED_JSON = [
  ['80 levels', JSON.stringify(DEEP)],
  ['the key __proto__', '{"__proto__":1}'],
  ['a constructor with a prototype', '{"constructor":{"prototype":1}}'],
]

let queue: Queue
let queueCount = 0
let errors: Error[]

useCluster()
beforeEach(async () => {
  // As in separate processes, no two objects share any state.
  setDefaultBackendFactory((...args) => sluiceBackend(sluice)(...args))
  errors = []
  queue = new Queue(`outcomes-${++queueCount}`, { connection })
  onCleanup(() => queue.close())
  await queue.waitUntilReady()
})

function work(processor: Processor | null, options: Partial<WorkerOptions> = {}): Worker {
  const worker = new Worker(queue.name, processor, { connection, ...options })
  onCleanup(() => worker.close(true))
  return worker.on('error', (error) => errors.push(error))
}

/** Runs a worker for some time, and returns how often it has called the processor. */
async function run(forMs: number, processor: (job: Job) => unknown): Promise<number> {
  let count = 0
  const worker = work(async (job) => {
    count++
    return await processor(job)
  })
  await delay(forMs)
  await worker.close()
  return count
}

/** Returns a `QueueEvents`, and the arguments of its events with this name. */
async function listen(name: 'completed' | 'failed' | 'progress') {
  const events = new QueueEvents(queue.name, { connection })
  onCleanup(() => events.close())
  const seen: Record<string, unknown>[] = []
  events.on(name, (fields: Record<string, unknown>) => void seen.push(fields))
  await events.waitUntilReady()
  return { events, seen }
}

/** Adds notes that stay, because only a job's notes are ever evicted. */
async function fillNotes(megabytes: number): Promise<void> {
  const filler = JSON.stringify('x'.repeat(1_000_000))
  for (let index = 0; index < megabytes; index++)
    await sluice.publish(`${queue.name}.bullmq-notes`, filler, { key: `filler/${index}` })
}

const reread = async ({ id }: Job): Promise<Job> => (await queue.getJob(id!))!

describe('results', () => {
  test.each(REJECTED_JSON)('a result with %s reaches every reader', async (_, json) => {
    const { events, seen } = await listen('completed')
    const job = await queue.add('parse', {}, { attempts: 3 })
    const finished = job.waitUntilFinished(events)
    expect(await run(2000, () => JSON.parse(json))).toBe(1)
    const results = [
      await finished,
      (await reread(job)).returnvalue,
      ...seen.map((one) => one['returnvalue']),
    ]
    expect(results.map((result) => JSON.stringify(result))).toEqual([json, json, json])
    expect(errors).toEqual([])
  })

  test.each([1_100_000, 20_000_000])(
    'a job with a result of %i bytes completes once, and its readers get an error',
    async (size) => {
      const { events, seen } = await listen('completed')
      const job = await queue.add('parse', {}, { attempts: 3 })
      const early = job.waitUntilFinished(events).catch((error: unknown) => (error as Error).message)
      await delay(500)
      expect(await run(3000, () => 'x'.repeat(size))).toBe(1)
      const error = expect.stringMatching(`completed, but its result .* ${size + 2} bytes`)
      expect(await early).toEqual(error)
      await expect(job.waitUntilFinished(events)).rejects.toMatchObject({ message: error })
      expect(await job.getState()).toBe('completed')
      expect(await queue.getCompleted()).toMatchObject([{ returnvalue: { code: 'INVALID_RESULT', error } }])
      expect(seen).toMatchObject([{ jobId: job.id, returnvalue: { code: 'INVALID_RESULT', error } }])
      expect(errors).toEqual([])
    },
  )

  test('a result whose note is evicted is an error, and not null', async () => {
    const job = await queue.add('parse', {})
    await run(1000, () => 'x'.repeat(100_000))
    await sluice.publish(`${queue.name}.bullmq-notes`, null, { key: `result/${job.id}`, tombstone: true })
    expect((await reread(job)).returnvalue).toMatchObject({ code: 'INVALID_RESULT' })
  })

  test.each([
    ['undefined', undefined, null],
    ['too large', TOO_LARGE, expect.objectContaining({ code: 'INVALID_RESULT' })],
  ])('a result that is %s replaces the note of an attempt whose ack was lost', async (_, value, expected) => {
    const job = await queue.add('parse', {})
    await sluice.publish(`${queue.name}.bullmq-notes`, '"1"', { key: `result/${job.id}` })
    await run(2000, () => value)
    expect((await reread(job)).returnvalue).toEqual(expected)
  })
})

describe('waitUntilFinished() in the process that adds the job', () => {
  /** Adds a job with this data, and returns its outcome and the number of status handles that the wait has used. */
  async function call(data: string, pauseMs = 0): Promise<[unknown, number]> {
    const client = connect()
    const factory = sluiceBackend(client)
    const own = new Queue(queue.name, { connection }, factory)
    const events = new QueueEvents(queue.name, { connection }, factory)
    onCleanup(() => Promise.all([own.close(), events.close()]))
    work(async (job) => {
      if (job.data === 'throw') throw new Error('no paper')
      if (job.data === 'slow') await delay(2000)
      return job.data === 'large' ? TOO_LARGE : 'done'
    })
    await delay(1000)
    const job = await own.add('parse', data)
    const lookups = jest.spyOn(client, 'job')
    if (pauseMs > 0) await delay(pauseMs)
    const outcome: unknown = await job
      .waitUntilFinished(events)
      .catch((error: unknown) => (error as Error).message)
    await delay(500)
    return [outcome, lookups.mock.calls.length]
  }

  test.each([
    ['return', 'done'],
    ['throw', 'no paper'],
  ])('it reads no status of a quick job that ends with %s', async (data, outcome) => {
    expect(await call(data)).toEqual([outcome, 0])
  })

  test('it sends no request after its timeout and a close', async () => {
    const client = connect()
    const factory = sluiceBackend(client)
    const own = new Queue(queue.name, { connection }, factory)
    const events = new QueueEvents(queue.name, { connection }, factory)
    await events.waitUntilReady()
    const job = await own.add('parse', {})
    const lookups = jest.spyOn(client, 'job')
    await expect(job.waitUntilFinished(events, 50)).rejects.toThrow('timed out')
    await Promise.all([own.close(), events.close()])
    await delay(1000)
    expect(lookups).not.toHaveBeenCalled()
  })

  test('it rejects if the result is too large', async () => {
    expect((await call('large'))[0]).toMatch('completed, but its result')
  })

  test.each([
    ['is slow', 'slow', 0],
    ['has already finished', 'return', 1000],
  ])('it reads the status of a job that %s', async (_, data, pauseMs) => {
    const [outcome, lookupCount] = await call(data, pauseMs)
    expect(outcome).toBe('done')
    expect(lookupCount).toBeGreaterThan(0)
  })
})

describe('failures and progress', () => {
  test('a failure that is too large for a message is shortened, and keeps its attempts and its event', async () => {
    const { seen } = await listen('failed')
    const job = await queue.add('parse', {}, { attempts: 2 })
    expect(await run(3000, () => Promise.reject(new Error(TOO_LARGE)))).toBe(2)
    const failedReason = `${'x'.repeat(4000)}… (1096000 characters omitted)`
    const trace = expect.stringMatching(/^Error: x+… \(\d+ characters omitted\)$/)
    expect(await reread(job)).toMatchObject({ failedReason, attemptsMade: 2, stacktrace: [trace, trace] })
    expect(seen).toMatchObject([{ jobId: job.id, failedReason }])
    expect(errors).toEqual([])
  })

  test.each([
    ['a number', 404, '404'],
    ['half an emoji', `\ud83d${'x'.repeat(300)}`, `\ud83d${'x'.repeat(300)}`],
    ['an emoji where the broker cuts it', `a${'😀'.repeat(3000)}`, `a${'😀'.repeat(3000)}`],
    ['a zero byte', 'a\0b', 'a\0b'],
  ])('the reason of a failure can have %s', async (_, message, failedReason) => {
    const job = await queue.add('parse', {})
    await run(1000, () => Promise.reject(Object.assign(new Error('replaced'), { message })))
    expect(await reread(job)).toMatchObject({ failedReason })
  })

  test.each(REJECTED_JSON)('progress with %s reaches every reader', async (_, json) => {
    const { seen } = await listen('progress')
    const job = await queue.add('parse', {})
    await run(2000, (running) => running.updateProgress(JSON.parse(json) as object))
    const values = [(await reread(job)).progress, ...seen.map((one) => one['data'])]
    expect(values.map((value) => JSON.stringify(value))).toEqual([json, json])
    expect(errors).toEqual([])
  })

  test('progress that is too large throws, and the failure is reported', async () => {
    const { seen } = await listen('failed')
    await queue.add('parse', {})
    await run(2000, (job) => job.updateProgress(TOO_LARGE))
    expect(seen).toMatchObject([{ failedReason: expect.stringContaining('bytes') }])
    expect(errors).toEqual([])
  })

  test('progress that fits a note but not an event is stored, and its event has an error', async () => {
    const { seen } = await listen('progress')
    const job = await queue.add('parse', {}, { delay: 60_000 })
    const progress = Array.from({ length: 220_000 }, () => '')
    await job.updateProgress(progress)
    await delay(1000)
    expect((await reread(job)).progress).toHaveLength(progress.length)
    expect(seen).toMatchObject([{ jobId: job.id, data: { code: 'INVALID_PROGRESS' } }])
  })
})

test('with full notes, jobs still fail, postpone, complete, and can be retried and removed', async () => {
  const failed = await queue.add('parse', {})
  await fillNotes(68)
  await run(3000, (job) => job.updateData('x'.repeat(1000)))
  expect((await reread(failed)).failedReason).toMatch('holds 64 MiB')

  await queue.retryJobs()
  const worker = work(null)
  const postponed = await worker.getNextJob('token')
  await postponed.moveToDelayed(Date.now() + 3 * 86_400_000, 'token')
  await failed.promote()
  const last = await worker.getNextJob('token')
  expect(last).toMatchObject({ attemptsMade: 1, attemptsStarted: 3 })
  await last.moveToCompleted('x'.repeat(100_000), 'token', false)
  expect((await reread(failed)).returnvalue).toMatchObject({ code: 'INVALID_RESULT' })
  await failed.remove()
  expect(await queue.getJob(failed.id!)).toBeUndefined()
})

test('the notes of removed jobs do not evict the result of a kept job', async () => {
  const kept = await queue.add('parse', 100_000)
  for (let count = 0; count < 45; count++) await queue.add('parse', 800_000, { removeOnComplete: true })
  await run(20_000, (job) => 'x'.repeat(job.data as number))
  expect(await queue.getWaitingCount()).toBe(0)
  expect((await reread(kept)).returnvalue).toHaveLength(100_000)
})

describe('while the notes are crowded', () => {
  beforeEach(() => fillNotes(36))

  test('a retry keeps its progress', async () => {
    await queue.add('parse', {}, { attempts: 3 })
    const seen: unknown[] = []
    await run(5000, async (job) => {
      await job.updateProgress(10 * seen.push(job.progress))
      throw new Error('no paper')
    })
    expect(seen).toEqual([0, 10, 20])
  })

  test.each([0, 100])('the first retry of a job with a delay of %i ms adds no note', async (delayMs) => {
    const job = await queue.add('parse', {}, { delay: delayMs, attempts: 2, backoff: 60_000 })
    const notes = `${queue.name}.bullmq-notes`
    const { offset } = await sluice.publish(notes, '0', { key: 'filler/last' })
    await run(3000, async (running) => {
      await running.updateProgress({ step: 'x'.repeat(100) })
      throw new Error('no paper')
    })
    const path = `/topics/${notes}/messages?partition=1&offset=${offset}`
    const { messages } = await sluice.request('GET', path)
    const keys = (messages as { key: string }[]).map(({ key }) => key)
    expect(keys.filter((key) => /^(filler|history|progress)\//.test(key))).toEqual(['filler/last'])
    expect(await job.getState()).toBe('delayed')
    expect(await reread(job)).toMatchObject({ attemptsMade: 1 })
  })
})

describe('crashes', () => {
  /** Runs a worker whose processor never returns, and kills its process. Returns the names of the jobs that it had. */
  async function crash(options: Partial<WorkerOptions> = {}): Promise<string[]> {
    const victim = currentWorld().spawn('worker')
    const names: string[] = []
    const working = victim.run(async () => {
      const hang: Processor = ({ name }) => new Promise(() => names.push(name))
      const settings = { connection, concurrency: 5, lockDuration: 1000, autorun: false, ...options }
      await new Worker(queue.name, hang, settings, sluiceBackend(new Sluice(cluster.simulated.url))).run()
    })
    await delay(1000)
    victim.kill()
    await expect(working).rejects.toThrow('worker has exited')
    await delay(3000)
    return names.sort()
  }

  test('the jobs of a first crash run together, and only a job that crashes alone fails', async () => {
    const names = ['a', 'b', 'c']
    await queue.addBulk(names.map((name) => ({ name, data: {} })))
    expect([await crash(), await crash(), await crash()]).toEqual([names, names, ['a']])
    expect(await run(5000, () => 'done')).toBe(2)
    expect(await queue.getFailed()).toMatchObject([
      { name: 'a', failedReason: 'job stalled more than allowable limit' },
    ])
  })

  test('after a crash, a worker whose clock is behind fails a long job once', async () => {
    const job = await queue.add('a', {})
    await crash()
    const host = currentWorld().spawn('worker')
    host.clockOffsetMs = -3_600_000
    let runCount = 0
    await host.run(async () => {
      const fail: Processor = async () => {
        runCount++
        await delay(10_000)
        throw new Error('no paper')
      }
      const client = new Sluice(cluster.simulated.url)
      const worker = new Worker(queue.name, fail, { connection, lockDuration: 2000 }, sluiceBackend(client))
      worker.on('error', (error) => errors.push(error))
      await delay(30_000)
      await worker.close()
      await client.close()
    })
    expect({ runCount, errors }).toEqual({ runCount: 1, errors: [] })
    expect(await queue.getFailed()).toMatchObject([{ id: job.id, failedReason: 'no paper' }])
  })

  test("a job that has survived a crash and an error does not fail in another job's crash", async () => {
    const job = await queue.add('a', {}, { attempts: 2, backoff: 60_000 })
    await crash()
    await run(1000, () => Promise.reject(new Error('no paper')))
    await job.promote()
    await crash()
    expect(await run(2000, () => 'done')).toBe(1)
  })

  test('a job that is put back after a crash has stalled only once', async () => {
    await queue.add('a', {})
    await crash()
    const worker = work(null)
    for (let count = 0; count < 3; count++) {
      await delay(100)
      const job = await worker.getNextJob('token')
      expect(job.stalledCounter).toBe(1)
      await job.moveToWait('token')
    }
  })

  test('a job that runs alone starts before its short lock expires, although other jobs wait', async () => {
    const job = await queue.add('a', {})
    expect([await crash(), await crash()]).toEqual([['a'], ['a']])
    await queue.addBulk(['b', 'c'].map((name) => ({ name, data: {} })))
    work(() => delay(300), { concurrency: 5, lockDuration: 1000, stalledInterval: 500 })
    await delay(10_000)
    expect([await job.getState(), await queue.getCompletedCount()]).toEqual(['completed', 3])
  })

  test("forced closes do not fail a scheduler's job", async () => {
    await queue.upsertJobScheduler('report', { every: 3_600_000 })
    for (let i = 0; i < 2; i++) {
      const worker = work(() => new Promise(() => undefined), { lockDuration: 1000 })
      await new Promise((resolve) => worker.once('active', resolve))
      await worker.close(true)
    }
    expect(await run(5000, () => 'done')).toBe(1)
  })

  test('maxStalledCount: 0 repeats no job', async () => {
    await queue.addBulk(['a', 'b'].map((name) => ({ name, data: {} })))
    expect(await crash({ maxStalledCount: 0 })).toEqual(['a', 'b'])
    expect(await run(3000, () => 'done')).toBe(0)
    expect(await queue.getFailedCount()).toBe(2)
  })
})
