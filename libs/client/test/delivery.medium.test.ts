import { getEventListeners } from 'node:events'
import { setImmediate as nextTurn } from 'node:timers/promises'
import { inspect } from 'node:util'
import { afterEach, beforeEach, expect, jest, test } from '@jest/globals'
import { type Message, Sluice, UnrecoverableError } from '../src/index.js'
import { stopClock } from './stopped-clock.js'
import { type ReceivedRequest, failure, placesOf, StubCluster } from './stub-cluster.js'

let stub: StubCluster
let sluice: Sluice
let clock: ReturnType<typeof stopClock>
beforeEach(() => {
  clock = stopClock()
})
afterEach(async () => {
  await sluice.close({ timeoutMs: 0 })
  await stub.stop()
  jest.restoreAllMocks()
})

const quiet = { onError: () => undefined }
const leased = (offset: number, more = {}) => ({
  partition: 't.1',
  offset,
  timestamp: 0,
  message: `${offset}`,
  ack_id: `${offset}`,
  delivery_count: 1,
  ...more,
})
const last = (offset: number) => leased(offset, { delivery_count: 5, last_attempt: true })
const range = (count: number) => Array.from({ length: count }, (_, offset) => leased(offset))

interface Script {
  readonly settings?: object
  /** Overrides the response to a request. */
  readonly respond?: (request: ReceivedRequest, nth: number) => ReturnType<typeof failure> | undefined
}

/** Starts a cluster that responds to the fetches with these messages, and with none afterwards. */
async function start(
  fetches: readonly (readonly object[])[],
  { settings, respond }: Script = {},
): Promise<void> {
  stub = await StubCluster.start((request, nth) => {
    const scripted = respond?.(request, nth)
    if (scripted !== undefined) return scripted
    if (request.path === '/consumer/register')
      return { consumer_id: 7, settings: { lease_ms: 30_000, deliveries_max: 5, order: 'any', ...settings } }
    if (request.path === '/consumer/consume') return { messages: fetches[nth - 1] ?? [] }
    if (request.path === '/producer/produce') return placesOf(request)
    return { producer_id: 1, undelivered: 0, partitions: [], changes: [] }
  })
  sluice = new Sluice(stub.url)
}

const idsOf = (action: string): number[] =>
  stub.of(`/consumer/${action}`).flatMap(({ body }) => (body['ack_ids'] as string[]).map(Number))

async function until(isTrue: () => boolean): Promise<void> {
  while (!isTrue()) await nextTurn()
}

function gate(): { readonly opened: Promise<void>; readonly open: () => void } {
  let open!: () => void
  return { opened: new Promise((resolve) => (open = resolve)), open }
}

const aborted = ({ signal }: Message): Promise<unknown> =>
  new Promise((resolve) => signal.addEventListener('abort', () => resolve(signal.reason)))

test('break nacks the message that the loop had, and releases the prefetched ones', async () => {
  await start([range(5)])
  for await (const { offset } of sluice.subscribe('t', { group: 'g' })) if (offset === 2) break
  expect([idsOf('ack'), idsOf('nack'), idsOf('release')]).toEqual([[0, 1], [2], [3, 4]])
})

test('a fetch that races with the stop is retried under its key, and its messages are released', async () => {
  const stop = new AbortController()
  await start([[leased(0)], [leased(0)]], {
    respond: ({ path }) => {
      if (path === '/consumer/consume') stop.abort()
      return undefined
    },
  })
  const handler = jest.fn()
  await sluice.work('t', { signal: stop.signal }, handler)
  const [first, second] = stub.of('/consumer/consume')
  expect(second).toMatchObject({ key: first!.key, body: { wait_ms: 0 } })
  expect(idsOf('release')).toEqual([0])
  expect(handler).not.toHaveBeenCalled()
})

