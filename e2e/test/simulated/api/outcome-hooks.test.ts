import { AsyncLocalStorage } from 'node:async_hooks'
import { beforeEach, describe, expect, test } from '@jest/globals'
import { type Handler, type Sluice, UnrecoverableError, type WorkOptions } from '@sluice/client'
import { delay } from '@sluice/foundation'
import { until } from '@sluice/foundation/testing'
import { connect, topic, useCluster } from '../fixture.js'

const BOOM = new Error('boom')
const forever = new Promise<never>(() => undefined)

let sluice: Sluice
/** The calls of the hooks. */
let events: unknown[][]
let errors: unknown[]

useCluster({ client: { onRetry: () => undefined }, topics: { prefix: 'hooks' } })
beforeEach(() => {
  events = []
  errors = []
  sluice = connect({
    onCompleted: ({ text }, result) => events.push(['completed', text, result]),
    onFailed: ({ text, isLastAttempt }, error) => events.push(['failed', text, error, isLastAttempt]),
  })
})

function boom(): never {
  throw BOOM
}

function work(options: WorkOptions, handler: Handler): void {
  void sluice.work(topic, { onError: (error) => void errors.push(error), ...options }, handler)
}

const eventually = (isMet: () => boolean | Promise<boolean>): Promise<void> => until(isMet, 120_000)
const unique = (dedupKey: string) => ({ dedupKey, dedupUntil: 'finished' }) as const
const values = (length: number) => Array.from({ length }, (_, value) => ({ value }))
const withCode = (code: string): unknown => expect.objectContaining({ code })

test('a hook can publish the successor of a unique job, and discard a failed job', async () => {
  const discarded: string[] = []
  sluice = connect({
    onCompleted: ({ text, dedupKey }) => text === 'first' && sluice.publish(topic, 'next', unique(dedupKey!)),
    async onFailed(message) {
      if (message.text === 'fails') await sluice.publish(topic, 'fallback', unique(message.dedupKey!))
      else discarded.push((await sluice.job(message).discard()).state)
    },
  })
  await sluice.queue(topic).create({ maxDeliveries: 1 })
  const ran: string[] = []
  work({ onError: () => undefined }, ({ text }) => {
    ran.push(text)
    if (text === 'fails' || text === 'is removed') boom()
  })
  for (const step of ['first', 'fails', 'is removed'])
    for (let i = 0; i < 10; i++) await sluice.publish(topic, step, unique(`${step} ${i}`))
  await eventually(() => ran.length === 50 && discarded.length === 10)
  expect(ran.filter((text) => text === 'next' || text === 'fallback')).toHaveLength(20)
  expect(new Set(discarded)).toEqual(new Set(['unknown']))
})

test("job(message) refers to the job of the message's group, unless another is passed", async () => {
  const receipt = await sluice.publish(topic, 'a')
  work({ maxDeliveries: 1 }, boom)
  await eventually(() => events.length === 1)
  sluice = connect({
    async onFailed(message) {
      const { group, discarded } = await sluice.job(message).discard()
      const other = await sluice.job(message, { group: 'workers' }).status()
      events.push([message.group, group, discarded, other.state])
    },
  })
  work({ group: 'billing', maxDeliveries: 1 }, boom)
  await eventually(() => events.length === 2)
  expect(events[1]).toEqual(['billing', 'billing', true, 'failed'])
  expect(await sluice.job(receipt, { group: 'billing' }).status()).toMatchObject({ state: 'unknown' })
})

test.each<[string, Handler, unknown[][]]>([
  ['returns', () => 7, [['completed', 'a', 7]]],
  ['acks with a result', (message) => (message.ack({ result: [7] }), boom()), [['completed', 'a', [7]]]],
  [
    'throws',
    boom,
    [
      ['failed', 'a', BOOM, false],
      ['failed', 'a', BOOM, true],
    ],
  ],
  [
    'nacks once',
    (message) => (message.deliveryCount === 1 ? message.nack() : 7),
    [
      ['failed', 'a', withCode('NACKED'), false],
      ['completed', 'a', 7],
    ],
  ],
  [
    'cannot recover',
    () => Promise.reject(new UnrecoverableError()),
    [['failed', 'a', expect.any(UnrecoverableError), true]],
  ],
  [
    'times out',
    () => forever,
    [
      ['failed', 'a', withCode('HANDLER_TIMEOUT'), false],
      ['failed', 'a', withCode('HANDLER_TIMEOUT'), true],
    ],
  ],
  ['postpones its job', (message) => message.release({ delayMs: 3_600_000 }), []],
  [
    'stops for a cancellation',
    async (message) => {
      await sluice.job(message).cancel()
      await message.extend()
    },
    [],
  ],
])('the hooks of a handler that %s', async (_, handler, expected) => {
  await sluice.publish(topic, 'a')
  work({ maxDeliveries: 2, retryDelayMs: 100, handlerTimeoutMs: 1000 }, handler)
  await delay(5000)
  expect(events).toEqual(expected)
})

test('each message of a batch has its own outcome', async () => {
  await sluice.createTopic(topic, { partitions: 1 })
  await sluice.publishAll(topic, values(2))
  void sluice.workBatch(topic, { maxDeliveries: 2, retryDelayMs: 60_000, onError: () => undefined }, () => [
    7,
    BOOM,
  ])
  await eventually(() => events.length === 2)
  expect(events.sort()).toEqual([
    ['completed', '0', 7],
    ['failed', '1', BOOM, false],
  ])
})

