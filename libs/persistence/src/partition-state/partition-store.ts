import { type Clock, InvariantError } from '@sluice/foundation'
import type {
  PartitionDelta,
  PartitionSnapshot,
  PartName,
  PartSnapshots,
  StoredDedupEntries,
} from '@sluice/partition'
import { sql } from 'kysely'
import { CopiedBatches } from '../batches/copied-batches.js'
import type { Database } from '../connection/database.js'
import { deletePartitionOutcomes } from '../outcomes/outcome-chunks.js'
import { checkNotRewritten, PROVEN_STATE_TABLES, withLostProofs } from './state-tables.js'
import { inMemory, type LoadBatches, writeDeltas } from './delta-writer.js'
import { removePartition } from './partition-removals.js'
import { offsetAtTime } from '../batches/offset-at-time.js'
import { isRestoring } from '../connection/restoring-index.js'
import { readStoredDedupEntries, type RecentDedupEntries } from './stored-dedup-entries.js'
import { isResident, readParts, RESIDENT_TABLES } from './stored-parts.js'
import { isMalformed } from '../connection/damage-error.js'
import { TREE_TABLE, treeRowCount } from '../proofs/proof-tree.js'
import type { ProvenTable } from '../proofs/proven-tables.js'
import { checkRows, checkScope, checkTally, forgetProofs, reportIncomplete } from '../proofs/row-proofs.js'
import { Tally } from '../proofs/tally.js'

export const LOADED_TABLES: readonly ProvenTable[] = ['partition_state', ...RESIDENT_TABLES]

/** More job outcomes could exceed the statement timeout. `verify` and the scrub also read them in checked pages. */
const CHECKED_CHUNKS_MAX = 10_000

export interface StoredPartition extends PartitionSnapshot {
  /** Set if the broker stopped during a snapshot restore, so that the partition is incomplete. */
  readonly isRestoring?: true
  /** The encoded Raft configuration at `appliedIndex`, set if the state was just restored from a snapshot. */
  readonly configuration?: Uint8Array
  /** The encoded Raft configuration in force at `appliedIndex`. Absent if no log entry has set one. */
  readonly logConfiguration?: Uint8Array
  /** Offsets of missing batches, whose idempotency keys could not be loaded. */
  readonly missingOffsets?: readonly number[]
}

export class PartitionStore {
  readonly #db: Database
  readonly #clock: Clock
  readonly #checkWritable: (() => Promise<void>) | undefined

  constructor(db: Database, clock: Clock, checkWritable?: () => Promise<void>) {
    this.#checkWritable = checkWritable
    this.#db = db
    this.#clock = clock
  }

  async appliedIndexes(): Promise<ReadonlyMap<number, number>> {
    const rows = await this.#db.selectFrom('partition_state').select(['group_id', 'applied_index']).execute()
    return new Map(rows.map((row) => [row.group_id, row.applied_index]))
  }

