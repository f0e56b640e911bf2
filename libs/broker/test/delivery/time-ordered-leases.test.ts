import { afterEach, beforeEach, expect, jest, test } from '@jest/globals'
import type { ArrivalsResponse, LeaseResponse } from '@sluice/contracts'
import { clockOffsetHeader, decodeRecords, encodeRecordBatch, withAppendTime } from '@sluice/domain'
import { EntryKind, Role } from '@sluice/raft'
import { requestId, SingleReplica } from '../single-replica.js'

let one: SingleReplica
beforeEach(async () => {
  one = await SingleReplica.start()
})
afterEach(() => one.destroy())

const CONSUMER = 5
const WINDOW_MS = 1000

/** Appends a message that is `agoMs` old, from a producer whose clock is off by `offMs`. */
async function append(value: string, agoMs: number, offMs = 0): Promise<void> {
  const headers = offMs === 0 ? [] : [clockOffsetHeader(-offMs)]
  const timestamp = one.clock.now() - agoMs + offMs
  const records = withAppendTime([{ timestamp, key: null, value: Buffer.from(value), headers }])
  await one.replica.leader().appends.produce(encodeRecordBatch({ records }))
}

let call = 1
function arrivals(id = call++): Promise<ArrivalsResponse> {
  const request = {
    consumerId: CONSUMER,
    requestId: requestId(id),
    attempt: 1,
    skipDeleted: true,
    isRetry: false,
  }
  return one.inOrder.arrivals({ ...request, messagesMax: 10, windowMs: WINDOW_MS })
}

function lease(
  offsets: readonly number[],
  newest = 1,
  id = call++,
  { deliveriesMax = 10, isAlone = offsets.length === 1 } = {},
): Promise<LeaseResponse> {
  const request = { consumerId: CONSUMER, requestId: requestId(id), attempt: 1, leaseMs: 30_000, newest }
  const ranges = offsets.map((from) => ({ from, to: from + 1 }))
  return one.inOrder.lease({ ...request, deliveriesMax, isAlone, ranges })
}

const offsetsOf = ({ arrivals: all }: ArrivalsResponse): readonly number[] => all.map(({ offset }) => offset)

test('lists arrival times, and corrects timestamps by the clock offsets of their producers', async () => {
  const start = one.clock.now()
  await append('a', 10)
  one.clock.advance(50)
  await append('b', 70, 500)
  await append('ahead', -3_600_000)
  const response = await arrivals()
  expect(response).toMatchObject({ completeTo: start + 50, newest: 0 })
  expect(response.arrivals).toMatchObject([
    { offset: 0, appendedAt: start, time: start - 10, deliveries: 0 },
    { offset: 1, appendedAt: start + 50, time: start - 20 },
    { offset: 2, time: start + 50 + WINDOW_MS },
  ])
})

test('leasing a later message leaves the earlier ones available, also after a restart', async () => {
  for (const value of ['a', 'b', 'c', 'd']) await append(value, 0)
  const { parts, batches } = await lease([1, 3], one.clock.now())
  expect(parts).toMatchObject([
    { from: 1, to: 2, deliveries: 1 },
    { from: 3, to: 4, deliveries: 1 },
  ])
  expect(
    batches.flatMap((batch) => decodeRecords(batch)).map(({ value }) => Buffer.from(value!).toString()),
  ).toEqual(['b', 'd'])
  expect(offsetsOf(await arrivals())).toEqual([0, 2])
  await one.close()
  await one.open()
  const again = await arrivals()
  expect(offsetsOf(again)).toEqual([0, 2])
  // The new leader recovers the newest delivered timestamp.
  expect(again.newest).toBe(one.clock.now())
  one.clock.advance(30_001)
  expect(offsetsOf(await arrivals())).toEqual([0, 1, 2, 3])
})

test('messages that others have leased are left out, and a retried request gets the same messages', async () => {
  for (const value of ['a', 'b']) await append(value, 0)
  expect((await lease([0], 1, 77)).parts).toHaveLength(1)
  expect((await lease([0, 1])).parts).toMatchObject([{ from: 1, to: 2 }])
  expect((await lease([0], 1, 77)).parts).toMatchObject([{ from: 0, to: 1, deliveries: 1 }])
  expect(offsetsOf(await arrivals(77))).toEqual([0])
})

test('messages that were deleted unread are counted', async () => {
  for (const value of ['a', 'b', 'c']) await append(value, 0)
  await one.replica.leader().trim(1)
  expect(offsetsOf(await arrivals())).toEqual([1, 2])
  expect(await lease([2])).toMatchObject({ skipped: 1, parts: [{ from: 2, to: 3 }] })
  expect(offsetsOf(await arrivals())).toEqual([1])
})

test('deleted messages are reported when no message is left', async () => {
  for (const value of ['a', 'b']) await append(value, 0)
  await one.replica.leader().trim(2)
  expect(await arrivals()).toMatchObject({ arrivals: [], hasSkipped: true })
  expect(await lease([])).toMatchObject({ skipped: 2, parts: [] })
  expect(await arrivals()).not.toHaveProperty('hasSkipped')
})

test('a message that is dead because its limit was lowered keeps the number of its attempts', async () => {
  await append('a', 0)
  for (let attempt = 0; attempt < 2; attempt++) {
    await lease([0])
    one.clock.advance(31_000)
  }
  expect((await lease([0], 1, call++, { deliveriesMax: 1 })).parts).toMatchObject([
    { death: { attempts: 2 } },
  ])
})

test('a message that reached its last attempt after it was chosen is not delivered with others', async () => {
  for (const value of ['a', 'b']) await append(value, 0)
  await lease([0], 1, 7)
  const back = { consumerId: CONSUMER, settlement: { kind: 'nack', afterMs: 0, error: 'no' } } as const
  await one.leases.settle({ ...back, messages: [{ requestId: requestId(7), from: 0, to: 1 }] })
  const terms = { deliveriesMax: 2 }
  expect((await lease([0, 1], 1, call++, { ...terms, isAlone: false })).parts).toMatchObject([{ from: 1 }])
  expect((await lease([0], 1, call++, { ...terms, isAlone: true })).parts).toMatchObject([
    { from: 0, deliveries: 2 },
  ])
})

test('a replica that leads again continues from the time in the log, so the leases of the previous leader do not expire early', async () => {
  const HOUR_MS = 3_600_000
  const wallMs = one.clock.now()
  const now = jest.spyOn(one.clock, 'now').mockReturnValue(wallMs + HOUR_MS)
  await append('while the clock was ahead', 0)
  now.mockRestore()
  const { replica } = one
  const { state } = replica.group
  one.clock.advance(60_000)
  // This entry stands for a lease that another leader grants, by a clock that starts at the time in the log.
  await replica.leader().updateConsumer({
    kind: 'set',
    consumerId: CONSUMER,
    requestId: requestId(call++),
    offset: 0,
    forwardOnly: false,
  })
  await one.flushed()
  expect(replica.appendTime).toBeGreaterThan(wallMs + HOUR_MS)
  const term = state.term + 2
  replica.stateChanged({ ...state, role: Role.FOLLOWER, term: term - 1 })
  replica.stateChanged({ ...state, role: Role.LEADER, term })
  replica.apply([{ index: replica.appliedIndex + 1, term, kind: EntryKind.NOOP, data: new Uint8Array() }])
  expect(one.replica.appendTime).toBe(wallMs + HOUR_MS)
})
