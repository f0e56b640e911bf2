import { type Clock, invariant } from '@sluice/foundation'
import type { JobRows, PartitionDelta, PartitionSnapshot, PartName, PartSnapshots } from '@sluice/partition'
import { sql, type Transaction } from 'kysely'
import { batchAt } from '../batches/batch-at.js'
import { isMalformed, isDamage } from '../connection/damage-error.js'
import type { Database } from '../connection/database.js'
import { isRestoring } from '../connection/restoring-index.js'
import type { Tables } from '../connection/tables.js'
import {
  chunksWhere,
  deleteChunks,
  deletePartitionOutcomes,
  writeOutcomeDeltas,
} from '../outcomes/outcome-chunks.js'
import { readLeases } from '../partition-state/consumer-leases.js'
import { readOutcomes } from '../partition-state/job-outcomes.js'
import { PROVEN_STATE_TABLES, withLostProofs } from '../partition-state/state-tables.js'
import {
  deleteParts,
  partOfTable,
  readParts,
  RESIDENT_PARTS,
  RESIDENT_TABLES,
  toPartDeltas,
  writeParts,
} from '../partition-state/stored-parts.js'
import { childrenOf, type ProvenTable } from '../proofs/proven-tables.js'
import {
  checkRows,
  checkTally,
  incompleteScopes,
  markUnprovable,
  reseal,
  withoutProofs,
} from '../proofs/row-proofs.js'
import { sealing } from '../proofs/state-seals.js'
import { Tally } from '../proofs/tally.js'
import { areProofsInDoubt, IS_BEHIND_BATCHES } from './proof-recovery.js'
import { lossesOf } from './state-losses.js'
import { rereadState } from './state-quarantine.js'
import { dropUnreadableState, insertPlaceholders } from './state-salvage.js'

type Position = Pick<
  PartitionSnapshot,
  'appliedIndex' | 'appliedTerm' | 'nextOffset' | 'logStart' | 'appendedAt'
>
type Name = Pick<PartitionDelta, 'topic' | 'number'>

const ON_DEMAND_TABLES = childrenOf('partition_state').filter((table) => !RESIDENT_TABLES.includes(table))

/** What can be read of a partition that has failed its checks. */
export interface Remains {
  /** Includes `row_proofs` if the other tables may lack rows too. */
  readonly damagedTables: readonly string[]
  /** Absent if its row is missing or unreadable. */
  readonly position: Position | undefined
  /** The offsets [from, to) of the stored batches. They are only read if `partition_state` is damaged. */
  readonly batches: { readonly from: number; readonly to: number } | undefined
  /** Unchecked. A part that cannot be read is absent. */
  readonly parts: Partial<PartSnapshots>
}

export interface AcceptedState extends Pick<PartitionDelta, 'groupId' | 'topic' | 'number'> {
  readonly state: PartitionSnapshot
  /** The changes to the stored outcomes, or `none` to delete them all. */
  readonly outcomes: NonNullable<PartitionDelta['outcomes']> | 'none'
}

/** Replaces a partition's resident state in place, and keeps its batches. */
export class StateRewrites {
  readonly #db: Database
  readonly #clock: Clock

  constructor(db: Database, clock: Clock) {
    this.#db = db
    this.#clock = clock
  }

