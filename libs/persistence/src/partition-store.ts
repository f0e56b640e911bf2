import type { PartitionDelta, PartitionSnapshot, SequenceRow, StoredDedupEntries } from '@sluice/partition'
import { type RawBuilder, sql, type SqlBool } from 'kysely'
import { CopiedBatches } from './copied-batches.js'
import { readLeases } from './consumer-leases.js'
import type { Database } from './database.js'
import { inMemory, type LoadBatches, writeDeltas } from './delta-writer.js'
import { readFencedKeys } from './fenced-keys.js'
import { removePartition } from './leftover-batches.js'
import { offsetAtTime } from './offset-at-time.js'
import { isRestoring } from './partition-restore.js'
import { readStoredDedupEntries } from './stored-dedup-entries.js'
import { readDedupKeys } from './stored-dedup-keys.js'
import { decodeGrants } from './stored-grants.js'

const copied = new CopiedBatches()

/** What a partition starts from. */
export interface StoredPartition extends PartitionSnapshot {
  /** It was being restored from a snapshot when the broker ended: it is not whole. */
  readonly isRestoring?: true
  /** The Raft configuration at `appliedIndex` when it was restored from a snapshot, encoded. */
  readonly configuration?: Uint8Array
  /** The Raft configuration in force at `appliedIndex`, encoded; absent when no entry has brought one. */
  readonly logConfiguration?: Uint8Array
}

/** Reads and writes partitions in PostgreSQL. It keeps nothing in memory. */
export class PartitionStore {
  /** Log index up to which each partition is flushed, by group. */
  async appliedIndexes(db: Database): Promise<ReadonlyMap<number, number>> {
    const rows = await db.selectFrom('partition_state').select(['group_id', 'applied_index']).execute()
    return new Map(rows.map((row) => [row.group_id, row.applied_index]))
  }

  /** Of the newest message of each partition, by group. Milliseconds since 1970. */
  async newestTimestamps(db: Database): Promise<ReadonlyMap<number, number>> {
    const rows = await db.selectFrom('partition_state').select(['group_id', 'latest_timestamp']).execute()
    return new Map(
      rows.flatMap((row) => (row.latest_timestamp === null ? [] : [[row.group_id, row.latest_timestamp]])),
    )
  }

  /** The stored state of a partition; undefined when nothing of it was flushed. */
  async load(db: Database, groupId: number): Promise<StoredPartition | undefined> {
    return (await this.loadAll(db, [groupId])).get(groupId)
  }

  /**
   * The stored state of partitions, by group, without those of which nothing was flushed. One connection
   * and a handful of queries, however many they are: a broker that starts must not wait for its own connections.
   */
  async loadAll(db: Database, groupIds: readonly number[]): Promise<ReadonlyMap<number, StoredPartition>> {
    // One snapshot of the database for all reads, whatever is written meanwhile.
    return db
      .transaction()
      .setIsolationLevel('repeatable read')
      .execute(async (transaction) => {
        const found = new Map<number, StoredPartition>()
        const states = await readStates(transaction, groupIds)
        if (states.length === 0) return found
        const ids = states.map((state) => state.group_id)
        const cursors = byGroup(await readCursors(transaction, ids))
        const leasesOf = await readLeases(transaction, ids)
        const sequences = byGroup(await readSequences(transaction, ids))
        const fenced = await readFencedKeys(transaction, ids)
        const dedupKeys = await readDedupKeys(transaction, ids)
        for (const state of states)
          found.set(state.group_id, {
            dedupEntries: await readStoredDedupEntries(transaction, state.group_id),
            ...(dedupKeys.has(state.group_id) ? { dedupKeys: dedupKeys.get(state.group_id)! } : {}),
            ...(fenced.has(state.group_id) ? { fenced: fenced.get(state.group_id)! } : {}),
            appliedIndex: state.applied_index,
            ...(isRestoring(state.applied_index) ? { isRestoring: true } : {}),
            appliedTerm: state.applied_term,
            nextOffset: state.next_offset,
            logStart: state.log_start,
            ...(state.appended_at > 0 ? { appendedAt: state.appended_at } : {}),
            ...(state.closed ? { isClosed: true } : {}),
            ...(state.configuration === null ? {} : { configuration: state.configuration }),
            ...(state.log_configuration === null ? {} : { logConfiguration: state.log_configuration }),
            cursors: (cursors.get(state.group_id) ?? []).map(
              ({ consumer_id: consumerId, cursor, grants }) => {
                const leases = leasesOf(state.group_id, consumerId)
                return {
                  consumerId,
                  cursor,
                  grants: decodeGrants(grants),
                  ...(leases === undefined ? {} : { leases }),
                }
              },
            ),
            sequences: (sequences.get(state.group_id) ?? []).map((row) => ({
              producerId: BigInt(row.producer_id),
              epoch: row.epoch,
              lastSequence: row.last_sequence,
              at: row.at,
              batches: row.batches as SequenceRow['batches'],
            })),
          })
        return found
      })
  }

