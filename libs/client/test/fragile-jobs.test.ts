import { afterEach, beforeEach, expect, jest, test } from '@jest/globals'
import { eventually } from '@sluice/foundation/testing'
import { FetchPolicy } from '../src/consume/fetch/fetch-policy.js'
import type { MessageFields } from '../src/consume/handler/received-message.js'
import { Delivery, type DeliveryOwner } from '../src/consume/held/delivery.js'
import { HeldDeliveries, type HeldDeliveriesParts } from '../src/consume/held/held-deliveries.js'
import type { Registration } from '../src/consume/registration/registration.js'
import { type Message, Sluice } from '../src/index.js'
import { stopClock } from './stopped-clock.js'
import { type ReceivedRequest, StubCluster } from './stub-cluster.js'

type Body = ReceivedRequest['body']

const WITHHELD = { messages: [], avoid_prefetch: true, last_attempt_waits: true }
const BUSY = { prefetched: 0, freeCount: 0, isRunning: true, isIdle: false, isSettling: false }

let stub: StubCluster | undefined
let sluice: Sluice | undefined
let clock: ReturnType<typeof stopClock>
let started: Message[]
let offset: number
beforeEach(() => {
  clock = stopClock()
  started = []
  offset = 0
})
afterEach(async () => {
  await sluice?.close({ timeoutMs: 0 })
  await stub?.stop()
  sluice = stub = undefined
  jest.restoreAllMocks()
})

const job = (fields: object = {}): MessageFields => ({
  partition: 't.1',
  offset,
  timestamp: 0,
  message: '',
  ack_id: `${offset++}`,
  ...fields,
})

/** @param respond returns the response to a fetch, or undefined if no message is waiting */
async function start(
  respond: (body: Body, nth: number) => Body | Promise<Body> | undefined,
  settings = {},
): Promise<Sluice> {
  stub = await StubCluster.start(({ path, body }, nth) =>
    path === '/consumer/consume'
      ? (respond(body, nth) ?? (body['wait_ms'] === 0 ? { messages: [] } : 'silence'))
      : { consumer_id: 7, settings: { lease_ms: 86_400_000, deliveries_max: 5, order: 'any', ...settings } },
  )
  return (sluice = new Sluice(stub.url))
}

/** An endless backlog of jobs with a single attempt. */
function fragile(body: Body): Body {
  if (body['starts_at_once'] === true)
    return {
      avoid_prefetch: true,
      messages: Array.from({ length: Number(body['max_messages']) }, () => job({ max_deliveries: 1 })),
    }
  if (body['has_others'] === true) return WITHHELD
  return { avoid_prefetch: true, messages: [job({ max_deliveries: 1, last_attempt: true })] }
}

const endless = (message: Message): Promise<void> => new Promise(() => void started.push(message))
const untilStarted = (count: number): Promise<void> =>
  eventually(() => expect(started).toHaveLength(count), 30_000)
const fetches = (): Body[] => stub!.of('/consumer/consume').map(({ body }) => body)

function policyWith(leases: object, grownMax = 4): FetchPolicy {
  return new FetchPolicy(
    { concurrency: 4, batchSize: 1, aheadMax: 4, grownMax, prefetch: 'eager', followsUntil: Infinity },
    { isGroup: true, leases } as Registration,
  )
}

test('fragile jobs fill every handler, and none is prefetched', async () => {
  void (await start(fragile)).work('t', { concurrency: 4 }, endless)
  await untilStarted(4)
  expect(fetches().map((body) => [body['max_messages'], body['starts_at_once']])).toEqual([
    [4, undefined],
    [3, true],
  ])
})

test.each([{}, { rate_limit: 100 }])(
  'a pool with %j fetches a withheld job without a drain or a long poll',
  async (limit) => {
    let isPublished = false
    const client = await start((body) => {
      if (body['topic_name'] === 'other') return offset === 0 ? { messages: [job()] } : undefined
      isPublished ||= body['wait_ms'] !== 0 && started.length > 0
      return { ...(isPublished ? fragile(body) : { messages: [] }), ...limit }
    })
    void client.work({ t: 1, other: 1 }, { concurrency: 3 }, endless)
    await untilStarted(3)
    const waits = fetches()
      .filter((body) => 'starts_at_once' in body)
      .map((body) => body['wait_ms'])
    expect([new Set(waits), offset]).toEqual([new Set([0]), 3])
  },
)

/** Starts a pool of two handlers. A job of `urgent` arrives while a fetch of `t` with `starts_at_once` is in flight. */
async function overtakePromise(): Promise<() => void> {
  let onPromised!: () => void
  let respond!: () => void
  const promised = new Promise<void>((resolve) => (onPromised = resolve))
  const responds = new Promise<void>((resolve) => (respond = resolve))
  const client = await start(async (body) => {
    if (body['topic_name'] === 'urgent') {
      if (body['wait_ms'] !== 0) await promised
      else if (offset === 0) return { messages: [] }
      return { messages: [job()] }
    }
    if (body['starts_at_once'] === true) {
      // The stopped clock runs only timers below a second.
      clock.advance(900)
      onPromised()
      await responds
    }
    return fragile(body)
  })
  const add = jest.spyOn(HeldDeliveries.prototype, 'add')
  void client.work({ urgent: 2, t: 1 }, { concurrency: 2, strict: true }, endless)
  await eventually(() => expect(add.mock.calls.flat(2)).not.toHaveLength(0), 30_000)
  return respond
}

