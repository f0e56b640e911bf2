import { afterEach, expect, test } from '@jest/globals'
import { eventually } from '@sluice/foundation/testing'
import { Sluice } from '../src/index.js'
import { StubCluster } from './stub-cluster.js'

let stub: StubCluster
let sluice: Sluice
afterEach(async () => {
  await sluice.close({ timeoutMs: 0 })
  await stub.stop()
})

/** Starts a cluster with an endless backlog, which fills every fetch. */
async function start(settings: object = {}): Promise<void> {
  let offset = 0
  const next = (): object => ({ partition: 't.1', offset, timestamp: 0, message: '', ack_id: `${offset++}` })
  stub = await StubCluster.start(({ path, body }) => {
    if (path === '/consumer/consume')
      return { messages: Array.from({ length: Number(body['max_messages']) }, next) }
    return { consumer_id: 7, settings: { lease_ms: 60_000, deliveries_max: 5, order: 'any', ...settings } }
  })
  sluice = new Sluice(stub.url)
}

const fetchSizes = (): number[] =>
  stub.of('/consumer/consume').map(({ body }) => Number(body['max_messages']))

const idsOf = (action: string): number[] =>
  stub.of(`/consumer/${action}`).flatMap(({ body }) => (body['ack_ids'] as string[]).map(Number))

test('the prefetch grows to its limit while handlers wait, and the surplus is released when they stall', async () => {
  await start()
  const started: number[] = []
  void sluice.work('t', { concurrency: 4, onError: () => undefined }, ({ offset }) => {
    started.push(offset)
    return Math.max(...fetchSizes()) >= 1000 && offset > 5000 ? new Promise(() => undefined) : undefined
  })
  await eventually(() => {
    const fetched = fetchSizes().reduce((sum, size) => sum + size, 0)
    expect(Math.max(...fetchSizes())).toBeGreaterThanOrEqual(1000)
    // Four messages are running, and four stay prefetched.
    expect(fetched - idsOf('ack').length - idsOf('release').length).toBe(8)
    expect(idsOf('release').length).toBeGreaterThan(0)
  }, 30_000)
  expect(fetchSizes()[0]).toBe(4)
  expect(Math.max(...fetchSizes())).toBeLessThanOrEqual(1004)
  const released = new Set(idsOf('release'))
  expect(started.filter((offset) => released.has(offset))).toEqual([])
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

test('the prefetch does not grow while the handlers are slower than the fetches', async () => {
  await start()
  const running: (() => void)[] = []
  void sluice.work(
    't',
    { concurrency: 2, onError: () => undefined },
    () => new Promise<void>((resolve) => running.push(resolve)),
  )
  for (let step = 0; step < 10; step++) {
    await eventually(() => expect(running).toHaveLength(2), 30_000)
    running.shift()!()
  }
  expect(Math.max(...fetchSizes())).toBeLessThanOrEqual(4)
})

test('aheadMax limits the prefetch of a worker', async () => {
  await start()
  void sluice.work('t', { concurrency: 2, aheadMax: 10 }, () => undefined)
  await eventually(() => expect(fetchSizes().length).toBeGreaterThan(20), 30_000)
  expect(Math.max(...fetchSizes())).toBeLessThanOrEqual(12)
})
