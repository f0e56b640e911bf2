import { type Clock, systemClock } from '@sluice/foundation'
import {
  type AbortedRange,
  type CursorRow,
  DUPLICATE_WINDOW_CALLS,
  type FencedKey,
  isBlank,
  lastOffsetOfDedupKeys,
  type Lease,
  type OffsetSpan,
  type OutcomePage,
  mapParts,
  type PartDeltas,
  type PartName,
  partNamesOf,
  type PartSnapshots,
  type RowChanges,
  type SequenceRow,
  ticketPagesOf,
  type TransactionRow,
} from '@sluice/partition'
import { fencedCutoff } from '../../partition-state/fenced-keys.js'
import { copyOf, inKeyOrder, type PartitionRows } from './memory-tables.js'
import { ticketsOf, writeTickets } from './memory-tickets.js'
import { checkBigints, checkUpsertedOnce, uniqueViolation } from './pg-errors.js'
import type { Transaction } from './transaction.js'

/** See `StoredPart`. */
interface MemoryPart<Snapshot, Delta> {
  write(transaction: Transaction, rows: PartitionRows, delta: Delta, clock: Clock): void
  read(rows: PartitionRows, clock: Clock): Snapshot | undefined
}

/** The values are JSON, and the keys are first offsets. */
interface ConsumerRows {
  readonly cursor: string
  readonly leases: ReadonlyMap<number, string>
  readonly outcomes: ReadonlyMap<number, string>
}

export const consumersOf = tableOf<number, ConsumerRows>('consumer_cursors')
/** By the time of the flush. */
const fencedOf = tableOf<number, readonly FencedKey[]>('fenced_keys')
/** By last offset. */
const dedupKeysOf = tableOf<number, Buffer>('dedup_keys')
/** By first offset. */
const abortedOf = tableOf<number, AbortedRange>('aborted_ranges')
/** Its only row has the key 0. */
const spansOf = tableOf<0, readonly OffsetSpan[]>('priority_spans')
const sequences = keyedRows('producer_sequences', ({ producerId }: SequenceRow) => producerId)
const producers = keyedRows('producer_transactions', ({ producerId }: TransactionRow) => producerId)

const PARTS: { readonly [Name in PartName]: MemoryPart<PartSnapshots[Name], PartDeltas[Name]> } = {
  cursors: {
    write(transaction, rows, delta) {
      for (const row of checkUpsertedOnce(delta, ({ consumerId }) => consumerId))
        writeCursor(transaction, consumersOf(rows), row)
    },
    read: (rows) => inKeyOrder(consumersOf(rows)).map(([, consumer]) => readCursor(consumer)),
  },

  sequences: {
    ...sequences,
    write(transaction, rows, delta, clock) {
      for (const { lastSequence, at } of delta.changed) checkBigints(lastSequence, at)
      sequences.write(transaction, rows, delta, clock)
    },
  },

  fenced: {
    write(transaction, rows, keys, clock) {
      if (keys.length === 0) return
      const table = fencedOf(rows)
      for (const at of table.keys()) if (at < fencedCutoff(clock)) transaction.delete(table, at)
      const now = clock.now()
      transaction.set(table, now, [...(table.get(now) ?? []), ...copyOf(keys)])
    },
    read: (rows, clock) =>
      unlessEmpty(
        inKeyOrder(fencedOf(rows))
          .flatMap(([at, keys]) => (at < fencedCutoff(clock) ? [] : copyOf(keys)))
          .sort((a, b) => a.end - b.end)
          .slice(-DUPLICATE_WINDOW_CALLS),
      ),
  },

  dedupKeys: {
    write(transaction, rows, { added, keptFrom }) {
      const table = dedupKeysOf(rows)
      for (const lastOffset of table.keys()) if (lastOffset < keptFrom) transaction.delete(table, lastOffset)
      if (added.length === 0) return
      if (table.has(lastOffsetOfDedupKeys(added))) throw uniqueViolation('dedup_keys_pkey')
      transaction.set(table, lastOffsetOfDedupKeys(added), Buffer.from(added))
    },
    read: (rows) => unlessEmpty(Buffer.concat(inKeyOrder(dedupKeysOf(rows)).map(([, keys]) => keys))),
  },

  heldKeys: keyedRows(
    'held_keys',
    ({ hash }) => hash,
    (a, b) => a.offset - b.offset,
  ),

  storedTickets: { write: writeTickets, read: (rows) => unlessEmpty(ticketPagesOf(ticketsOf(rows))) },

  sources: keyedRows('source_positions', ({ id }) => id),

  prioritySpans: {
    write(transaction, rows, spans) {
      if (spans.length === 0) transaction.delete(spansOf(rows), 0)
      else transaction.set(spansOf(rows), 0, copyOf(spans))
    },
    read: (rows) => unlessEmpty(copyOf(spansOf(rows).get(0) ?? [])),
  },

  transactions: {
    write(transaction, rows, delta, clock) {
      const { droppedEnd, removedEnd = 0, firstOpenOffset = null } = delta
      const aborted = abortedOf(rows)
      producers.write(transaction, rows, delta, clock)
      for (const range of delta.aborted) {
        if (aborted.has(range.firstOffset)) throw uniqueViolation('aborted_ranges_pkey')
        transaction.set(aborted, range.firstOffset, { ...range })
      }
      for (const { firstOffset, lastOffset } of aborted.values())
        if (lastOffset < Math.max(droppedEnd, removedEnd)) transaction.delete(aborted, firstOffset)
      transaction.update(rows.state, {
        stable_offset: firstOpenOffset,
        dropped_aborts_end: droppedEnd,
        removed_aborts_end: removedEnd,
      })
    },
    read(rows) {
      const { dropped_aborts_end: droppedEnd, removed_aborts_end: removedEnd } = rows.state
      return droppedEnd === null
        ? undefined
        : { ...transactionsOf(rows), droppedEnd, ...(removedEnd > 0 && { removedEnd }) }
    },
  },
}

