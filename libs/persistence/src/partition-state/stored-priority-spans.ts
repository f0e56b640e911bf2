import { sql } from 'kysely'
import { int4Array, textArray } from '../connection/binary-array.js'
import { sameRow } from '../proofs/row-proofs.js'
import type { StoredPart } from './stored-part.js'

export const prioritySpans: StoredPart<'prioritySpans'> = {
  tables: ['priority_spans'],
  toDelta: (spans) => spans,

  async write(transaction, changes) {
    const emptied = changes.filter(({ delta }) => delta.length === 0)
    if (emptied.length > 0)
      await sql`
        DELETE FROM priority_spans AS stored
        USING unnest(${int4Array(emptied.map(({ groupId }) => groupId))}::integer[]) AS row (group_id)
        WHERE stored.group_id = row.group_id
        RETURNING ${sameRow('priority_spans', ['group_id'], 'row')}`.execute(transaction)
    const rows = changes.filter(({ delta }) => delta.length > 0)
    if (rows.length === 0) return
    await sql`
      INSERT INTO priority_spans AS stored (group_id, spans)
      SELECT group_id, spans::bigint[] FROM unnest(
        ${int4Array(rows.map(({ groupId }) => groupId))}::integer[],
        ${textArray(rows.map(({ delta }) => `{${delta.map(({ from, to }) => `{${from},${to}}`).join()}}`))}::text[]
      ) AS row (group_id, spans)
      ON CONFLICT (group_id) DO UPDATE SET spans = excluded.spans
      WHERE ${sameRow('priority_spans', ['group_id'], 'excluded')}`.execute(transaction)
  },

  async read(transaction, groupIds, { tally }) {
    const { rows } = await sql<{ group_id: number; hash: number; spans: { from: number; to: number }[] }>`
      SELECT group_id, row_hash(r) AS hash, to_json(ARRAY(
        SELECT json_build_object('from', spans[i][1], 'to', spans[i][2]) FROM generate_subscripts(spans, 1) AS i ORDER BY i
      )) AS spans
      FROM priority_spans AS r
      WHERE group_id = ANY(${int4Array(groupIds)}::integer[])`.execute(transaction)
    for (const { group_id, hash } of rows) tally.add('priority_spans', group_id, hash)
    return new Map(rows.map((row) => [row.group_id, row.spans]))
  },
}