test("a hook's error is reported, and changes no outcome", async () => {
  sluice = connect({ onCompleted: boom, onFailed: () => Promise.reject(BOOM) })
  const jobs = [sluice.job(await sluice.publish(topic, 'a')), sluice.job(await sluice.publish(topic, 'b'))]
  work({ maxDeliveries: 1 }, (message) => message.text === 'a' || message.nack())
  await eventually(() => errors.length === 2)
  expect(errors).toMatchObject(jobs.map(() => ({ code: 'HOOK_FAILED', cause: BOOM })))
  expect(await Promise.all(jobs.map(async (job) => (await job.status()).state))).toEqual([
    'completed',
    'failed',
  ])
})

test("a hook does not inherit a handler's async context", async () => {
  const storage = new AsyncLocalStorage<string>()
  sluice = connect({ onCompleted: () => events.push([storage.getStore()]) })
  await sluice.publish(topic, 'a')
  work({}, (message) => storage.run('handler', () => message.ack()))
  await eventually(() => events.length === 1)
  expect(events).toEqual([[undefined]])
})

test('slow hooks hold back the handlers, and run within the concurrency', async () => {
  let resume!: () => void
  const resumed = new Promise<void>((resolve) => (resume = resolve))
  sluice = connect({ onCompleted: () => (events.push([]), resumed) })
  await sluice.publishAll(topic, values(300))
  let handledCount = 0
  work({ concurrency: 2 }, () => handledCount++)
  await delay(10_000)
  expect(events).toHaveLength(2)
  expect([100, 101]).toContain(handledCount)
  resume()
  await eventually(() => events.length === 300)
  expect(handledCount).toBe(300)
})

test('close() waits for a hook, which can still publish and discard', async () => {
  sluice = connect({
    async onFailed(message) {
      await delay(5000)
      const { duplicate } = await sluice.publish(topic, 'fallback', unique('a'))
      events.push([duplicate === true, (await sluice.job(message).discard()).state])
    },
  })
  await sluice.publish(topic, 'a', unique('a'))
  await new Promise<void>((started) => work({ maxDeliveries: 1 }, () => (started(), delay(1000).then(boom))))
  await sluice.close()
  expect([events, errors]).toEqual([[[false, 'unknown']], [BOOM]])
})

test('hooks can await close(), which still waits for the handlers and the other hooks', async () => {
  sluice = connect({
    async onCompleted({ text }) {
      await delay(100)
      await (text === 'slow' ? sluice.publish(`${topic}-next`, 'b') : sluice.close())
      events.push([text])
    },
  })
  await sluice.createTopic(topic, { partitions: 1 })
  await sluice.publishAll(topic, [{ value: 'slow' }, { value: 'closes' }, { value: 'closes' }])
  work({ concurrency: 2 }, ({ text }) => delay(text === 'slow' ? 5000 : 0))
  await eventually(() => events.length === 3)
  expect([events.flat(), errors]).toEqual([['slow', 'closes', 'closes'], []])
})

describe('if the retry would miss the deadline', () => {
  /** Resolves once the jobs have been nacked. */
  async function failBeforeDeadline(count: number, expiresInMs: number): Promise<string[]> {
    sluice = connect({
      onFailed: async (message, error) =>
        events.push([error, message.isLastAttempt, (await sluice.job(message).status()).state]),
    })
    const messages = values(count).map((message) => ({ ...message, expiresInMs }))
    const ids = await sluice.publishAll(topic, messages, { jobIds: true })
    work({ retryDelayMs: 3_600_000, concurrency: 10 }, boom)
    await eventually(() => errors.length === count)
    return ids
  }

  test('onFailed runs once the job has expired, and holds back no handler meanwhile', async () => {
    await failBeforeDeadline(120, 10_000)
    expect(events).toEqual([])
    await eventually(() => events.length === 120)
    expect(events).toEqual(values(120).map(() => [BOOM, true, 'failed']))
  })

  test('onFailed reports no last attempt for a job that is cancelled, or outlasts its worker', async () => {
    const [id] = await failBeforeDeadline(2, 600_000)
    await sluice.job(id!).cancel()
    await eventually(() => events.length === 1)
    await sluice.close()
    expect(events).toEqual([
      [BOOM, false, 'cancelled'],
      [BOOM, false, 'retrying'],
    ])
  })
})

test('close() with a timeout does not wait for a hook that hangs', async () => {
  sluice = connect({ onCompleted: () => (events.push([]), forever) })
  await sluice.publish(topic, 'a')
  work({}, () => undefined)
  await eventually(() => events.length === 1)
  await expect(sluice.close({ timeoutMs: 100 })).resolves.toBeUndefined()
})

test.each(['onCompleted', 'onFailed'])('%s must be a function', (name) => {
  expect(() => connect({ [name]: 'log' })).toThrow(`${name} must be a function`)
})

test('1,000 awaited acks resolve only once their jobs have completed, also in an idle worker', async () => {
  const states: unknown[] = []
  void connect().work(topic, { concurrency: 1000 }, async (message) => {
    const isConfirmed = await message.ackAndWait()
    states.push([isConfirmed, (await sluice.job(message).status()).state])
  })
  await sluice.publish(topic, 'alone')
  await eventually(() => states.length === 1)
  await sluice.publishAll(topic, values(1000))
  await eventually(() => states.length === 1001)
  expect(states).toEqual(Array.from({ length: 1001 }, () => [true, 'completed']))
})