  /** Checks the rows that `appliedIndexes` reads against their proofs. @throws damage */
  checkStateRows(groupIds: readonly number[]): Promise<void> {
    return checkRows(this.#db, 'partition_state', { scopes: groupIds })
  }

  async newestTimestamps(): Promise<ReadonlyMap<number, number>> {
    const rows = await this.#db
      .selectFrom('partition_state')
      .select(['group_id', 'latest_timestamp'])
      .execute()
    return new Map(
      rows.flatMap((row) => (row.latest_timestamp === null ? [] : [[row.group_id, row.latest_timestamp]])),
    )
  }

  /** Returns all parts, for a copy, or `undefined` if the partition has never been flushed. */
  async load(groupId: number): Promise<StoredPartition | undefined> {
    return (await this.loadCopies([groupId])).get(groupId)
  }

  /** Like `load` for several partitions, which share most of the queries. */
  loadCopies(groupIds: readonly number[]): Promise<ReadonlyMap<number, StoredPartition>> {
    return this.#load(groupIds, () => true)
  }

  /**
   * Omits partitions that have never been flushed. Uses one connection for any number of partitions, so that a starting
   * broker does not exhaust its pool.
   */
  loadAll(groupIds: readonly number[]): Promise<ReadonlyMap<number, StoredPartition>> {
    return this.#load(groupIds, isResident)
  }

  async #load(
    groupIds: readonly number[],
    isWanted: (name: PartName) => boolean,
  ): Promise<ReadonlyMap<number, StoredPartition>> {
    return this.#db
      .transaction()
      .setIsolationLevel('repeatable read')
      .execute(async (transaction) => {
        const found = new Map<number, StoredPartition>()
        const states = await readStates(transaction, groupIds)
        const tally = new Tally()
        for (const { group_id, hash } of states) tally.add('partition_state', group_id, hash)
        const ids = states.map((state) => state.group_id)
        const reading = { clock: this.#clock, tally }
        const partsOf = await readParts(transaction, ids, reading, (name) => ids.length > 0 && isWanted(name))
        await checkNotRewritten(transaction)
        await checkProofsKept(transaction, groupIds)
        await checkTally(transaction, tally, { tables: LOADED_TABLES, scopes: groupIds })
        for (const state of states) {
          const dedupEntries = await readStoredDedupEntries(transaction, state.group_id)
          found.set(state.group_id, toStoredPartition(state, partsOf(state.group_id), dedupEntries))
        }
        await checkNotRewritten(transaction)
        return found
      })
      .catch(async (error: unknown) => {
        // An altered row can fail to decode before it is checked.
        const isDecoding =
          isMalformed(error) ||
          error instanceof TypeError ||
          error instanceof RangeError ||
          error instanceof InvariantError
        if (isDecoding) await this.#checkLoaded(groupIds)
        throw error
      })
  }

  /** Checks a partition's rows, except its batches, without transferring them. @throws damage */
  async check(groupId: number): Promise<void> {
    const isLarge = (await treeRowCount(this.#db, groupId)) > CHECKED_CHUNKS_MAX
    const tables = PROVEN_STATE_TABLES.filter((table) => !isLarge || table !== TREE_TABLE)
    await checkProofsKept(this.#db, [groupId])
    await checkScope(this.#db, tables, groupId)
  }

  async #checkLoaded(groupIds: readonly number[]): Promise<void> {
    await checkProofsKept(this.#db, groupIds)
    for (const table of LOADED_TABLES) await checkRows(this.#db, table, { scopes: groupIds })
  }

  async dedupEntries(groupId: number): Promise<readonly StoredDedupEntries[]> {
    return (await readStoredDedupEntries(this.#db, groupId)).oldestFirst()
  }

  /**
   * Writes the applied changes of partitions in one transaction, with at most one delta per partition. A delta that is
   * already stored is skipped, so a flush can be retried after a lost response.
   * @param load returns the bytes of batches that are not in memory
   * @throws StaleDeltaError if a delta does not continue from the stored index; any error from `load`
   */
  async flush(deltas: readonly PartitionDelta[], load: LoadBatches = inMemory): Promise<void> {
    if (deltas.length === 0) return
    await this.#checkWritable?.()
    await this.#db.transaction().execute((transaction) => writeDeltas(transaction, deltas, this.#clock, load))
  }

  /**
   * Deletes a replica that was moved to another broker, and records the id of that replica move, so that stale metadata
   * cannot reopen the replica. `LeftoverBatches` deletes its batches later.
   */
  async drop(groupId: number, moveId: number): Promise<void> {
    await new CopiedBatches(this.#db).remove(groupId)
    await this.#db.transaction().execute(async (transaction) => {
      await removePartition(transaction, groupId)
      await deletePartitionOutcomes(transaction, groupId)
      await forgetProofs(transaction, PROVEN_STATE_TABLES, groupId)
      await sql`
        INSERT INTO dropped_replicas AS dropped (group_id, move_id) VALUES (${groupId}, ${moveId})
        ON CONFLICT (group_id) DO UPDATE SET move_id = greatest(dropped.move_id, excluded.move_id)`.execute(
        transaction,
      )
    })
  }

  async batchBytes(): Promise<number> {
    const { rows } = await sql<{ bytes: number }>`
      SELECT coalesce(sum(pg_total_relation_size(inhrelid)), 0)::bigint AS bytes
      FROM pg_inherits WHERE inhparent = 'record_batches'::regclass`.execute(this.#db)
    return rows[0]!.bytes
  }

  /** Returns, for each Raft group, the id of the replica move in which this broker dropped its replica. */
  async dropped(): Promise<Map<number, number>> {
    const rows = await this.#db.selectFrom('dropped_replicas').select(['group_id', 'move_id']).execute()
    return new Map(rows.map((row) => [row.group_id, row.move_id]))
  }

  /** See `offset-at-time.ts`. */
  offsetAtTime(groupId: number, ms: number, now?: number): Promise<number | undefined> {
    return offsetAtTime(this.#db, groupId, { ms, now })
  }
}

async function checkProofsKept(db: Database, groupIds: readonly number[]): Promise<void> {
  const failed = await withLostProofs(db, groupIds)
  if (failed.length > 0) await reportIncomplete(db, 'partition_state', failed)
}

export function toStoredPartition(
  state: Omit<Awaited<ReturnType<typeof readStates>>[number], 'hash'>,
  parts: Partial<PartSnapshots>,
  recent: RecentDedupEntries,
): StoredPartition {
  const missing = isRestoring(state.applied_index) ? [] : recent.missing(state.log_start, state.next_offset)
  return {
    dedupEntries: recent.oldestFirst(),
    ...(missing.length > 0 && {
      missingOffsets: missing.map(({ offset }) => offset),
      keysMissingAt: Math.min(missing[0]!.atMs, state.appended_at > 0 ? state.appended_at : Infinity),
    }),
    cursors: [],
    sequences: [],
    ...parts,
    appliedIndex: state.applied_index,
    ...(isRestoring(state.applied_index) ? { isRestoring: true } : {}),
    appliedTerm: state.applied_term,
    nextOffset: state.next_offset,
    logStart: state.log_start,
    ...(state.appended_at > 0 ? { appendedAt: state.appended_at } : {}),
    ...(state.closed ? { isClosed: true } : {}),
    ...(state.configuration === null ? {} : { configuration: state.configuration }),
    ...(state.log_configuration === null ? {} : { logConfiguration: state.log_configuration }),
  }
}

function readStates(db: Database, groupIds: readonly number[]) {
  return db
    .selectFrom('partition_state')
    .select([
      'group_id',
      'applied_index',
      'applied_term',
      'next_offset',
      'log_start',
      'closed',
      'appended_at',
      'configuration',
      'log_configuration',
      sql<number>`row_hash(partition_state)`.as('hash'),
    ])
    .where(sql<boolean>`group_id = ANY(${groupIds}::integer[])`)
    .execute()
}
