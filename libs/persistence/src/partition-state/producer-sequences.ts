import type { SequenceRow } from '@sluice/partition'
import { sql } from 'kysely'
import { textArray } from '../connection/binary-array.js'
import { preparedFor } from '../connection/prepared-statements.js'
import { allChanged, type StoredPart } from './stored-part.js'
import { sameRow } from '../proofs/row-proofs.js'

export const sequences: StoredPart<'sequences'> = {
  tables: ['producer_sequences'],
  toDelta: allChanged,

  async write(transaction, changes) {
    const expired = changes.flatMap(({ groupId, delta }) =>
      delta.removed.map((producerId) => ({ groupId, producerId: String(producerId) })),
    )
    if (expired.length > 0)
      await sql`
        DELETE FROM producer_sequences AS stored
        USING unnest(
          ${expired.map((row) => row.groupId)}::integer[], ${expired.map((row) => row.producerId)}::bigint[]
        ) AS row (group_id, producer_id)
        WHERE stored.group_id = row.group_id AND stored.producer_id = row.producer_id
      RETURNING ${sameRow('producer_sequences', ['group_id', 'producer_id'], 'row')}`.execute(transaction)
    const rows = changes.flatMap(({ groupId, delta }) => delta.changed.map((row) => ({ groupId, ...row })))
    if (rows.length === 0) return
    await preparedFor(rows)`
      INSERT INTO producer_sequences AS stored (group_id, producer_id, epoch, last_sequence, at, batches, principal)
      SELECT group_id, producer_id, epoch, last_sequence, at, batches::jsonb, NULLIF(principal, '')
      FROM unnest(
        ${rows.map((row) => row.groupId)}::integer[],
        ${rows.map((row) => String(row.producerId))}::bigint[],
        ${rows.map((row) => row.epoch)}::integer[],
        ${rows.map((row) => row.lastSequence)}::bigint[],
        ${rows.map((row) => row.at)}::bigint[],
        ${textArray(rows.map((row) => JSON.stringify(row.batches)))}::text[],
        ${textArray(rows.map((row) => row.principal ?? ''))}::text[]
      ) AS row (group_id, producer_id, epoch, last_sequence, at, batches, principal)
      ON CONFLICT (group_id, producer_id) DO UPDATE SET
        epoch = excluded.epoch, last_sequence = excluded.last_sequence, at = excluded.at, batches = excluded.batches,
        principal = excluded.principal
      WHERE ${sameRow('producer_sequences', ['group_id', 'producer_id'], 'excluded')}`.execute(transaction)
  },

  async read(transaction, groupIds, { tally }) {
    // A producer id uses all 64 bits, so it must be selected as text.
    const { rows } = await sql<
      Omit<SequenceRow, 'producerId' | 'principal'> & {
        group_id: number
        producer: string
        hash: number
        principal: string | null
      }
    >`
      SELECT group_id, producer_id::text AS producer, epoch, last_sequence AS "lastSequence", at, batches, principal,
        row_hash(r) AS hash
      FROM producer_sequences AS r WHERE group_id = ANY(${groupIds}::integer[]) ORDER BY producer_id`.execute(
      transaction,
    )
    const found = new Map(groupIds.map((groupId): [number, SequenceRow[]] => [groupId, []]))
    for (const { group_id, producer, principal, hash, ...row } of rows) {
      tally.add('producer_sequences', group_id, hash)
      found
        .get(group_id)!
        .push({ producerId: BigInt(producer), ...row, ...(principal !== null && { principal }) })
    }
    return found
  },
}
