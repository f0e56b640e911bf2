import { type AddressInfo, createServer } from 'node:net'
import { afterEach, expect, test } from '@jest/globals'
import { Sluice, SluiceError } from '../src/index.js'
import { failure, placesOf, StubCluster } from './stub-cluster.js'

let stub: StubCluster | undefined
afterEach(() => stub?.stop())

const PRODUCE = '/producer/produce'

test('a request whose response was lost is retried unchanged', async () => {
  stub = await StubCluster.start((request, nth) => {
    if (request.path !== PRODUCE) return { producer_id: 1 }
    if (nth === 1) return 'hang up'
    return nth === 2 ? { html: 502 } : placesOf(request)
  })
  const retries: string[] = []
  const sluice = new Sluice(stub.url, { onRetry: ({ code }) => retries.push(code) })
  expect(await sluice.publish('t', { a: 1 })).toEqual({
    partition: 't.1',
    offset: 0,
    timestamp: 0,
    durability: 'quorum',
  })
  const requests = stub.of(PRODUCE)
  expect(requests).toHaveLength(3)
  expect(new Set(requests.map(({ key }) => key)).size).toBe(1)
  expect(requests[0]!.key).toMatch(/^[0-9a-f]{32}$/)
  expect(retries).toEqual(['UNREACHABLE', 'NOT_SLUICE'])
})

test('concurrent publishes are batched in call order', async () => {
  stub = await StubCluster.start((request) =>
    request.path === PRODUCE ? placesOf(request) : { producer_id: 1 },
  )
  const sluice = new Sluice(stub.url, { batchMessagesMax: 40 })
  await Promise.all(Array.from({ length: 100 }, (_, i) => sluice.publish('t', i)))
  const batches = stub.of(PRODUCE).map(({ body }) => body['messages'] as { message: string }[])
  expect(batches.map((batch) => batch.length)).toEqual([40, 40, 20])
  expect(batches.flat().map(({ message }) => Number(message))).toEqual(
    Array.from({ length: 100 }, (_, i) => i),
  )
})

test.each([
  { wanted: ['leader', 'leader'], asked: 'leader' },
  { wanted: ['leader', undefined], asked: undefined },
  { wanted: ['leader', undefined, 'quorum'], asked: 'quorum' },
] as const)('a batch of messages with acks $wanted requests $asked', async ({ wanted, asked }) => {
  stub = await StubCluster.start((request) =>
    request.path === PRODUCE
      ? { ...placesOf(request), durability: request.body['acks'] ?? 'quorum' }
      : { producer_id: 1 },
  )
  const sluice = new Sluice(stub.url)
  const published = await Promise.all(wanted.map((acks) => sluice.publish('t', 'a', { acks })))
  expect(stub.of(PRODUCE).map(({ body }) => body['acks'])).toEqual([asked])
  expect(published.map(({ durability }) => durability)).toEqual(wanted.map(() => asked ?? 'quorum'))
})

test('a rejected message does not keep the others from being stored', async () => {
  stub = await StubCluster.start((request) => {
    if (request.path !== PRODUCE) return { producer_id: 1 }
    const isRejected = (request.body['messages'] as { message: string }[]).some(
      ({ message }) => message === 'bad',
    )
    return isRejected ? failure('MESSAGE_TOO_LARGE') : placesOf(request)
  })
  const sluice = new Sluice(stub.url)
  const values = ['a', 'b', 'c', 'bad', 'd', 'e']
  const settled = await Promise.allSettled(values.map((value) => sluice.publish('t', value)))
  expect(settled.map(({ status }) => status === 'fulfilled')).toEqual([true, true, true, false, true, true])
})

test('a failure says whether the message may be stored, even if only an earlier attempt was in doubt', async () => {
  stub = await StubCluster.start((request, nth) => {
    if (request.path !== PRODUCE) return { producer_id: 1 }
    return nth === 1 ? 'hang up' : failure('PRODUCER_TOPIC_MISMATCH')
  })
  const failed = new Sluice(stub.url).publish('t', 'a')
  await expect(failed).rejects.toMatchObject({ code: 'PRODUCER_TOPIC_MISMATCH', outcome: 'unknown' })
  await expect(failed).rejects.toBeInstanceOf(SluiceError)
})

