/** What a job is charged when it outlasts the timeout of `close()`. */
import { once } from 'node:events'
import { beforeEach, describe, expect, test } from '@jest/globals'
import type { Job, Message, Sluice, WorkOptions } from '@sluice/client'
import { EventStream, eventually } from '@sluice/foundation/testing'
import { cluster, connect, sluice, topic, useCluster } from '../fixture.js'
import { joinGroup, type Leased } from './group-member.js'

const WAIT_MS = 30_000
/** No test can wait for this lease to expire. */
const LEASE_MS = 3_600_000
const STOP_ERROR = 'The handler was still running 100 ms after close() was called.'
const AS_FIRST_ATTEMPT = { deliveries: [{ deliveryCount: 1, previousLeaseExpired: true }], failures: [] }
const QUIET = { onError: () => undefined }

/** Starts to consume the topic, and passes each message to `handler`. */
type Start = (client: Sluice, handler: (message: Message) => Promise<unknown>) => unknown

/** For each call of `onFailed`, whether the attempt was the last. */
let failures: boolean[]

useCluster({ clientPerTest: true, topics: { prefix: 'stop', partitions: 1 } })
beforeEach(() => {
  failures = []
})

const forever = (): Promise<never> => new Promise(() => undefined)
const aborted = ({ signal }: Message): Promise<unknown> => once(signal, 'abort')
const add = async (value: string, options = {}): Promise<Job> =>
  sluice.job(await sluice.publish(topic, value, options))
const setMaxStalls = (max_stalls: number | null): Promise<unknown> =>
  sluice.request('PATCH', '/groups/workers', { topic_name: topic, max_stalls })
const createGroup = (settings: object): Promise<unknown> =>
  joinGroup(sluice, topic, { lease_ms: LEASE_MS, max_deliveries: 1, ...settings })

function working(options: WorkOptions = {}): Start {
  return (client, handler) => client.work(topic, { ...QUIET, ...options }, handler)
}

const looping: Start = async (client, handler) => {
  for await (const message of client.subscribe(topic, { group: 'workers' })) await handler(message)
}

function startWorker(start = working(), handler: (message: Message) => Promise<unknown> = forever) {
  const client = connect({ onFailed: ({ isLastAttempt }) => failures.push(isLastAttempt) })
  const running: Message[] = []
  void start(client, (message) => (running.push(message), handler(message)))
  const started = (count = 1): Promise<void> => eventually(() => expect(running).toHaveLength(count), WAIT_MS)
  return {
    running,
    started,
    async stop(count = 1): Promise<void> {
      await started(count)
      await client.close({ timeoutMs: 100 })
    },
  }
}

async function expectStatus(job: Job, expected: Record<string, unknown>): Promise<void> {
  await eventually(async () => expect(await job.status()).toMatchObject(expected), WAIT_MS)
}

/** Lets the next worker complete a job that has stalled once. Returns its deliveries, and the calls of `onFailed`. */
async function rerunOf(job: Job): Promise<object> {
  await expectStatus(job, { state: 'retrying', attempts: 0, stalls: 1 })
  const next = startWorker(working(), () => Promise.resolve())
  await job.result()
  return { deliveries: next.running, failures }
}

test.each<[string, (message: Message) => Promise<unknown>]>([
  ['ignores its signal', forever],
  ['reads its signal, but continues', (message) => aborted(message).then(forever)],
  ['throws at the abort', (message) => aborted(message).then(() => message.signal.throwIfAborted())],
  ['returns at the abort', aborted],
  ['nacks at the abort', (message) => aborted(message).then(() => message.nack())],
  ['has reported progress', (message) => (message.progress(50), forever())],
  ['has extended its lease', (message) => message.extend({ leaseMs: 2 * LEASE_MS }).then(forever)],
])('a handler that %s costs its job a stall', async (_, handler) => {
  await createGroup({ max_stalls: 1 })
  const job = await add('long')
  const worker = startWorker(working(), handler)
  await worker.stop()
  expect(worker.running[0]!.isLastAttempt).toBe(false)
  expect(await rerunOf(job)).toMatchObject(AS_FIRST_ATTEMPT)
})

test.each<[string, Start]>([
  ['a batch worker', (client, handler) => client.workBatch(topic, QUIET, ([message]) => handler(message!))],
  ['a worker of several topics', (client, handler) => client.work({ [topic]: 1, idle: 1 }, QUIET, handler)],
  ['a loop', looping],
])('the stop of %s uses a stall', async (_, start) => {
  await createGroup({ max_stalls: 1 })
  const job = await add('long')
  await startWorker(start).stop()
  expect(await rerunOf(job)).toMatchObject(AS_FIRST_ATTEMPT)
})

