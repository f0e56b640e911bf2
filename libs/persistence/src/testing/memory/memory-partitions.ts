import { type Clock, invariant } from '@sluice/foundation'
import type { AppliedBatch, StoredBatch } from '@sluice/partition'
import { searchedTimes } from '../../batches/offset-at-time.js'
import { inMemory } from '../../partition-state/delta-writer.js'
import {
  LOADED_TABLES,
  type StoredPartition,
  toStoredPartition,
} from '../../partition-state/partition-store.js'
import { RecentDedupEntries } from '../../partition-state/stored-dedup-entries.js'
import { isResident } from '../../partition-state/stored-parts.js'
import type { Stores } from '../../stores.js'
import { batchesOf, sizeOf } from './batch-lists.js'
import { readParts } from './memory-parts.js'
import { removeCopied } from './memory-copied.js'
import { planDeltas, writeDeltas } from './memory-deltas.js'
import { deletePartitionOutcomes } from './memory-outcomes.js'
import { removePartition } from './memory-removals.js'
import type { MemoryTables } from './memory-tables.js'
import { readable } from './pg-errors.js'
import { offsetAtTime } from './time-searches.js'
import type { Transact } from './transaction.js'
import { PROVEN_STATE_TABLES } from '../../partition-state/state-tables.js'
import { checkProofs, reseal } from './memory-proofs.js'

export function memoryPartitions(transact: Transact, clock: Clock): Stores['partitions'] {
  const column = (name: 'applied_index' | 'latest_timestamp'): Promise<ReadonlyMap<number, number>> =>
    transact(
      ({ tables }) =>
        new Map(
          [...tables.partitions].flatMap(([groupId, { state }]) =>
            state[name] === null ? [] : [[groupId, state[name]]],
          ),
        ),
    )
  return {
    appliedIndexes: () => column('applied_index'),
    checkStateRows: (scopes) =>
      transact(({ tables }) => checkProofs(tables, { tables: ['partition_state'], scopes })),
    newestTimestamps: () => column('latest_timestamp'),
    load: (groupId) => transact(({ tables }) => loadAll(tables, [groupId], clock, () => true).get(groupId)),
    loadCopies: (groupIds) => transact(({ tables }) => loadAll(tables, groupIds, clock, () => true)),
    loadAll: (groupIds) => transact(({ tables }) => loadAll(tables, groupIds, clock)),
    check: (groupId) =>
      transact(({ tables }) => {
        readable(tables.partitions.get(groupId))
        checkProofs(tables, { tables: PROVEN_STATE_TABLES, scopes: [groupId] })
      }),
    dedupEntries: (groupId) => transact(({ tables }) => dedupEntries(tables, groupId).oldestFirst()),

    async flush(deltas, load = inMemory) {
      if (deltas.length === 0) return
      // A process that dies while it loads would never release a lock, so the commit checks the deltas again instead.
      const { fresh, inserts } = await transact(({ tables }) => planDeltas(tables, deltas, clock))
      const loaded = new Map<AppliedBatch, StoredBatch>()
      const replacements = fresh.flatMap(({ groupId, compacted = [] }) =>
        compacted.map((batch) => [{ groupId, batch }]),
      )
      for (const statement of [...inserts, ...replacements])
        for (const groupId of new Set(statement.map((row) => row.groupId))) {
          const wanted = statement.flatMap((row) => (row.groupId === groupId ? row.batch : []))
          const found = await load(groupId, wanted)
          invariant(found.length === wanted.length, 'every batch is loaded')
          for (const [at, batch] of wanted.entries()) loaded.set(batch, found[at]!)
        }
      await transact((transaction) => writeDeltas(transaction, fresh, clock, (batch) => loaded.get(batch)!))
    },

    async drop(groupId, moveId) {
      await removeCopied(transact, groupId)
      await transact((transaction) => {
        const { droppedInMove } = transaction.tables
        removePartition(transaction, groupId)
        deletePartitionOutcomes(transaction, groupId)
        reseal(transaction, PROVEN_STATE_TABLES, [groupId])
        transaction.set(droppedInMove, groupId, Math.max(moveId, droppedInMove.get(groupId) ?? moveId))
      })
    },

    dropped: () => transact(({ tables }) => new Map(tables.droppedInMove)),

    batchBytes: () =>
      transact(({ tables }) =>
        [...tables.batches.values()].reduce((sum, batches) => sum + sizeOf(batches), 0),
      ),

    offsetAtTime: (groupId, ms, now) =>
      transact(({ tables }) => {
        const logStart = tables.partitions.get(groupId)?.state.log_start ?? 0
        return offsetAtTime(batchesOf(tables, groupId), { logStart, ...searchedTimes(ms, now) })
      }),
  }
}

function loadAll(
  tables: MemoryTables,
  groupIds: readonly number[],
  clock: Clock,
  isWanted: typeof isResident = isResident,
): ReadonlyMap<number, StoredPartition> {
  checkProofs(tables, { tables: LOADED_TABLES, scopes: groupIds })
  if (isWanted('storedTickets')) checkProofs(tables, { tables: ['job_tickets'], scopes: groupIds })
  const partitions = groupIds.flatMap((groupId) => readable(tables.partitions.get(groupId)) ?? [])
  return new Map(
    partitions.map((rows) => {
      const { state } = rows
      const row = {
        ...state,
        configuration: state.configuration && Buffer.from(state.configuration),
        log_configuration: state.log_configuration && Buffer.from(state.log_configuration),
      }
      return [
        state.group_id,
        toStoredPartition(row, readParts(rows, clock, isWanted), dedupEntries(tables, state.group_id)),
      ]
    }),
  )
}

function dedupEntries(tables: MemoryTables, groupId: number): RecentDedupEntries {
  const recent = new RecentDedupEntries()
  for (const batch of batchesOf(tables, groupId).toReversed()) if (!recent.addOlder(readable(batch))) break
  return recent
}
