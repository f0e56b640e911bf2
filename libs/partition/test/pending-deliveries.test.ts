import { expect, test } from '@jest/globals'
import { encodeRecordBatch, stampBatch, toOffset } from '@sluice/domain'
import {
  decodePartitionCommand,
  encodeAppend,
  encodeCompactCursors,
  encodeTrim,
  type FirstCursorOperation,
  LeaderProjection,
  PartitionState,
  PENDING_DELIVERIES_MAX,
  REMEMBERED_DELIVERIES_MAX,
} from '@sluice/partition'

const consumerId = 3
const idOf = (number: number): string => number.toString(16).padStart(32, '0')
const upTo = (count: number, from = 0): number[] => Array.from({ length: count - from }, (_, i) => from + i)

const deliver = (from: number): FirstCursorOperation => ({
  kind: 'deliver',
  consumerId,
  requestId: idOf(from),
  from,
  to: from + 1,
  attempt: 7,
  isPending: true,
})
const confirm = (offsets: readonly number[]): FirstCursorOperation => ({
  kind: 'confirm',
  consumerId,
  offsets,
})
const requeue = (from: number): FirstCursorOperation => ({
  kind: 'requeue',
  consumerId,
  requestId: idOf(from),
  from: 0,
  attempt: 7,
  orEarlier: false,
})

function partitionOf(messageCount: number) {
  const state = new PartitionState()
  const message = { timestamp: 1000, key: null, value: Uint8Array.of(1), headers: [] }
  const batch = encodeRecordBatch({ records: upTo(messageCount).map(() => message) })
  stampBatch(batch, toOffset(0), 1)
  let index = 0
  const applyEntry = (entry: Uint8Array) => state.apply(++index, 1, entry)
  applyEntry(encodeAppend(batch))
  return {
    state,
    applyEntry,
    apply: (...operations: FirstCursorOperation[]) => applyEntry(encodeCompactCursors(operations)),
    projection: () => new LeaderProjection(state),
    pending: () => new LeaderProjection(state).pendingDeliveries(consumerId).map(({ from }) => from),
    remembered: () => state.consumer(consumerId)!.row.grants.map(({ from }) => from),
  }
}

test.each([
  [`06017a03${idOf(5)}050607`, deliver(5)],
  ['06017b030205ac02', confirm([5, 300])],
])('the log entry %s keeps its bytes', (hex, operation) => {
  expect(Buffer.from(encodeCompactCursors([operation])).toString('hex')).toBe(hex)
  expect(decodePartitionCommand(Buffer.from(hex, 'hex'))).toEqual({
    kind: 'cursors',
    operations: [operation],
  })
})

test('a pending delivery is not lag, but is unfinished until it is confirmed', () => {
  const { state, apply, projection } = partitionOf(5)
  apply(deliver(0), deliver(1), deliver(2), confirm([0, 2]))
  expect(state.countUnread(consumerId)).toBe(2)
  expect(projection().firstUnfinished(consumerId)).toBe(1)
  expect([...state.pendingConsumers.keys()]).toEqual([consumerId])
  apply(confirm([1]))
  expect(projection().firstUnfinished(consumerId)).toBe(3)
  expect(state.pendingConsumers.size).toBe(0)
})

test('a pending delivery outlasts any number of later ones, and displaces no recent one', () => {
  const { apply, pending, remembered } = partitionOf(300)
  apply(deliver(0))
  for (const offset of upTo(200, 1)) apply(deliver(offset), confirm([offset]))
  expect(pending()).toEqual([0])
  expect(remembered()).toEqual([0, ...upTo(200, 200 - REMEMBERED_DELIVERIES_MAX)])
  expect(apply(confirm([0]))).toMatchObject({ outcomes: [{ forgotten: [{ from: 0, holder: 7 }] }] })
  expect(remembered()).toHaveLength(REMEMBERED_DELIVERIES_MAX)
})

test('a requeued range does not let later deliveries evict a pending one', () => {
  const { state, apply, pending } = partitionOf(300)
  apply(...upTo(200).map(deliver), requeue(5), requeue(7), deliver(5))
  expect(pending()).toHaveLength(199)
  expect(state.unread(consumerId).from).toBe(7)
})

test('a confirmed delivery can still be requeued, and a requeued one cannot be confirmed', () => {
  const { state, apply } = partitionOf(5)
  apply(deliver(0), deliver(1), deliver(2), confirm([0, 2]), requeue(0), requeue(1), confirm([1]))
  expect(state.countUnread(consumerId)).toBe(4)
})

test('a seek ends all pending deliveries', () => {
  const { state, apply, pending, remembered } = partitionOf(300)
  apply(...upTo(200).map(deliver))
  apply({ kind: 'set', consumerId, requestId: idOf(999), offset: 250, forwardOnly: false }, requeue(199))
  expect(pending()).toEqual([])
  expect(remembered()).toHaveLength(REMEMBERED_DELIVERIES_MAX)
  expect(state.countUnread(consumerId)).toBe(50)
})

test('pending messages that retention has deleted are reported as skipped after their requeue', () => {
  const { state, apply, applyEntry, projection } = partitionOf(5)
  apply(deliver(0), deliver(1), confirm([1]))
  applyEntry(encodeTrim(2))
  expect(projection().firstUnfinished(consumerId)).toBe(2)
  apply(requeue(0))
  expect(state.unread(consumerId)).toMatchObject({ from: 2, skipped: 1 })
})

test('the number of pending deliveries has a limit', () => {
  const { apply, projection } = partitionOf(PENDING_DELIVERIES_MAX)
  apply(...upTo(PENDING_DELIVERIES_MAX).map(deliver))
  expect(projection().hasRoomForPending(consumerId)).toBe(false)
  apply(confirm([PENDING_DELIVERIES_MAX - 1]))
  expect(projection().hasRoomForPending(consumerId)).toBe(true)
})
