import type { PublishRound, ScheduledKey } from '@sluice/domain'
import { secureRandomBelow } from '@sluice/foundation'
import type { IndexedMessage, ScheduleChanges } from '@sluice/partition'
import { type RawBuilder, sql } from 'kysely'
import { byteaArray, int8Array, textArray } from '../connection/binary-array.js'
import type { Database } from '../connection/database.js'
import { checkRows, reportIncomplete, reseal } from '../proofs/row-proofs.js'
import { ENTRY_COLUMNS, type IndexEntry, type WrittenEntries } from './index-entries.js'
import type { IndexOutlines } from './index-outlines.js'
import { isAt, type ScheduleIndexState, StaleIndexError } from './index-state.js'

const DELETED_AT_ONCE = 10_000

export class ScheduleIndexes {
  readonly #db: Database
  readonly #outlines: IndexOutlines

  constructor(db: Database, outlines: IndexOutlines) {
    this.#db = db
    this.#outlines = outlines
  }

  async load(groupId: number): Promise<ScheduleIndexState | undefined> {
    const row = await this.#db
      .selectFrom('schedule_indexes')
      .selectAll()
      .where('group_id', '=', groupId)
      .executeTakeFirst()
    await checkRows(this.#db, 'schedule_indexes', row ? { scopes: [row.id], where: sql`id = ${row.id}` } : {})
    if (row === undefined) return undefined
    if (row.group_id !== groupId) await reportIncomplete(this.#db, 'schedule_indexes', [row.id])
    const round = row.round === null ? undefined : (JSON.parse(row.round) as PublishRound)
    return {
      id: row.id,
      indexedTo: row.indexed_to,
      leaderEpoch: row.leader_epoch,
      messageCount: row.message_count,
      round,
    }
  }

  /** Replaces a schedule log's index, if it has one, with an empty index that starts at `offset`. */
  async create(groupId: number, topic: string, offset: number): Promise<ScheduleIndexState> {
    // The id is random, because a restored backup does not restore sequences.
    const id = secureRandomBelow(2 ** 31)
    await this.abandon(groupId)
    await this.#db
      .insertInto('schedule_indexes')
      .values({ id, group_id: groupId, topic, indexed_to: offset })
      .execute()
    return { id, indexedTo: offset, leaderEpoch: 0, messageCount: 0, round: undefined }
  }

  /** Applies the next entries of the log to its index, and returns the new state. @throws StaleIndexError */
  apply(
    state: ScheduleIndexState,
    changes: ScheduleChanges,
    { indexedTo, leaderEpoch }: Pick<ScheduleIndexState, 'indexedTo' | 'leaderEpoch'>,
  ): Promise<ScheduleIndexState> {
    const { id } = state
    const { round } = changes
    return this.#outlines.use(state, async (outline) => {
      const { next, written } = await this.#db.transaction().execute(async (transaction) => {
        const written = await writeChanges(transaction, id, changes)
        const messageCount = state.messageCount + written.added.length - written.removed.length
        // The commit does not wait for the disk, because whatever a crash loses is indexed again.
        const { numAffectedRows } = await sql`
          UPDATE schedule_indexes SET indexed_to = ${indexedTo}, leader_epoch = ${leaderEpoch}, message_count = ${messageCount},
            round = ${round === state.round ? sql`round` : JSON.stringify(round)}
          WHERE ${isAt(state)}
          RETURNING set_config('synchronous_commit', 'off', true)`.execute(transaction)
        if (numAffectedRows !== 1n) throw new StaleIndexError(state)
        outline.checkWritten(changes, written)
        return { next: { id, indexedTo, leaderEpoch, messageCount, round }, written }
      })
      outline.advance(next, written)
      return next
    })
  }

  async groupIds(): Promise<readonly number[]> {
    const rows = await this.#db.selectFrom('schedule_indexes').select('group_id').execute()
    return rows.flatMap(({ group_id }) => group_id ?? [])
  }

  /** Marks a schedule log's index as obsolete. `deleteObsolete` deletes it later. */
  async abandon(groupId: number): Promise<void> {
    await this.#db
      .updateTable('schedule_indexes')
      .set({ group_id: null })
      .where('group_id', '=', groupId)
      .execute()
  }

  async deleteObsolete(signal: AbortSignal): Promise<void> {
    const outlined = this.#outlines.ids()
    const all = await this.#db.selectFrom('schedule_indexes').select(['id', 'group_id']).execute()
    const inUse = new Set(all.filter((row) => row.group_id !== null).map(({ id }) => id))
    this.#outlines.forget(outlined.filter((id) => !inUse.has(id)))
    for (const { id } of all.filter((row) => row.group_id === null)) {
      for (let count = DELETED_AT_ONCE; count === DELETED_AT_ONCE;) {
        if (signal.aborted) return
        const { numAffectedRows } = await sql`
          DELETE FROM scheduled_messages WHERE ctid = ANY(ARRAY(
            SELECT ctid FROM scheduled_messages WHERE index_id = ${id} ORDER BY due_at, sequence LIMIT ${DELETED_AT_ONCE}
          ))`.execute(this.#db)
        count = Number(numAffectedRows)
      }
      await this.#db.transaction().execute(async (transaction) => {
        await transaction.deleteFrom('schedule_indexes').where('id', '=', id).execute()
        await reseal(transaction, ['scheduled_messages'], [id])
      })
    }
  }
}

