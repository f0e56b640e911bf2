import {
  type CancelledFor,
  scheduledBytes,
  type ScheduledDetails,
  type ScheduledKey,
  scheduledName,
  type ScheduleUsage,
} from '@sluice/domain'
import type { IndexedMessage } from '@sluice/partition'
import { type RawBuilder, sql } from 'kysely'
import { int8Array, textArray } from '../connection/binary-array.js'
import type { Database } from '../connection/database.js'
import { checkCurrent, type IndexEntry } from './index-entries.js'
import type { IndexOutline } from './index-outline.js'
import type { IndexOutlines } from './index-outlines.js'
import { checkIndex, isAt, type ScheduleIndexState, StaleIndexError } from './index-state.js'
import { hasKeyIn, hasNameIn } from './schedule-indexes.js'

/** A page of messages ends after this many bytes, but has at least one message. */
export const PAGE_BYTES = 1024 * 1024

/** A message that some groups have cancelled, without its payload. */
export interface PartlyCancelled extends Pick<IndexedMessage, 'dueAt' | 'sequence' | 'name'> {
  readonly cancelledFor: CancelledFor
}

/** `details` cannot be parsed in PostgreSQL, which rejects the character U+0000. No header has an object as its value. */
const CANCELLED_FOR = '"cancelledFor":{'

interface Row {
  readonly due_at: number | null
  readonly sequence: number
  readonly name: string | null
  readonly key: Buffer | null
  readonly value: Buffer
  readonly details: string
  readonly is_intact: boolean | null
}

/**
 * Reads the index of a schedule log. Every method throws `StaleIndexError` unless the index is in the given state, so
 * its result reflects exactly the log's entries before `indexedTo`. A result that differs from the index's outline is damage.
 */
export class ScheduledMessages {
  readonly #db: Database
  readonly #outlines: IndexOutlines

  constructor(db: Database, outlines: IndexOutlines) {
    this.#db = db
    this.#outlines = outlines
  }

