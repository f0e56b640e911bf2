import { invariant } from '@sluice/foundation'
import type { BatchRange } from '../../batches/batch-ranges.js'
import type { DamageReports, Salvage } from '../../damage/database-damage.js'
import type { Stores } from '../../stores.js'
import { batchesOf, countBefore } from './batch-lists.js'
import type { BatchRow, MemoryTables } from './memory-tables.js'
import { type Transact, Transaction } from './transaction.js'
import { salvageSchedules } from './memory-schedules.js'
import { salvageState } from './memory-rewrites.js'

export type Damage =
  | {
      /**
       * `page`: the rows fail PostgreSQL's page checksum. `bytes`: a bit flips on a server without page checksums.
       * `missing`: the rows disappear.
       */
      readonly kind: 'page' | 'bytes' | 'missing'
      readonly groupId: number
      /** Damages the stored batch that contains this offset. */
      readonly offset: number
      /** The number of consecutive batches. Defaults to 1. */
      readonly batchCount?: number
    }
  /** A page with a partition's cursors fails its checksum. */
  | { readonly kind: 'state'; readonly groupId: number }
  /** A page of the metadata fails its checksum. */
  | { readonly kind: 'metadata' }
  /** All unreadable pages can be read again. */
  | { readonly kind: 'recovery' }

export function injectDamage(tables: MemoryTables, damage: Damage): void {
  const transaction = new Transaction(tables)
  if (damage.kind === 'recovery') {
    const batches = [...tables.batches.values(), ...tables.quarantined.values()].flat()
    const partitions = [...tables.partitions.values()].flatMap((rows) => [rows, ...rows.quarantined])
    for (const row of [tables.metadata, ...partitions, ...batches])
      if (row.isUnreadable === true) transaction.update(row, { isUnreadable: false })
    return
  }
  if (damage.kind === 'metadata') {
    transaction.update(tables.metadata, { isUnreadable: true })
    return
  }
  const rows = tables.partitions.get(damage.groupId)
  invariant(rows !== undefined, 'the damaged partition is stored')
  if (damage.kind === 'state') {
    transaction.update(rows, { isUnreadable: true })
    return
  }
  const { kind, groupId, offset, batchCount = 1 } = damage
  const batches = batchesOf(tables, groupId)
  const first = countBefore(batches, offset + 1) - 1
  invariant(first >= 0, 'the damaged offset is stored')
  if (kind === 'missing') {
    transaction.deleteRange(batches, first, first + batchCount)
    return
  }
  for (const row of batches.slice(first, first + batchCount))
    transaction.update<BatchRow>(
      row,
      kind === 'page' ? { isUnreadable: true } : { bytes: flipped(row.bytes) },
    )
}

/** Returns a copy, because snapshots of the tables share the stored bytes. */
function flipped(bytes: Uint8Array): Uint8Array {
  const copy = Buffer.from(bytes)
  copy[copy.length - 2]! ^= 1
  return copy
}

/** See `database-damage.ts`. One salvage covers all tables. */
export function memoryDamage(transact: Transact, { relations, salvaged }: DamageReports): Stores['damage'] {
  return {
    isReported: () => relations.size + salvaged.length > 0,

    // Memory has no indexes, and its bookkeeping tables are always readable.
    inspect: () => Promise.resolve([]),
    inspectSlice: () => Promise.resolve({ damage: [] }),
    repairAtStartup: (repair) => repair(),

    async salvage(owner) {
      const results = [
        ...salvaged.splice(0),
        ...(await transact(salvageSchedules)),
        ...(await transact(salvageBatches)),
        ...(await salvageState(transact, owner)),
      ]
      if (await transact(({ tables }) => tables.metadata.isUnreadable))
        results.push({ table: 'metadata_state', isMetadata: true })
      if (results.every(({ irreplaceable }) => irreplaceable === undefined)) relations.clear()
      return results
    },

    gaps: () =>
      transact((transaction) =>
        [...transaction.tables.quarantined.keys()].flatMap((groupId) => {
          const gaps = gapsOf(transaction.tables, groupId)
          if (gaps.length === 0) transaction.delete(transaction.tables.quarantined, groupId)
          return gaps
        }),
      ),

    reread: () =>
      transact((transaction) => {
        const { quarantined } = transaction.tables
        const recovered = [...quarantined.keys()].flatMap((groupId) => refill(transaction, groupId))
        return { recovered, failing: [], hasTables: quarantined.size > 0 }
      }),

    nextBatchAfter: (groupId, offset) =>
      transact(({ tables }) => {
        const batches = batchesOf(tables, groupId)
        return batches[countBefore(batches, offset + 1)]?.baseOffset
      }),
  }
}

function salvageBatches(transaction: Transaction): Salvage[] {
  const { batches, quarantined } = transaction.tables
  const damaged = [...batches].filter(([, rows]) => rows.some(({ isUnreadable }) => isUnreadable === true))
  for (const [groupId, rows] of damaged) {
    transaction.set(
      batches,
      groupId,
      rows.filter(({ isUnreadable }) => isUnreadable !== true),
    )
    transaction.set(quarantined, groupId, [
      ...(quarantined.get(groupId) ?? []),
      ...rows.filter(({ isUnreadable }) => isUnreadable === true),
    ])
  }
  return damaged.length === 0 ? [] : [{ table: 'record_batches_0' }]
}

/** Returns the gaps that have received quarantined batches. */
function refill(transaction: Transaction, groupId: number): BatchRange[] {
  const { tables } = transaction
  const recovered: BatchRange[] = []
  for (const row of tables.quarantined.get(groupId)!.toReversed()) {
    if (row.isUnreadable === true) continue
    const gap = gapsOf(tables, groupId).find(({ from, to }) => from <= row.lastOffset && row.lastOffset < to)
    const batches = batchesOf(tables, groupId)
    const at = countBefore(batches, row.lastOffset + 1)
    if (gap === undefined || (batches[at - 1]?.lastOffset ?? -1) >= row.baseOffset) continue
    transaction.set(tables.batches, groupId, batches.toSpliced(at, 0, { ...row }))
    recovered.push(gap)
  }
  return recovered
}

function gapsOf(tables: MemoryTables, groupId: number): BatchRange[] {
  const state = tables.partitions.get(groupId)?.state
  if (state === undefined) return []
  const gaps: BatchRange[] = []
  let from = state.log_start
  const end = { baseOffset: state.next_offset, lastOffset: state.next_offset }
  for (const { baseOffset, lastOffset } of [...batchesOf(tables, groupId), end]) {
    if (baseOffset > from) gaps.push({ groupId, from, to: baseOffset })
    from = Math.max(from, lastOffset + 1)
  }
  return gaps
}
