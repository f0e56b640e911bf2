import { Task } from '@sluice/foundation'
import {
  decodeOutcomes,
  encodeOutcomes,
  type FinalState,
  FINAL_STATES,
  isInWindow,
  type LoggedOutcome,
  type OutcomeSummary,
  type OutcomeWindow,
  PAGE_OFFSETS,
  pageStartOf,
} from '@sluice/partition'
import { sql } from 'kysely'
import { textArray } from '../connection/binary-array.js'
import type { Database } from '../connection/database.js'
import { matchesParent, matchesSubtotals } from '../proofs/proof-tree.js'
import { checkRows, isUnprovable, reportIncomplete, reseal } from '../proofs/row-proofs.js'
import { chunksWhere, deleteChunks, replaceOutcomes } from './outcome-chunks.js'
import { RANGE_CHECK } from './outcome-proofs.js'

/** The end of a range that includes every later offset. Unlike infinity, it can be sent as JSON. */
export const OFFSETS_END = Number.MAX_SAFE_INTEGER
/** Per read. It exceeds the number of rows that one page can have. */
const READ_ROWS_MAX = 500
/** The status of a few jobs does not wait for the scheduler. */
const UNSLICED_ROWS_MAX = 12

/**
 * Selects a row's lines with only their offsets, final state and sequence numbers. A large result has a row of its own, so
 * its text is not even read. `json` cannot parse every escape, so those of the rare line with a `lastError` are replaced.
 */
const BRIEF_LINES = sql`CASE WHEN first_offset = last_offset
  THEN E'\\n[' || first_offset || ',0,0,"' || state || '",0,"","","",' || last_sequence || ']'
  ELSE (
    SELECT string_agg(E'\\n' || split_part(line, ',', 1) || ',0,0,"' || state || '",0,"","","",' ||
      CASE WHEN right(line, 2) = '"]' THEN replace(line, '\\u', '\\n')::json ->> 8
        ELSE reverse(split_part(reverse(right(line, 50)), ',', 2)) END || ']', '')
    FROM unnest(string_to_array(substr(outcomes, 2), E'\\n')) AS line
  ) END`

/** A consumer's offsets [from, to) in one partition. */
export interface OutcomeRange {
  readonly groupId: number
  readonly consumerId: number
  readonly from: number
  readonly to: number
}

interface OutcomeQuery extends OutcomeRange {
  readonly states: readonly FinalState[]
  /** A read can exceed it by the size of a few outcomes. */
  readonly bytesMax: number
  /** Returns only each outcome's offset, final state and sequence number. Only the number of rows limits such a read. */
  readonly isBrief?: boolean
  /** Replaces the window in the consumer's cursor, which is then not read. */
  readonly window?: OutcomeWindow
}

type LogPosition = Pick<OutcomeSummary, 'keptFrom' | 'next' | 'removedTo'>

/** The first part of a range, as one transaction saw it. */
export interface StoredOutcomes {
  /** The partition's applied index: 0 if it is not stored, and see `isRestoring`. */
  readonly appliedIndex: number
  /** `undefined` if the consumer has no `OutcomeLog`. */
  readonly position: LogPosition | undefined
  /** All outcomes before the offset `to`, in offset order. */
  readonly outcomes: readonly LoggedOutcome[]
  /** It is after the start of the range. */
  readonly to: number
}

/** What a restore does with a partition's stored outcomes. */
export interface RestoredOutcomes {
  /** By consumer id: the outcomes to keep. All others are deleted. */
  readonly kept: ReadonlyMap<number, OutcomeWindow>
  /** The number of staged ranges, which then replace the kept outcomes in them. */
  readonly stagedCount: number
}

interface Row {
  readonly applied_index: number | null
  readonly position: LogPosition | null
  readonly first_offset: number | null
  readonly outcomes: string | null
  readonly is_complete: boolean | null
  readonly has_proofs: boolean | null
}

