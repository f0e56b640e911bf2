import { type RawBuilder, sql } from 'kysely'
import type { BatchRange } from '../batches/batch-ranges.js'
import { inSlices, slicesOf } from '../batches/batch-slices.js'
import { REPLACED_PREFIX } from '../batches/quarantined-slices.js'
import { beginsIn } from '../batches/rechecked.js'
import type { Database } from '../connection/database.js'
import { METADATA_TABLES } from '../metadata/metadata-store.js'
import { PROVEN_STATE_TABLES } from '../partition-state/state-tables.js'
import { quarantine } from './quarantine.js'
import { areReadable, salvaging } from './readable-rows.js'

const KEPT_HOURS = 7 * 24
/** No table is added once either is reached. */
const LIMITS = { count: 1000, bytes: 2 ** 30 }
/** Rows that have failed their proof leave most of the room to outvoted ones, which may be right. */
const DAMAGED_SHARE = 0.25
/** Allows for the JSON format, and for PostgreSQL's write-ahead log. */
const SIZE_FACTOR = 8

/** `state` has lost a vote, whereas `damaged` state has failed its proof. */
export type Replaced =
  | { readonly kind: 'state' | 'damaged' | 'metadata'; readonly groupId: number }
  | ({ readonly kind: 'messages' } & BatchRange)

/** Quarantines the rows that a repair is about to replace, in one table for each repair. Only operators read them. */
export class ReplacedRows {
  readonly #db: Database

  constructor(db: Database) {
    this.#db = db
  }

  /**
   * Returns the new table's name, or `undefined` for a retried salvage. It omits a table whose rows are unreadable.
   * @throws Error if the quarantine is full, or the rows need more than `roomBytes`
   */
  keep(replaced: Replaced, roomBytes: number): Promise<string | undefined> {
    return salvaging(this.#db, async (transaction) => {
      const prefix = `${REPLACED_PREFIX}${replaced.kind}_${replaced.groupId}`
      const isDamaged = replaced.kind === 'damaged'
      const kept = await keptTables(transaction)
      if (isDamaged && kept.some(({ name, hours }) => hours === 0 && name.startsWith(`${prefix}_`)))
        return undefined
      const usage = Math.max(
        kept.length / LIMITS.count,
        kept.reduce((sum, { bytes }) => sum + bytes, 0) / LIMITS.bytes,
      )
      if (usage >= (isDamaged ? DAMAGED_SHARE : 1))
        throw new Error(
          `the quarantine is full; drop the tables named ${REPLACED_PREFIX}… that you do not need`,
        )
      const { tables, where } = await selectionOf(transaction, replaced)
      const selects = [sql`SELECT '' AS table_name, NULL::json AS data, 0 AS bytes WHERE false`]
      for (const table of tables)
        if (await areReadable(transaction, table, where))
          selects.push(
            sql`SELECT ${sql.lit(table)}, to_json(stored.*), pg_column_size(stored.*) FROM ${sql.table(table)} AS stored WHERE ${where}`,
          )
      const all = sql`(${sql.join(selects, sql` UNION ALL `)}) AS replaced`
      const { rows } = await sql<{
        bytes: number
      }>`SELECT coalesce(sum(bytes), 0) AS bytes FROM ${all}`.execute(transaction)
      if (SIZE_FACTOR * rows[0]!.bytes >= roomBytes)
        throw new Error('the disk has no room to quarantine the rows that the repair would replace')
      await sql`CREATE TABLE ${sql.table(prefix)} AS SELECT table_name, data FROM ${all}`.execute(transaction)
      return (await quarantine(transaction, prefix, prefix)).name
    })
  }

  /** Call it once an hour. Each table's comment counts the calls, so a wrong clock cannot drop it early. */
  async age(): Promise<void> {
    for (const { name, hours } of await keptTables(this.#db)) {
      const table = sql.table(name)
      if (hours >= KEPT_HOURS) await sql`DROP TABLE ${table}`.execute(this.#db)
      else await sql`COMMENT ON TABLE ${table} IS ${sql.lit(`Hours kept: ${hours + 1}`)}`.execute(this.#db)
    }
  }
}

async function keptTables(db: Database) {
  const { rows } = await sql<{ name: string; hours: number; bytes: number }>`
    SELECT relname::text AS name, coalesce(pg_total_relation_size(oid), 0) AS bytes,
      coalesce(substring(obj_description(oid, 'pg_class') FROM '^Hours kept: ([0-9]{1,9})$')::integer, 0) AS hours
    FROM pg_class
    WHERE relnamespace = current_schema::regnamespace AND relkind = 'r' AND starts_with(relname, ${REPLACED_PREFIX})`.execute(
    db,
  )
  return rows
}

async function selectionOf(
  db: Database,
  replaced: Replaced,
): Promise<{ readonly tables: readonly string[]; readonly where: RawBuilder<unknown> }> {
  const { groupId } = replaced
  if (replaced.kind === 'metadata') return { tables: METADATA_TABLES, where: sql`true` }
  if (replaced.kind !== 'messages') return { tables: PROVEN_STATE_TABLES, where: sql`group_id = ${groupId}` }
  const slices = inSlices(await slicesOf(db, groupId, replaced))
  return {
    tables: ['record_batches'],
    where: sql`${slices} AND ${beginsIn(groupId, replaced.from, replaced.to)}`,
  }
}