test('a job with a single attempt of its own uses a stall', async () => {
  await createGroup({ max_deliveries: 5, max_stalls: 1 })
  const job = await add('long', { maxDeliveries: 1 })
  await startWorker().stop()
  expect(await rerunOf(job)).toMatchObject(AS_FIRST_ATTEMPT)
})

test('a handler that releases its job at the abort uses neither a stall nor an attempt', async () => {
  await createGroup({ max_stalls: 1 })
  const job = await add('long')
  await startWorker(working(), (message) => aborted(message).then(() => message.release())).stop()
  const { state, attempts, stalls } = await job.status()
  expect({ state, attempts, stalls }).toEqual({ state: 'waiting', attempts: 0, stalls: undefined })
})

test('a job that was cancelled unnoticed ends as cancelled, and the stop reports no error', async () => {
  await createGroup({ max_stalls: 1 })
  const job = await add('long')
  const errors: unknown[] = []
  const worker = startWorker(working({ onError: (error) => void errors.push(error) }))
  await worker.started()
  await job.cancel()
  await worker.stop()
  await expectStatus(job, { state: 'cancelled' })
  expect([errors, failures]).toEqual([[], []])
})

describe.each(['any', 'key', 'fair', 'partition', 'time'])('in the order %s', (order) => {
  const ordered = { order, ...(order === 'time' && { window_ms: 1 }) }

  test.each([0, 1, 2])(
    'with maxStalls %i, one more stop fails a job without attempts, and its error names the stop',
    async (max_stalls) => {
      await createGroup({ ...ordered, max_stalls })
      const job = await add('long', { key: 'ada' })
      for (let stalls = 1; stalls <= max_stalls; stalls++) {
        await startWorker().stop()
        await expectStatus(job, { state: 'retrying', attempts: 0, stalls })
      }
      await startWorker().stop()
      expect(await job.status()).toMatchObject({ state: 'failed', attempts: 1, error: STOP_ERROR })
      expect(failures).toEqual([true])
    },
  )
})

test.each([0, 1])(
  'with maxStalls %i, a job without a stall left uses up its attempts',
  async (max_stalls) => {
    await createGroup({ max_deliveries: 3, max_stalls })
    const job = await add('long')
    for (let stops = 0; stops < max_stalls + 3; stops++) await startWorker().stop()
    expect(await job.status()).toMatchObject({ state: 'failed', attempts: 3, error: STOP_ERROR })
    expect(failures).toEqual([false, false, true])
  },
)

describe('a job that has used its last stall, and has failed since', () => {
  /** Returns a job whose only stall is used. */
  async function stalledJob(settings: object = {}): Promise<Job> {
    await createGroup({ max_deliveries: 5, max_stalls: 1, retry_delay_ms: 0, ...settings })
    const job = await add('stalled', { key: 'ada' })
    await startWorker().stop()
    await expectStatus(job, { state: 'retrying', attempts: 0, stalls: 1 })
    return job
  }

  /** The third attempt is the first that arrives without `last_attempt`. */
  const failTwice = async ({ deliveryCount }: Message): Promise<never> => {
    if (deliveryCount <= 2) throw new Error('Failed.')
    return forever()
  }

  test.each(['any', 'key', 'fair', 'partition', 'time'])('is retried in the order %s', async (order) => {
    const job = await stalledJob({ order, ...(order === 'time' && { window_ms: 1 }) })
    await startWorker(working(), failTwice).stop(3)
    expect(await job.status()).toMatchObject({ state: 'retrying', attempts: 3, stalls: 1, error: STOP_ERROR })
    expect(failures).toEqual([false, false, false])
  })

  test('fails with the error of the stop on its last attempt', async () => {
    const job = await stalledJob({ max_deliveries: 3 })
    await startWorker(working(), failTwice).stop(3)
    expect(await job.status()).toMatchObject({ state: 'failed', attempts: 3, error: STOP_ERROR })
    expect(failures).toEqual([false, false, true])
  })

  test('uses an attempt, while a new job of the same response uses a stall', async () => {
    const stalled = await stalledJob()
    const queue = sluice.queue(topic)
    const worker = startWorker(working({ concurrency: 2 }), async (message) => {
      if (message.text === 'new') return forever()
      if (message.deliveryCount === 2) await queue.pause()
      return failTwice(message)
    })
    await expectStatus(stalled, { state: 'retrying', attempts: 2 })
    const added = await add('new')
    await queue.resume()
    await worker.stop(4)
    await expectStatus(added, { state: 'retrying', attempts: 0, stalls: 1 })
    expect(await stalled.status()).toMatchObject({ state: 'retrying', attempts: 3, stalls: 1 })
  })
})

