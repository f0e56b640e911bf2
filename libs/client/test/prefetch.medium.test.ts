import { afterEach, beforeEach, expect, jest, test } from '@jest/globals'
import { eventually } from '@sluice/foundation/testing'
import { type Message, Sluice } from '../src/index.js'
import { stopClock } from './stopped-clock.js'
import { failure, type ReceivedRequest, StubCluster } from './stub-cluster.js'

let stub: StubCluster
let sluice: Sluice
let clock: ReturnType<typeof stopClock>
/** The messages that `slow` has received, and a function to finish each one that is running. */
let started: Message[]
let running: (() => void)[]
beforeEach(() => {
  clock = stopClock()
  started = []
  running = []
})
afterEach(async () => {
  await sluice.close({ timeoutMs: 0 })
  await stub.stop()
  jest.restoreAllMocks()
})

type Respond = (request: ReceivedRequest, nth: number) => ReturnType<typeof failure> | undefined

let offset = 0
const next = (): object => ({ partition: 't.1', offset, timestamp: 0, message: '', ack_id: `${offset++}` })

/** Starts a cluster with an endless backlog, which fills every fetch unless `respond` overrides the response. */
async function start(settings: object = {}, respond?: Respond): Promise<void> {
  offset = 0
  stub = await StubCluster.start((request, nth) => {
    const scripted = respond?.(request, nth)
    if (scripted !== undefined) return scripted
    if (request.path === '/consumer/consume')
      return { messages: Array.from({ length: Number(request.body['max_messages']) }, next) }
    return {
      consumer_id: 7,
      settings: { lease_ms: 86_400_000, deliveries_max: 5, order: 'any', ...settings },
    }
  })
  sluice = new Sluice(stub.url)
}

const fetchSizes = (): number[] =>
  stub.of('/consumer/consume').map(({ body }) => Number(body['max_messages']))

const idsOf = (action: string): number[] =>
  stub.of(`/consumer/${action}`).flatMap(({ body }) => (body['ack_ids'] as string[]).map(Number))

const heldCount = (): number => offset - idsOf('ack').length - idsOf('release').length

function slow(message: Message): Promise<void> {
  started.push(message)
  return new Promise((resolve) => running.push(resolve))
}

const untilRunning = (count: number): Promise<void> =>
  eventually(() => expect(running).toHaveLength(count), 30_000)

/** Advances the clock until the assertions pass. */
const afterTime = (check: () => void): Promise<void> =>
  eventually(() => {
    clock.advance(50)
    check()
  }, 30_000)

/** Finishes one handler at a time, each after it has run too long to count as fast. */
async function finishSlowly(count: number, concurrency: number): Promise<void> {
  for (let step = 0; step < count; step++) {
    await untilRunning(concurrency)
    clock.advance(150)
    running.shift()!()
  }
  await untilRunning(concurrency)
}

test('the prefetch grows to its limit while handlers wait, and all of it is released when they stall', async () => {
  await start()
  void sluice.work('t', { concurrency: 4 }, (message) => (message.offset > 5000 ? slow(message) : undefined))
  await untilRunning(4)
  await afterTime(() => expect([heldCount(), Math.min(...idsOf('release'))]).toEqual([4, 5005]))
  expect(fetchSizes()[0]).toBe(4)
  expect(Math.max(...fetchSizes())).toBeGreaterThanOrEqual(1000)
  expect(Math.max(...fetchSizes())).toBeLessThanOrEqual(1004)
  expect(idsOf('nack')).toEqual([])
})

test.each([
  ['two attempts', { deliveries_max: 2 }, {}],
  ['partition order', { order: 'partition' }, { order: 'partition' }],
] as const)('the prefetch does not grow with %s', async (_name, settings, options) => {
  await start(settings)
  void sluice.work('t', { concurrency: 4, ...options }, () => undefined)
  await eventually(() => expect(fetchSizes().length).toBeGreaterThan(20), 30_000)
  expect(Math.max(...fetchSizes())).toBeLessThanOrEqual(8)
})