  /** Which of the partition's newest messages were sent under which id. */
  dedupEntries(db: Database, groupId: number): Promise<readonly StoredDedupEntries[]> {
    return readStoredDedupEntries(db, groupId)
  }

  /**
   * Writes what was applied, all of it or nothing, in one transaction; at most one delta per partition.
   * A delta that is stored already counts as written, so that a call whose answer was lost can be repeated.
   * @param load brings the bytes of batches that are not in memory
   * @throws StaleDeltaError a partition is not at the index that its delta continues from; what `load` throws
   */
  async flush(db: Database, deltas: readonly PartitionDelta[], load: LoadBatches = inMemory): Promise<void> {
    if (deltas.length === 0) return
    await db.transaction().execute((transaction) => writeDeltas(transaction, deltas, load))
  }

  /**
   * Removes a partition, and notes at which change of its replicas that was: the metadata that this broker remembers
   * may be older, and must not bring the replica back. Its batches are deleted in pieces: see `LeftoverBatches`.
   */
  async drop(db: Database, groupId: number, moveId: number): Promise<void> {
    await copied.remove(db, groupId)
    await db.transaction().execute(async (transaction) => {
      await removePartition(transaction, groupId)
      await sql`
        INSERT INTO dropped_replicas AS dropped (group_id, move_id) VALUES (${groupId}, ${moveId})
        ON CONFLICT (group_id) DO UPDATE SET move_id = greatest(dropped.move_id, excluded.move_id)`.execute(
        transaction,
      )
    })
  }

  /** What the batches of all partitions take on disk. */
  async batchBytes(db: Database): Promise<number> {
    const { rows } = await sql<{ bytes: number }>`
      SELECT coalesce(sum(pg_total_relation_size(inhrelid)), 0)::bigint AS bytes
      FROM pg_inherits WHERE inhparent = 'record_batches'::regclass`.execute(db)
    return rows[0]!.bytes
  }

  /** By group: the change of replicas at which this broker dropped its own. */
  async dropped(db: Database): Promise<Map<number, number>> {
    const rows = await db.selectFrom('dropped_replicas').select(['group_id', 'move_id']).execute()
    return new Map(rows.map((row) => [row.group_id, row.move_id]))
  }

  /**
   * Offset of the first message whose timestamp is `ms` or later; undefined when there is none.
   * @param now of the caller's clock; see `offsetAtTime`
   */
  offsetAtTime(db: Database, groupId: number, ms: number, now?: number): Promise<number | undefined> {
    return offsetAtTime(db, groupId, { ms, now })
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
    ])
    .where(isOneOf(groupIds))
    .execute()
}

function readCursors(db: Database, groupIds: readonly number[]) {
  return db
    .selectFrom('consumer_cursors')
    .select(['group_id', 'consumer_id', 'cursor', 'grants'])
    .where(isOneOf(groupIds))
    .orderBy('consumer_id')
    .execute()
}

function readSequences(db: Database, groupIds: readonly number[]) {
  return db
    .selectFrom('producer_sequences')
    .select(['group_id', 'epoch', 'last_sequence', 'at', 'batches'])
    .select(sql<string>`producer_id::text`.as('producer_id'))
    .where(isOneOf(groupIds))
    .orderBy('producer_sequences.producer_id')
    .execute()
}

/** As one parameter, so that the statement is the same for any number of groups. */
function isOneOf(groupIds: readonly number[]): RawBuilder<SqlBool> {
  return sql<SqlBool>`group_id = ANY(${groupIds}::integer[])`
}

function byGroup<T extends { readonly group_id: number }>(
  rows: readonly T[],
): ReadonlyMap<number, readonly T[]> {
  const groups = new Map<number, T[]>()
  for (const row of rows) {
    const group = groups.get(row.group_id)
    if (group === undefined) groups.set(row.group_id, [row])
    else group.push(row)
  }
  return groups
}