  /** Returns a page of the messages that are not in a round yet, from the key `from` up to the due time `until`. */
  waiting(
    state: ScheduleIndexState,
    {
      from,
      until,
      countMax,
    }: { readonly from: ScheduledKey; readonly until: number; readonly countMax: number },
  ): Promise<readonly IndexedMessage[]> {
    const publishing = publishingOf(state)
    const condition = sql`index_id = ${state.id} AND (due_at, sequence) >= (${from[0]}, ${from[1]})
      AND due_at <= ${until} AND sequence <> ALL(${int8Array([...publishing])}::bigint[])`
    return this.#outlines.use(state, async ({ byDueTime }) => {
      const found = await this.#read(state, page(condition, BY_DUE_TIME, countMax), BY_DUE_TIME)
      const entries = await byDueTime.entries(
        from,
        [until, Infinity],
        countToCheck(found, countMax),
        ({ sequence }) => !publishing.has(sequence),
      )
      return checked(found, entries)
    })
  }

  /** Returns a page of the recurring schedules whose ids sort after `after`, optionally of one access key. */
  recurring(
    state: ScheduleIndexState,
    {
      after,
      countMax,
      keyId,
    }: { readonly after: string; readonly countMax: number; readonly keyId?: string | undefined },
  ): Promise<readonly IndexedMessage[]> {
    const hasKey = keyId === undefined ? sql`true` : sql`access_key_id = ${keyId}`
    const afterName = scheduledName('recurring', after)
    return this.#outlines.use(state, async ({ byName, byAccessKey, textOrder }) => {
      const order = textOrder(sql`name`)
      const condition = sql`index_id = ${state.id} AND ${order} > ${textOrder(afterName)} AND ${hasKey}`
      const found = await this.#read(state, page(condition, order, countMax), order)
      const count = countToCheck(found, countMax)
      const isAfter = ({ name }: IndexEntry): boolean => name !== afterName
      const entries = await (keyId === undefined
        ? byName.entries([afterName], [NAMES_END], count, isAfter)
        : byAccessKey.entries([keyId, afterName], [keyId, NAMES_END], count, isAfter))
      return checked(found, entries)
    })
  }

  /** Searches `countMax` messages from the key `from` on. `next` is absent at the end of the index. */
  partlyCancelled(
    state: ScheduleIndexState,
    { from, countMax }: { readonly from: ScheduledKey; readonly countMax: number },
  ): Promise<{ readonly found: readonly PartlyCancelled[]; readonly next: ScheduledKey | undefined }> {
    return this.#db.transaction().execute(async (transaction) => {
      // With outdated statistics, PostgreSQL would sort all later rows.
      await sql`SET LOCAL enable_sort = off; SET LOCAL jit = off`.execute(transaction)
      const { rows } = await sql<
        Pick<IndexEntry, 'dueAt' | 'sequence' | 'name'> & { times: string; isLast: boolean }
      >`
        SELECT due_at::float8 AS "dueAt", sequence::float8, name, place = ${countMax} AS "isLast",
          split_part(split_part(details, ${CANCELLED_FOR}, 2), '}', 1) AS times
        FROM (
          SELECT due_at, sequence, name, details, row_number() OVER (ORDER BY ${BY_DUE_TIME} ROWS CURRENT ROW) AS place
          FROM scheduled_messages WHERE index_id = ${state.id} AND (due_at, sequence) >= (${from[0]}, ${from[1]})
          ORDER BY ${BY_DUE_TIME} LIMIT ${countMax}
        ) AS searched
        WHERE place = ${countMax} OR strpos(details, ${CANCELLED_FOR}) > 0`.execute(transaction)
      await checkCurrent(transaction, state)
      const last = rows.find(({ isLast }) => isLast)
      return {
        found: rows
          .filter(({ times }) => times !== '')
          .map(({ dueAt, sequence, name, times }) => ({
            dueAt,
            sequence,
            name: name ?? undefined,
            cancelledFor: cancelledForOf(times),
          })),
        next: last && [last.dueAt, last.sequence + 1],
      }
    })
  }

  /** Returns the totals of each access key's recurring schedules. */
  usageByKey(state: ScheduleIndexState): Promise<readonly ScheduleUsage[]> {
    return this.#outlines.use(state, async ({ byAccessKey }) => {
      const { rows } = await sql<ScheduleUsage>`
      SELECT topic, access_key_id AS "keyId", count(name) AS count, coalesce(sum(hourly_ticks), 0) AS "hourlyTicks"
      FROM schedule_indexes LEFT JOIN scheduled_messages
        ON index_id = ${state.id} AND access_key_id IS NOT NULL AND name IS NOT NULL
      WHERE ${isAt(state)}
      GROUP BY topic, access_key_id`.execute(this.#db)
      if (rows.length === 0) throw new StaleIndexError(state)
      checkIndex(rows.reduce((sum, { count }) => sum + count, 0) === byAccessKey.total.count)
      return rows.filter(({ count }) => count > 0)
    })
  }

  /**
   * Maps names to their messages, or to `undefined` if they have none. If the messages exceed one page, the last names are
   * left out.
   */
  named(
    state: ScheduleIndexState,
    names: readonly string[],
  ): Promise<ReadonlyMap<string, IndexedMessage | undefined>> {
    const order = sql`array_position(${textArray(names)}::text[], name)`
    return this.#outlines.use(state, async (outline) => {
      const found = await this.#read(state, page(hasNameIn(state.id, names), order, names.length), order)
      const publishing = publishingOf(state)
      checkIndex(found.every(({ sequence }) => outline.has(sequence) && !publishing.has(sequence)))
      const messages = byNames(names, found)
      await outline.byName.checkAbsent([...messages].flatMap(([name, message]) => (message ? [] : [[name]])))
      return messages
    })
  }

  /** Omits missing messages, and sorts by key. */
  withKeys(state: ScheduleIndexState, keys: readonly ScheduledKey[]): Promise<readonly IndexedMessage[]> {
    const query = sql`SELECT * FROM scheduled_messages WHERE ${hasKeyIn(state.id, keys)}`
    return this.#outlines.use(state, async (outline) => {
      const found = await this.#read(state, query, BY_DUE_TIME)
      await checkKeys(outline, keys, found)
      return found
    })
  }

  /** Like `withKeys`, but for only as many of the first keys as fit into one page. The result has an element for each. */
  atKeys(
    state: ScheduleIndexState,
    keys: readonly ScheduledKey[],
  ): Promise<readonly (IndexedMessage | undefined)[]> {
    const order = sql`array_position(${int8Array(keys.map(([, sequence]) => sequence))}::bigint[], sequence)`
    return this.#outlines.use(state, async (outline) => {
      const found = await this.#read(state, page(hasKeyIn(state.id, keys), order, keys.length), order)
      const messages = byKeys(keys, found)
      await checkKeys(outline, keys, found, messages.length)
      return messages
    })
  }

  async #read(
    state: ScheduleIndexState,
    query: RawBuilder<unknown>,
    order: RawBuilder<unknown>,
  ): Promise<readonly IndexedMessage[]> {
    // A message that cannot be found by its name may have been missed by a cancellation.
    const { rows } = await sql<Row>`
      SELECT due_at, sequence, name, key, value, details,
        index_id = id AND (checksum = scheduled_checksum(due_at, sequence, key, value, details)) IS NOT false
          AND (name IS NULL OR sequence = (
            SELECT sequence FROM scheduled_messages WHERE index_id = ${state.id} AND name = message.name
          )) AS is_intact
      FROM schedule_indexes LEFT JOIN (${query}) AS message ON true
      WHERE ${isAt(state)}
      ORDER BY ${order}`.execute(this.#db)
    if (rows.length === 0) throw new StaleIndexError(state)
    checkIndex(rows.every((row) => row.due_at === null || row.is_intact === true))
    return rows.flatMap(({ due_at: dueAt, sequence, name, key, value, details }) =>
      dueAt === null
        ? []
        : {
            dueAt,
            sequence,
            name: name ?? undefined,
            key,
            value,
            details: JSON.parse(details) as ScheduledDetails,
          },
    )
  }
}