test('a worker with slow handlers fetches only for its free handlers', async () => {
  await start()
  void sluice.work('t', { concurrency: 3 }, slow)
  await finishSlowly(4, 3)
  expect(fetchSizes()).toEqual([3, 1, 1, 1, 1])
})

test.each([
  [false, { a: 9, b: 3 }],
  [true, { a: 12, b: 0 }],
])('slow topics keep their shares without fetching a surplus (strict: %s)', async (strict, expected) => {
  await start()
  void sluice.work({ a: 3, b: 1 }, { concurrency: 4, strict }, slow)
  await finishSlowly(8, 4)
  const countOf = (name: string): number => started.filter(({ topic }) => topic === name).length
  expect({ a: countOf('a'), b: countOf('b') }).toEqual(expected)
  expect(offset).toBe(12)
})

test('prefetch: false fetches only for the free handlers, however fast they are', async () => {
  await start()
  void sluice.work('t', { concurrency: 3, prefetch: false }, (message) =>
    message.offset < 30 ? undefined : slow(message),
  )
  await untilRunning(3)
  expect(Math.max(...fetchSizes())).toBe(3)
  expect(offset).toBe(33)
})

test('prefetch: false fetches one message per iteration of a loop', async () => {
  await start()
  for await (const message of sluice.subscribe('t', { group: 'g', prefetch: false }))
    if (message.offset === 2) break
  expect(fetchSizes()).toEqual([1, 1, 1])
})

test('prefetch rejects a contradiction and a count', async () => {
  await start()
  expect(() => sluice.work('t', { prefetch: false, aheadMax: 5 }, slow)).toThrow('Pass only one')
  expect(() => sluice.work('t', { prefetch: 'no' as never }, slow)).toThrow('prefetch must be')
  expect(() => sluice.subscribe('t', { prefetch: 16 as never })).toThrow('"concurrency"')
})

test('a slow loop of a group releases its prefetch once', async () => {
  await start()
  const messages = sluice.subscribe('t', { group: 'g' })
  await messages.next()
  await afterTime(() => expect(heldCount()).toBe(1))
  await messages.next()
  await messages.return()
  expect(fetchSizes()).toEqual([200, 1])
})

test('aheadMax limits the prefetch of a worker', async () => {
  await start()
  void sluice.work('t', { concurrency: 2, aheadMax: 10 }, () => undefined)
  await eventually(() => expect(fetchSizes().length).toBeGreaterThan(20), 30_000)
  expect(Math.max(...fetchSizes())).toBeLessThanOrEqual(12)
})

test("a last attempt waits for the handlers of the worker's other topics, and they wait for it", async () => {
  let isWaiting = true
  await start({}, ({ path, body }) => {
    if (path !== '/consumer/consume' || body['topic_name'] !== 'b' || !isWaiting) return undefined
    if (body['has_others'] === true) return { messages: [], last_attempt_waits: true }
    isWaiting = false
    return { messages: [{ ...next(), last_attempt: true }] }
  })
  const alongside: number[] = []
  void sluice.work({ a: 1, b: 1 }, { concurrency: 2 }, (message) => {
    alongside.push(running.length)
    return slow(message)
  })
  for (const topics of [['a'], ['a', 'b']]) {
    await untilRunning(1)
    await sluice.request('GET', '/')
    expect(started.map(({ topic }) => topic)).toEqual(topics)
    clock.advance(150)
    running.shift()!()
  }
  await untilRunning(2)
  expect(alongside).toEqual([0, 0, 0, 1])
})

test('a busy worker releases one message of a rate-limited topic, and then fetches only for a free handler', async () => {
  await start({}, ({ path, body }) =>
    path === '/consumer/consume' && body['topic_name'] === 'limited'
      ? { messages: started.length === 0 ? [] : [next()], rate_limit: 10 }
      : undefined,
  )
  void sluice.work({ limited: 2, bulk: 1 }, { strict: true }, slow)
  await untilRunning(1)
  await afterTime(() => expect(idsOf('release')).toEqual([1]))
  await finishSlowly(2, 1)
  expect(started.map(({ topic }) => topic)).toEqual(['bulk', 'limited', 'limited'])
  expect(offset).toBe(4)
})

