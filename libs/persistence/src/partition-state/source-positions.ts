import type { SourceRow } from '@sluice/partition'
import { sql } from 'kysely'
import { int4Array, int8Array, textArray } from '../connection/binary-array.js'
import { allChanged, type StoredPart } from './stored-part.js'

export const sources: StoredPart<'sources'> = {
  tables: ['source_positions'],
  toDelta: allChanged,

  async write(transaction, changes) {
    for (const { groupId, delta } of changes)
      if (delta.removed.length > 0)
        await sql`
          DELETE FROM source_positions
          WHERE group_id = ${groupId} AND source_id = ANY(${textArray(delta.removed)}::text[])`.execute(
          transaction,
        )
    const rows = changes.flatMap(({ groupId, delta }) => delta.changed.map((row) => ({ groupId, ...row })))
    if (rows.length === 0) return
    await sql`
      INSERT INTO source_positions (group_id, source_id, position, token, base_offset)
      SELECT * FROM unnest(
        ${int4Array(rows.map(({ groupId }) => groupId))}::integer[],
        ${textArray(rows.map(({ id }) => id))}::text[],
        ${int8Array(rows.map(({ position }) => position))}::bigint[],
        ${textArray(rows.map(({ token }) => token))}::text[],
        ${int8Array(rows.map(({ baseOffset }) => baseOffset))}::bigint[]
      )
      ON CONFLICT (group_id, source_id) DO UPDATE SET
        position = excluded.position, token = excluded.token, base_offset = excluded.base_offset`.execute(
      transaction,
    )
  },

  async read(transaction, groupIds) {
    const { rows } = await sql<{ group_id: number; sources: SourceRow[] }>`
      SELECT group_id, json_agg(
        json_build_object('id', source_id, 'position', position, 'token', token, 'baseOffset', base_offset)
        ORDER BY source_id
      ) AS sources
      FROM source_positions
      WHERE group_id = ANY(${int4Array(groupIds)}::integer[])
      GROUP BY group_id`.execute(transaction)
    return new Map(rows.map((row) => [row.group_id, row.sources]))
  },
}