/**
 * Returns the condition on `scheduled_messages` that a row has one of these keys. The subquery forces one index lookup
 * per key. With a join, outdated statistics could make PostgreSQL scan millions of rows.
 */
export function hasKeyIn(id: number, keys: readonly ScheduledKey[]): RawBuilder<boolean> {
  return sql`ctid = ANY(ARRAY(
    SELECT (SELECT ctid FROM scheduled_messages WHERE index_id = ${id} AND due_at = wanted.due AND sequence = wanted.seq)
    FROM unnest(
      ${int8Array(keys.map(([dueAt]) => dueAt))}::bigint[], ${int8Array(keys.map(([, sequence]) => sequence))}::bigint[]
    ) AS wanted (due, seq)))`
}

/** Like `hasKeyIn`, for names. */
export function hasNameIn(id: number, names: readonly string[]): RawBuilder<boolean> {
  return sql`ctid = ANY(ARRAY(
    SELECT (SELECT ctid FROM scheduled_messages WHERE index_id = ${id} AND name = wanted.given COLLATE "C")
    FROM unnest(${textArray(names)}::text[]) AS wanted (given)))`
}

async function writeChanges(
  transaction: Database,
  id: number,
  { publishing, removedNames, published, added }: ScheduleChanges,
): Promise<WrittenEntries> {
  const run = async <Row = IndexEntry>(count: number, statement: () => RawBuilder<unknown>): Promise<Row[]> =>
    count === 0 ? [] : ((await statement().execute(transaction)).rows as Row[])
  const remove = (condition: RawBuilder<boolean>) =>
    sql`DELETE FROM scheduled_messages AS r WHERE ${condition} RETURNING ${ENTRY_COLUMNS}`
  // The outer query still sees the rows as they were before the update.
  const unnamed = await run<WrittenEntries['unnamed'][number]>(
    publishing.length,
    () => sql`
      WITH changed AS (
        UPDATE scheduled_messages AS r SET name = NULL WHERE ${hasKeyIn(id, publishing)} AND name IS NOT NULL
        RETURNING due_at AS due, sequence AS seq, row_hash(r) AS "newHash"
      )
      SELECT entry.*, "newHash" FROM changed, LATERAL (
        SELECT ${ENTRY_COLUMNS} FROM scheduled_messages AS r
        WHERE index_id = ${id} AND due_at = due AND sequence = seq OFFSET 0
      ) AS entry`,
  )
  const removed = [
    ...(await run(removedNames.size, () => remove(hasNameIn(id, [...removedNames])))),
    ...(await run(published.length, () => remove(hasKeyIn(id, published)))),
  ]
  return { unnamed, removed, added: await run(added.size, () => insertion(id, [...added.values()])) }
}

function insertion(id: number, messages: readonly IndexedMessage[]): RawBuilder<unknown> {
  // The binary arrays cannot hold nulls, so a missing key is marked by its length.
  return sql`
    INSERT INTO scheduled_messages AS r (index_id, due_at, sequence, name, key, value, details, access_key_id, hourly_ticks,
      checksum)
    SELECT ${id}, due_at, sequence, nullif(name, ''), CASE WHEN key_length >= 0 THEN key END, value, details,
      nullif(access_key_id, ''), nullif(hourly_ticks, 0),
      scheduled_checksum(due_at, sequence, CASE WHEN key_length >= 0 THEN key END, value, details)
    FROM unnest(
      ${int8Array(messages.map(({ dueAt }) => dueAt))}::bigint[],
      ${int8Array(messages.map(({ sequence }) => sequence))}::bigint[],
      ${textArray(messages.map(({ name = '' }) => name))}::text[],
      ${int8Array(messages.map(({ key }) => key?.length ?? -1))}::bigint[],
      ${byteaArray(messages.map(({ key }) => key ?? NO_BYTES))}::bytea[],
      ${byteaArray(messages.map(({ value }) => value))}::bytea[],
      ${textArray(messages.map(({ details }) => JSON.stringify(details)))}::text[],
      ${textArray(messages.map(({ details }) => details.setBy?.keyId ?? ''))}::text[],
      ${int8Array(messages.map(({ details }) => details.setBy?.hourlyTicks ?? 0))}::bigint[]
    ) AS added (due_at, sequence, name, key_length, key, value, details, access_key_id, hourly_ticks)
    ON CONFLICT (index_id, due_at, sequence) DO NOTHING
    RETURNING ${ENTRY_COLUMNS}`
}

const NO_BYTES = new Uint8Array(0)
