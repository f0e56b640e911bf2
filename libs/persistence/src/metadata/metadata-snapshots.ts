import { Task } from '@sluice/foundation'
import {
  type LazySnapshot,
  type MetadataState,
  SnapshotParser,
  snapshotChunks,
  unpackChunk,
} from '@sluice/metadata'
import { sql, type Transaction } from 'kysely'
import { isDamage } from '../connection/damage-error.js'
import type { Database } from '../connection/database.js'
import type { Tables } from '../connection/tables.js'
import { reportIncomplete } from '../proofs/row-proofs.js'

/** The stored snapshot from which a broker starts its metadata replica. */
export interface StoredMetadata {
  /** The Raft index of the last entry in the snapshot. The log is replayed from the next entry. */
  readonly appliedIndex: number
  readonly appliedTerm: number
  readonly state: MetadataState
}

const CHUNKS_PER_QUERY = 8
const PARSED_BYTES = 256 * 1024
const SNAPSHOT_WORK = 'metadata snapshot'

interface Inspection {
  /** The position of an intact snapshot. Intact chunks are enough for it. */
  readonly position?: Omit<StoredMetadata, 'state'>
  readonly chunkCount?: number
  readonly damagedTable?: string | undefined
}

/** No snapshot may be written in the meantime. @throws damage */
export async function loadSnapshot(db: Database): Promise<StoredMetadata | undefined> {
  const { position, chunkCount, damagedTable } = await inspectSnapshot(db).catch(async (error: unknown) => {
    const intact: Inspection = isDamage(error) ? await inspectSnapshot(db, NO_STATE) : {}
    if (intact.position === undefined) throw error
    return intact
  })
  if (position === undefined)
    return damagedTable === undefined ? undefined : reportIncomplete(db, damagedTable, [0])
  if (chunkCount !== undefined) return { ...position, state: await loadChunks(db, chunkCount) }
  const { snapshot } = await db.selectFrom('metadata_state').select('snapshot').executeTakeFirstOrThrow()
  return { ...position, state: await parseText(snapshot!) }
}

interface InspectedRow {
  readonly stateIndex: number | null
  readonly stateTerm: number | null
  /** Null if `metadata_state` has no row. */
  readonly isText: boolean | null
  readonly chunkIndex: number | null
  readonly chunkTerm: number | null
  readonly chunkCount: number
  readonly areChunksIntact: boolean | null
}

const STATE = sql`SELECT snapshot_index, snapshot_term, coalesce(length(snapshot) > 0, false) FROM metadata_state`
const NO_STATE = sql`SELECT NULL::bigint, NULL::bigint, false`

/** Checks the stored snapshot without parsing it. Flushes may run meanwhile. */
export async function inspectSnapshot(db: Database, state = STATE): Promise<Inspection> {
  const { rows } = await sql<InspectedRow>`
    SELECT * FROM (
      SELECT max(snapshot_index) AS "chunkIndex", max(snapshot_term) AS "chunkTerm", count(*) AS "chunkCount",
        count(DISTINCT number + 0) = count(*) AND max(number) + 1 = count(*) AND (
          count(checksum) = 0 OR count(DISTINCT snapshot_index) = 1 AND max(chunk_count) = count(*)
            AND every((checksum = chunk_checksum(snapshot_index, snapshot_term, chunk_count, number, bytes)) IS TRUE)
        ) AS "areChunksIntact"
      FROM metadata_snapshot_chunks
    ) AS chunks LEFT JOIN (${state}) AS state ("stateIndex", "stateTerm", "isText") ON true`.execute(db)
  const { stateIndex, stateTerm, isText, chunkIndex, chunkTerm, chunkCount, areChunksIntact } = rows[0]!
  if (isText === true) return { position: { appliedIndex: stateIndex!, appliedTerm: stateTerm! } }
  const appliedIndex = chunkIndex ?? stateIndex
  if (appliedIndex === null)
    return chunkCount > 0 || (isText === null && (await hasLostState(db)))
      ? { damagedTable: 'metadata_state' }
      : {}
  if (areChunksIntact !== true || appliedIndex < (stateIndex ?? 0))
    return { damagedTable: 'metadata_snapshot_chunks' }
  const appliedTerm = chunkTerm ?? stateTerm!
  const isCurrent = rows.length === 1 && appliedIndex === stateIndex && appliedTerm === stateTerm
  return {
    position: { appliedIndex, appliedTerm },
    chunkCount,
    damagedTable: isCurrent ? undefined : 'metadata_state',
  }
}

async function hasLostState(db: Database): Promise<boolean> {
  const { rows } =
    await sql`SELECT FROM brokers WHERE NOT EXISTS (SELECT applied_index FROM metadata_state) LIMIT 1`.execute(
      db,
    )
  return rows.length > 0
}

/** Replaces an older stored snapshot. A new row of `metadata_state` has applied index 0 until the tables are written. */
export async function writeSnapshot(
  transaction: Transaction<Tables>,
  snapshot: LazySnapshot,
  { appliedIndex, appliedTerm }: Omit<StoredMetadata, 'state'>,
): Promise<void> {
  const { rows } = await sql`
    INSERT INTO metadata_state AS state (applied_index, applied_term, snapshot, snapshot_index, snapshot_term)
    VALUES (0, 0, NULL, ${appliedIndex}, ${appliedTerm})
    ON CONFLICT (single) DO UPDATE SET
      snapshot = excluded.snapshot,
      snapshot_index = excluded.snapshot_index,
      snapshot_term = excluded.snapshot_term
    WHERE state.snapshot_index IS NULL OR state.snapshot_index < excluded.snapshot_index
    RETURNING single`.execute(transaction)
  if (rows.length === 0) return
  await transaction.deleteFrom('metadata_snapshot_chunks').execute()
  let number = 0
  for (const bytes of snapshotChunks(snapshot))
    await transaction.insertInto('metadata_snapshot_chunks').values({ number: number++, bytes }).execute()
  await sql`SELECT seal_chunks()`.execute(transaction)
}

async function parseText(text: string): Promise<MetadataState> {
  const parser = new SnapshotParser()
  const task = new Task(SNAPSHOT_WORK)
  const bytes = Buffer.from(text)
  for (let at = 0; at < bytes.length; at += PARSED_BYTES) {
    if (task.isDue(PARSED_BYTES / 1024)) await task.yield()
    parser.write(bytes.subarray(at, at + PARSED_BYTES))
  }
  return parser.end()
}

async function loadChunks(db: Database, count: number): Promise<MetadataState> {
  const parser = new SnapshotParser()
  const task = new Task(SNAPSHOT_WORK)
  for (let from = 0; from < count; from += CHUNKS_PER_QUERY) {
    // The inspection has not checked the index.
    const { rows } = await sql<{ bytes: Buffer }>`
      SELECT bytes FROM metadata_snapshot_chunks WHERE number + 0 BETWEEN ${from} AND ${from + CHUNKS_PER_QUERY - 1}
      ORDER BY number + 0`.execute(db)
    for (const { bytes } of rows) {
      if (task.isDue(bytes.length / 1024)) await task.yield()
      parser.write(unpackChunk(bytes))
    }
  }
  return parser.end()
}