export function writeParts(
  transaction: Transaction,
  rows: PartitionRows,
  deltas: Partial<PartDeltas>,
  clock: Clock,
): void {
  const write = <Name extends PartName>(name: Name, delta: PartDeltas[Name] | undefined): void => {
    if (delta !== undefined) PARTS[name].write(transaction, rows, delta, clock)
  }
  for (const name of partNamesOf(PARTS)) write(name, deltas[name])
}

export function readParts(
  rows: PartitionRows,
  clock: Clock,
  isWanted: (name: PartName) => boolean,
): Partial<PartSnapshots> {
  return mapParts<PartSnapshots>(PARTS, (name) =>
    isWanted(name) ? PARTS[name].read(rows, clock) : undefined,
  )
}

export function outcomeLogOf(rows: PartitionRows, consumerId: number): CursorRow['outcomeLog'] {
  const stored = consumersOf(rows).get(consumerId)
  return stored && (JSON.parse(stored.cursor) as CursorRow).outcomeLog
}

export function transactionsOf(rows: PartitionRows): Omit<PartSnapshots['transactions'], 'droppedEnd'> {
  return {
    producers: producers.read(rows, systemClock) ?? [],
    aborted: inKeyOrder(abortedOf(rows))
      .map(([, range]) => ({ ...range }))
      .sort((a, b) => a.lastOffset - b.lastOffset),
  }
}

/** @param name one of the tables of a `StoredPart` */
function tableOf<Key, Row>(name: string): (rows: PartitionRows) => ReadonlyMap<Key, Row> {
  return ({ parts }) => parts[name] as ReadonlyMap<Key, Row>
}

/** A table with one row per key. As on PostgreSQL, a field that is `undefined` is not stored. */
function keyedRows<Key extends string | bigint, Row extends object>(
  name: string,
  keyOf: (row: Row) => Key,
  compare = (a: Row, b: Row): number => (keyOf(a) < keyOf(b) ? -1 : 1),
): MemoryPart<readonly Row[], RowChanges<Key, Row>> {
  const table = tableOf<Key, Row>(name)
  return {
    write(transaction, rows, { changed, removed }) {
      for (const key of removed) transaction.delete(table(rows), key)
      for (const row of checkUpsertedOnce(changed, keyOf)) {
        const fields = Object.entries(copyOf(row)).filter(([, value]) => value !== undefined)
        transaction.set(table(rows), keyOf(row), Object.fromEntries(fields) as Row)
      }
    },
    read: (rows) => unlessEmpty(Array.from(table(rows).values(), copyOf).sort(compare)),
  }
}

function unlessEmpty<T extends ArrayLike<unknown>>(list: T): T | undefined {
  return list.length === 0 ? undefined : list
}

function writeCursor(
  transaction: Transaction,
  consumers: ReadonlyMap<number, ConsumerRows>,
  row: CursorRow,
): void {
  const { consumerId, cursor, grants, knownFrom, outcomeLog, lastAcked, removedLeases = [] } = row
  if (removedLeases === 'all' || isBlank(row)) transaction.delete(consumers, consumerId)
  if (isBlank(row)) return
  const { leases, outcomes } = transaction.set<number, ConsumerRows>(consumers, consumerId, {
    ...(consumers.get(consumerId) ?? { leases: new Map(), outcomes: new Map() }),
    cursor: JSON.stringify({ consumerId, cursor, grants, knownFrom, outcomeLog, lastAcked }),
  })
  if (removedLeases !== 'all') for (const from of removedLeases) transaction.delete(leases, from)
  for (const lease of checkUpsertedOnce(row.leases ?? [], ({ from }) => from))
    transaction.set(leases, lease.from, JSON.stringify(lease))
  for (const page of row.outcomes ?? [])
    if (page.text === '') transaction.delete(outcomes, page.from)
    else transaction.set(outcomes, page.from, JSON.stringify(page))
}

function readCursor({ cursor, leases, outcomes }: ConsumerRows): CursorRow {
  const row = JSON.parse(cursor) as CursorRow
  return {
    ...row,
    ...(leases.size > 0 && { leases: inKeyOrder(leases).map(([, json]) => JSON.parse(json) as Lease) }),
    ...(row.knownFrom !== undefined && {
      outcomes: inKeyOrder(outcomes).map(([, json]) => JSON.parse(json) as OutcomePage),
    }),
  }
}