test('only the named settings are sent, and the order of the group applies', async () => {
  await start([range(3)], { settings: { order: 'partition' } })
  const handled: number[] = []
  void sluice.work('t', { group: 'g', concurrency: 3, backoffMs: 500, ...quiet }, async ({ offset }) => {
    handled.push(offset)
    await nextTurn()
    if (offset === 1) throw new Error('no')
  })
  await until(() => idsOf('release').length > 0)
  await sluice.close()
  expect(stub.of('/consumer/register')[0]!.body).toEqual({
    topic_name: 't',
    group: 'g',
    ack: 'each',
    retry_delay_ms: 500,
    retry_backoff: 'exponential',
    retry_jitter: true,
  })
  expect(handled).toEqual([0, 1])
  expect([idsOf('ack'), idsOf('nack'), idsOf('release')]).toEqual([[0], [1], [2]])
  expect(stub.of('/consumer/leave')).toHaveLength(1)
})

test('a busy partition does not hold up another one', async () => {
  await start([range(2), [leased(5, { partition: 't.2' })]], { settings: { order: 'partition' } })
  const handled: number[] = []
  void sluice.work('t', { concurrency: 2 }, (message) => {
    handled.push(message.offset)
    return aborted(message)
  })
  await until(() => handled.length === 2)
  expect(handled).toEqual([0, 5])
})

test('a last attempt is fetched when the other messages are done, and runs with no request in flight', async () => {
  await start([[leased(0)], [], [last(1)]], {
    respond: ({ body }) =>
      body['has_others'] === true ? { messages: [], last_attempt_waits: true } : undefined,
  })
  const first = gate()
  const second = gate()
  const handled: number[] = []
  void sluice.work('t', { concurrency: 4 }, ({ offset }) => {
    handled.push(offset)
    return offset === 0 ? first.opened : second.opened
  })
  await until(() => stub.of('/consumer/consume').length === 2)
  await sluice.request('GET', '/')
  expect(handled).toEqual([0])
  first.open()
  await until(() => handled.length === 2)
  await sluice.request('GET', '/')
  second.open()
  await until(() => stub.of('/consumer/consume').length > 3)
  const actions = stub.requests.map(({ path }) => path.replace('/consumer/', ''))
  expect(actions.slice(1, 9).join(' ')).toBe('consume consume / ack consume / ack consume')
})

test('a last attempt runs alone even when its response has later messages', async () => {
  await start([[last(0), leased(1), leased(2)]])
  const first = gate()
  const batches: number[][] = []
  void sluice.workBatch('t', { concurrency: 4, batchSize: 2 }, (messages) => {
    batches.push(messages.map(({ offset }) => offset))
    return first.opened
  })
  await until(() => batches.length > 0)
  await sluice.request('GET', '/')
  expect(batches).toEqual([[0]])
  first.open()
  await until(() => batches.length > 1)
  expect(batches).toEqual([[0], [1, 2]])
})

test.each([
  [
    'a final attempt is reported, because it may be a dead letter',
    last(0),
    [{ code: 'LEASE_EXPIRED', outcome: 'unknown' }],
  ],
  ['an earlier attempt is left to the cluster', leased(0), []],
])('an ack after the lease of %s', async (_case, message, expected) => {
  await start([[message]], { settings: { lease_ms: 500 } })
  const errors: unknown[] = []
  void sluice.work('t', { onError: (error) => errors.push(error) }, () => {
    clock.advance(550)
  })
  await until(() => idsOf('ack').length > 0)
  expect(errors).toMatchObject(expected)
})

test('with a single attempt nothing is prefetched, and each ack precedes the next fetch', async () => {
  await start([[leased(0)], [leased(1)]], { settings: { deliveries_max: 1 } })
  for await (const message of sluice.subscribe('t', { group: 'g', follow: false }))
    await sluice.request('GET', message.text)
  const actions = stub.requests.map(({ path }) => path.replace('/consumer/', ''))
  expect(actions.slice(1, 8).join(' ')).toBe('consume /0 ack consume /1 ack consume')
  expect(stub.of('/consumer/consume')[0]!.body).toMatchObject({ max_messages: 1 })
})