test.each(['partition', 'time'])('a slow loop keeps its prefetch with %s order', async (order) => {
  await start({}, ({ path }, nth) =>
    path === '/consumer/register' && nth === 1
      ? { consumer_id: 8, settings: { lease_ms: 86_400_000, deliveries_max: 5, order } }
      : undefined,
  )
  const ordered = sluice.subscribe('t', { group: 'ordered' })
  await ordered.next()
  await sluice.subscribe('t', { group: 'unordered' }).next()
  await afterTime(() => expect(idsOf('release')).toContain(399))
  expect(await ordered.next()).toMatchObject({ value: { offset: 1 } })
})

test('with partition order, a worker with slow handlers fetches for all of them at once', async () => {
  await start({ order: 'partition' })
  void sluice.work('t', { order: 'partition', concurrency: 8 }, slow)
  await untilRunning(1)
  expect(fetchSizes()[0]).toBe(8)
})

test("an only attempt starts after another topic's long poll has ended and its message is released", async () => {
  const pollsOfB = (): ReceivedRequest[] =>
    stub.of('/consumer/consume').filter(({ body }) => body['topic_name'] === 'b')
  await start({ deliveries_max: 1 }, ({ path, body }) => {
    if (path !== '/consumer/consume') return undefined
    if (pollsOfB().length < 2) return { messages: [] }
    return body['topic_name'] === 'b' && body['wait_ms'] !== 0 ? 'silence' : undefined
  })
  const heldCounts: number[] = []
  void sluice.work({ a: 1, b: 1 }, (message) => {
    heldCounts.push(heldCount())
    return slow(message)
  })
  await untilRunning(1)
  const [, longPoll, ...later] = pollsOfB()
  expect(later).toMatchObject([{ key: longPoll!.key, body: { wait_ms: 0 } }])
  await finishSlowly(3, 1)
  expect(heldCounts).toEqual([1, 1, 1, 1])
  expect(started.map(({ topic }) => topic).sort()).toEqual(['a', 'a', 'b', 'b'])
})

test('a prefetched job whose check for a cancellation fails is released instead of started', async () => {
  await start({}, ({ path }) => {
    if (path === '/consumer/extend') return failure('INTERNAL')
    const settings = { lease_ms: 86_400_000, deliveries_max: 5, order: 'any' }
    return path === '/consumer/register' ? { consumer_id: 7, topic_lineage: 'l', settings } : undefined
  })
  const messages = sluice.subscribe('t', { group: 'g', aheadMax: 3 })[Symbol.asyncIterator]()
  await messages.next()
  clock.advance(300)
  const second = (await messages.next()).value as Message
  expect([idsOf('extend').slice(0, 2), second.offset > 2]).toEqual([[1, 2], true])
  await eventually(() => expect(idsOf('release').slice(0, 2)).toEqual([1, 2]))
})

/** Returns after the requests that the client was about to send have arrived. */
async function settle(): Promise<void> {
  for (let i = 0; i < 3; i++) await sluice.request('GET', '/')
}

const permits: Respond = ({ path, body }) =>
  path === '/consumer/permits' ? { permits: body['max_permits'] } : undefined

test.each([
  ['one topic', 't', {}, {}],
  ['batches', 't', { batchSize: 2 }, {}],
  ['several topics', { a: 1, b: 1 }, {}, {}],
  ['several topics with a single attempt', { a: 1, b: 1 }, {}, { deliveries_max: 1 }],
  ['a shared rate limit', 't', { sharedRateLimit: 1000 }, {}],
])('the handlers and fetches follow a changed concurrency with %s', async (_, topics, options, settings) => {
  await start(settings, permits)
  const worker =
    'batchSize' in options
      ? sluice.workBatch(topics, options, ([first]) => slow(first!))
      : sluice.work(topics, options, slow)
  await untilRunning(1)
  worker.setConcurrency(6)
  await untilRunning(6)
  worker.setConcurrency(2)
  clock.advance(150)
  for (const finish of running.splice(0, 4)) finish()
  await settle()
  expect([worker.concurrency, started.length]).toEqual([2, 6])
  await finishSlowly(3, 2)
  await afterTime(() => expect(heldCount()).toBe('batchSize' in options ? 4 : 2))
  expect([started.length, idsOf('nack')]).toEqual([9, []])
})

