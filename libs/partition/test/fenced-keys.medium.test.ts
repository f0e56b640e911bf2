import { expect, test } from '@jest/globals'
import { encodeRecordBatch, readDedupEntries, stampBatch, toOffset, withDedupEntries } from '@sluice/domain'
import { DUPLICATE_WINDOW_CALLS, encodeAppend, encodeFence, PartitionState } from '@sluice/partition'

const AT = 1_700_000_000_000
const id = (n: number): string => n.toString(16).padStart(32, '0')

/** A message under the idempotency key `n`. */
function appendUnder(n: number, offset: number): Uint8Array {
  const record = { timestamp: AT, key: null, value: null, headers: [] }
  const batch = encodeRecordBatch({
    records: withDedupEntries([record], [{ id: id(n), at: AT, first: 0, count: 1 }]),
  })
  stampBatch(batch, toOffset(offset), 1)
  return encodeAppend(batch)
}

test('a partition knows the same idempotency keys after a restart, whether they were stored or fenced', () => {
  const before = new PartitionState()
  const perEntry = 1000
  const rounds = 2 * Math.ceil(DUPLICATE_WINDOW_CALLS / perEntry)
  const stored = (round: number): number => round * (perEntry + 1)
  for (let round = 0; round < rounds; round++) {
    before.apply(2 * round + 1, 1, appendUnder(stored(round), round))
    const fenced = Array.from({ length: perEntry }, (_, i) => id(stored(round) + 1 + i))
    before.apply(2 * round + 2, 1, encodeFence(fenced))
  }
  const { batches, fenced = [] } = before.drain({ groupId: 7, topic: 'orders', number: 1 })!
  const dedupEntries = batches.map(({ baseOffset, bytes }) => ({
    baseOffset,
    entries: readDedupEntries(bytes!),
  }))
  const after = new PartitionState({ ...before.snapshot(), dedupEntries, fenced })
  const count = stored(rounds)
  const known = (state: PartitionState): unknown[] =>
    Array.from({ length: count }, (_, n) => state.keyOutcome(id(n)))
  expect(known(before).filter((one) => one !== undefined)).toHaveLength(DUPLICATE_WINDOW_CALLS)
  expect(known(after)).toEqual(known(before))
})
