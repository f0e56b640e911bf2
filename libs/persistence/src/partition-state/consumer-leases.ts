import type { CursorRow, Lease } from '@sluice/partition'
import { sql, type Transaction } from 'kysely'
import { int4Array, int8Array, textArray } from '../connection/binary-array.js'
import { forEachRow } from '../connection/paged-rows.js'
import { toAsciiJson } from '../connection/storable-text.js'
import { preparedFor } from '../connection/prepared-statements.js'
import type { Tables } from '../connection/tables.js'
import { sameRow } from '../proofs/row-proofs.js'
import type { Tally } from '../proofs/tally.js'

/** Each statement is serialised in one turn of the event loop, and a lease with a stack trace has up to 24 kB. */
const STATEMENT_BYTES = 256 * 1024

export async function writeLeases(
  transaction: Transaction<Tables>,
  rows: readonly (CursorRow & { readonly groupId: number })[],
): Promise<void> {
  const removed = rows.flatMap(({ groupId, consumerId, removedLeases = [] }) =>
    removedLeases === 'all' ? [] : removedLeases.map((from) => ({ groupId, consumerId, from })),
  )
  if (removed.length > 0)
    await preparedFor(removed)`
      DELETE FROM consumer_leases AS stored
      USING unnest(
        ${int4Array(removed.map((row) => row.groupId))}::integer[],
        ${int8Array(removed.map((row) => row.consumerId))}::bigint[],
        ${int8Array(removed.map((row) => row.from))}::bigint[]
      ) AS row (group_id, consumer_id, first_offset)
      WHERE (stored.group_id, stored.consumer_id, stored.first_offset) = (row.group_id, row.consumer_id, row.first_offset)
      RETURNING ${sameRow('consumer_leases', ['group_id', 'consumer_id', 'first_offset'], 'row')}`.execute(
      transaction,
    )
  const written = rows.flatMap(({ groupId, consumerId, leases = [] }) =>
    leases.map((lease) => ({ groupId, consumerId, lease })),
  )
  for (let at = 0; at < written.length;) {
    const texts: string[] = []
    for (let bytes = 0; bytes < STATEMENT_BYTES && at < written.length; bytes += texts.at(-1)!.length)
      texts.push(toAsciiJson(written[at++]!.lease))
    const some = written.slice(at - texts.length, at)
    await preparedFor(some)`
      INSERT INTO consumer_leases AS stored (group_id, consumer_id, first_offset, state, lease)
      SELECT * FROM unnest(
        ${int4Array(some.map((row) => row.groupId))}::integer[],
        ${int8Array(some.map((row) => row.consumerId))}::bigint[],
        ${int8Array(some.map((row) => row.lease.from))}::bigint[],
        ${textArray(some.map((row) => row.lease.state))}::text[],
        ${textArray(texts)}::text[]
      )
      ON CONFLICT (group_id, consumer_id, first_offset) DO UPDATE SET state = excluded.state, lease = excluded.lease
      WHERE ${sameRow('consumer_leases', ['group_id', 'consumer_id', 'first_offset'], 'excluded')}`.execute(
      transaction,
    )
  }
}

/** Returns a lookup of one consumer's leases in one partition. */
export async function readLeases(
  transaction: Transaction<Tables>,
  groupIds: readonly number[],
  tally: Tally,
): Promise<(groupId: number, consumerId: number) => readonly Lease[] | undefined> {
  const query = sql<Pick<Tables['consumer_leases'], 'group_id' | 'consumer_id' | 'lease'> & { hash: number }>`
    SELECT group_id, consumer_id, lease, row_hash(r) AS hash FROM consumer_leases AS r
    WHERE group_id = ANY(${int4Array(groupIds)}::integer[]) ORDER BY group_id, consumer_id, first_offset`
  const leases = new Map<string, Lease[]>()
  let last = { groupId: -1, consumerId: -1, leases: [] as Lease[] }
  await forEachRow(transaction, query, ({ group_id: groupId, consumer_id: consumerId, lease, hash }) => {
    tally.add('consumer_leases', groupId, hash)
    if (last.groupId !== groupId || last.consumerId !== consumerId) {
      const key = `${groupId}/${consumerId}`
      last = { groupId, consumerId, leases: leases.get(key) ?? [] }
      leases.set(key, last.leases)
    }
    last.leases.push(JSON.parse(lease) as Lease)
  })
  return (groupId, consumerId) => leases.get(`${groupId}/${consumerId}`)
}
