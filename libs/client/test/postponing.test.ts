import { afterEach, beforeEach, expect, jest, test } from '@jest/globals'
import { type BatchHandler, Sluice } from '../src/index.js'
import { stopClock } from './stopped-clock.js'
import { failure, StubCluster } from './stub-cluster.js'

let stub: StubCluster
let sluice: Sluice
beforeEach(() => {
  stopClock()
  jest.spyOn(process, 'emitWarning').mockReturnValue()
})
afterEach(async () => {
  await sluice.close({ timeoutMs: 0 })
  await stub.stop()
  jest.restoreAllMocks()
})

/** Handles one batch of the messages `a` and `b`. Returns the errors, and the settlements as "route ids delay". */
async function handle(handler: BatchHandler, replies: Record<string, ReturnType<typeof failure>> = {}) {
  const messages = ['a', 'b'].map((id, offset) => ({ partition: 't.1', offset, message: id, ack_id: id }))
  const settings = { lease_ms: 30_000, deliveries_max: 5, order: 'any' }
  stub = await StubCluster.start(({ path }, nth) => {
    if (path === '/consumer/consume') return { messages: nth === 1 ? messages : [] }
    return replies[path] ?? { consumer_id: 7, settings, changes: [] }
  })
  sluice = new Sluice(stub.url)
  const stop = new AbortController()
  const errors: unknown[] = []
  await sluice.workBatch('t', { signal: stop.signal, onError: (error) => errors.push(error) }, (batch) => {
    stop.abort()
    return handler(batch)
  })
  const settled = ['ack', 'nack', 'release'].flatMap((route) =>
    stub
      .of(`/consumer/${route}`)
      .map(({ body }) => [route, body['ack_ids'], body['delay_ms']].join(' ').trim()),
  )
  return { errors, settled: settled.sort() }
}

test.each([
  ['release', { delayMs: 1500.2 }, 1501],
  ['release', { retryAfter: '120', delayMs: 5 }, 120_000],
  ['release', { retryAfter: null, delayMs: 5 }, 5],
  ['release', { retryAfter: null }, 30_000],
  ['release', { retryAfter: 'Wed, 21 Oct 2015 07:28:00 GMT' }, 1000],
  ['release', { retryAfter: 'Fri, 31 Dec 9999 23:59:59 GMT' }, 86_400_000],
  ['release', { retryAfter: 'Fri Dec 31 23:59:59 9999' }, 86_400_000],
  ['nack', { delayMs: 0.5 }, 1],
  ['nack', { retryAfter: '2' }, 2000],
] as const)('%s(%j) delays the message by %i ms', async (method, options, delayMs) => {
  expect(await handle(([a]) => a![method](options as never))).toEqual({
    errors: [],
    settled: ['ack b', `${method} a ${delayMs}`],
  })
})

test.each([
  ['release', { delayMs: Number.NaN }, 'not NaN'],
  ['release', { delayMs: null }, 'not null'],
  ['release', { delayMs: '120' }, 'retryAfter'],
  ['release', { retryAfter: '-5' }, 'seconds or an HTTP date'],
  ['release', { delay: 5 }, 'no option "delay"'],
  ['release', 5000, 'must be an object'],
  ['nack', { delayMs: '250' }, 'retryAfter'],
  ['nack', { delayMs: -1 }, 'not -1'],
  ['nack', { delayMs: 1e12 }, 'from 0 to 86400000'],
  ['nack', { delay: 5000 }, 'no option "delay"'],
  ['nack', { transaction: {} }, 'cannot join a transaction'],
] as const)(
  '%s(%j) throws, delays its message, and costs the rest of the batch no attempt',
  async (method, options, text) => {
    const { errors, settled } = await handle(([a]) => a![method](options as never))
    expect(String(errors[0])).toContain(text)
    expect(settled).toEqual([`${method} a 30000`, 'release b 1000'])
  },
)

test.each(['ack', 'nack', 'release'] as const)('%s() throws for an unknown option', async (method) => {
  const { settled } = await handle(([a]) => {
    expect(() => a![method]({ colour: 'red' } as never)).toThrow(`message.${method}() has no option "colour"`)
    a!.release()
  })
  expect(settled).toEqual(['ack b', 'release a'])
})

test('a rejected extension aborts the handler, unless its own ack came first', async () => {
  let outcome: unknown
  const { settled } = await handle(
    async (batch) => {
      const extensions = batch.map((message) => message.extend({ leaseMs: 40_000.5 }))
      batch[0]!.ack()
      const results = await Promise.allSettled(extensions)
      outcome = batch.map(({ signal }, i) => [results[i]!.status, signal.aborted])
    },
    { '/consumer/extend': failure('LEASE_EXPIRED', { ack_ids: ['a', 'b'] }) },
  )
  expect(outcome).toEqual([
    ['fulfilled', false],
    ['rejected', true],
  ])
  expect(stub.of('/consumer/extend').map(({ body }) => body['lease_ms'])).toEqual([40_001, 40_001])
  expect(settled).toEqual(['ack a'])
})
