import type { PartitionDelta } from '@sluice/partition'
import { type RawBuilder, sql } from 'kysely'
import { int4Array, int8Array, textArray } from '../connection/binary-array.js'
import type { Database } from '../connection/database.js'
import { preparedFor } from '../connection/prepared-statements.js'
import { sealing } from '../proofs/state-seals.js'

interface RowCount {
  readonly scope: number
  readonly name: string
  readonly count: number
}

/**
 * Ends a flush: seals its partitions, and checks that no write has missed its row. The proofs would still include such a
 * row, and a rebuilt index would bring it back.
 * @throws damage of the index, after whose repair the flush succeeds
 */
export async function sealFlush(transaction: Database, deltas: readonly PartitionDelta[]): Promise<void> {
  const expected = deltas.flatMap(({ groupId, rowCounts = {} }) =>
    Object.entries(rowCounts).map(([name, count]): RowCount => ({ scope: groupId, name, count })),
  )
  const { rows: surpluses } = await preparedFor(deltas)<RowCount>`
    WITH sealed AS (${sealing(deltas.map(({ groupId }) => groupId))})
    SELECT scope, name, row_count::float8 AS count
    FROM unnest(
      ${int4Array(expected.map(({ scope }) => scope))}::integer[],
      ${textArray(expected.map(({ name }) => name))}::text[],
      ${int8Array(expected.map(({ count }) => count))}::bigint[]
    ) AS expected (scope, name, count), LATERAL (
      SELECT row_count FROM row_proofs WHERE scope = expected.scope AND table_name = name AND bucket = 0 OFFSET 0
    ) AS proof
    WHERE row_count > expected.count`.execute(transaction)
  for (const surplus of surpluses) await checkIndexed(transaction, surplus)
}

/** A surplus alone is no damage: a load may have dropped obsolete rows. */
async function checkIndexed(transaction: Database, { scope, name, count }: RowCount): Promise<void> {
  const countOf = async (condition: RawBuilder<unknown>): Promise<number> => {
    const query = sql<{
      count: number
    }>`SELECT count(ctid) FROM ${sql.table(name)} WHERE ${condition} AND group_id + 0 = ${scope}`
    return (await query.execute(transaction)).rows[0]!.count
  }
  await sql`SET LOCAL enable_seqscan = off; SET LOCAL jit = off`.execute(transaction)
  const indexed = await countOf(sql`group_id = ${scope}`)
  if (indexed === count || indexed >= (await countOf(sql`ctid > '(0,0)'`))) return
  const index = `${name}_pkey`
  await sql`SELECT report_incomplete(${index}, ${`the index ${index} is damaged: it lacks rows of its table`})`.execute(
    transaction,
  )
}
