import {
  type CursorRow,
  DUPLICATE_WINDOW_CALLS,
  type HeldKey,
  isBlank,
  lastOffsetOfDedupKeys,
  type Lease,
  type PartitionDelta,
  type SequenceRow,
} from '@sluice/partition'
import { FENCED_AGE_MAX_MS } from '../../partition-state/fenced-keys.js'
import type { ClientState } from '../../partition-state/partition-store.js'
import { type ConsumerRows, copyOf, inKeyOrder, type PartitionRows } from './memory-tables.js'
import { checkBigints, checkUpsertedOnce, uniqueViolation } from './pg-errors.js'
import { readTransactionRows, writeTransactionRows } from './transaction-rows.js'
import type { Transaction } from './transaction.js'

/** Writes what a partition stores about its consumers and producers. */
export function writeClientRows(
  transaction: Transaction,
  rows: PartitionRows,
  delta: PartitionDelta,
  now: number,
): void {
  const { fenced = [], dedupKeys, heldKeys, sources } = delta
  for (const cursor of checkUpsertedOnce(delta.cursors, (row) => row.consumerId))
    writeCursor(transaction, rows, cursor)

  for (const producerId of delta.expiredSequences) transaction.delete(rows.sequences, producerId)
  for (const row of checkUpsertedOnce(delta.sequences, ({ producerId }) => producerId)) {
    const { producerId, epoch, lastSequence, at, batches } = row
    checkBigints(lastSequence, at)
    transaction.set(rows.sequences, producerId, JSON.stringify({ epoch, lastSequence, at, batches }))
  }

  if (fenced.length > 0)
    transaction.update(rows, { fenced: [...unexpiredFences(rows, now), { at: now, keys: copyOf(fenced) }] })

  if (dedupKeys !== undefined) {
    for (const lastOffset of rows.dedupKeys.keys())
      if (lastOffset < dedupKeys.keptFrom) transaction.delete(rows.dedupKeys, lastOffset)
    if (dedupKeys.added.length > 0) {
      const lastOffset = lastOffsetOfDedupKeys(dedupKeys.added)
      if (rows.dedupKeys.has(lastOffset)) throw uniqueViolation('dedup_keys_pkey')
      transaction.set(rows.dedupKeys, lastOffset, Buffer.from(dedupKeys.added))
    }
  }

  for (const hash of heldKeys?.removed ?? []) transaction.delete(rows.heldKeys, hash)
  for (const key of checkUpsertedOnce(heldKeys?.changed ?? [], ({ hash }) => hash))
    transaction.set(rows.heldKeys, key.hash, JSON.stringify(key))

  for (const id of sources?.removed ?? []) transaction.delete(rows.sources, id)
  for (const source of checkUpsertedOnce(sources?.changed ?? [], ({ id }) => id))
    transaction.set(rows.sources, source.id, { ...source })

  if (delta.transactions !== undefined) writeTransactionRows(transaction, rows, delta.transactions)
}

export function readClientRows(partitions: readonly PartitionRows[], now: number): ClientState {
  const byGroup = <T extends ArrayLike<unknown>>(read: (rows: PartitionRows) => T): Map<number, T> =>
    new Map(
      partitions
        .map((rows) => [rows.state.group_id, read(rows)] as const)
        .filter(([, found]) => found.length > 0),
    )
  return {
    cursors: byGroup(({ consumers }) => inKeyOrder(consumers).map(([, consumer]) => readCursor(consumer))),
    sequences: byGroup(({ sequences }) =>
      inKeyOrder(sequences).map(([producerId, json]) => ({
        producerId,
        ...(JSON.parse(json) as Omit<SequenceRow, 'producerId'>),
      })),
    ),
    fenced: byGroup((rows) =>
      unexpiredFences(rows, now)
        .flatMap(({ keys }) => copyOf(keys))
        .sort((a, b) => a.end - b.end)
        .slice(-DUPLICATE_WINDOW_CALLS),
    ),
    dedupKeys: byGroup(({ dedupKeys }) => Buffer.concat(inKeyOrder(dedupKeys).map(([, keys]) => keys))),
    heldKeys: byGroup(({ heldKeys }) =>
      Array.from(heldKeys.values(), (json) => JSON.parse(json) as HeldKey).sort(
        (a, b) => a.offset - b.offset,
      ),
    ),
    sources: byGroup(({ sources }) => inKeyOrder(sources).map(([, source]) => ({ ...source }))),
    transactions: new Map(partitions.map((rows) => [rows.state.group_id, readTransactionRows(rows)])),
  }
}

function writeCursor(transaction: Transaction, { consumers }: PartitionRows, row: CursorRow): void {
  const { consumerId, cursor, grants, knownFrom, lastAcked, removedLeases = [] } = row
  if (removedLeases === 'all' || isBlank(row)) transaction.delete(consumers, consumerId)
  if (isBlank(row)) return
  const { leases, outcomes } = transaction.set<number, ConsumerRows>(consumers, consumerId, {
    ...(consumers.get(consumerId) ?? { leases: new Map(), outcomes: new Map() }),
    cursor: JSON.stringify({ consumerId, cursor, grants, knownFrom, lastAcked }),
  })
  if (removedLeases !== 'all') for (const from of removedLeases) transaction.delete(leases, from)
  for (const lease of checkUpsertedOnce(row.leases ?? [], ({ from }) => from))
    transaction.set(leases, lease.from, JSON.stringify(lease))
  for (const { from, text } of row.outcomes ?? [])
    if (text === '') transaction.delete(outcomes, from)
    else transaction.set(outcomes, from, text)
}

function readCursor({ cursor, leases, outcomes }: ConsumerRows): CursorRow {
  const row = JSON.parse(cursor) as CursorRow
  return {
    ...row,
    ...(leases.size > 0 && { leases: inKeyOrder(leases).map(([, json]) => JSON.parse(json) as Lease) }),
    ...(row.knownFrom !== undefined && {
      outcomes: inKeyOrder(outcomes).map(([from, text]) => ({ from, text })),
    }),
  }
}

function unexpiredFences({ fenced }: PartitionRows, now: number): PartitionRows['fenced'] {
  const oldest = now - FENCED_AGE_MAX_MS
  return fenced.filter(({ at }) => at >= oldest)
}
