import { afterEach, describe, expect, test } from '@jest/globals'
import type { LoadBalancerConfig } from '../src/config.js'
import { failureOf, World } from './world.js'

let world: World

afterEach(() => world.stop())

const start = async (limits: Partial<LoadBalancerConfig> = {}): Promise<void> => {
  world = await World.start({ write: 1, read: 1 }, (config) => ({ ...config, ...limits }))
}

/** The identity headers of the requests that the manager received. */
const identities = (): object[] =>
  [...world.write, ...world.read]
    .flatMap(({ requests }) => requests)
    .map(({ headers }) => ({
      id: headers['x-request-id'],
      isClientSupplied: headers['x-sluice-id-origin'] === 'client',
      isRetry: headers['x-sluice-retry'] === '1',
    }))

const TRACE = '0123456789abcdef'.repeat(2)

describe.each(['/producer/produce', '/consumer/consume'])('%s', (path) => {
  test('is a new request each time under a propagated x-request-id, which the response returns', async () => {
    await start()
    for (let i = 0; i < 2; i++) {
      const response = await world.post(path, {}, { headers: { 'x-request-id': TRACE } })
      expect(response.headers.get('x-request-id')).toBe(TRACE)
    }
    const [first, second] = identities() as { id: string }[]
    expect(first).toMatchObject({ isClientSupplied: false, isRetry: false })
    expect(new Set([first!.id, second!.id, TRACE]).size).toBe(3)
  })

  test('is a retry under the same Idempotency-Key, whatever its x-request-id', async () => {
    await start()
    const key = '5f0c9f5e-6d2b-4f57-8a47-0a3c1f6f5a11'
    for (const trace of [TRACE, 'f'.repeat(32)])
      await world.post(path, {}, { headers: { 'idempotency-key': key, 'x-request-id': trace } })
    await world.post(path, {}, { headers: { 'idempotency-key': `${key}2` } })
    const [first, second, other] = identities() as { id: string }[]
    expect(first).toEqual({
      id: expect.stringMatching(/^[0-9a-f]{32}$/),
      isClientSupplied: true,
      isRetry: true,
    })
    expect(second).toEqual(first)
    expect(other!.id).not.toBe(first!.id)
  })

  test('with a key of 32 hex digits has that key as its id', async () => {
    await start()
    await world.post(path, {}, { headers: { 'idempotency-key': TRACE.toUpperCase() } })
    expect(identities()).toEqual([{ id: TRACE, isClientSupplied: true, isRetry: true }])
  })

  test('is a retry under the same x-request-id if that is configured', async () => {
    await start({ requestIdRepeats: true })
    await world.post(path, {}, { headers: { 'x-request-id': TRACE } })
    await world.post(path, {}, { headers: { 'x-request-id': 'a-trace-of-another-form' } })
    expect(identities()).toEqual([
      { id: TRACE, isClientSupplied: true, isRetry: true },
      { id: expect.not.stringContaining(TRACE), isClientSupplied: false, isRetry: false },
    ])
  })

  test.each([['', 'x'.repeat(201)]])('is rejected with an invalid key', async (key) => {
    await start()
    const response = await world.post(path, {}, { headers: { 'idempotency-key': key } })
    expect(response.status).toBe(400)
    expect(await failureOf(response)).toMatchObject({ code: 'INVALID_REQUEST', field: 'Idempotency-Key' })
    expect(identities()).toEqual([])
  })
})

test("other requests keep the client's id, which the audit trail records", async () => {
  await start()
  await world.post('/topics', {}, { headers: { 'x-request-id': TRACE, 'idempotency-key': 'a key' } })
  expect(identities()).toEqual([{ id: TRACE, isClientSupplied: false, isRetry: false }])
})