  /**
   * Replaces a missing or outdated row of `partition_state` with a placeholder at the position of the last flush, so that
   * flushes can continue. The partition fails its check until `repair` has completed the row.
   */
  reposition(groupId: number, flushed: Pick<Position, 'appliedIndex' | 'nextOffset'>): Promise<void> {
    return withoutProofs(this.#db, async (transaction) => {
      const stored = await positionOf(transaction, groupId).forUpdate().executeTakeFirst()
      if ((stored?.appliedIndex ?? 0) >= flushed.appliedIndex) return
      if ((await incompleteScopes(transaction, 'partition_state', { scopes: [groupId] })).length === 0) return
      if (stored === undefined) await insertPlaceholders(transaction, [groupId])
      await transaction
        .updateTable('partition_state')
        .set({
          topic: '',
          applied_index: flushed.appliedIndex,
          next_offset: flushed.nextOffset,
          replaced_index: flushed.appliedIndex,
          compacted: true,
          configuration: null,
          ...(await totalsAt(transaction, groupId, flushed.nextOffset)),
        })
        .where('group_id', '=', groupId)
        .execute()
    })
  }

  /** Returns false, and changes nothing, unless the partition is stored at the index of this exact state. */
  async repair(groupId: number, state: PartitionSnapshot, name?: Name): Promise<boolean> {
    const unproved = await this.#db.transaction().execute(async (transaction) => {
      const { rows } = await sql`
        SELECT FROM partition_state AS state
        WHERE group_id = ${groupId} AND applied_index = ${state.appliedIndex} AND next_offset = ${state.nextOffset}
          AND NOT ${IS_BEHIND_BATCHES}
        FOR UPDATE`.execute(transaction)
      if (rows.length === 0) return undefined
      // Memory lacks these rows, and the new proofs would hide their loss.
      const tables = (await areProofsInDoubt(transaction, groupId)) ? ON_DEMAND_TABLES : []
      await markUnprovable(transaction, tables, groupId)
      await transaction
        .updateTable('partition_state')
        .set({
          ...name,
          ...positionColumns(state),
          closed: state.isClosed === true,
          appended_at: state.appendedAt ?? 0,
        })
        .where('group_id', '=', groupId)
        .execute()
      await this.#replaceParts(transaction, groupId, state)
      await reseal(transaction, ['partition_state'], [groupId])
      await sealing([groupId]).execute(transaction)
      return tables
    })
    // A failed check reports the table.
    for (const table of unproved ?? []) await unlessDamaged(checkRows(this.#db, table, { scopes: [groupId] }))
    return unproved !== undefined
  }

  /** Returns true from the transaction that discards any of a partition's state until a copy is complete. */
  async isDiscarded(groupId: number): Promise<boolean> {
    return isRestoring((await positionOf(this.#db, groupId).executeTakeFirst())?.appliedIndex ?? 0)
  }

  /** Changes nothing. @param compactedIndex a state before this index is outdated */
  async remains(groupId: number, compactedIndex: number): Promise<Remains> {
    const db = this.#db
    const position = await unlessDamaged(positionOf(db, groupId).executeTakeFirst())
    const damaged = new Set<string>(await this.#damagedTables(groupId))
    const isInDoubt =
      (await unlessDamaged(areProofsInDoubt(db, groupId))) ?? (await withLostProofs(db, [groupId])).length > 0
    if (isInDoubt || (!damaged.has('partition_state') && isOutdated(position, compactedIndex)))
      damaged.add('partition_state').add('row_proofs')
    const parts: Partial<PartSnapshots> = {}
    for (const name of RESIDENT_PARTS) {
      const part = await unlessDamaged(this.#readPart(groupId, name))
      Object.assign(parts, part)
      // `jobRows` reads the part's other tables without the cursors.
      if (name === 'cursors' && damaged.has('consumer_cursors')) continue
      for (const table of PROVEN_STATE_TABLES)
        if (part === undefined && partOfTable(table) === name) damaged.add(table)
    }
    const { rows } = await sql<{ from: number; to: number }>`
      SELECT min(base_offset) AS from, max(last_offset) + 1 AS to FROM record_batches
      WHERE group_id = ${groupId} AND ${damaged.has('partition_state')}
        AND base_offset >= coalesce((SELECT min(first_offset) FROM batch_ranges WHERE group_id = ${groupId}), 0)
      HAVING count(*) > 0`.execute(db)
    return { damagedTables: [...damaged], position, batches: rows[0], parts }
  }

  /** Reads the rows of consumers without their cursors, except in `lostTables`. */
  jobRows(
    groupId: number,
    consumerIds: readonly number[],
    lostTables: readonly string[],
  ): Promise<ReadonlyMap<number, JobRows>> {
    return this.#db
      .transaction()
      .setIsolationLevel('repeatable read')
      .execute(async (transaction) => {
        const tally = new Tally()
        const tables = (['consumer_leases', 'job_outcomes'] as const).filter(
          (table) => !lostTables.includes(table),
        )
        const leasesOf = tables.includes('consumer_leases')
          ? await readLeases(transaction, [groupId], tally)
          : undefined
        const pagesOf = tables.includes('job_outcomes')
          ? await readOutcomes(transaction, [groupId], tally)
          : undefined
        await checkTally(transaction, tally, { tables, scopes: [groupId] })
        return new Map(
          consumerIds.map((id) => [
            id,
            { leases: leasesOf && (leasesOf(groupId, id) ?? []), pages: pagesOf?.(groupId, id) },
          ]),
        )
      })
  }

  /** Quarantines the unreadable pages of the tables in which a partition is damaged. Its checks still fail. */
  async dropUnreadable(groupId: number, groupIds: readonly number[]): Promise<void> {
    await rereadState(this.#db, groupIds)
    for (const table of await this.#damagedTables(groupId))
      await dropUnreadableState(this.#db, table, groupIds)
  }

  /** Stores a state whose loss an operator has accepted, and declares all of the partition's rows complete. */
  accept({ groupId, topic, number, state, outcomes }: AcceptedState): Promise<void> {
    return this.#db.transaction().execute(async (transaction) => {
      const stored = await positionOf(transaction, groupId).forUpdate().executeTakeFirst()
      if (stored === undefined) await insertPlaceholders(transaction, [groupId])
      const totals = isSamePosition(stored, state)
        ? undefined
        : await totalsAt(transaction, groupId, state.nextOffset)
      await transaction
        .updateTable('partition_state')
        .set({
          topic,
          number,
          ...positionColumns(state),
          ...totals,
        })
        .where('group_id', '=', groupId)
        .execute()
      if (state.storedTickets !== undefined) await deleteParts(transaction, groupId, ['storedTickets'])
      await this.#replaceParts(transaction, groupId, state)
      await reseal(transaction, PROVEN_STATE_TABLES, [groupId])
      const owners = state.cursors.map(({ consumerId }) => consumerId)
      await deleteChunks(
        transaction,
        chunksWhere(sql`group_id = ${groupId} AND consumer_id <> ALL(${owners}::bigint[])`),
      )
      if (outcomes === 'none') await deletePartitionOutcomes(transaction, groupId)
      else
        await writeOutcomeDeltas(
          transaction,
          outcomes.map((delta) => ({ ...delta, groupId })),
        )
    })
  }

  async #damagedTables(groupId: number): Promise<readonly ProvenTable[]> {
    const damaged: ProvenTable[] = []
    for (const table of PROVEN_STATE_TABLES)
      if ((await lossesOf(this.#db, table, [groupId])).size > 0) damaged.push(table)
    return damaged
  }

  #readPart(groupId: number, wanted: PartName): Promise<Partial<PartSnapshots>> {
    return this.#db.transaction().execute(async (transaction) => {
      const partsOf = await readParts(
        transaction,
        [groupId],
        { clock: this.#clock, tally: new Tally() },
        (name) => name === wanted,
      )
      return partsOf(groupId)
    })
  }

  async #replaceParts(
    transaction: Transaction<Tables>,
    groupId: number,
    state: PartitionSnapshot,
  ): Promise<void> {
    invariant(!isRestoring(state.appliedIndex), 'a discarded state replaces no other')
    await deleteParts(transaction, groupId, RESIDENT_PARTS)
    await writeParts(transaction, [{ groupId, ...toPartDeltas(state) }], this.#clock)
  }
}

/** Returns true if the Raft log cannot continue from a stored position. */
export function isOutdated(stored: Position | undefined, compactedIndex: number): boolean {
  const index = stored?.appliedIndex ?? 0
  return index < compactedIndex || isRestoring(index)
}

export function isSamePosition(stored: Position | undefined, state: Position): boolean {
  return (['appliedIndex', 'appliedTerm', 'nextOffset', 'logStart'] as const).every(
    (field) => stored?.[field] === state[field],
  )
}

/** The part `transactions` sets its columns again if it exists. */
export function positionColumns({ appliedIndex, appliedTerm, nextOffset, logStart }: Position) {
  return {
    applied_index: appliedIndex,
    applied_term: appliedTerm,
    next_offset: nextOffset,
    log_start: logStart,
    stable_offset: null,
    dropped_aborts_end: null,
  }
}

async function totalsAt(db: Database, groupId: number, nextOffset: number) {
  const last = await batchAt(db, groupId, nextOffset - 1)
  return last && { latest_timestamp: last.latest_timestamp, end_bytes: last.end_bytes, slice: last.slice }
}

function positionOf(db: Database, groupId: number) {
  return db
    .selectFrom('partition_state')
    .select([
      'applied_index as appliedIndex',
      'applied_term as appliedTerm',
      'next_offset as nextOffset',
      'log_start as logStart',
      'appended_at as appendedAt',
    ])
    .where('group_id', '=', groupId)
}

function unlessDamaged<T>(read: Promise<T>): Promise<T | undefined> {
  return read.catch((error: unknown) => {
    if (isDamage(error) || isMalformed(error)) return undefined
    throw error
  })
}
