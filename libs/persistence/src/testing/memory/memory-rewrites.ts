import type { Clock } from '@sluice/foundation'
import type { Lease, OutcomePage, PartitionSnapshot } from '@sluice/partition'
import { isRestoring, RESTORING_INDEX } from '../../connection/restoring-index.js'
import type { Salvage } from '../../damage/database-damage.js'
import {
  type DamagedTable,
  type Losses,
  salvageTable,
  type StateOwner,
} from '../../damage/salvage-decision.js'
import { isOutdated, isSamePosition, positionColumns, type Remains } from '../../damage/state-rewrites.js'
import { PROVEN_STATE_TABLES } from '../../partition-state/state-tables.js'
import { isResident, RESIDENT_TABLES, toPartDeltas } from '../../partition-state/stored-parts.js'
import type { ProvenTable } from '../../proofs/proven-tables.js'
import type { Stores } from '../../stores.js'
import { batchesOf } from './batch-lists.js'
import { deletePartitionOutcomes, writeOutcomeDelta } from './memory-outcomes.js'
import { consumersOf, readParts, writeParts } from './memory-parts.js'
import { differencesOf, noteTampering, reseal } from './memory-proofs.js'
import { emptyPartition, inKeyOrder, type MemoryTables, type PartitionRows } from './memory-tables.js'
import type { Transact, Transaction } from './transaction.js'

/** The table that an unreadable `PartitionRows` stands for. */
const PAGED_TABLE = 'consumer_cursors'

export function memoryRewrites(transact: Transact, clock: Clock): Stores['rewrites'] {
  const replaceParts = (transaction: Transaction, rows: PartitionRows, state: PartitionSnapshot): void => {
    emptyParts(transaction, rows, RESIDENT_TABLES)
    writeParts(transaction, rows, toPartDeltas(state), clock)
  }
  return {
    reposition: (groupId, { appliedIndex, nextOffset }) =>
      transact((transaction) => {
        if (!lossesOf(transaction.tables, 'partition_state').has(groupId)) return
        const { state } = rowsOrPlaceholder(transaction, groupId)
        if (state.applied_index >= appliedIndex) return
        transaction.update(state, { applied_index: appliedIndex, next_offset: nextOffset })
        const last = batchesOf(transaction.tables, groupId).at(-1)
        if (last !== undefined)
          transaction.update(state, { latest_timestamp: last.latestTimestamp, end_bytes: last.endBytes })
      }),

    repair: (groupId, state, name) =>
      transact((transaction) => {
        const rows = transaction.tables.partitions.get(groupId)
        if (rows?.state.applied_index !== state.appliedIndex || rows.state.next_offset !== state.nextOffset)
          return false
        if ((extentOf(transaction.tables, groupId)?.to ?? 0) > state.nextOffset) return false
        transaction.update(rows.state, {
          group_id: groupId,
          ...name,
          ...positionColumns(state),
          closed: state.isClosed === true,
          appended_at: state.appendedAt ?? 0,
        })
        replaceParts(transaction, rows, state)
        reseal(transaction, ['partition_state', ...RESIDENT_TABLES], [groupId])
        return true
      }),

    isDiscarded: (groupId) =>
      transact(({ tables }) => isRestoring(tables.partitions.get(groupId)?.state.applied_index ?? 0)),

    remains: (groupId, compactedIndex) =>
      transact(({ tables }) => {
        const rows = tables.partitions.get(groupId)
        const position = rows && positionOf(rows)
        const damagedTables: string[] = PROVEN_STATE_TABLES.filter((table) =>
          lossesOf(tables, table).has(groupId),
        )
        if (!damagedTables.includes('partition_state') && isOutdated(position, compactedIndex))
          damagedTables.push('partition_state', 'row_proofs')
        return {
          damagedTables,
          position,
          batches: damagedTables.includes('partition_state') ? extentOf(tables, groupId) : undefined,
          parts: { cursors: [], sequences: [], ...(rows && readParts(rows, clock, isResident)) },
        }
      }),

    // Unlike on PostgreSQL, a missing cursor takes the consumer's other rows with it.
    jobRows: (groupId, consumerIds, lostTables) =>
      transact(({ tables }) => {
        const rows = tables.partitions.get(groupId)
        return new Map(
          consumerIds.map((id) => {
            const stored = rows && consumersOf(rows).get(id)
            const read = (table: string, texts: ReadonlyMap<number, string> | undefined) =>
              texts === undefined || lostTables.includes(table) ? undefined : inKeyOrder(texts)
            const leases = read('consumer_leases', stored?.leases)?.map(
              ([, text]) => JSON.parse(text) as Lease,
            )
            const pages = read('job_outcomes', stored?.outcomes)?.map(
              ([, text]) => JSON.parse(text) as OutcomePage,
            )
            return [id, { leases, pages }]
          }),
        )
      }),

    dropUnreadable: (groupId) => transact((transaction) => dropUnreadable(transaction, groupId)),

    accept: ({ groupId, topic, number, state, outcomes }) =>
      transact((transaction) => {
        const rows = rowsOrPlaceholder(transaction, groupId)
        const last = batchesOf(transaction.tables, groupId).at(-1)
        if (last !== undefined && !isSamePosition(positionOf(rows), state))
          transaction.update(rows.state, { latest_timestamp: last.latestTimestamp, end_bytes: last.endBytes })
        transaction.update(rows.state, { group_id: groupId, topic, number, ...positionColumns(state) })
        if (state.storedTickets !== undefined) emptyParts(transaction, rows, ['job_tickets'])
        replaceParts(transaction, rows, state)
        reseal(transaction, PROVEN_STATE_TABLES, [groupId])
        const stored = transaction.tables.outcomes.get(groupId)
        for (const id of stored?.keys() ?? [])
          if (!state.cursors.some(({ consumerId }) => consumerId === id)) transaction.delete(stored!, id)
        if (outcomes === 'none') deletePartitionOutcomes(transaction, groupId)
        else for (const delta of outcomes) writeOutcomeDelta(transaction, groupId, delta)
      }),
  }
}