test.each([
  { joined: 5, current: 1, counts: [200, 1] },
  { joined: 1, current: 5, counts: [1, 200] },
])(
  'prefetching follows a change of maxDeliveries from $joined to $current',
  async ({ joined, current, counts }) => {
    await start([], {
      settings: { deliveries_max: joined },
      respond: ({ path }, nth) =>
        path === '/consumer/consume' && nth === 1 ? { messages: [], max_deliveries: current } : undefined,
    })
    void sluice.subscribe('t', { group: 'g' }).next()
    await until(() => stub.of('/consumer/consume').length >= 2)
    expect(
      stub
        .of('/consumer/consume')
        .slice(0, 2)
        .map(({ body }) => body['max_messages']),
    ).toEqual(counts)
  },
)

test('a lost lease aborts the signal, and neither that message nor a prefetched one is acknowledged or extended again', async () => {
  await start([], {
    respond: ({ path, body }, nth) => {
      if (path === '/consumer/extend') return failure('LEASE_EXPIRED', { ack_ids: body['ack_ids'] })
      // The lease of the response counts, not that of the registration.
      return path === '/consumer/consume' && nth === 1 ? { messages: range(2), lease_ms: 1000 } : undefined
    },
  })
  const errors: unknown[] = []
  const reasons: unknown[] = []
  void sluice.work('t', { onError: (error) => errors.push(error) }, async (message) => {
    clock.advance(300)
    reasons.push(await aborted(message))
  })
  await until(() => errors.length > 0)
  await sluice.close()
  expect(reasons).toEqual([expect.objectContaining({ code: 'LEASE_EXPIRED' })])
  expect([idsOf('extend'), idsOf('ack'), idsOf('release')]).toEqual([[0, 1], [], [1]])
})

test('a lease that cannot be extended aborts the signal at its deadline, and a later success is reported as lost', async () => {
  await start([range(1)], {
    settings: { lease_ms: 1000 },
    respond: ({ path }) => (path === '/consumer/extend' ? failure('INVALID_REQUEST') : undefined),
  })
  const errors: unknown[] = []
  void sluice.work('t', { onError: (error) => errors.push(error) }, async (message) => {
    const aborting = aborted(message)
    clock.advance(1000)
    errors.push(await aborting)
  })
  await until(() => errors.length === 2)
  await sluice.close()
  expect([errors, idsOf('ack')]).toMatchObject([[{ code: 'LEASE_EXPIRED' }, { code: 'LEASE_EXPIRED' }], []])
})

test('handlers that only compute let acks and extensions through', async () => {
  await start([range(8)], { settings: { lease_ms: 1000 } })
  const seen: number[][] = []
  void sluice.work('t', { concurrency: 8 }, () => {
    seen.push([idsOf('ack').length, idsOf('extend').length])
    if (seen.length < 4) clock.advance(110)
  })
  await until(() => seen.length >= 4)
  expect(seen[3]![0]).toBe(3)
  expect(seen[3]![1]).toBeGreaterThan(0)
})

test('close lets handlers and loop bodies publish, and rejects publishes afterwards', async () => {
  await start([[leased(0)]], {
    respond: ({ body }) => (body['max_messages'] === 200 ? { messages: [leased(1)] } : undefined),
  })
  const { opened, open } = gate()
  let started = 0
  const body = async ({ text }: Message): Promise<void> => {
    started++
    await opened
    await sluice.publish('out', text)
  }
  void sluice.work('t', body)
  await until(() => started === 1)
  void (async () => {
    for await (const message of sluice.subscribe('t', { group: 'g' })) await body(message)
  })()
  await until(() => started === 2)
  const closing = sluice.close()
  open()
  await closing
  expect(idsOf('ack').sort()).toEqual([0, 1])
  expect(stub.of('/producer/produce').flatMap((request) => request.body['messages'])).toHaveLength(2)
  await expect(sluice.publish('out', 'late')).rejects.toMatchObject({ code: 'CLOSED' })
})

