import { topicSettings } from '@sluice/domain'
import {
  type ConsumerInfo,
  isClosing,
  type LazySnapshot,
  type MetadataChanges,
  type PartitionInfo,
} from '@sluice/metadata'
import { type RawBuilder, sql, type Transaction } from 'kysely'
import type { Database } from '../connection/database.js'
import { isDamage, isFailedRead, isIncomplete } from '../connection/damage-error.js'
import { replaceErased, writeErased } from './erased-ranges.js'
import { incompleteMetadata, MIRROR_TABLES, resealAuditEvents } from './metadata-check.js'
import { reportIncomplete } from '../proofs/row-proofs.js'
import { loadSnapshot, type StoredMetadata, writeSnapshot } from './metadata-snapshots.js'
import { toStorableJson } from '../connection/storable-text.js'
import type { Tables } from '../connection/tables.js'

export interface MetadataDelta {
  readonly appliedIndex: number
  readonly appliedTerm: number
  /** The complete cluster metadata at the applied Raft index, as JSON. If absent, the stored snapshot is kept. */
  readonly snapshot?: LazySnapshot
  /** If a row occurs several times, the last version wins. */
  readonly changes: MetadataChanges
  /** The applied Raft index of the previous metadata flush, which the database must have reached. Defaults to 0. */
  readonly previousIndex?: number
  /** If true, the changes and the snapshot hold the complete metadata, and replace all stored metadata. */
  readonly whole?: boolean
  /** All partitions that have erased offsets. If present, they replace the stored ones. */
  readonly allErased?: readonly PartitionInfo[]
}

/** Thrown when the database lacks metadata that it had confirmed, because it was emptied, restored from a backup or damaged. */
export class MetadataLostError extends Error {
  override readonly name = 'MetadataLostError'
  /** Set if the tables are readable, but outdated. */
  readonly storedIndex: number | undefined

  constructor(message: string, options: ErrorOptions & { readonly storedIndex?: number } = {}) {
    super(message, options)
    this.storedIndex = options.storedIndex
  }
}

/** Number of audit events kept in the database. The oldest are deleted. */
export const AUDIT_EVENTS_MAX = 100_000
/** Number of older events that are kept as well, unless they are routine, so that a flood of clients cannot evict them. */
export const OLDER_AUDIT_EVENTS_MAX = 10_000
const ROUTINE_AUDIT_KINDS = [
  'producer-dead',
  'producer-alive',
  'consumer-dead',
  'consumer-alive',
  'clients-expired',
]

/** Keeps each statement far below the statement timeout and the size limit of `jsonb`. */
const ROWS_PER_STATEMENT = 5000
const UNIQUE_VIOLATION = '23505'

/** With `isMetadata`, the metadata must still be rewritten. */
type OnRepaired = (repair: {
  readonly table: string
  readonly isMetadata?: true
  readonly hasLostEvents?: true
}) => void

/** Stores the cluster metadata in PostgreSQL, as a snapshot for restarts and as tables for SQL queries. */
export class MetadataStore {
  readonly #db: Database
  readonly #onRepaired: OnRepaired

  constructor(db: Database, onRepaired: OnRepaired) {
    this.#onRepaired = onRepaired
    this.#db = db
  }

