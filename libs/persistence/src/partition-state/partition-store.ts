import type { PartitionDelta, PartitionSnapshot, SequenceRow, StoredDedupEntries } from '@sluice/partition'
import { type RawBuilder, sql, type SqlBool } from 'kysely'
import { CopiedBatches } from '../batches/copied-batches.js'
import { readCursors } from './consumer-cursors.js'
import type { Database } from '../connection/database.js'
import { checkNotRewritten } from './state-tables.js'
import { inMemory, type LoadBatches, writeDeltas } from './delta-writer.js'
import { readFencedKeys } from './fenced-keys.js'
import { removePartition } from '../batches/leftover-batches.js'
import { offsetAtTime } from '../batches/offset-at-time.js'
import { isRestoring } from '../connection/restoring-index.js'
import { readSources } from './source-positions.js'
import { readStoredDedupEntries } from './stored-dedup-entries.js'
import { readDedupKeys } from './stored-dedup-keys.js'
import { readHeldKeys } from './stored-held-keys.js'
import { readTransactions, type TransactionLists } from './stored-transactions.js'

export interface StoredPartition extends PartitionSnapshot {
  /** Set if the broker stopped during a snapshot restore, so that the partition is incomplete. */
  readonly isRestoring?: true
  /** The encoded Raft configuration at `appliedIndex`, set if the state was just restored from a snapshot. */
  readonly configuration?: Uint8Array
  /** The encoded Raft configuration in force at `appliedIndex`. Absent if no log entry has set one. */
  readonly logConfiguration?: Uint8Array
}

export class PartitionStore {
  readonly #db: Database
  readonly #now: () => number

  constructor(db: Database, now: () => number) {
    this.#db = db
    this.#now = now
  }

