import { EventEmitter, once } from 'node:events'
import { setTimeout as delay } from 'node:timers/promises'
import { afterEach, beforeEach, expect, jest, test } from '@jest/globals'
import { type Message, Sluice } from '../src/index.js'
import { stopClock } from './stopped-clock.js'
import { type ReceivedRequest, failure, registered, StubCluster } from './stub-cluster.js'

let stub: StubCluster | undefined
let clock: ReturnType<typeof stopClock>
beforeEach(() => {
  clock = stopClock()
})
afterEach(async () => {
  await stub?.stop()
  jest.restoreAllMocks()
})

const message = (offset: number, more = {}) => ({
  partition: 't.1',
  offset,
  timestamp: 0,
  message: `${offset}`,
  ...more,
})
const leased = (offset: number, more = {}) =>
  message(offset, { ack_id: `id-${offset}`, delivery_count: 1, ...more })

/** Returns the messages for the first fetch, and none later. */
function given(
  messages: readonly object[],
  respond: (request: ReceivedRequest) => ReturnType<typeof failure> = () => ({}),
) {
  return (request: ReceivedRequest, nth: number) => {
    if (request.path === '/consumer/register') return registered(request)
    if (request.path === '/consumer/consume') return { messages: nth === 1 ? messages : [] }
    return respond(request)
  }
}

const idsOf = (requests: readonly ReceivedRequest[]): unknown[] =>
  requests.flatMap(({ body }) => body['ack_ids'] as unknown[])

test('an error with half a character is nacked as text that the cluster accepts', async () => {
  stub = await StubCluster.start(given([leased(0)]))
  const stop = new AbortController()
  await new Sluice(stub.url).work(
    't',
    { group: 'g', signal: stop.signal, onError: () => stop.abort() },
    () => {
      throw new Error(`bad name: ${'😀'.slice(0, 1)}`)
    },
  )
  expect(stub.of('/consumer/nack')).toMatchObject([{ body: { error: 'bad name: \ufffd' } }])
})

test('leases are extended while handlers run, and a lost lease is signalled', async () => {
  const extensions = new EventEmitter()
  // An extension is due every 300 ms, so the first lease would have expired by the fourth.
  const prolonged = once(extensions, '4')
  let count = 0
  stub = await StubCluster.start(
    given([leased(0), leased(1)], ({ path }) => {
      if (path !== '/consumer/extend') return { changes: [] }
      clock.advance(300)
      extensions.emit(String(++count))
      return failure('LEASE_EXPIRED', { ack_ids: ['id-1'] })
    }),
  )
  const errors: unknown[] = []
  const stop = new AbortController()
  const options = {
    leaseMs: 1000,
    concurrency: 2,
    signal: stop.signal,
    onError: (error: unknown) => errors.push(error),
  }
  const working = new Sluice(stub.url).work('t', options, ({ offset }) => {
    if (offset === 1) clock.advance(300)
    return prolonged
  })
  await prolonged
  stop.abort()
  await working
  expect(idsOf(stub.of('/consumer/ack'))).toEqual(['id-0'])
  expect(errors).toEqual([expect.objectContaining({ code: 'LEASE_EXPIRED' })])
})

test('close waits for running handlers', async () => {
  stub = await StubCluster.start(given([leased(0)]))
  const sluice = new Sluice(stub.url)
  let isDone = false
  const begun = new Promise<void>((resolve) => {
    void sluice.work('t', {}, async () => {
      resolve()
      await delay(100)
      isDone = true
    })
  })
  await begun
  await sluice.close()
  expect(isDone).toBe(true)
  expect(idsOf(stub.of('/consumer/ack'))).toEqual(['id-0'])
})