/** Reads the outcomes that flushes have stored, and stages copied ones for a restore. */
export class OutcomeStore {
  readonly #db: Database
  readonly #readers: Database

  /** @param readers a separate pool, so that reads never delay flushes */
  constructor(db: Database, readers: Database) {
    this.#db = db
    this.#readers = readers
  }

  /** @throws damage if the part differs from its proofs */
  async read(query: OutcomeQuery): Promise<StoredOutcomes> {
    const { groupId, consumerId, from, to, states, isBrief = false } = query
    const bytesMax = isBrief ? Number.MAX_SAFE_INTEGER : query.bytesMax
    const cursors =
      query.window === undefined
        ? sql`consumer_cursors AS cursors ON cursors.group_id = state.group_id AND consumer_id = ${consumerId}`
        : sql`(SELECT NULL::jsonb AS outcome_log) AS cursors ON true`
    // Rows beyond the limits come without their text. The first of them ends the part that is complete.
    const { rows } = await sql<Row>`
      WITH part AS (
        SELECT first_offset, CASE WHEN first_offset <= ${from}
          OR (row_number() OVER earlier < ${READ_ROWS_MAX} AND sum(octet_length(outcomes)) OVER earlier <= ${bytesMax})
          THEN ${isBrief ? BRIEF_LINES : sql`outcomes`} END AS outcomes
        FROM unnest(${textArray(states)}::text[]) AS wanted, LATERAL (
          SELECT first_offset, last_offset, last_sequence, state, outcomes FROM outcome_chunks
          WHERE group_id = ${groupId} AND consumer_id = ${consumerId} AND state = wanted
            AND first_offset >= ${pageStartOf(from)} AND first_offset < ${Math.min(to, OFFSETS_END)} AND last_offset >= ${from}
          ORDER BY first_offset LIMIT ${READ_ROWS_MAX}
        ) AS chunk
        WINDOW earlier AS (ORDER BY first_offset ROWS UNBOUNDED PRECEDING)
        ORDER BY first_offset LIMIT ${READ_ROWS_MAX}
      ), range AS (
        SELECT ${groupId}::integer AS group_id, ${consumerId}::bigint AS consumer_id, state, ${from}::bigint AS low, high
        FROM unnest(${textArray(states)}::text[]) AS state,
          (SELECT least(min(first_offset), ${Math.min(to, OFFSETS_END)}) AS high FROM part WHERE outcomes IS NULL) AS ending
      )
      SELECT applied_index, outcome_log - 'segments' - 'skipped' - 'forgottenTo' - 'keptTo' - 'revoked' AS position,
        NULL::bigint AS first_offset, NULL AS outcomes, (
          SELECT bool_and(is_complete) AND sum(chunk_count) = (SELECT count(*) FROM part WHERE first_offset < high)
          FROM range, LATERAL (${RANGE_CHECK}) AS checked GROUP BY high
        ) AND NOT ${isUnprovable('outcome_chunks', groupId)} AS is_complete, (
          SELECT bool_and(${matchesSubtotals(groupId, sql`outcome_bucket(consumer_id, state, low)`, sql`outcome_bucket(consumer_id, state, high - 1)`)})
          FROM range WHERE low < high
        ) AND ${matchesParent(groupId)} AS has_proofs
      FROM partition_state AS state
      LEFT JOIN ${cursors}
      WHERE state.group_id = ${groupId}
      UNION ALL SELECT NULL, NULL, first_offset, outcomes, NULL, NULL FROM part`.execute(this.#readers)
    const head = rows.find((row) => row.applied_index !== null)
    if (head?.is_complete === false) await reportIncomplete(this.#readers, 'outcome_chunks', [groupId])
    if (head?.has_proofs === false) await reportIncomplete(this.#readers, 'partition_state', [groupId])
    // A lost cursor must not pass for a consumer without outcomes.
    if (query.window === undefined && head?.position === null && rows.length > 1)
      await checkRows(this.#readers, 'consumer_cursors', { scopes: [groupId] })
    const position = head?.position ?? undefined
    const { window = position } = query
    const end = Math.min(to, ...rows.map((row) => (row.outcomes === null ? (row.first_offset ?? to) : to)))
    const outcomes = (await decodeRows(groupId, rows))
      .filter(
        (one) => from <= one.offset && one.offset < end && window !== undefined && isInWindow(one, window),
      )
      .sort((a, b) => a.offset - b.offset)
    return { appliedIndex: head?.applied_index ?? 0, position, outcomes, to: end }
  }

  /** @param number counts a partition's staged ranges from 0 */
  async stage(number: number, range: OutcomeRange, outcomes: readonly LoggedOutcome[]): Promise<void> {
    const { groupId, consumerId, from, to } = range
    await sql`
      INSERT INTO copied_outcomes (group_id, number, consumer_id, first_offset, end_offset, outcomes)
      VALUES (${groupId}, ${number}, ${consumerId}, ${from}, ${Math.min(to, OFFSETS_END)}, ${encodeOutcomes(outcomes)})`.execute(
      this.#db,
    )
  }

  /** Deletes the staged ranges of one partition, or of all. */
  async unstage(groupId?: number): Promise<void> {
    await this.#db.transaction().execute(async (transaction) => {
      await sql`DELETE FROM copied_outcomes WHERE ${groupId === undefined ? sql`true` : sql`group_id = ${groupId}`}`.execute(
        transaction,
      )
      await reseal(transaction, ['copied_outcomes'], groupId === undefined ? undefined : [groupId])
    })
  }
}

async function decodeRows(groupId: number, rows: readonly Row[]): Promise<readonly LoggedOutcome[]> {
  const task = new Task('reading of job outcomes', { owner: groupId })
  const outcomes: LoggedOutcome[] = []
  for (const [place, text] of rows.flatMap((row) => row.outcomes ?? []).entries()) {
    if (place >= UNSLICED_ROWS_MAX && task.isDue(PAGE_OFFSETS)) await task.yield()
    outcomes.push(...decodeOutcomes(text))
  }
  return outcomes
}

/** The first step of a restore of outcomes. */
export async function keepOutcomes(
  db: Database,
  groupId: number,
  kept: RestoredOutcomes['kept'],
): Promise<void> {
  const all = sql`group_id = ${groupId}`
  await deleteChunks(db, chunksWhere(sql`${all} AND consumer_id <> ALL(${[...kept.keys()]}::bigint[])`))
  if (kept.size === 0) await reseal(db, ['outcome_chunks'], [groupId])
  for (const [consumerId, { keptFrom, next }] of kept)
    for (const state of FINAL_STATES)
      await deleteChunks(
        db,
        chunksWhere(
          sql`${all} AND consumer_id = ${consumerId} AND state = ${state} AND (last_sequence < ${keptFrom[state]} OR last_sequence >= ${next})`,
        ),
      )
}

export async function restoreStaged(db: Database, groupId: number, number: number): Promise<void> {
  await checkRows(db, 'copied_outcomes', { scopes: [groupId], buckets: [number] })
  const { rows } = await sql<Omit<OutcomeRange, 'groupId'> & { outcomes: string }>`
    DELETE FROM copied_outcomes WHERE group_id = ${groupId} AND number = ${number}
    RETURNING consumer_id AS "consumerId", first_offset AS "from", end_offset AS "to", outcomes`.execute(db)
  const [staged] = rows
  if (staged === undefined) throw missingStaged(groupId)
  await replaceOutcomes(db, { ...staged, groupId }, decodeOutcomes(staged.outcomes))
}

export function missingStaged(groupId: number): Error {
  return new Error(`cannot restore Raft group ${groupId}: some of its copied outcomes are missing`)
}