const BY_DUE_TIME = sql`due_at, sequence`
/** Sorts after every name. */
const NAMES_END = '~'

/** It tolerates a damaged row, whose checksum fails when its message is read. */
function cancelledForOf(times: string): CancelledFor {
  return Object.fromEntries(Array.from(times.matchAll(/"(\d+)":(\d+)/g), ([, id, at]) => [id!, Number(at)]))
}

function publishingOf({ round }: ScheduleIndexState): ReadonlySet<number> {
  return new Set(round?.keys.map(([, sequence]) => sequence))
}

/** A page that is not full also claims that no message follows. */
function countToCheck(found: readonly IndexedMessage[], countMax: number): number {
  return found.length === countMax || isFull(found) ? found.length : found.length + 1
}

function checked(
  found: readonly IndexedMessage[],
  entries: readonly IndexEntry[],
): readonly IndexedMessage[] {
  const isSame = ({ dueAt, sequence, name }: IndexEntry, i: number): boolean =>
    dueAt === found[i]!.dueAt && sequence === found[i]!.sequence && (name ?? undefined) === found[i]!.name
  checkIndex(entries.length === found.length && entries.every(isSame))
  return found
}

/** Checks that every message was asked for, and that none is missing for the first `coveredCount` keys. */
async function checkKeys(
  outline: IndexOutline,
  keys: readonly ScheduledKey[],
  found: readonly IndexedMessage[],
  coveredCount = keys.length,
): Promise<void> {
  const expected = new Set(keys.map(([, sequence]) => sequence).filter((one) => outline.has(one)))
  checkIndex(found.every(({ sequence }) => expected.delete(sequence)))
  // A job id can have the sequence of a message with another due time.
  await outline.byDueTime.checkAbsent(keys.slice(0, coveredCount).filter(([, one]) => expected.has(one)))
}

function isFull(found: readonly IndexedMessage[]): boolean {
  return found.reduce((sum, message) => sum + scheduledBytes(message), 0) >= PAGE_BYTES
}

function page(
  condition: RawBuilder<unknown>,
  order: RawBuilder<unknown>,
  countMax: number,
): RawBuilder<unknown> {
  return sql`
    SELECT * FROM (
      SELECT *, sum(octet_length(value) + coalesce(octet_length(key), 0) + octet_length(convert_to(details, 'UTF8')))
        OVER (ORDER BY ${order} ROWS BETWEEN UNBOUNDED PRECEDING AND 1 PRECEDING) AS bytes_before
      FROM (SELECT * FROM scheduled_messages WHERE ${condition} ORDER BY ${order} LIMIT ${countMax}) AS candidate
    ) AS sized
    WHERE coalesce(bytes_before, 0) < ${PAGE_BYTES}`
}

/** Omits the names after a full page of messages. */
export function byNames(
  names: readonly string[],
  found: readonly IndexedMessage[],
): ReadonlyMap<string, IndexedMessage | undefined> {
  const covered = isFull(found) ? names.slice(0, names.indexOf(found.at(-1)!.name!) + 1) : names
  const byName = new Map(found.map((message) => [message.name, message]))
  return new Map(covered.map((name) => [name, byName.get(name)]))
}

/** Like `byNames`, for messages in the order in which their sequences first occur in `keys`. */
export function byKeys(
  keys: readonly ScheduledKey[],
  found: readonly IndexedMessage[],
): readonly (IndexedMessage | undefined)[] {
  const bySequence = new Map(found.map((message) => [message.sequence, message]))
  const end = isFull(found) ? keys.findIndex(([, one]) => one === found.at(-1)!.sequence) + 1 : keys.length
  return keys.slice(0, end).map(([dueAt, sequence]) => {
    const message = bySequence.get(sequence)
    return message?.dueAt === dueAt ? message : undefined
  })
}