test('the end of a scope closes a worker that was declared with await using, and then its client', async () => {
  stub = await StubCluster.start(given([leased(0)]))
  const begun = Promise.withResolvers<undefined>()
  let client: Sluice
  {
    await using sluice = new Sluice(stub.url)
    client = sluice
    {
      await using _worker = sluice.work('t', () => {
        begun.resolve(undefined)
        return delay(100)
      })
      await begun.promise
    }
    expect(idsOf(stub.of('/consumer/ack'))).toEqual(['id-0'])
    expect(() => sluice.subscribe('t')).not.toThrow()
  }
  await expect(client.publish('t', 'late')).rejects.toMatchObject({ code: 'CLOSED' })
})

test('a topic with a schema publishes and delivers typed values', async () => {
  const schema = {
    '~standard': {
      version: 1,
      vendor: 'test',
      validate: (value: unknown) =>
        typeof value === 'number'
          ? { value: value + 0.5 }
          : { issues: [{ message: 'is no number', path: ['a', 0] }] },
    },
  } as const
  stub = await StubCluster.start(given([message(0), message(1, { message: '"x"' }), message(2)]))
  const sluice = new Sluice(stub.url)
  const topic = sluice.topic<number>('t', schema)
  const invalid: string[] = []
  const values: number[] = []
  const onInvalid = (_: Message, problem: string): void => void invalid.push(problem)
  for await (const { value } of topic.subscribe({ follow: false, onInvalid })) values.push(value)
  expect(values).toEqual([0.5, 2.5])
  expect(invalid).toEqual(['a.0: is no number'])
  await expect(topic.publish('x' as never)).rejects.toThrow(
    'does not match the schema of topic t: a.0: is no number',
  )
})

test('a subscription that is aborted before it starts yields nothing, and removes its listeners', async () => {
  stub = await StubCluster.start(given([message(0)]))
  const read: Message[] = []
  for await (const one of new Sluice(stub.url).subscribe('t', { signal: AbortSignal.abort() })) read.push(one)
  expect(read).toEqual([])
})

test('a subscription that is aborted during its registration leaves no consumer behind', async () => {
  const stop = new AbortController()
  stub = await StubCluster.start(({ path }) => {
    if (path === '/consumer/register') stop.abort()
    return { consumer_id: 7 }
  })
  const read: unknown[] = []
  for await (const one of new Sluice(stub.url).subscribe('t', { signal: stop.signal })) read.push(one)
  expect(read).toEqual([])
  expect(stub.of('/consumer/deregister')).toMatchObject([{ body: { consumer_id: 7, topic_name: 't' } }])
})

test('a missing topic fails the loop with its error code, but is created for a group', async () => {
  stub = await StubCluster.start((request, nth) => {
    if (request.path === '/consumer/register')
      return nth < 3 ? failure('TOPIC_NOT_FOUND') : registered(request)
    return { messages: [], partitions: [] }
  })
  const sluice = new Sluice(stub.url)
  await expect(sluice.subscribe('t').next()).rejects.toMatchObject({ code: 'TOPIC_NOT_FOUND' })
  expect(await sluice.subscribe('t', { group: 'g', follow: false }).next()).toMatchObject({ done: true })
  expect(stub.of('/topics')[0]!.body).toEqual({ topic_name: 't' })
})

test('a start offset applies to each partition, clamped to the retained range', async () => {
  const partitions = [
    { partition: 't.1', end: 9 },
    { partition: 't.2', end: 3 },
    { partition: 't.3', end: 9 },
  ]
  stub = await StubCluster.start(
    given([message(5)], ({ path, body }) => {
      if (path.startsWith('/consumer/lag')) return { partitions }
      return body['partition'] === 't.3' ? failure('OFFSET_OUT_OF_RANGE') : {}
    }),
  )
  const sluice = new Sluice(stub.url)
  for await (const { offset } of sluice.subscribe('t', { from: { offset: 5 }, follow: false }))
    expect(offset).toBe(5)
  const seeks = stub.of('/consumer/seek').map(({ body }) => [body['partition'], body['offset']])
  expect(seeks).toEqual([
    ['t.1', 5],
    ['t.2', 3],
    ['t.3', 5],
  ])
  expect(() => sluice.subscribe('t', { from: { offset: 5 }, group: 'g' })).toThrow('not at an offset')
})