  async appliedIndexes(): Promise<ReadonlyMap<number, number>> {
    const rows = await this.#db.selectFrom('partition_state').select(['group_id', 'applied_index']).execute()
    return new Map(rows.map((row) => [row.group_id, row.applied_index]))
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

  /** Returns `undefined` if the partition has never been flushed. */
  async load(groupId: number): Promise<StoredPartition | undefined> {
    return (await this.loadAll([groupId])).get(groupId)
  }

  /**
   * Omits partitions that have never been flushed. Uses one connection for any number of partitions, so that a starting
   * broker does not exhaust its pool.
   */
  async loadAll(groupIds: readonly number[]): Promise<ReadonlyMap<number, StoredPartition>> {
    return this.#db
      .transaction()
      .setIsolationLevel('repeatable read')
      .execute(async (transaction) => {
        const found = new Map<number, StoredPartition>()
        const states = await readStates(transaction, groupIds)
        if (states.length === 0) return checkNotRewritten(transaction).then(() => found)
        const ids = states.map((state) => state.group_id)
        const clients = {
          cursors: await readCursors(transaction, ids),
          sequences: await readSequences(transaction, ids),
          fenced: await readFencedKeys(transaction, ids, this.#now()),
          dedupKeys: await readDedupKeys(transaction, ids),
          heldKeys: await readHeldKeys(transaction, ids),
          sources: await readSources(transaction, ids),
          transactions: await readTransactions(
            transaction,
            states.flatMap((state) => (state.dropped_aborts_end === null ? [] : state.group_id)),
          ),
        }
        for (const state of states) {
          const dedupEntries = await readStoredDedupEntries(transaction, state.group_id)
          found.set(state.group_id, toStoredPartition(state, clients, dedupEntries))
        }
        await checkNotRewritten(transaction)
        return found
      })
  }

  dedupEntries(groupId: number): Promise<readonly StoredDedupEntries[]> {
    return readStoredDedupEntries(this.#db, groupId)
  }

  /**
   * Writes the applied changes of partitions in one transaction, with at most one delta per partition. A delta that is
   * already stored is skipped, so a flush can be retried after a lost response.
   * @param load returns the bytes of batches that are not in memory
   * @throws StaleDeltaError if a delta does not continue from the stored index; any error from `load`
   */
  async flush(deltas: readonly PartitionDelta[], load: LoadBatches = inMemory): Promise<void> {
    if (deltas.length === 0) return
    await this.#db.transaction().execute((transaction) => writeDeltas(transaction, deltas, this.#now(), load))
  }

  /**
   * Deletes a replica that was moved to another broker, and records the id of that replica move, so that stale metadata
   * cannot reopen the replica. `LeftoverBatches` deletes its batches later.
   */
  async drop(groupId: number, moveId: number): Promise<void> {
    await new CopiedBatches(this.#db).remove(groupId)
    await this.#db.transaction().execute(async (transaction) => {
      await removePartition(transaction, groupId)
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

/** What partitions store about their consumers and producers, by Raft group id. */
export type ClientState = {
  readonly [Part in 'cursors' | 'sequences' | 'fenced' | 'dedupKeys' | 'heldKeys' | 'sources']: ReadonlyMap<
    number,
    NonNullable<PartitionSnapshot[Part]>
  >
} & { readonly transactions: ReadonlyMap<number, TransactionLists> }

export function toStoredPartition(
  state: Awaited<ReturnType<typeof readStates>>[number],
  { cursors, sequences, fenced, dedupKeys, heldKeys, sources, transactions }: ClientState,
  dedupEntries: readonly StoredDedupEntries[],
): StoredPartition {
  return {
    dedupEntries,
    ...(dedupKeys.has(state.group_id) ? { dedupKeys: dedupKeys.get(state.group_id)! } : {}),
    ...(heldKeys.has(state.group_id) ? { heldKeys: heldKeys.get(state.group_id)! } : {}),
    ...(fenced.has(state.group_id) ? { fenced: fenced.get(state.group_id)! } : {}),
    ...(sources.has(state.group_id) ? { sources: sources.get(state.group_id)! } : {}),
    ...(state.dropped_aborts_end === null
      ? {}
      : { transactions: { ...transactions.get(state.group_id)!, droppedEnd: state.dropped_aborts_end } }),
    appliedIndex: state.applied_index,
    ...(isRestoring(state.applied_index) ? { isRestoring: true } : {}),
    appliedTerm: state.applied_term,
    nextOffset: state.next_offset,
    logStart: state.log_start,
    ...(state.appended_at > 0 ? { appendedAt: state.appended_at } : {}),
    ...(state.closed ? { isClosed: true } : {}),
    ...(state.configuration === null ? {} : { configuration: state.configuration }),
    ...(state.log_configuration === null ? {} : { logConfiguration: state.log_configuration }),
    cursors: cursors.get(state.group_id) ?? [],
    sequences: sequences.get(state.group_id) ?? [],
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
      'dropped_aborts_end',
      'closed',
      'appended_at',
      'configuration',
      'log_configuration',
    ])
    .where(isOneOf(groupIds))
    .execute()
}

async function readSequences(db: Database, groupIds: readonly number[]): Promise<ClientState['sequences']> {
  const rows = await db
    .selectFrom('producer_sequences')
    .select(['group_id', 'epoch', 'last_sequence', 'at', 'batches'])
    .select(sql<string>`producer_id::text`.as('producer_id'))
    .where(isOneOf(groupIds))
    .orderBy('producer_sequences.producer_id')
    .execute()
  const sequences = new Map(groupIds.map((groupId): [number, SequenceRow[]] => [groupId, []]))
  for (const row of rows)
    sequences.get(row.group_id)!.push({
      producerId: BigInt(row.producer_id),
      epoch: row.epoch,
      lastSequence: row.last_sequence,
      at: row.at,
      batches: row.batches as SequenceRow['batches'],
    })
  return sequences
}

/** One array parameter keeps the statement the same for any number of ids. */
function isOneOf(groupIds: readonly number[]): RawBuilder<SqlBool> {
  return sql<SqlBool>`group_id = ANY(${groupIds}::integer[])`
}