test('at the timeout of close the signal aborts, and the message is nacked although the handler returns', async () => {
  await start([range(2)])
  let reason: Promise<unknown> | undefined
  const working = sluice.work('t', (message) => (reason = aborted(message)))
  await until(() => reason !== undefined)
  await sluice.close({ timeoutMs: 10 })
  await working
  expect(await reason).toMatchObject({ code: 'CLOSED' })
  expect([idsOf('ack'), idsOf('nack'), idsOf('release')]).toEqual([[], [0], [1]])
})

test('a handler that releases its message after the timeout of close uses no attempt', async () => {
  await start([range(1)])
  let isRunning = false
  void sluice.work('t', async (message) => {
    isRunning = true
    await aborted(message)
    await nextTurn()
    message.release()
  })
  await until(() => isRunning)
  await sluice.close({ timeoutMs: 10 })
  expect([idsOf('ack'), idsOf('nack'), idsOf('release')]).toEqual([[], [], [0]])
})

test('a job whose lease a forced cancellation has ended is cancelled, and not lost', async () => {
  const replies: Record<string, ReturnType<typeof failure>> = {
    '/consumer/register': {
      consumer_id: 7,
      settings: { lease_ms: 30_000, deliveries_max: 5 },
    },
    '/consumer/extend': failure('LEASE_EXPIRED', { ack_ids: ['0'] }),
    '/topics/t/job-changes': { changes: [{ index: 0, job: { state: 'cancelling' } }] },
  }
  await start([range(1)], { respond: ({ path }) => replies[path] })
  let reason: unknown
  void sluice.work('t', async (message) => {
    reason = await message.extend().catch((error: unknown) => error)
  })
  await until(() => idsOf('nack').length > 0)
  expect(reason).toMatchObject({ code: 'JOB_CANCELLED' })
})

test('a loop body may await close, and its message is still acknowledged', async () => {
  // `close()` returns only when its wait for the loop body times out.
  jest.mocked(setTimeout).mockRestore()
  await start([range(2)])
  for await (const { signal } of sluice.subscribe('t', { group: 'g' })) {
    await sluice.close()
    expect(signal.aborted).toBe(false)
  }
  expect([idsOf('ack'), idsOf('nack'), idsOf('release')]).toEqual([[0], [], [1]])
})

test('follow: false continues past empty responses until nothing is undelivered, and reports skipped messages', async () => {
  await start([[], [], [], [leased(3)]], {
    respond: ({ path }, nth) => {
      if (path === '/consumer/consume' && nth === 1) return { messages: [], skipped: { 't.1': 3 } }
      if (path === '/consumer/consume' && nth === 2)
        return failure('TIMEOUT', { retriable: true, skipped: { 't.2': 4 } })
      return path.startsWith('/consumer/lag') ? { undelivered: nth === 1 ? 1 : 0 } : undefined
    },
  })
  const onSkipped = jest.fn()
  const read: number[] = []
  for await (const { offset } of sluice.subscribe('t', { group: 'g', follow: false, onSkipped }))
    read.push(offset)
  expect(read).toEqual([3])
  expect(onSkipped.mock.calls).toEqual([
    ['t.1', 3],
    ['t.2', 4],
  ])
})

test('follow with a time ends only after a fetch that began after that time is empty', async () => {
  const now = jest.spyOn(Date, 'now').mockReturnValue(0)
  const times = [25_000, 31_000]
  await start([[], [], [leased(0)]], {
    respond: ({ path }, nth) => {
      if (path === '/consumer/consume') now.mockReturnValue(times[nth - 1] ?? 32_000)
      return undefined
    },
  })
  const read: number[] = []
  for await (const { offset } of sluice.subscribe('t', { group: 'g', follow: new Date(30_000) }))
    read.push(offset)
  expect(read).toEqual([0])
  const waits = stub.of('/consumer/consume').map(({ body }) => body['wait_ms'])
  expect(waits.slice(0, 4)).toEqual([20_000, 5000, 0, 0])
})

