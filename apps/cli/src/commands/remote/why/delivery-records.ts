import { ABORTED_GAP_BYTES, type FilterJson, FilterMatcher, isAbortedGap } from '@sluice/domain'
import { fixedFormats } from '@sluice/foundation'
import { checkRootCertificate } from '@sluice/postgres'
import pg from 'pg'
import type { BrokerDatabase } from '../../../supervisor/broker-databases.js'

export interface ConsumerRecord {
  readonly consumer: number
  readonly group: string | null
  readonly ack: 'auto' | 'manual' | 'each'
  readonly paused: boolean
  /** Lease settings. Null unless the consumer uses per-message acknowledgement. */
  readonly terms: {
    readonly leaseMs: number
    readonly deliveriesMax: number
    readonly deadLetterTopic: string
    readonly filter?: FilterJson
  } | null
  /** The field of the consumer's filter that rejects the message in question. */
  readonly mismatch?: string | undefined
  /** Offset of the first message that has never been delivered. */
  readonly cursor: number
  /** The unfinished messages below the cursor. The list may be partial, but never omits the message in question. */
  readonly open: readonly OpenMessages[]
}

/**
 * An offset range of messages that are delivered but unacknowledged, or that wait for their key or by priority.
 */
interface OpenMessages {
  readonly from: number
  /** End offset (exclusive). */
  readonly to: number
  readonly lease?: {
    /** The messages are not redelivered before this time, in milliseconds since the epoch. */
    readonly until: number
    readonly deliveries: number
    /** `waived` for a last attempt that is repeated if its lease expires. */
    readonly isolation?: string
    /** Times of the messages' most recent delivery attempts, oldest first, in milliseconds since the epoch. */
    readonly deliveredAt: readonly number[]
    /** The error from the last nack, if any. */
    readonly error?: string
    /** Whether the message is dead-lettered and blocks its key or partition. */
    readonly isParked?: boolean
    /** Whether a worker holds the lease, or held it until it expired. */
    readonly isHeld?: boolean
    readonly priority?: number | undefined
    /** Overrides the group's limit. */
    readonly deliveriesMax?: number
    readonly stallsMax?: number
    /** The expired leases before this one. */
    readonly stalls?: number
  }
}

export interface PartitionRecord {
  readonly logStart: number
  readonly end: number
  /** Whether the message in question belongs to an aborted Kafka transaction. */
  readonly isAborted?: boolean
  readonly consumers: readonly ConsumerRecord[]
}

const TIMEOUT_MS = 5000
/** The consumers with the lowest ids are chosen. */
const CONSUMERS_MAX = 1000

const PARTITION = `SELECT group_id, applied_index::text, log_start::float8, next_offset::float8 FROM partition_state
  WHERE topic = $1 AND number = $2`
const CONSUMERS = `SELECT c.id::float8, c.group_name, c.ack, c.paused, c.leases,
    coalesce(p.cursor, 0)::float8 AS cursor, coalesce(p.grants, '[]') AS grants
  FROM consumers c LEFT JOIN consumer_cursors p ON p.consumer_id = c.id AND p.group_id = $1
  WHERE c.topic = $2 ORDER BY c.id LIMIT ${CONSUMERS_MAX}`

/**
 * Selects each consumer's lease rows that may cover an offset: the last that starts at or before it, and any that lists
 * it as waiting for its key or by priority.
 */
const LEASES = `SELECT c.consumer_id::float8 AS consumer, l.lease
  FROM consumer_cursors c, LATERAL (
    (SELECT lease FROM consumer_leases WHERE (group_id, consumer_id) = (c.group_id, c.consumer_id) AND first_offset <= $2
      ORDER BY first_offset DESC LIMIT 1)
    UNION
    SELECT lease FROM consumer_leases WHERE (group_id, consumer_id) = (c.group_id, c.consumer_id) AND first_offset <= $2
      AND CASE WHEN state = 'blocked' THEN lease::jsonb -> 'offsets' @> to_jsonb($2::bigint) END
  ) l WHERE c.group_id = $1`

const ABORTED = `SELECT FROM aborted_ranges
  WHERE group_id = $1 AND $2 BETWEEN first_offset AND last_offset AND producer_id = (
    SELECT CASE WHEN base_offset <= $2 THEN producer_id END FROM record_batches
    WHERE group_id = $1 AND last_offset >= $2 ORDER BY last_offset LIMIT 1
  )`

const SHORT_BATCH = `SELECT CASE WHEN base_offset <= $2 AND octet_length(bytes) = ${ABORTED_GAP_BYTES} THEN bytes END AS bytes
  FROM record_batches WHERE group_id = $1 AND last_offset >= $2 ORDER BY last_offset LIMIT 1`

const BATCH = `SELECT CASE WHEN base_offset <= $2 THEN bytes END AS bytes
  FROM record_batches WHERE group_id = $1 AND last_offset >= $2 ORDER BY last_offset LIMIT 1`

