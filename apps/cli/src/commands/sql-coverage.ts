import { METADATA_TABLES } from '@sluice/persistence'
import type pg from 'pg'
import { counted } from '../terminal/amount-text.js'

/** How much of the cluster's data a broker's database has. */
export interface Coverage {
  /** False if the broker is dead or removed, so that its database may be outdated. */
  readonly isAlive: boolean
  readonly missingCount: number
  /** The first few partitions of which the broker has no replica. */
  readonly missingNames: readonly string[]
}

const NAMES_MAX = 10

/** Returns the log index of a database's copy of the metadata. */
export async function metadataIndexOf(client: pg.Client): Promise<number> {
  const { rows } = await client.query<{ applied_index: string }>('SELECT applied_index FROM metadata_state')
  return Number(rows[0]?.applied_index ?? 0)
}

/** @param client is connected to any broker's database, and returns all values as text */
export async function coverageOf(client: pg.Client, brokerId: number): Promise<Coverage> {
  const health = await client.query(
    "SELECT FROM health_checks WHERE actor_type = 'broker' AND actor_id = $1 AND status = 'alive'",
    [brokerId],
  )
  const { rows } = await client.query<{ name: string; count: string }>(
    `SELECT name, count(*) OVER () AS count FROM partitions
     WHERE NOT EXISTS (SELECT FROM replicas WHERE group_id = partitions.group_id AND broker_id = $1)
     ORDER BY topic, number LIMIT ${NAMES_MAX}`,
    [brokerId],
  )
  return {
    isAlive: health.rowCount === 1,
    missingCount: Number(rows[0]?.count ?? 0),
    missingNames: rows.map(({ name }) => name),
  }
}

/** Returns true if the open transaction has read more than the metadata, of which every broker has a whole copy. */
export async function hasReadPartitions(client: pg.Client): Promise<boolean> {
  const { rowCount } = await client.query(
    `SELECT FROM pg_locks JOIN pg_class ON pg_class.oid = relation
     WHERE pid = pg_backend_pid() AND relkind IN ('r', 'p') AND relname <> ALL($1)
       AND relnamespace::regnamespace::text NOT IN ('pg_catalog', 'information_schema')
     LIMIT 1`,
    [[...METADATA_TABLES, 'audit_events']],
  )
  return rowCount === 1
}

export function missingText({ missingCount, missingNames }: Coverage): string {
  const more = missingCount > missingNames.length ? ', …' : ''
  return `lacks ${counted(missingCount, 'partition')}: ${missingNames.join(', ')}${more}`
}
