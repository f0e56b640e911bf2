import { describe, expect, test } from '@jest/globals'
import { RPC } from '@sluice/contracts'
import * as fc from 'fast-check'

const SEEDED = { seed: 29 }
const u32 = fc.integer({ min: 0, max: 2 ** 32 - 1 })
const natural = fc.integer({ min: 0, max: Number.MAX_SAFE_INTEGER })
const raftGroupIds = fc.array(u32, { maxLength: 20 })
const id = {
  consumerId: u32,
  requestId: fc
    .uint8Array({ minLength: 16, maxLength: 16 })
    .map((bytes) => Buffer.from(bytes).toString('hex')),
  attempt: natural,
}
const call = fc.record({
  raftGroupIds,
  waitMs: u32,
  waitedMs: u32,
  isOnlyBroker: fc.boolean(),
  request: fc.record({
    ...id,
    messagesMax: u32,
    bytesMax: u32,
    leaseMs: u32,
    deliveriesMax: u32,
    hasOthers: fc.boolean(),
    lookupOnly: fc.boolean(),
    skipDeleted: fc.boolean(),
    order: fc.constantFrom('any' as const, 'key' as const, 'partition' as const),
  }),
})
const part = fc.record({
  from: fc.integer({ min: 0, max: 1000 }),
  to: fc.integer({ min: 1001, max: 2000 }),
  deliveries: fc.integer({ min: 1, max: 1000 }),
  deliveredAt: fc.array(fc.integer({ min: 0, max: Date.UTC(9999, 0) }), { maxLength: 3 }),
  error: fc.string(),
})
const ended = fc.record({ kind: fc.constant('ended' as const), raftGroupIds })
const leased = fc.record({
  kind: fc.constant('leased' as const),
  raftGroupId: u32,
  response: fc.record({
    parts: fc.array(part, { maxLength: 4 }),
    skipped: natural,
    lastWaits: fc.boolean(),
    batches: fc.array(fc.uint8Array({ maxLength: 40 }), { maxLength: 3 }),
  }),
})

describe('the encoding of subscriptions', () => {
  test('a subscribe request is decoded as it was encoded', async () => {
    const survives = fc.property(call, (value) => {
      expect(RPC.SUBSCRIBE.request.decode(RPC.SUBSCRIBE.request.encode(value))).toMatchObject(value)
    })
    await fc.assert(survives, SEEDED)
  })

  test('a response is decoded as it was encoded', async () => {
    const survives = fc.property(fc.oneof(ended, leased), (value) => {
      expect(RPC.SUBSCRIBE.response.decode(RPC.SUBSCRIBE.response.encode(value))).toEqual(value)
    })
    await fc.assert(survives, SEEDED)
  })

  test('an unsubscribe request is decoded as it was encoded', async () => {
    const survives = fc.property(fc.record(id), (value) => {
      expect(RPC.UNSUBSCRIBE.request.decode(RPC.UNSUBSCRIBE.request.encode(value))).toEqual(value)
    })
    await fc.assert(survives, SEEDED)
  })

  test('a truncated request or list of partitions is rejected', async () => {
    const cut = (bytes: Uint8Array, at: number): Uint8Array => bytes.subarray(0, at % bytes.length)
    const isRejected = fc.property(call, ended, u32, (request, response, at) => {
      expect(() => RPC.SUBSCRIBE.request.decode(cut(RPC.SUBSCRIBE.request.encode(request), at))).toThrow()
      expect(() => RPC.SUBSCRIBE.response.decode(cut(RPC.SUBSCRIBE.response.encode(response), at))).toThrow()
    })
    await fc.assert(isRejected, SEEDED)
  })
})
