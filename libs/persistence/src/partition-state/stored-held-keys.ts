import type { HeldKey } from '@sluice/partition'
import { sql } from 'kysely'
import { int4Array, textArray } from '../connection/binary-array.js'
import { allChanged, type StoredPart } from './stored-part.js'
import { sameRow, sumOf } from '../proofs/row-proofs.js'

const ROWS_AT_ONCE = 10_000

export const heldKeys: StoredPart<'heldKeys'> = {
  tables: ['held_keys'],
  toDelta: allChanged,

  async write(transaction, changes) {
    for (const { groupId, delta } of changes)
      if (delta.removed.length > 0)
        await sql`
          DELETE FROM held_keys AS stored
          USING (SELECT ${groupId}::integer AS group_id, unnest(${textArray(delta.removed)}::text[]::uuid[]) AS hash) AS row
          WHERE stored.group_id = ${groupId} AND stored.hash = row.hash
          RETURNING ${sameRow('held_keys', ['group_id', 'hash'], 'row')}`.execute(transaction)
    const rows = changes.flatMap(({ groupId, delta }) => delta.changed.map((row) => ({ groupId, ...row })))
    for (let from = 0; from < rows.length; from += ROWS_AT_ONCE)
      await sql`
        INSERT INTO held_keys AS stored
          (group_id, hash, message_offset, message_at, appended_at, group_name, consumer_id, key_hash, is_cancelled, ticket_of, is_kept)
        SELECT * FROM json_to_recordset(${JSON.stringify(rows.slice(from, from + ROWS_AT_ONCE))}::json) AS changed (
          "groupId" integer, hash uuid, "offset" bigint, at bigint, "appendedAt" bigint, "group" text,
          "consumerId" bigint, key bigint, "isCancelled" boolean, "ticketOf" uuid, "isKept" boolean
        )
        ON CONFLICT (group_id, hash) DO UPDATE SET
          message_offset = excluded.message_offset, message_at = excluded.message_at, appended_at = excluded.appended_at,
          group_name = excluded.group_name, consumer_id = excluded.consumer_id, key_hash = excluded.key_hash,
          is_cancelled = excluded.is_cancelled, is_kept = excluded.is_kept
      WHERE ${sameRow('held_keys', ['group_id', 'hash'], 'excluded')}`.execute(transaction)
  },

  /** Returns the keys oldest first. */
  async read(transaction, groupIds, { tally }) {
    const { rows } = await sql<{ group_id: number; count: number; hash: number; keys: HeldKey[] }>`
      SELECT group_id, json_agg(json_strip_nulls(json_build_object(
        'hash', replace(hash::text, '-', ''), 'offset', message_offset, 'at', message_at, 'appendedAt', appended_at,
        'group', group_name, 'consumerId', consumer_id, 'key', key_hash, 'isCancelled', is_cancelled,
        'ticketOf', replace(ticket_of::text, '-', ''), 'isKept', is_kept
      )) ORDER BY message_offset) AS keys, ${sumOf('r')}
      FROM held_keys AS r
      WHERE group_id = ANY(${int4Array(groupIds)}::integer[])
      GROUP BY group_id`.execute(transaction)
    for (const { group_id, count, hash } of rows) tally.add('held_keys', group_id, hash, { count })
    return new Map(rows.map(({ group_id, keys }) => [group_id, keys]))
  },
}
