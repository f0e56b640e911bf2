import { describe, expect, test } from '@jest/globals'
import { decodeJson, type Rpc, RPC, type SeekTarget, type Settlement } from '@sluice/contracts'
import { thrownErrors } from '@sluice/foundation/testing'
import * as fc from 'fast-check'

const u32 = fc.integer({ min: 0, max: 2 ** 32 - 1 })
const natural = fc.integer({ min: 0, max: Number.MAX_SAFE_INTEGER })
const requestId = fc
  .uint8Array({ minLength: 16, maxLength: 16 })
  .map((bytes) => Buffer.from(bytes).toString('hex'))
const bytes = fc.uint8Array({ maxLength: 80 })

const earlierRun = fc.oneof(
  fc.record({ kind: fc.constant('stored' as const), baseOffset: natural, at: natural }),
  fc.record({ kind: fc.constant('fenced' as const) }),
)

async function roundTrip<T>(arbitrary: fc.Arbitrary<NoInfer<T>>, codec: Rpc<T>['request']): Promise<void> {
  await fc.assert(fc.property(arbitrary, (value) => expect(codec.decode(codec.encode(value))).toEqual(value)))
}

function toPartition<T>(request: fc.Arbitrary<T>): fc.Arbitrary<{ raftGroupId: number; request: T }> {
  return fc.record({ raftGroupId: u32, request })
}