test('a message can be extended, nacked with a delay, and printed', async () => {
  await start([[leased(0, { key: 'k' })]])
  let printed = ''
  for await (const message of sluice.subscribe('t', { group: 'g', follow: false })) {
    printed = inspect(message, { breakLength: Infinity, compact: true })
    await message.extend({ leaseMs: 90_000 })
    expect(() => message.nack({ delayMs: -1 })).toThrow('delayMs must be a number from 0')
    message.nack({ delayMs: 5000 })
  }
  expect(printed).toMatch(/^Message \{ topic: 't', partition: 't.1', offset: 0, .*key: 'k'.*text: '0' \}$/)
  expect(stub.of('/consumer/extend')).toMatchObject([{ body: { lease_ms: 90_000 } }])
  expect(stub.of('/consumer/nack')).toMatchObject([{ body: { delay_ms: 5000 } }])
  expect(idsOf('ack')).toEqual([])
})

test('handlers wait while their results are queued, because the leases of those jobs are no longer extended', async () => {
  await start([range(200)])
  let handledCount = 0
  let unsentMax = 0
  const drained = new AbortController()
  await sluice.work('t', { results: true, concurrency: 1, aheadMax: 200, signal: drained.signal }, () => {
    unsentMax = Math.max(unsentMax, handledCount - idsOf('ack').length)
    if (++handledCount === 200) drained.abort()
    return 'x'.repeat(60_000)
  })
  expect(idsOf('ack')).toEqual(range(200).map(({ offset }) => offset))
  expect(unsentMax).toBeLessThan(40)
})

const revoked = Proxy.revocable({}, {})
revoked.revoke()
test.each<[string, () => unknown, object]>([
  [
    'a huge error',
    () => new Error('x'.repeat(1e6)),
    { error: 'x'.repeat(200), stack: expect.stringMatching(/^(?=Error: x{1900,}\n {4}at )[^]{3990,4000}$/) },
  ],
  [
    'an error whose message is an object',
    () => Object.assign(new Error(), { message: { status: 502 } }),
    { error: '{ status: 502 }' },
  ],
  ['undefined', () => undefined, { error: 'undefined' }],
  [
    'an object without a prototype',
    () => Object.create(null) as unknown,
    { error: '[Object: null prototype] {}' },
  ],
  ['a revoked proxy', () => revoked.proxy, { error: expect.stringContaining('cannot be inspected') }],
  ['an UnrecoverableError', () => new UnrecoverableError('bad'), { error: 'bad', dead_letter: true }],
])('throwing %s fails the message', async (_, thrown, body) => {
  await start([[leased(0)]])
  const stop = new AbortController()
  await sluice.work('t', { signal: stop.signal, onError: () => stop.abort() }, () => {
    throw thrown()
  })
  expect(stub.of('/consumer/nack')).toMatchObject([{ body }])
})

const failSecond = (messages: readonly Message[]) =>
  messages.map(({ offset }) => (offset === 1 ? Promise.reject(new Error('no')) : Promise.resolve()))
test.each<[string, string, (messages: Message[]) => unknown, number[][]]>([
  ['rows', 'any', (messages) => messages.map(() => ({ status: 'rejected' })), [[0, 1, 2], [], []]],
  ['a rejection', 'any', (messages) => Promise.all(failSecond(messages)), [[], [0, 1, 2], []]],
  ['promises', 'any', failSecond, [[0, 2], [1], []]],
  ['errors', 'any', () => [undefined, new Error('no'), 7], [[0, 2], [1], []]],
  ['too few results', 'any', () => [Promise.resolve()], [[], [0, 1, 2], []]],
  ['results of a reordered batch', 'any', (messages) => failSecond(messages.reverse()), [[], [0, 1, 2], []]],
  ['settled results', 'partition', (messages) => Promise.allSettled(failSecond(messages)), [[0], [1], [2]]],
  ['after a nack', 'partition', (messages) => messages[1]!.nack(), [[0], [1], [2]]],
])(
  'a batch handler that returns %s, with order %s, settles each message',
  async (_, order, handler, expected) => {
    await start([range(3)], { settings: { order } })
    const stop = new AbortController()
    await sluice.workBatch('t', { signal: stop.signal, ...quiet }, (messages) => {
      stop.abort()
      return handler(messages)
    })
    expect([idsOf('ack'), idsOf('nack'), idsOf('release')]).toEqual(expected)
  },
)