test('a throttled request waits for Retry-After, and fails if that exceeds its timeout', async () => {
  stub = await StubCluster.start(({ path }) =>
    path === PRODUCE ? failure('RATE_LIMITED', { retriable: true }) : { producer_id: 1 },
  )
  const sluice = new Sluice(stub.url, { timeoutMs: 30_000 })
  const rejected = expect.objectContaining({ code: 'RATE_LIMITED', retryAfterMs: 60_000, outcome: 'no' })
  await expect(sluice.publish('t', 1)).rejects.toEqual(rejected)
  expect(stub.of(PRODUCE)).toHaveLength(1)
})

test.each([
  ['Sun, 06 Nov 1994 08:49:37 GMT', 97_000],
  ['Sunday, 06-Nov-94 08:49:37 GMT', 97_000],
  ['Sun Nov  6 08:49:37 1994', 97_000],
  ['9'.repeat(20), 2 ** 31 - 1],
])("a proxy's Retry-After %j counts from the date of its response", async (header, retryAfterMs) => {
  const headers = { date: 'Sun, 06 Nov 1994 08:48:00 GMT', 'retry-after': header }
  stub = await StubCluster.start(({ path }) =>
    path === PRODUCE ? { html: 503, headers } : { producer_id: 1 },
  )
  const sluice = new Sluice(stub.url, { timeoutMs: 30_000 })
  await expect(sluice.publish('t', 1)).rejects.toMatchObject({ code: 'NOT_SLUICE', retryAfterMs })
  expect(stub.of(PRODUCE)).toHaveLength(1)
})

test('an address that has never responded fails long before the timeout', async () => {
  const gone = await StubCluster.start(() => ({}))
  await gone.stop()
  const sluice = new Sluice(gone.url, { timeoutMs: 300_000, startupTimeoutMs: 200 })
  await expect(sluice.publish('t', 'a')).rejects.toMatchObject({ code: 'UNREACHABLE', outcome: 'no' })
})

test('the client fails over when the first address is down', async () => {
  stub = await StubCluster.start((request) =>
    request.path === PRODUCE ? placesOf(request) : { producer_id: 1 },
  )
  const gone = await StubCluster.start(() => ({}))
  await gone.stop()
  await new Sluice([gone.url, stub.url]).publish('t', 'a')
  expect(stub.of(PRODUCE)).toHaveLength(1)
})

test('a full queue rejects publish, whereas publishAll waits for room', async () => {
  stub = await StubCluster.start((request) =>
    request.path === PRODUCE ? placesOf(request) : { producer_id: 1 },
  )
  const sluice = new Sluice(stub.url, { queueBytesMax: 10_000 })
  const value = 'x'.repeat(1000)
  const settled = await Promise.allSettled(Array.from({ length: 20 }, () => sluice.publish('t', value)))
  const rejected = settled.filter((one) => one.status === 'rejected')
  expect(rejected.length).toBeGreaterThan(8)
  expect(rejected[0]!.reason).toMatchObject({ code: 'QUEUE_FULL', outcome: 'no' })
  expect(
    await sluice.publishAll(
      't',
      Array.from({ length: 500 }, () => ({ value })),
    ),
  ).toBe(500)
})

test('publishAll fails with the first error of a publish or of its source', async () => {
  stub = await StubCluster.start((request) =>
    request.path === PRODUCE ? failure('TOPIC_NOT_FOUND') : { producer_id: 1 },
  )
  const sluice = new Sluice(stub.url)
  await expect(sluice.publishAll('t', [{ value: 1 }])).rejects.toMatchObject({ code: 'TOPIC_NOT_FOUND' })
  const broken = function* () {
    yield { value: 1 }
    throw new Error('the file ended')
  }
  await expect(sluice.publishAll('t', broken())).rejects.toThrow('the file ended')
  await sluice.flush()
})