describe('RPC payloads are decoded as they were encoded', () => {
  test('produce', async () => {
    await roundTrip(toPartition(bytes), RPC.PRODUCE.request)
    const kept = fc.constantFrom(
      { duplicate: false, durability: 'quorum' as const },
      { duplicate: true, durability: 'quorum' as const },
      { duplicate: false, durability: 'leader' as const },
      { duplicate: true, durability: 'quorum' as const, logAppendTime: 1_800_000_000_000 },
    )
    const response = fc
      .tuple(fc.record({ baseOffset: natural, endOffset: natural }), kept)
      .map(([offsets, how]) => ({ ...offsets, ...how }))
    await roundTrip(response, RPC.PRODUCE.response)
    const repeated = fc
      .array(fc.tuple(u32, earlierRun), { maxLength: 5 })
      .map((entries) => ({ repeated: new Map(entries) }))
    await roundTrip(repeated, RPC.PRODUCE.response)
  })

  test('resolve keys', async () => {
    const call = fc.array(requestId, { maxLength: 5 })
    await roundTrip(toPartition(call), RPC.RESOLVE_KEYS.request)
    const response = fc.array(earlierRun, { maxLength: 5 })
    await roundTrip(response, RPC.RESOLVE_KEYS.response)
  })

  test('fetch', async () => {
    const call = fc.record({
      consumerId: u32,
      requestId,
      messagesMax: u32,
      bytesMax: u32,
      attempt: natural,
      autoAck: fc.boolean(),
      lookupOnly: fc.boolean(),
      skipDeleted: fc.boolean(),
    })
    await roundTrip(toPartition(call), RPC.FETCH.request)
    const response = fc.record({
      from: natural,
      to: natural,
      cursor: natural,
      end: natural,
      logStart: natural,
      delivered: fc.boolean(),
      skipped: natural,
      batches: fc.array(bytes, { maxLength: 4 }),
    })
    await roundTrip(response, RPC.FETCH.response)
  })

  test('requeue', async () => {
    const call = fc.record({
      consumerId: u32,
      requestId,
      from: natural,
      attempt: natural,
      orEarlier: fc.boolean(),
    })
    await roundTrip(toPartition(call), RPC.REQUEUE.request)
  })

  test('arrivals and chosen leases', async () => {
    const consumer = { consumerId: u32, requestId, attempt: natural }
    await roundTrip(
      toPartition(
        fc.record({
          ...consumer,
          messagesMax: u32,
          windowMs: u32,
          skipDeleted: fc.boolean(),
          isRetry: fc.boolean(),
        }),
      ),
      RPC.ARRIVALS.request,
    )
    const arrival = { offset: natural, appendedAt: natural, time: natural, deliveries: fc.nat(), size: u32 }
    await roundTrip(
      fc.record({
        arrivals: fc.array(fc.record(arrival), { maxLength: 4 }),
        completeTo: natural,
        newest: natural,
        now: natural,
      }),
      RPC.ARRIVALS.response,
    )
    const ranges = fc.array(fc.record({ from: natural, to: natural }), { maxLength: 4 })
    await roundTrip(
      toPartition(
        fc.record({
          ...consumer,
          leaseMs: u32,
          deliveriesMax: u32,
          isAlone: fc.boolean(),
          newest: natural,
          ranges,
        }),
      ),
      RPC.LEASE_CHOSEN.request,
    )
  })

  test('leases, settlements, member heartbeats and trims', async () => {
    const call = fc.record({
      consumerId: u32,
      requestId,
      attempt: natural,
      messagesMax: u32,
      bytesMax: u32,
      leaseMs: u32,
      deliveriesMax: u32,
      lookupOnly: fc.boolean(),
      skipDeleted: fc.boolean(),
      hasOthers: fc.boolean(),
      order: fc.constantFrom('any', 'key', 'partition'),
    })
    await roundTrip(toPartition(call), RPC.LEASE.request)
    const part = fc.record({
      from: natural,
      to: natural,
      // The higher bits are flags, and a group allows at most 1,000 deliveries.
      deliveries: fc.nat(2 ** 29 - 1),
      deliveredAt: fc.array(fc.integer({ min: 0, max: Date.UTC(9999, 0) }), { maxLength: 4 }),
      error: fc.string({ unit: 'grapheme' }),
    })
    const response = fc.record({
      parts: fc.array(part, { maxLength: 4 }),
      skipped: natural,
      lastWaits: fc.boolean(),
      batches: fc.array(bytes, { maxLength: 4 }),
    })
    await roundTrip(response, RPC.LEASE.response)
    const settlement: fc.Arbitrary<Settlement> = fc.oneof(
      fc.record({ kind: fc.constant('acknowledge' as const) }),
      fc.record({ kind: fc.constant('extend' as const), forMs: u32 }),
      fc.record({ kind: fc.constant('postpone' as const), afterMs: u32 }),
      fc.record({
        kind: fc.constant('nack' as const),
        afterMs: u32,
        error: fc.string({ unit: 'grapheme' }),
      }),
    )
    const messages = fc.array(fc.record({ requestId, from: natural, to: natural }), { maxLength: 4 })
    await roundTrip(toPartition(fc.record({ consumerId: u32, settlement, messages })), RPC.SETTLE.request)
    await roundTrip(fc.record({ rejected: messages, finished: messages }), RPC.SETTLE.response)
    await roundTrip(
      toPartition(fc.record({ consumerId: u32, waitMs: u32, isOrdered: fc.boolean() })),
      RPC.AWAIT_LEASE.request,
    )
    await roundTrip(
      toPartition(fc.record({ consumerId: u32, isLeased: fc.boolean(), skipDeleted: fc.boolean() })),
      RPC.IS_EMPTY.request,
    )
    await roundTrip(fc.record({ isEmpty: fc.boolean(), end: natural }), RPC.IS_EMPTY.response)
    const member = fc.record({
      consumerId: u32,
      silenceMs: u32,
      had: fc.array(u32, { maxLength: 4 }),
      member: fc.string({ unit: 'grapheme' }),
    })
    await roundTrip(toPartition(member), RPC.MEMBER.request)
    await roundTrip(toPartition(natural), RPC.TRIM.request)
  })

  test('offsets, seek, await and positions', async () => {
    await roundTrip(toPartition(u32), RPC.OFFSETS.request)
    const offsets = fc.record({ logStart: natural, end: natural, cursor: natural })
    await roundTrip(offsets, RPC.OFFSETS.response)
    const target: fc.Arbitrary<SeekTarget> = fc.oneof(
      fc.record({ kind: fc.constantFrom('offset' as const, 'acknowledge' as const), offset: natural }),
      fc.record({ kind: fc.constantFrom('earliest' as const, 'latest' as const) }),
      fc.record({ kind: fc.constant('time' as const), ms: natural }),
    )
    await roundTrip(toPartition(fc.record({ consumerId: u32, requestId, target })), RPC.SEEK.request)
    await roundTrip(toPartition(fc.record({ offset: natural, waitMs: u32 })), RPC.AWAIT.request)
    await roundTrip(natural, RPC.SEEK.response)
  })
})

test('random bytes are either decoded or rejected with INVALID_REQUEST', async () => {
  const decoders = [
    RPC.PRODUCE.request,
    RPC.PRODUCE.response,
    RPC.FETCH.request,
    RPC.FETCH.response,
    RPC.OFFSETS.request,
    RPC.OFFSETS.response,
    RPC.SEEK.request,
    RPC.AWAIT.request,
    RPC.SEEK.response,
    RPC.LEASE.request,
    RPC.LEASE.response,
    RPC.SETTLE.request,
    RPC.SETTLE.response,
    RPC.AWAIT_LEASE.request,
    RPC.IS_EMPTY.request,
    RPC.IS_EMPTY.response,
    RPC.TRIM.request,
    { decode: decodeJson },
  ]
  const noise = await fc.sample(fc.uint8Array({ maxLength: 120, size: 'max' }), { seed: 1, numRuns: 500 })
  for (const [index, codec] of decoders.entries()) {
    const errors = thrownErrors<Uint8Array>(noise, (payload) => codec.decode(payload))
    expect([index, errors.length]).not.toEqual([index, 0])
    for (const error of errors) expect(error).toMatchObject({ code: 'INVALID_REQUEST' })
  }
})
