import { BrokerError } from '@sluice/domain'
import { sql } from 'kysely'
import type { Database } from './database.js'

const MIB = 1024 * 1024

/** Returns how much disk space must be freed before a repair may write this much. */
export type MissingBytes = (neededBytes: number) => Promise<number>

export class NoRoomError extends BrokerError {}

/** A budget belongs to the database, so that it applies whichever store starts a repair. */
const budgets = new WeakMap<Database, MissingBytes | undefined>()

export function limitRepairs(db: Database, missingBytes: MissingBytes | undefined): void {
  budgets.set(db, missingBytes)
}

export function inheritBudget(transaction: Database, db: Database): void {
  budgets.set(transaction, budgets.get(db))
}

/**
 * Call it before a table gets new files, because the old ones stay at least until the commit.
 * @param work a `rewrite` passes the rows through a scratch table, whereas a `copy` writes them once
 * @throws NoRoomError
 */
export async function checkRoom(
  db: Database,
  table: string,
  work: 'reindex' | 'copy' | 'rewrite',
): Promise<void> {
  const { rows } = await sql<{ totalBytes: number; indexBytes: number }>`
    SELECT pg_total_relation_size(oid) AS "totalBytes",
      pg_indexes_size(oid) + coalesce(pg_indexes_size(reltoastrelid), 0) AS "indexBytes"
    FROM pg_class WHERE oid = ${table}::regclass`.execute(db)
  const { totalBytes, indexBytes } = rows[0]!
  await checkRoomFor(db, table, {
    newBytes: work === 'reindex' ? indexBytes : totalBytes,
    // Building an index sorts its entries in a file.
    scratchBytes: work === 'rewrite' ? totalBytes : indexBytes,
  })
}

interface Writes {
  /** New files bypass PostgreSQL's log if `wal_level` is `minimal`, as on the embedded server. */
  readonly newBytes?: number
  /** Rows that are added to an existing table. */
  readonly insertedBytes?: number
  readonly scratchBytes: number
}

/** @throws NoRoomError */
export async function checkRoomFor(
  db: Database,
  table: string,
  { newBytes = 0, insertedBytes = 0, scratchBytes }: Writes,
): Promise<void> {
  const budget = budgets.get(db)
  if (budget === undefined) return
  const { rows } = await sql<{ wal_level: string }>`SHOW wal_level`.execute(db)
  const loggedBytes = insertedBytes + (rows[0]!.wal_level === 'minimal' ? 0 : newBytes)
  const neededBytes = newBytes + insertedBytes + scratchBytes + loggedBytes
  const missingBytes = await budget(neededBytes)
  if (missingBytes <= 0) return
  throw new NoRoomError(
    'STORAGE_FAILED',
    `the repair of ${table} writes up to ${Math.ceil(neededBytes / MIB)} MiB, and waits until you free another ${Math.ceil(missingBytes / MIB)} MiB of disk space`,
    { component: 'broker', outcome: 'no' },
  )
}
