import {
  type DedupEntry,
  encodeRecordBatch,
  stampAppendTime,
  stampBatch,
  toOffset,
  withAppendTime,
  withDedupEntries,
} from '@sluice/domain'
import {
  encodeAdvanceSource,
  encodeAppend,
  encodeClose,
  encodeCompactCursors,
  encodeFence,
  encodeLease,
  encodeTransactionStep,
  encodeTrim,
  markPrioritised,
  PartitionState,
  type PartName,
  partNamesOf,
} from '@sluice/partition'

const AT = 1_700_000_000_000
const PRODUCER_ID = 2n ** 63n - 1n
const WORKERS = { consumerId: 2 }
const URGENT = { consumerId: 3 }

const id = (digit: string): string => digit.repeat(32)
const transaction = (number: number) => ({
  producerId: PRODUCER_ID,
  epoch: 0,
  number,
  transactionalId: 'a\0"✓',
  startedAt: AT,
  timeoutMs: 1000,
  principal: 'key',
})

function append(offset: number, entry: Partial<DedupEntry> = {}, producerId = -1n): Uint8Array {
  const record = { timestamp: AT, key: Buffer.from('k'), value: Buffer.from('v'), headers: [] }
  const entries = [{ id: id(String(offset + 1)), at: AT, first: 0, count: 1, ...entry }]
  const batch = encodeRecordBatch({
    records: withAppendTime(withDedupEntries([record], entries)),
    ...(producerId >= 0n && { producerId, producerEpoch: 0, baseSequence: offset }),
  })
  stampAppendTime(batch, AT + offset)
  stampBatch(batch, toOffset(offset), 1)
  return encodeAppend(batch)
}

const limitedLease = (digit: string): Uint8Array =>
  encodeLease({
    ...URGENT,
    kind: 'lease',
    requestId: id(digit),
    from: 1,
    to: 2,
    attempt: 1,
    at: AT,
    until: AT + 9,
    limits: [{ from: 1, to: 2, deliveriesMax: 7, stallsMax: 2 }],
  })

/** For each part, Raft log entries that fill all of its tables. They are applied in this order. */
const ENTRIES: Record<PartName, readonly Uint8Array[]> = {
  sequences: [append(0, {}, 5n)],
  dedupKeys: [markPrioritised(append(1, { keyHash: id('a') }))],
  // The batch with the dedup key fills it.
  prioritySpans: [],
  heldKeys: [
    append(2, { keyHash: id('b'), hold: { group: 'workers', ...WORKERS, isKept: true }, tickets: [id('c')] }),
  ],
  // The ticket of the held key fills it.
  storedTickets: [],
  transactions: [
    encodeTransactionStep({ kind: 'begin', transaction: transaction(1) }),
    append(3, {}, PRODUCER_ID),
    encodeTransactionStep({ kind: 'abort', transaction: transaction(1) }),
    encodeTransactionStep({ kind: 'begin', transaction: transaction(2) }),
    append(4, {}, PRODUCER_ID),
  ],
  sources: [encodeAdvanceSource({ id: 'outbox', position: 7, token: id('d') })],
  fenced: [encodeFence([id('e')])],
  cursors: [
    encodeCompactCursors([
      { kind: 'deliver', consumerId: 1, requestId: id('1'), from: 0, to: 2, attempt: 1 },
    ]),
    encodeLease({ ...WORKERS, kind: 'track', knownFrom: 0 }),
    encodeLease({
      ...WORKERS,
      kind: 'lease',
      requestId: id('2'),
      from: 0,
      to: 3,
      attempt: 1,
      at: AT,
      until: AT + 9,
    }),
    encodeLease({
      ...WORKERS,
      kind: 'acknowledge',
      messages: [{ requestId: id('2'), from: 0, to: 1 }],
      finished: { at: AT, jobs: [{ offset: 0, timestamp: AT, isError: false, text: '"✓"' }] },
    }),
    encodeLease({
      ...URGENT,
      kind: 'prioritise',
      from: 0,
      to: 3,
      offsets: [1, 2],
      priorities: [5, -6],
      knownFrom: 0,
    }),
    limitedLease('3'),
    // The first lease becomes a stall.
    limitedLease('4'),
  ],
}

export const PART_NAMES = partNamesOf(ENTRIES)

export const FILLING_ENTRIES = [...Object.values(ENTRIES).flat(), encodeTrim(1), encodeClose()]

/** Returns a state in which every part and every optional field has a value, and nothing is flushed. */
export function filledPartition(): PartitionState {
  const state = new PartitionState()
  for (const entry of FILLING_ENTRIES) state.apply(state.appliedIndex + 1, 1, entry)
  return state
}