test('a concurrency that is set before the registration applies to the first fetch', async () => {
  await start()
  sluice.work('t', { concurrency: 50 }, slow).setConcurrency(3)
  await untilRunning(3)
  expect(fetchSizes()).toEqual([3])
})

test('the prefetch follows a changed concurrency', async () => {
  await start({ deliveries_max: 2 })
  const worker = sluice.work('t', { concurrency: 100 }, () => undefined)
  await eventually(() => expect(fetchSizes().at(-1)).toBeGreaterThan(100), 30_000)
  worker.setConcurrency(2)
  const count = fetchSizes().length + 1
  await eventually(() => expect(fetchSizes().length).toBeGreaterThan(count + 20), 30_000)
  expect(Math.max(...fetchSizes().slice(count))).toBeLessThanOrEqual(4)
})

test.each(['/consumer/consume', '/consumer/permits'])(
  'a response of %s for a higher concurrency starts only what the new one allows, and the rest is returned',
  async (lowering) => {
    await start({}, (request, nth) => {
      if (request.path === lowering) worker.setConcurrency(1)
      return permits(request, nth)
    })
    const isLimited = lowering === '/consumer/permits'
    const worker = sluice.work(
      { a: 1, b: 1 },
      { concurrency: 8, ...(isLimited && { sharedRateLimit: 9 }) },
      slow,
    )
    await untilRunning(1)
    await afterTime(() => {
      expect([started.length, heldCount()]).toEqual([1, 1])
      expect(stub.of('/consumer/permits').at(-1)?.body['unused']).toBe(isLimited ? 7 : undefined)
    })
  },
)

test('a raised concurrency starts a prefetched message without waiting for a fetch', async () => {
  await start({ order: 'partition' }, ({ path, body }, nth) => {
    if (path !== '/consumer/consume' || body['wait_ms'] === 0) return undefined
    return nth > 1 ? 'silence' : { messages: [1, 2].map((n) => ({ ...next(), partition: `t.${n}` })) }
  })
  const worker = sluice.work('t', { order: 'partition' }, slow)
  await untilRunning(1)
  worker.setConcurrency(2)
  await untilRunning(2)
  expect(started.map(({ partition }) => partition)).toEqual(['t.1', 't.2'])
})

test('after a raise, a topic with a single attempt that was empty is fetched again beside a busy one', async () => {
  let isEmpty = true
  await start({ deliveries_max: 1 }, ({ path, body }) =>
    path === '/consumer/consume' && body['topic_name'] === 'a' && isEmpty ? { messages: [] } : undefined,
  )
  const worker = sluice.work({ a: 2, b: 1 }, { strict: true }, slow)
  await finishSlowly(1, 1)
  isEmpty = false
  worker.setConcurrency(2)
  await finishSlowly(4, 2)
  expect(started.at(-1)!.topic).toBe('a')
})

test('after a raise, a waiting last attempt keeps the other handlers idle only until a timeout', async () => {
  jest.restoreAllMocks()
  let isReported = false
  await start({}, ({ path, body }) => {
    if (path !== '/consumer/consume' || body['topic_name'] !== 'b') return undefined
    isReported = started.length > 0
    return { messages: [], last_attempt_waits: isReported }
  })
  const worker = sluice.work({ a: 1, b: 2 }, { strict: true }, slow)
  await eventually(() => expect(isReported).toBe(true), 30_000)
  await settle()
  worker.setConcurrency(3)
  await untilRunning(3)
})

test.each([0, -1, 1.5, Number.NaN, Infinity, '2', undefined, null])(
  'setConcurrency(%p) throws, and changes nothing',
  async (value) => {
    await start()
    const worker = sluice.work('t', { concurrency: 2 }, slow)
    expect(() => worker.setConcurrency(value as never)).toThrow(
      'concurrency must be an integer of at least 1',
    )
    expect(() => Object.assign(worker, { concurrency: 5 })).toThrow('only a getter')
    await untilRunning(2)
    expect([worker.concurrency, fetchSizes()]).toEqual([2, [2]])
  },
)