test('a typed batch leaves out and fails the messages that do not fit the schema', async () => {
  await start([range(3)])
  const validate = (value: unknown) => (value === 0 ? { issues: [{ message: 'is zero' }] } : { value })
  const topic = sluice.topic('t', { '~standard': { version: 1, vendor: 'test', validate } })
  const stop = new AbortController()
  await topic.workBatch({ signal: stop.signal, ...quiet }, (messages) => {
    stop.abort()
    return failSecond(messages)
  })
  expect([idsOf('ack'), idsOf('nack').sort()]).toEqual([[2], [0, 1]])
})

test('invalid options throw at once', async () => {
  await start([])
  const handler = jest.fn()
  expect(() => sluice.work('t', { concurrency: 0 }, handler)).toThrow(
    'concurrency must be an integer of at least 1, not 0',
  )
  expect(() => sluice.work('t', { leaseMs: 30 }, handler)).toThrow('leaseMs must be an integer from 1000')
  expect(() => sluice.work('t', handler as never, {} as never)).toThrow('must be the handler')
  expect(() => sluice.subscribe('t', { order: 'fifo' as never })).toThrow("order must be 'any' or 'key'")
  expect(() => sluice.subscribe('t', { from: new Date('never') })).toThrow('from must be')
  expect(stub.requests).toEqual([])
})

test('many workers share one listener of their signal, and remove it', async () => {
  await start([])
  const stop = new AbortController()
  const workers = Array.from({ length: 20 }, () => sluice.work('t', { signal: stop.signal }, () => undefined))
  expect(getEventListeners(stop.signal, 'abort')).toHaveLength(1)
  stop.abort()
  await Promise.all(workers)
  expect(getEventListeners(stop.signal, 'abort')).toHaveLength(0)
})

test.each([
  ['released if it was leased as soon as the fetch arrived', 0, [1], [0]],
  ['handled if it was leased at the end of the wait', 31_000, [0, 1], []],
])(
  'a message whose response is read after more than a lease is %s',
  async (_name, waitedMs, handled, released) => {
    const respond = ({ path }: ReceivedRequest, nth: number) => {
      if (path !== '/consumer/consume' || nth > 2) return undefined
      if (nth === 1) clock.advance(31_000)
      return { messages: [leased(nth - 1)], max_deliveries: 5, waited_ms: nth === 1 ? waitedMs : 0 }
    }
    await start([], { respond })
    const seen: number[] = []
    void sluice.work('t', ({ offset }) => void seen.push(offset))
    await until(() => idsOf('ack').length + idsOf('release').length === 2)
    expect([seen, idsOf('release')]).toEqual([handled, released])
  },
)

test('a worker makes progress although every response arrives after its lease has expired', async () => {
  const respond = ({ path }: ReceivedRequest, nth: number) => {
    if (path !== '/consumer/consume' || nth > 2) return undefined
    clock.advance(31_000)
    return { messages: [leased(0)], max_deliveries: 5, waited_ms: 0 }
  }
  await start([], { respond })
  void sluice.work('t', () => undefined)
  await until(() => idsOf('ack').length + idsOf('release').length === 2)
  expect([idsOf('release'), idsOf('ack')]).toEqual([[0], [0]])
})

test('a worker that stalls twice in a row releases the expired message both times', async () => {
  const respond = ({ path }: ReceivedRequest, nth: number) => {
    if (path !== '/consumer/consume' || nth > 2) return undefined
    clock.advance(31_000)
    return { messages: [leased(nth)], max_deliveries: 5, waited_ms: 0 }
  }
  await start([], { respond })
  void sluice.work('t', () => undefined)
  await until(() => idsOf('ack').length + idsOf('release').length === 2)
  expect([idsOf('release'), idsOf('ack')]).toEqual([[1, 2], []])
})
