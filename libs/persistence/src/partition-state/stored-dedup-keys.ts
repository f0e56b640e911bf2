import { lastOffsetOfDedupKeys } from '@sluice/partition'
import { sql } from 'kysely'
import { byteaArray, int4Array } from '../connection/binary-array.js'
import type { StoredPart } from './stored-part.js'

export const dedupKeys: StoredPart<'dedupKeys'> = {
  tables: ['dedup_keys'],
  toDelta: (added) => ({ added, keptFrom: 0 }),

  /** Adds a row with the new dedup keys of each partition, and deletes the rows whose keys have all expired. */
  async write(transaction, changes) {
    await sql`
      DELETE FROM dedup_keys AS stored
      USING unnest(
        ${int4Array(changes.map(({ groupId }) => groupId))}::integer[],
        ${changes.map(({ delta }) => delta.keptFrom)}::bigint[]
      ) AS kept (group_id, first_offset)
      WHERE stored.group_id = kept.group_id AND stored.last_offset < kept.first_offset`.execute(transaction)
    const rows = changes.filter(({ delta }) => delta.added.length > 0)
    if (rows.length === 0) return
    await sql`
      INSERT INTO dedup_keys (group_id, last_offset, keys)
      SELECT * FROM unnest(
        ${int4Array(rows.map(({ groupId }) => groupId))}::integer[],
        ${rows.map(({ delta }) => lastOffsetOfDedupKeys(delta.added))}::bigint[],
        ${byteaArray(rows.map(({ delta }) => delta.added))}::bytea[]
      )`.execute(transaction)
  },

  async read(transaction, groupIds) {
    const { rows } = await sql<{ group_id: number; keys: Buffer }>`
      SELECT group_id, string_agg(keys, ''::bytea ORDER BY last_offset) AS keys
      FROM dedup_keys
      WHERE group_id = ANY(${int4Array(groupIds)}::integer[])
      GROUP BY group_id`.execute(transaction)
    return new Map(rows.map(({ group_id, keys }) => [group_id, keys]))
  },
}