export async function salvageState(transact: Transact, owner: StateOwner): Promise<Salvage[]> {
  const results: Salvage[] = []
  const names = await transact((transaction) => {
    rereadCursors(transaction)
    return PROVEN_STATE_TABLES.filter((name) => lossesOf(transaction.tables, name).size > 0)
  })
  for (const name of names) {
    const table: DamagedTable = {
      name,
      losses: () => transact(({ tables }) => lossesOf(tables, name)),
      reindex: () => Promise.resolve(false),
      rewrite: ({ discarded, damaged }) =>
        transact((transaction) => {
          if (name === PAGED_TABLE)
            for (const groupId of [...discarded, ...damaged]) dropUnreadable(transaction, groupId)
          for (const groupId of discarded) discard(transaction, name, groupId)
        }),
    }
    results.push({ table: name, ...(await salvageTable(table, owner)) })
  }
  return results
}

function lossesOf(tables: MemoryTables, table: ProvenTable): Losses {
  const losses = new Map<number, 'incomplete' | 'corrupt'>()
  for (const { scope } of differencesOf(tables, { tables: [table] })) losses.set(scope, 'incomplete')
  for (const [groupId, { isUnreadable }] of tables.partitions)
    if (table === PAGED_TABLE && isUnreadable === true) losses.set(groupId, 'corrupt')
  return losses
}

function dropUnreadable(transaction: Transaction, groupId: number): void {
  const rows = transaction.tables.partitions.get(groupId)
  if (rows?.isUnreadable !== true) return
  const cursors = consumersOf(rows)
  noteTampering(transaction, { table: PAGED_TABLE, scope: groupId }, cursors, undefined)
  transaction.update(rows, {
    isUnreadable: false,
    quarantined: [...rows.quarantined, { cursors, isUnreadable: true }],
  })
  emptyParts(transaction, rows, [PAGED_TABLE])
}

/** See `rereadState`. Cursors return only if the partition has written none since. */
function rereadCursors(transaction: Transaction): void {
  const { tables } = transaction
  for (const [scope, rows] of tables.partitions) {
    if (rows.quarantined.length === 0) continue
    const key = { table: PAGED_TABLE, scope } as const
    const isComplete = (): boolean =>
      differencesOf(tables, { tables: [PAGED_TABLE], scopes: [scope] }).length === 0
    for (const { cursors, isUnreadable } of rows.quarantined) {
      if (isUnreadable === true || consumersOf(rows).size > 0) continue
      noteTampering(transaction, key, undefined, cursors)
      if (isComplete()) transaction.update(rows, { parts: { ...rows.parts, [PAGED_TABLE]: cursors } })
      else noteTampering(transaction, key, cursors, undefined)
    }
    if (isComplete()) transaction.update(rows, { quarantined: [] })
  }
}

function discard(transaction: Transaction, table: ProvenTable, groupId: number): void {
  const rows = rowsOrPlaceholder(transaction, groupId)
  const { from = 0, to = 0 } = extentOf(transaction.tables, groupId) ?? {}
  if (table === 'partition_state')
    transaction.update(rows.state, { group_id: groupId, log_start: from, next_offset: to })
  else if (table in rows.parts) emptyParts(transaction, rows, [table])
  else deletePartitionOutcomes(transaction, groupId)
  transaction.update(rows.state, { applied_index: RESTORING_INDEX, configuration: null })
  reseal(transaction, [table], [groupId])
}

function rowsOrPlaceholder(transaction: Transaction, groupId: number): PartitionRows {
  const { partitions } = transaction.tables
  return (
    partitions.get(groupId) ??
    transaction.set(
      partitions,
      groupId,
      emptyPartition({ groupId, topic: '', number: 0 }, { compacted: true }),
    )
  )
}

function emptyParts(transaction: Transaction, rows: PartitionRows, tables: readonly string[]): void {
  transaction.update(rows, {
    parts: { ...rows.parts, ...Object.fromEntries(tables.map((table) => [table, new Map()])) },
  })
}

function extentOf(tables: MemoryTables, groupId: number): Remains['batches'] {
  const batches = batchesOf(tables, groupId)
  return batches[0] && { from: batches[0].baseOffset, to: batches.at(-1)!.lastOffset + 1 }
}

function positionOf({ state }: PartitionRows): Remains['position'] {
  return {
    appliedIndex: state.applied_index,
    appliedTerm: state.applied_term,
    nextOffset: state.next_offset,
    logStart: state.log_start,
    appendedAt: state.appended_at,
  }
}