test('unserialisable values and invalid dates are rejected before anything is sent', async () => {
  stub = await StubCluster.start(() => ({}))
  const sluice = new Sluice(stub.url)
  const cycle: Record<string, unknown> = {}
  cycle['self'] = cycle
  for (const value of [undefined, () => 1, cycle, [1n, cycle]])
    await expect(sluice.publish('t', value)).rejects.toMatchObject({ code: 'INVALID_MESSAGE', outcome: 'no' })
  await expect(sluice.publish('t', 1, { timestamp: new Date('never') })).rejects.toThrow('not a valid date')
  expect(stub.requests).toEqual([])
})

test('close flushes the queue, and rejects further publishes', async () => {
  stub = await StubCluster.start((request) =>
    request.path === PRODUCE ? placesOf(request) : { producer_id: 1 },
  )
  const sluice = new Sluice(stub.url, { batchWaitMs: 60_000 })
  const published = sluice.publish('t', 'a')
  await sluice.close()
  expect(await published).toMatchObject({ offset: 0 })
  expect(stub.of('/producer/deregister')).toHaveLength(1)
  await expect(sluice.publish('t', 'b')).rejects.toMatchObject({ code: 'CLOSED' })
  expect(() => sluice.subscribe('t')).toThrow('closed')
})

test('a batch that is full by size does not wait for more messages', async () => {
  stub = await StubCluster.start((request) =>
    request.path === PRODUCE ? placesOf(request) : { producer_id: 1 },
  )
  const sluice = new Sluice(stub.url, { batchWaitMs: 300_000, batchBytesMax: 1500 })
  const [first] = [1, 2].map(() => sluice.publish('t', 'a'.repeat(1000)))
  expect(await first).toMatchObject({ offset: 0 })
  expect(stub.of(PRODUCE)).toHaveLength(1)
  await sluice.close()
})

test.each(['nonsense', 'ftp://host', ''])('%j is rejected as an address', (address) => {
  expect(() => new Sluice(address)).toThrow('is not an address such as http://127.0.0.1:8080')
})

test('the client detects a vanished host, and fails over', async () => {
  // Accepts connections but never responds, like a host that has just disappeared.
  const silent = createServer((socket) => socket.on('error', () => undefined).resume())
  await new Promise<void>((resolve) => silent.listen(0, '127.0.0.1', resolve))
  const { port } = silent.address() as AddressInfo
  try {
    stub = await StubCluster.start((request) =>
      request.path === '/producer/produce' ? placesOf(request) : { producer_id: 1 },
    )
    const sluice = new Sluice([`http://127.0.0.1:${port}`, stub.url])
    expect(await sluice.publish('t', 'a')).toMatchObject({ offset: 0 })
    await sluice.close()
  } finally {
    silent.close()
  }
})

test.each([1, 100])(
  'publishes and cancels of one id keep their call order, in batches of %i',
  async (batchMessagesMax) => {
    const applied: string[] = []
    stub = await StubCluster.start((request, nth) => {
      if (request.path === PRODUCE) {
        applied.push(...(request.body['messages'] as { message: string }[]).map(({ message }) => message))
        return placesOf(request)
      }
      if (request.path !== '/topics/t/scheduled/id') return { producer_id: 1 }
      if (nth === 1) return 'hang up'
      applied.push('cancel')
      return { cancelled: true }
    })
    const sluice = new Sluice(stub.url, { batchMessagesMax })
    const calls = ['cancel', 'a', 'b', 'cancel', 'c', 'other id']
    await Promise.all(
      calls.map((call) =>
        call === 'cancel'
          ? sluice.cancel('t', 'id')
          : sluice.publish('t', call, { delayMs: 1, scheduleId: call === 'other id' ? call : 'id' }),
      ),
    )
    expect(applied).toEqual(calls)
  },
)
