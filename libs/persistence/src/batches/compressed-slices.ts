import { sql, type SqlBool } from 'kysely'
import { tableOf } from './batch-slices.js'
import type { Database } from '../connection/database.js'

/** A condition on a row of `batch_slices`: PostgreSQL compresses the batches that are written to the slice. */
export const IS_COMPRESSED = sql<SqlBool>`((
  SELECT attstorage FROM pg_attribute WHERE attrelid = to_regclass('record_batches_' || slice) AND attname = 'bytes'
) = 'x')`

export async function isCompressed(db: Database, slice: number): Promise<boolean> {
  const { rows } = await sql`SELECT FROM batch_slices WHERE slice = ${slice} AND ${IS_COMPRESSED}`.execute(db)
  return rows.length > 0
}

/** Returns the newest compressed slice that takes no flushes, which is the one that older batches move to. */
export async function compressionTarget(
  db: Database,
): Promise<{ readonly slice: number; readonly sizeBytes: number } | undefined> {
  const { rows } = await sql<{ slice: number; sizeBytes: number }>`
    SELECT slice, pg_total_relation_size(to_regclass('record_batches_' || slice)) AS "sizeBytes"
    FROM (
      SELECT slice FROM batch_slices WHERE slice < (SELECT max(slice) FROM batch_slices) AND ${IS_COMPRESSED}
      ORDER BY slice DESC LIMIT 1
    ) AS target`.execute(db)
  return rows[0]
}

/** Makes an empty slice compress the batches that move to it. Every server and every version of Sluice reads pglz. */
export async function markCompressed(transaction: Database, slice: number): Promise<void> {
  await sql`
    ALTER TABLE ${sql.table(tableOf(slice))}
      ALTER bytes SET STORAGE EXTENDED, ALTER bytes SET COMPRESSION pglz, RESET (toast_tuple_target)`.execute(
    transaction,
  )
}
