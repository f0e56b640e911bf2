import { Batcher, type Clock } from '@sluice/foundation'
import type { PartitionDelta, StoredBatch } from '@sluice/partition'
import { sql, type Transaction } from 'kysely'
import { rechecked } from '../batches/rechecked.js'
import { byteaArray } from '../connection/binary-array.js'
import type { Database } from '../connection/database.js'
import type { Tables } from '../connection/tables.js'
import { writeDeltas } from './delta-writer.js'
import { RestoreDeltas, type RestoredPartition } from './restore-deltas.js'
import { PROVEN_STATE_TABLES, STATE_TABLES } from './state-tables.js'

const PARTITION_BYTES_MAX = 256 * 1024
const PARTITIONS_MAX = 32

interface FirstRestore {
  readonly partition: RestoredPartition
  readonly batches: readonly StoredBatch[]
}

/**
 * Stores the snapshots of small partitions of which the database has no trace. Nothing has to be deleted for them, so
 * they share a transaction, like a flush. A restore of its own costs about 90 statements, even for a single message.
 */
export class FirstRestores {
  readonly #batcher: Batcher<FirstRestore, boolean>

  constructor(db: Database, clock: Clock) {
    this.#batcher = new Batcher({
      name: 'restores of small partitions',
      countMax: PARTITIONS_MAX,
      serial: { stepsPerCall: 1, failsWaiting: () => false },
      serve: (restores) => db.transaction().execute((transaction) => storeNew(transaction, restores, clock)),
    })
  }

  /**
   * Returns false if the partition needs a restore of its own. That also follows any error, which may have concerned
   * another partition.
   */
  async store(partition: RestoredPartition, batches: readonly StoredBatch[]): Promise<boolean> {
    if (batches.reduce((sum, { bytes }) => sum + bytes.length, 0) > PARTITION_BYTES_MAX) return false
    return this.#batcher.call('', { partition, batches }).catch(() => false)
  }
}

async function storeNew(
  transaction: Transaction<Tables>,
  restores: readonly FirstRestore[],
  clock: Clock,
): Promise<readonly boolean[]> {
  const idsOf = (some: readonly FirstRestore[]): number[] => some.map(({ partition }) => partition.groupId)
  const known = await withTraces(transaction, idsOf(restores))
  const isNew = ({ partition }: FirstRestore): boolean => !known.has(partition.groupId)
  const fresh = restores.filter(isNew)
  if (fresh.length > 0) {
    const groupIds = idsOf(fresh)
    await writeDeltas(transaction, fresh.map(wholeDelta), clock)
    await sql`
      UPDATE partition_state AS state
      SET configuration = row.configuration, log_configuration = row.configuration, replaced_index = applied_index
      FROM unnest(
        ${groupIds}::integer[], ${byteaArray(fresh.map(({ partition }) => partition.configuration))}::bytea[]
      ) AS row (group_id, configuration)
      WHERE state.group_id = row.group_id AND state.group_id = ANY(${groupIds}::integer[])`.execute(
      transaction,
    )
    await sql`DELETE FROM copied_batches WHERE ${rechecked(sql`group_id = ANY(${groupIds}::integer[])`)}`.execute(
      transaction,
    )
  }
  return restores.map(isNew)
}

/** Returns the partitions that have a row in any table from which a restore deletes. */
async function withTraces(db: Database, groupIds: readonly number[]): Promise<ReadonlySet<number>> {
  const traces = [...STATE_TABLES, 'leftover_batches'].map(
    (table) => sql`EXISTS (SELECT FROM ${sql.table(table)} WHERE group_id = wanted.id OFFSET 0)`,
  )
  const { rows } = await sql<{ id: number }>`
    SELECT id FROM unnest(${groupIds}::integer[]) AS wanted (id)
    WHERE ${sql.join(traces, sql` OR `)} OR EXISTS (
      SELECT FROM row_proofs WHERE scope = wanted.id AND table_name = ANY(${PROVEN_STATE_TABLES}::text[]) OFFSET 0
    )`.execute(db)
  return new Set(rows.map(({ id }) => id))
}

function wholeDelta({ partition, batches }: FirstRestore): PartitionDelta {
  const deltas = new RestoreDeltas(partition, undefined)
  const applied = batches.length === 0 ? [] : deltas.next(batches).batches
  return { ...deltas.last(), previousIndex: 0, batches: applied }
}