interface MessagePlace {
  readonly topic: string
  readonly number: number
  readonly offset: number
}

interface Found {
  readonly appliedIndex: bigint
  readonly record: PartitionRecord
}

/**
 * Reads a partition's delivery state from the most up-to-date broker database. The state may be up to five seconds old.
 * @returns undefined if no reachable database has the partition
 */
export async function deliveryRecords(
  databases: readonly BrokerDatabase[],
  message: MessagePlace,
): Promise<PartitionRecord | undefined> {
  let newest: Found | undefined
  for (const { database } of databases) {
    // Ignore an unreachable database, because other replicas hold the same state.
    const found = await readRecord(database, message).catch(() => undefined)
    if (found !== undefined && (newest === undefined || found.appliedIndex > newest.appliedIndex))
      newest = found
  }
  return newest?.record
}

async function readRecord(
  database: string,
  { topic, number, offset }: MessagePlace,
): Promise<Found | undefined> {
  checkRootCertificate(database)
  const client = new pg.Client({
    connectionString: database,
    application_name: 'sluice why',
    connectionTimeoutMillis: TIMEOUT_MS,
    query_timeout: TIMEOUT_MS,
  })
  client.on('error', () => undefined)
  try {
    await client.connect()
    await client.query(`BEGIN ISOLATION LEVEL REPEATABLE READ READ ONLY; ${fixedFormats('transaction')}`)
    const { rows } = await client.query<PartitionRow>(PARTITION, [topic, number])
    const [partition] = rows
    if (partition === undefined) return undefined
    const consumers = await client.query<ConsumerRow>(CONSUMERS, [partition.group_id, topic])
    const leased = await readLeases(client, partition.group_id, offset)
    const batch = consumers.rows.some(({ leases }) => leases?.filter !== undefined)
      ? (await client.query<{ bytes: Buffer | null }>(BATCH, [partition.group_id, offset])).rows[0]?.bytes
      : undefined
    return {
      appliedIndex: BigInt(partition.applied_index),
      record: {
        logStart: partition.log_start,
        end: partition.next_offset,
        isAborted: await isAborted(client, partition.group_id, offset),
        consumers: consumers.rows.map(({ id, group_name: group, leases: terms, grants, ...rest }) => ({
          consumer: id,
          group,
          terms,
          mismatch:
            batch && terms?.filter ? new FilterMatcher(terms.filter).mismatchAt(batch, offset) : undefined,
          ...rest,
          open: [...grants.filter(({ released }) => released === true), ...(leased.get(id) ?? [])],
        })),
      },
    }
  } finally {
    await client.end().catch(() => undefined)
  }
}

async function isAborted(client: pg.Client, groupId: number, offset: number): Promise<boolean> {
  if ((await client.query(ABORTED, [groupId, offset])).rowCount !== 0) return true
  const { rows } = await client.query<{ bytes: Buffer | null }>(SHORT_BATCH, [groupId, offset])
  return rows.some(({ bytes }) => bytes !== null && isAbortedGap(bytes))
}

async function readLeases(
  client: pg.Client,
  groupId: number,
  offset: number,
): Promise<ReadonlyMap<number, readonly OpenMessages[]>> {
  const found = new Map<number, readonly OpenMessages[]>()
  const { rows } = await client.query<{ consumer: number; lease: string }>(LEASES, [groupId, offset])
  for (const { consumer, lease: json } of rows) {
    const stored = JSON.parse(json) as StoredLease
    if (stored.state === 'blocked' ? !stored.offsets.includes(offset) : stored.to <= offset) continue
    found.set(consumer, [{ from: offset, to: offset + 1, lease: leaseAt(stored, offset) }])
  }
  return found
}

export function leaseAt(stored: StoredLease, offset: number): NonNullable<OpenMessages['lease']> {
  if (stored.state === 'blocked')
    return {
      until: 0,
      deliveries: 0,
      deliveredAt: [],
      priority: stored.priorities?.[stored.offsets.indexOf(offset)],
    }
  return {
    ...stored,
    isParked: stored.state === 'parked',
    isHeld: stored.state === 'leased' && stored.isDead !== true,
  }
}

type StoredLease =
  | {
      readonly state: 'blocked'
      readonly offsets: readonly number[]
      readonly priorities?: readonly number[]
    }
  | (NonNullable<OpenMessages['lease']> & {
      readonly state: 'ready' | 'leased' | 'backing-off' | 'parked'
      readonly isDead?: true
      readonly to: number
    })

interface PartitionRow {
  readonly group_id: number
  readonly applied_index: string
  readonly log_start: number
  readonly next_offset: number
}

interface ConsumerRow extends Pick<ConsumerRecord, 'ack' | 'paused' | 'cursor'> {
  readonly id: number
  readonly group_name: string | null
  readonly leases: ConsumerRecord['terms']
  readonly grants: readonly (OpenMessages & { readonly released?: true })[]
}
