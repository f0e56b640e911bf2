import { type CursorRow, isBlank } from '@sluice/partition'
import { sql, type Transaction } from 'kysely'
import { int4Array, int8Array, textArray } from '../connection/binary-array.js'
import { readLeases, writeLeases } from './consumer-leases.js'
import { readOutcomes, writeOutcomes } from './job-outcomes.js'
import { forEachRow } from '../connection/paged-rows.js'
import { decodeDeliveries, encodeDeliveries } from './stored-deliveries.js'
import { preparedFor } from '../connection/prepared-statements.js'
import type { Tables } from '../connection/tables.js'
import type { StoredPart } from './stored-part.js'
import type { ProvenTable } from '../proofs/proven-tables.js'
import { sameRow } from '../proofs/row-proofs.js'

/** Keeps each statement far below the statement timeout and PostgreSQL's size limit for a parameter. */
const WRITTEN_AT_ONCE = 1000

export const cursors: StoredPart<'cursors'> = {
  tables: ['consumer_cursors', 'consumer_leases', 'job_outcomes'],
  toDelta: (rows) => rows,

  async write(transaction, changes) {
    const moved = changes.flatMap(({ groupId, delta }) => delta.map((cursor) => ({ groupId, ...cursor })))
    for (let at = 0; at < moved.length; at += WRITTEN_AT_ONCE)
      await writeSome(transaction, moved.slice(at, at + WRITTEN_AT_ONCE))
  },

  async read(transaction, groupIds, { tally }) {
    const leasesOf = await readLeases(transaction, groupIds, tally)
    const outcomesOf = await readOutcomes(transaction, groupIds, tally)
    const cursors = new Map(groupIds.map((groupId): [number, CursorRow[]] => [groupId, []]))
    const query = sql<Tables['consumer_cursors'] & { hash: number }>`
      SELECT group_id, consumer_id, cursor, known_from, outcome_log, last_acked, grants, row_hash(r) AS hash
      FROM consumer_cursors AS r
      WHERE group_id = ANY(${int4Array(groupIds)}::integer[]) ORDER BY group_id, consumer_id`
    await forEachRow(transaction, query, (stored) => {
      const { group_id: groupId, consumer_id: consumerId, cursor, last_acked: lastAcked, grants } = stored
      tally.add('consumer_cursors', groupId, stored.hash)
      const leases = leasesOf(groupId, consumerId)
      const knownFrom = stored.known_from
      const log = stored.outcome_log !== null && { outcomeLog: stored.outcome_log }
      const jobs = knownFrom !== null && { knownFrom, outcomes: outcomesOf(groupId, consumerId), ...log }
      const row = { consumerId, cursor, grants: decodeDeliveries(grants), ...(leases && { leases }), ...jobs }
      cursors.get(groupId)!.push(lastAcked === null ? row : { ...row, lastAcked })
    })
    return cursors
  },
}

async function writeSome(
  transaction: Transaction<Tables>,
  moved: readonly (CursorRow & { readonly groupId: number })[],
): Promise<void> {
  const cleared = moved.filter((row) => row.removedLeases === 'all' || isBlank(row))
  await deleteConsumers(transaction, 'consumer_leases', cleared)
  await deleteConsumers(transaction, 'job_outcomes', cleared)
  await writeLeases(transaction, moved)
  await writeOutcomes(transaction, moved)
  await deleteConsumers(transaction, 'consumer_cursors', moved.filter(isBlank))
  const rows = moved.filter((row) => !isBlank(row))
  if (rows.length === 0) return
  await preparedFor(rows)`
    INSERT INTO consumer_cursors AS stored (group_id, consumer_id, cursor, known_from, outcome_log, last_acked, grants)
    SELECT group_id, consumer_id, cursor, nullif(known_from, '')::bigint, nullif(outcome_log, '')::jsonb,
      nullif(last_acked, '')::jsonb, grants::jsonb
    FROM unnest(
      ${int4Array(rows.map((row) => row.groupId))}::integer[],
      ${int8Array(rows.map((row) => row.consumerId))}::bigint[],
      ${int8Array(rows.map((row) => row.cursor))}::bigint[],
      ${textArray(rows.map((row) => String(row.knownFrom ?? '')))}::text[],
      ${textArray(rows.map(({ outcomeLog }) => (outcomeLog === undefined ? '' : JSON.stringify(outcomeLog))))}::text[],
      ${textArray(rows.map(({ lastAcked }) => (lastAcked === undefined ? '' : JSON.stringify(lastAcked))))}::text[],
      ${textArray(await encodeDeliveries(transaction, rows))}::text[]
    ) AS row (group_id, consumer_id, cursor, known_from, outcome_log, last_acked, grants)
    ON CONFLICT (group_id, consumer_id)
    DO UPDATE SET cursor = excluded.cursor, known_from = excluded.known_from, outcome_log = excluded.outcome_log,
      last_acked = excluded.last_acked, grants = excluded.grants
      WHERE ${sameRow('consumer_cursors', ['group_id', 'consumer_id'], 'excluded')}`.execute(transaction)
}

async function deleteConsumers(
  transaction: Transaction<Tables>,
  table: ProvenTable,
  consumers: readonly { readonly groupId: number; readonly consumerId: number }[],
): Promise<void> {
  if (consumers.length === 0) return
  await sql`
    DELETE FROM ${sql.table(table)} AS stored
    USING unnest(
      ${int4Array(consumers.map((row) => row.groupId))}::integer[],
      ${int8Array(consumers.map((row) => row.consumerId))}::bigint[]
    ) AS row (group_id, consumer_id)
    WHERE stored.group_id = row.group_id AND stored.consumer_id = row.consumer_id
    RETURNING ${sameRow(table, ['group_id', 'consumer_id'], 'row')}`.execute(transaction)
}