  /** @throws damage */
  async load(): Promise<StoredMetadata | undefined> {
    try {
      return await loadSnapshot(this.#db)
    } catch (error) {
      if (!isDamage(error) || isIncomplete(error) || isFailedRead(error)) throw error
      // A damaged index must not cost a single broker its metadata.
      for (const table of SNAPSHOT_TABLES) await sql`REINDEX TABLE ${sql.table(table)}`.execute(this.#db)
      const stored = await loadSnapshot(this.#db)
      this.#onRepaired({ table: 'metadata_state' })
      return stored
    }
  }

  /** Reads all stored metadata. Any damage is reported, and the next salvage has it rewritten from memory. @throws damage */
  async check(): Promise<void> {
    const table = await incompleteMetadata(this.#db)
    if (table !== undefined) await reportIncomplete(this.#db, table, [0])
    if (await resealAuditEvents(this.#db))
      this.#onRepaired({ table: 'audit_events', isMetadata: true, hasLostEvents: true })
  }

  /**
   * Writes in one transaction. Returns false, and skips the changes, if the tables have already reached their index, as
   * after a restart from an older snapshot.
   * @throws MetadataLostError if the tables are behind `delta.previousIndex`
   */
  async flush(delta: MetadataDelta): Promise<boolean> {
    try {
      if (delta.whole !== true || (await incompleteMetadata(this.#db)) === undefined)
        return await this.#flush(delta, { truncates: false })
    } catch (cause) {
      if (!isDamage(cause) && !isConflict(cause)) throw cause
      if (delta.whole !== true)
        throw new MetadataLostError(`the stored metadata is damaged: ${cause.message}`, { cause })
    }
    // Only TRUNCATE gets rid of a damaged page, but it waits for the users' queries.
    const isWritten = await this.#flush(delta, { truncates: true })
    this.#onRepaired({ table: 'metadata_state' })
    return isWritten
  }

  #flush(delta: MetadataDelta, { truncates }: { readonly truncates: boolean }): Promise<boolean> {
    return this.#db.transaction().execute(async (transaction) => {
      if (truncates) await sql`TRUNCATE ${sql.raw(METADATA_TABLES.join())}`.execute(transaction)
      else if (delta.whole === true)
        for (const table of METADATA_TABLES) await transaction.deleteFrom(table).execute()
      else await checkNothingLost(transaction, delta.previousIndex ?? 0)
      if (delta.snapshot !== undefined) await writeSnapshot(transaction, delta.snapshot, delta)
      if (delta.allErased !== undefined) await replaceErased(transaction, delta.allErased, delta.appliedIndex)
      if (!(await advance(transaction, delta))) return false
      await writeChanges(transaction, delta.changes)
      return true
    })
  }
}

const SNAPSHOT_TABLES = ['metadata_state', 'metadata_snapshot_chunks'] as const
export const METADATA_TABLES = [...SNAPSHOT_TABLES, ...MIRROR_TABLES]

/** The metadata has no duplicates, so a conflicting row or index entry is damage too. */
function isConflict(error: unknown): error is Error {
  return (error as { code?: unknown }).code === UNIQUE_VIOLATION
}

async function checkNothingLost(transaction: Transaction<Tables>, previousIndex: number): Promise<void> {
  const row = await transaction
    .selectFrom('metadata_state')
    .select('applied_index')
    .forUpdate()
    .executeTakeFirst()
  checkReached(row?.applied_index ?? 0, previousIndex)
}

export function checkReached(stored: number, previousIndex: number): void {
  if (stored < previousIndex)
    throw new MetadataLostError(
      `the database has the metadata up to index ${stored}, but index ${previousIndex} was already flushed`,
      { storedIndex: stored },
    )
}

async function advance(transaction: Transaction<Tables>, delta: MetadataDelta): Promise<boolean> {
  const { rows } = await sql<{ single: boolean }>`
    INSERT INTO metadata_state AS state (applied_index, applied_term)
    VALUES (${delta.appliedIndex}, ${delta.appliedTerm})
    ON CONFLICT (single) DO UPDATE SET
      applied_index = excluded.applied_index, applied_term = excluded.applied_term
    WHERE state.applied_index < excluded.applied_index
    RETURNING single`.execute(transaction)
  return rows.length === 1
}

async function writeChanges(transaction: Transaction<Tables>, changes: MetadataChanges): Promise<void> {
  await writeRemovals(transaction, changes.removed)
  const partitions = [
    ...changes.topics.flatMap((topic) => topic.partitions),
    // Partitions that changed without their topic are listed separately.
    ...changes.partitions,
  ]
  if (changes.removedBrokers.length > 0) {
    const ids = [...changes.removedBrokers]
    await transaction.deleteFrom('brokers').where('id', 'in', ids).execute()
    await transaction
      .deleteFrom('health_checks')
      .where('actor_type', '=', 'broker')
      .where('actor_id', 'in', ids)
      .execute()
  }
  await upsert(transaction, 'brokers', {
    key: ['id'],
    rows: changes.brokers.map(({ id, host, port, uuid, rack, state, createdAt }) => ({
      id,
      host,
      port,
      uuid,
      created_at: createdAt,
      rack,
      state,
    })),
  })
  const settings = topicSettings()
  await upsert(transaction, 'topics', {
    key: ['name'],
    rows: changes.topics.map((topic) => ({
      name: topic.name,
      replication_factor: topic.replicationFactor,
      partition_count: topic.partitions.length,
      ...Object.fromEntries(settings.map(({ key, field }) => [field, topic.settings[key] ?? null])),
      key_partitions: topic.keyPartitions,
      growth: topic.growth?.by ?? null,
      growth_limit: topic.growth === undefined || topic.growth.by === 'off' ? null : topic.growth.limit,
      growth_max: topic.growthMax ?? null,
      created_at: topic.createdAt,
    })),
  })
  await upsert(transaction, 'partitions', {
    key: ['group_id'],
    rows: partitions.map(({ groupId, topic, number, name, createdAt }) => ({
      group_id: groupId,
      topic,
      number,
      name,
      created_at: createdAt,
    })),
  })
  for (const topic of changes.topics) {
    const closing = topic.partitions.filter(({ number }) => isClosing(topic, number))
    if (closing.length > 0)
      await sql`UPDATE partitions SET closing = true WHERE group_id = ANY(${closing.map(({ groupId }) => groupId)}::integer[])`.execute(
        transaction,
      )
  }
  await writeErased(transaction, partitions)
  await writeReplicas(transaction, new Map(partitions.map(({ groupId, replicas }) => [groupId, replicas])))
  await upsert(transaction, 'producers', {
    key: ['id'],
    rows: changes.producers.map(({ id, topic, createdAt }) => ({ id, topic, created_at: createdAt })),
  })
  await upsert(transaction, 'consumers', { key: ['id'], rows: changes.consumers.map(consumerRow) })
  await upsert(transaction, 'health_checks', {
    key: ['actor_type', 'actor_id'],
    rows: changes.healthChecks.map(({ type, id, lastSeenAt, status, since, reason }) => ({
      actor_type: type,
      actor_id: id,
      last_seen_at: lastSeenAt,
      status,
      since,
      reason,
    })),
  })
  await writeAuditEvents(transaction, changes.auditEvents)
}

async function writeRemovals(
  transaction: Transaction<Tables>,
  removed: MetadataChanges['removed'],
): Promise<void> {
  const names: string[] = []
  const groups: number[] = []
  const actors = { broker: [] as number[], producer: [] as number[], consumer: [] as number[] }
  for (const removal of removed)
    if (removal.kind === 'topic') names.push(removal.name)
    else if (removal.kind === 'partition') groups.push(removal.groupId)
    else actors[removal.kind].push(removal.id)
  for (const some of inStatements(names))
    await transaction.deleteFrom('topics').where('name', 'in', some).execute()
  if (groups.length > 0)
    for (const table of ['replicas', 'erased_ranges', 'partitions'] as const)
      await sql`DELETE FROM ${sql.table(table)} WHERE group_id = ANY(${groups}::integer[])`.execute(
        transaction,
      )
  for (const type of ['broker', 'producer', 'consumer'] as const)
    for (const some of inStatements(actors[type])) {
      const ids = sql`${some}::bigint[]`
      await sql`DELETE FROM ${sql.table(`${type}s`)} WHERE id = ANY(${ids})`.execute(transaction)
      await sql`DELETE FROM health_checks WHERE actor_type = ${type} AND actor_id = ANY(${ids})`.execute(
        transaction,
      )
    }
}

async function writeAuditEvents(
  transaction: Transaction<Tables>,
  events: MetadataChanges['auditEvents'],
): Promise<void> {
  const newest = events.at(-1)
  if (newest === undefined) return
  await upsert(transaction, 'audit_events', {
    key: ['id'],
    rows: events.map(({ id, at, kind, subject, reason, by }) => ({
      id,
      at,
      kind,
      subject,
      reason,
      asked_by: by ?? null,
    })),
  })
  if (newest.id <= AUDIT_EVENTS_MAX) return
  const older = transaction.deleteFrom('audit_events').where('id', '<=', newest.id - AUDIT_EVENTS_MAX)
  await older.where('kind', 'in', ROUTINE_AUDIT_KINDS).execute()
  const newestSurplus = transaction
    .selectFrom('audit_events')
    .select('id')
    .where('id', '<=', newest.id - AUDIT_EVENTS_MAX)
    .orderBy('id', 'desc')
    .offset(OLDER_AUDIT_EVENTS_MAX)
    .limit(1)
  await older.where('id', '<=', newestSurplus).execute()
}

function consumerRow({
  id,
  topic,
  start,
  ack,
  autoOffsetReset,
  createdAt,
  leases,
  isPaused,
  groupName,
}: ConsumerInfo): Tables['consumers'] {
  const isTime = typeof start === 'object'
  return {
    id,
    topic,
    start_kind: isTime ? 'time' : start,
    start_time: isTime ? start.time : null,
    ack,
    auto_offset_reset: autoOffsetReset,
    created_at: createdAt,
    leases: leases ?? null,
    paused: isPaused ?? false,
    group_name: groupName ?? null,
  }
}

/** Replaces all replica rows of the given partitions. */
async function writeReplicas(
  transaction: Transaction<Tables>,
  replicas: ReadonlyMap<number, readonly number[]>,
): Promise<void> {
  if (replicas.size === 0) return
  await sql`DELETE FROM replicas WHERE group_id = ANY(${[...replicas.keys()]}::integer[])`.execute(
    transaction,
  )
  await upsert(transaction, 'replicas', {
    key: ['group_id', 'broker_id'],
    rows: Array.from(replicas).flatMap(([groupId, brokers]) =>
      brokers.map((brokerId, position) => ({ group_id: groupId, broker_id: brokerId, position })),
    ),
  })
}

function* inStatements<Row>(rows: readonly Row[]): Generator<readonly Row[]> {
  for (let at = 0; at < rows.length; at += ROWS_PER_STATEMENT) yield rows.slice(at, at + ROWS_PER_STATEMENT)
}

interface Upsert<Name extends keyof Tables> {
  readonly key: readonly (keyof Tables[Name] & string)[]
  readonly rows: readonly Partial<Tables[Name]>[]
}

async function upsert<Name extends keyof Tables>(
  transaction: Transaction<Tables>,
  table: Name,
  { key, rows }: Upsert<Name>,
): Promise<void> {
  for (const some of inStatements(rows)) await upsertAtOnce(transaction, table, { key, rows: some })
}

/** Passes the rows as one JSON parameter, which PostgreSQL converts to the table's row type. */
async function upsertAtOnce<Name extends keyof Tables>(
  transaction: Transaction<Tables>,
  table: Name,
  change: Upsert<Name>,
): Promise<void> {
  // One INSERT … ON CONFLICT statement cannot change the same row twice.
  const last = new Map(change.rows.map((row) => [JSON.stringify(change.key.map((name) => row[name])), row]))
  const rows = [...last.values()]
  const first = rows[0]
  const columns = Object.keys(first as object).filter(
    (name) => !(change.key as readonly string[]).includes(name),
  )
  const names = sql.join(Object.keys(first as object).map((name) => sql.id(name)))
  const set: RawBuilder<unknown>[] = columns.map((name) => sql`${sql.id(name)} = excluded.${sql.id(name)}`)
  await sql`
    INSERT INTO ${sql.table(table)} (${names})
    SELECT ${names} FROM jsonb_populate_recordset(NULL::${sql.table(table)}, ${await toStorableJson(transaction, rows)}::jsonb)
    ON CONFLICT (${sql.join(change.key.map((name) => sql.id(name)))}) DO UPDATE SET ${sql.join(set)}`.execute(
    transaction,
  )
}