test('no other topic takes the handlers that a fetch has promised', async () => {
  const respond = await overtakePromise()
  respond()
  await untilStarted(2)
  expect(started.map(({ topic }) => topic)).toEqual(['t', 't'])
})

test('topics of fragile jobs share the handlers by weight, and release none', async () => {
  void (await start(fragile)).work({ a: 3, b: 1 }, { concurrency: 4 }, (message) =>
    started.length < 80 ? void started.push(message) : endless(message),
  )
  await untilStarted(84)
  expect(Math.abs(started.filter(({ topic }) => topic === 'b').length - 21)).toBeLessThanOrEqual(4)
  expect(offset).toBe(84)
})

test('a topic that does not respond loses its reserved handlers', async () => {
  await overtakePromise()
  clock.advance(101)
  await untilStarted(2)
  expect(started.map(({ topic }) => topic)).toEqual(['urgent', 'urgent'])
})

test('a loop with a fixed prefetch never promises a start', async () => {
  for await (const message of (await start(fragile)).subscribe('t', { group: 'g', aheadMax: 5 }))
    if (started.push(message) === 3) break
  expect(fetches().filter((body) => 'starts_at_once' in body)).toEqual([])
})

test('prefetching resumes five seconds after the last avoid_prefetch', () => {
  const policy = policyWith({ deliveriesMax: 5 })
  policy.fetched(WITHHELD, 1, BUSY)
  const counts = [4900, 200].map((ms) => {
    clock.advance(ms)
    policy.fetched({ messages: [] }, 1, BUSY)
    return policy.countFor(BUSY, false)
  })
  expect(counts).toEqual([0, 4])
})

test.each([
  [{ deliveriesMax: 1 }, 0, false],
  [{ deliveriesMax: 1, stallsMax: 1 }, 4, false],
  [{ deliveriesMax: 5, stallsMax: 0 }, 0, true],
])('a busy worker of a group with %j prefetches %i messages', (leases, count, promisesStarts) => {
  const policy = policyWith(leases)
  expect([policy.countFor(BUSY, false), policy.promisesStarts]).toEqual([count, promisesStarts])
})

test.each([
  ['two attempts', { max_deliveries: 2, delivery_count: 1 }, 4],
  ['two attempts left', { delivery_count: 4 }, 4],
  ['one stall left', { stalls_left: 1, delivery_count: 1 }, 4],
  ['three attempts', { max_deliveries: 3, delivery_count: 1 }, 64],
  ['two stalls left', { max_deliveries: 2, stalls_left: 2, delivery_count: 1 }, 64],
])('jobs with %s decide whether a grown prefetch shrinks', (_, fields, expected) => {
  const policy = policyWith({ deliveriesMax: 5 }, 64)
  const starved = { ...BUSY, freeCount: 4, isRunning: false }
  const fetch = (extra: object, load: typeof BUSY): void => {
    const count = policy.countFor(load, true)
    policy.fetched({ messages: Array.from({ length: count }, () => job(extra)) }, count, load)
  }
  for (let round = 0; round < 10; round++) fetch({}, starved)
  expect(policy.countFor(BUSY, false)).toBe(64)
  fetch(fields, BUSY)
  expect(policy.countFor(BUSY, false)).toBe(expected)
})

test("a worker notices the removal of its group's maxStalls", () => {
  const policy = policyWith({ deliveriesMax: 1, stallsMax: 1 })
  const avoids = [{ max_stalls: 1 }, {}].map((settings) => {
    policy.fetched({ messages: [], ...settings }, 1, BUSY)
    return policy.avoidsPrefetch
  })
  expect(avoids).toEqual([false, true])
})

test("a message follows its own limit, or else its group's", async () => {
  const messages = [
    job({ max_deliveries: 2, delivery_count: 2, priority: 3 }),
    job({ max_deliveries: 9, delivery_count: 5 }),
    job({ delivery_count: 5 }),
  ]
  void (await start((_, nth) => (nth === 1 ? { messages } : undefined))).work(
    't',
    { concurrency: 3 },
    endless,
  )
  await untilStarted(3)
  expect(started.map((one) => [one.priority, one.maxDeliveries, one.isLastAttempt])).toEqual([
    [3, 2, true],
    [0, 9, false],
    [0, 5, true],
  ])
})

test.each([
  [true, [2, 0, 3, 1]],
  [false, [0, 1, 2, 3]],
])('with startsByPriority: %s, the messages of two responses start as %j', (startsByPriority, offsets) => {
  const held = new HeldDeliveries({ batchSize: 4, startsByPriority } as HeldDeliveriesParts)
  const deliveryWith = (priority: number): Delivery =>
    new Delivery({ topic: 't' } as DeliveryOwner, job({ priority }), false)
  held.add([0, -1].map(deliveryWith))
  held.add([1, 0].map(deliveryWith))
  expect(held.start(0)!.map(({ message }) => message.offset)).toEqual(offsets)
})

test.each([
  { route: 'extend', fields: { stalls_left: 1 } },
  { route: 'nack', fields: { stalls_left: 0 } },
  { route: 'nack', fields: {} },
])('a stop sends $route for a running job with $fields', async ({ route, fields }) => {
  const messages = [job(fields)]
  const client = await start(() => (messages.length > 0 ? { messages: messages.splice(0) } : undefined))
  void client.work('t', { onError: () => undefined }, endless)
  await untilStarted(1)
  await client.close({ timeoutMs: 0 })
  expect(['extend', 'nack'].filter((one) => stub!.of(`/consumer/${one}`).length > 0)).toEqual([route])
})