describe('stalls_left', () => {
  test('counts down for each job, and stays 0 after a nack or a lower limit', async () => {
    const member = await joinGroup(sluice, topic, { max_stalls: 2, retry_delay_ms: 0 })
    const fetch = { max_messages: 10, wait_ms: WAIT_MS, starts_at_once: true }
    const seen: unknown[] = []
    async function attempt(route: string, fields = {}): Promise<void> {
      const messages = (await member.send('consume', fetch))['messages'] as readonly Leased[]
      seen.push(messages.map(({ stalls_left }) => stalls_left))
      await member.settle(route, messages, fields)
    }
    await add('old')
    await attempt('extend', { lease_ms: 1000 })
    await attempt('extend', { lease_ms: 1000 })
    await attempt('nack')
    await setMaxStalls(1)
    await add('new')
    await attempt('nack')
    await setMaxStalls(null)
    await attempt('ack')
    expect(seen).toEqual([[2], [1], [0], [0, 1], [undefined, undefined]])
  })

  test('is in the events of a stream', async () => {
    const { consumer_id } = await joinGroup(sluice, topic, { max_stalls: 2 })
    await add('streamed')
    const query = `topic=${topic}&consumer_id=${String(consumer_id)}`
    const stream = await EventStream.open(`http://127.0.0.1:${cluster.port}/consumer/stream?${query}`)
    let event = await stream.next()
    while (event!.event !== 'message') event = await stream.next()
    stream.close()
    expect(JSON.parse(event!.data)).toMatchObject({ message: 'streamed', stalls_left: 2 })
  })

  test('is in a response with a single message', async () => {
    const member = await joinGroup(sluice, topic, { max_stalls: 2 })
    await add('single', { priority: 1 })
    expect(await member.send('consume')).toMatchObject({ message: 'single', stalls_left: 2 })
  })
})

test.each(['key', 'partition'])('in the order %s, no later job overtakes a stalled one', async (order) => {
  await createGroup({ order, max_stalls: 1 })
  for (const value of 'abc') await add(value, { key: 'ada' })
  await startWorker(working({ concurrency: 3 })).stop()
  const next = startWorker(working({ concurrency: 3 }), () => Promise.resolve())
  await next.started(3)
  expect(next.running.map(({ text }) => text)).toEqual(['a', 'b', 'c'])
})

describe('the maxStalls at the delivery applies, as it does to a crash', () => {
  /** Changes the setting while a worker waits for jobs, and then stops that worker during a job. */
  async function stopAfterChange(from: number | null, to: number | null): Promise<Job> {
    await createGroup({ max_stalls: from })
    const worker = startWorker(working(), ({ text }) => (text === 'long' ? forever() : Promise.resolve()))
    await (await add('short')).result()
    await setMaxStalls(to)
    const job = await add('long')
    await worker.stop(2)
    return job
  }

  test('if it was set after the worker started', async () => {
    expect(await rerunOf(await stopAfterChange(null, 1))).toMatchObject(AS_FIRST_ATTEMPT)
  })

  test('if it was removed after the worker started', async () => {
    const job = await stopAfterChange(1, null)
    expect(await job.status()).toMatchObject({ state: 'failed', error: STOP_ERROR })
    expect(failures).toEqual([true])
  })

  test.each([
    [1, null],
    [null, 1],
  ])('if it changed from %s to %s between two running jobs', async (from, to) => {
    await createGroup({ max_stalls: from })
    const worker = startWorker(working({ concurrency: 2 }))
    const earlier = await add('earlier')
    await worker.started()
    await setMaxStalls(to)
    const later = await add('later')
    await worker.stop(2)
    const [stalled, failed] = from === null ? [later, earlier] : [earlier, later]
    await expectStatus(stalled, { state: 'retrying', attempts: 0, stalls: 1 })
    expect(await failed.status()).toMatchObject({ state: 'failed', error: STOP_ERROR })
  })
})
