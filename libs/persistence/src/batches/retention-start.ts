import { sql } from 'kysely'
import { JOINED_SPAN_MS } from '@sluice/domain'
import type { ArrivalBounds } from '@sluice/partition'
import { batchAt } from './batch-at.js'
import { readArrivals } from './batch-arrivals.js'
import { partsOf } from './batch-slices.js'
import { joinedPartsFrom } from './joined-batches.js'
import type { Database } from '../connection/database.js'

/** An absent field means no limit. */
export interface RetentionLimits {
  /** Batches that arrived before this time are deleted. In milliseconds since the epoch. */
  readonly oldestTimestamp?: number
  /** The current time. Batches with a later arrival time were stamped by a server whose clock was ahead. */
  readonly now?: number
  /**
   * Messages before `olderBefore` have expired, and those from `youngerFrom` on have not. Both offsets come from the
   * broker's monotonic clock, and take precedence over stored timestamps.
   */
  readonly arrivals?: ArrivalBounds
  /** At least this many bytes of the newest record batches are kept. */
  readonly bytes?: number
  /** At least this many of the newest messages are kept. */
  readonly messages?: number
}

interface State {
  readonly next_offset: number
  readonly log_start: number
  readonly end_bytes: number
  readonly compacted: boolean
}

/**
 * Returns the highest log start offset that the limits allow: the base offset of a batch as it was published, or the
 * end offset. Reads only a few rows, unless the partition is compacted.
 */
export async function retentionStart(
  db: Database,
  groupId: number,
  limits: RetentionLimits,
): Promise<number> {
  const state = await db
    .selectFrom('partition_state')
    .select(['next_offset', 'log_start', 'end_bytes', 'compacted'])
    .where('group_id', '=', groupId)
    .executeTakeFirst()
  if (state === undefined) return 0
  const { bytes, messages } = limits
  const byCount = messages === undefined ? 0 : await startByCount(db, { groupId, state, messages })
  const bySize = bytes === undefined ? 0 : await startBySize(db, { groupId, state, bytes })
  const byAge = await startByAge(db, { groupId, state, limits })
  const isAtLimit = Math.max(byCount, bySize) > state.log_start
  // Both limits also count messages that compaction has removed, so they would delete too much.
  const byContent = state.compacted && isAtLimit ? await startByContent(db, groupId, limits) : undefined
  return Math.max(state.log_start, byAge, byContent ?? Math.max(byCount, bySize))
}

/** Scans a compacted partition backwards, to the first batch that reaches the limit on bytes or messages. */
async function startByContent(
  db: Database,
  groupId: number,
  { bytes, messages }: RetentionLimits,
): Promise<number> {
  // An absent limit keeps everything.
  let bytesLeft = bytes ?? Number.MAX_SAFE_INTEGER
  let messagesLeft = messages ?? Number.MAX_SAFE_INTEGER
  for (const part of (await partsOf(db, groupId)).toReversed()) {
    const { rows } = await sql<{ bytes: number; messages: number; start: number | null }>`
      SELECT coalesce(max(bytes_so_far), 0) AS bytes, coalesce(max(messages_so_far), 0) AS messages,
        max(base_offset) FILTER (WHERE bytes_so_far >= ${bytesLeft} OR messages_so_far >= ${messagesLeft}) AS start
      FROM (
        SELECT base_offset,
          (sum(octet_length(bytes)) OVER newer)::bigint AS bytes_so_far,
          (sum(coalesce(cardinality(offset_deltas), last_offset - base_offset + 1)) OVER newer)::bigint
            AS messages_so_far
        FROM record_batches AS batch
        WHERE group_id = ${groupId} AND ${part}
        WINDOW newer AS (ORDER BY base_offset DESC)
      ) AS counted`.execute(db)
    const found = rows[0]!
    if (found.start !== null) return found.start
    bytesLeft -= found.bytes
    messagesLeft -= found.messages
  }
  return 0
}

/**
 * Scans from the oldest batch to the first that must be kept. The earlier ones are then deleted, so each is scanned
 * about once. A batch dated after `now` has an unknown age, and is deleted once an expired batch follows it.
 */
async function startByAge(
  db: Database,
  by: { readonly groupId: number; readonly state: State; readonly limits: RetentionLimits },
): Promise<number> {
  const { groupId, state, limits } = by
  const { oldestTimestamp, now = Number.POSITIVE_INFINITY } = limits
  if (oldestTimestamp === undefined) return 0
  const { olderBefore, youngerFrom } = limits.arrivals ?? ANY_AGE
  const end = Math.min(state.next_offset, youngerFrom)
  let start = Math.min(Math.max(state.log_start, olderBefore), end)
  let pageSize = PAGE_BATCHES_MIN
  for (let next = start; next < end; pageSize = Math.min(pageSize * 8, PAGE_BATCHES_MAX)) {
    const page = await readArrivals(db, groupId, { from: next, to: end, count: pageSize })
    for (const batch of page) {
      const leftMs = batch.arrivedAt - oldestTimestamp
      const mayBePartlyExpired = batch.isJoined && leftMs >= 0 && leftMs < JOINED_SPAN_MS
      const parts = mayBePartlyExpired ? await joinedPartsFrom(db, groupId, next) : []
      for (const { arrivedAt, lastOffset } of parts.length > 0 ? parts : [batch]) {
        if (arrivedAt >= oldestTimestamp && arrivedAt <= now) return start
        next = lastOffset + 1
        if (arrivedAt < oldestTimestamp) start = Math.min(next, end)
      }
    }
    if (page.length === 0) break
  }
  return start
}

const ANY_AGE: ArrivalBounds = { olderBefore: 0, youngerFrom: Number.POSITIVE_INFINITY }
/** The first page is small, because there is usually nothing to delete. */
const PAGE_BATCHES_MIN = 4
const PAGE_BATCHES_MAX = 4096

async function startByCount(
  db: Database,
  by: { readonly groupId: number; readonly state: State; readonly messages: number },
): Promise<number> {
  const { groupId, state, messages } = by
  const first = state.next_offset - messages
  if (first <= state.log_start) return 0
  const baseOffset = (await batchAt(db, groupId, first))?.base_offset ?? 0
  if (baseOffset === first) return first
  return (await joinedPartsFrom(db, groupId, first))[0]?.baseOffset ?? baseOffset
}

/** A binary search: the cumulative byte count grows with the offset. */
async function startBySize(
  db: Database,
  by: { readonly groupId: number; readonly state: State; readonly bytes: number },
): Promise<number> {
  const { groupId, state, bytes } = by
  const dropUpTo = state.end_bytes - bytes
  let low = state.log_start
  let high = state.next_offset
  while (low < high) {
    const batch = await batchAt(db, groupId, low + Math.floor((high - low) / 2))
    if (batch === undefined) return 0
    if (batch.end_bytes <= dropUpTo) low = batch.last_offset + 1
    else high = batch.base_offset
  }
  const parts = dropUpTo > 0 ? await joinedPartsFrom(db, groupId, low) : []
  return parts.find(({ endBytes }) => endBytes > dropUpTo)?.baseOffset ?? low
}
