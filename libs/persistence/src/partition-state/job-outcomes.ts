import type { CursorRow, OutcomePage } from '@sluice/partition'
import { type Selectable, sql, type Transaction } from 'kysely'
import { int4Array, int8Array, textArray } from '../connection/binary-array.js'
import { forEachRow } from '../connection/paged-rows.js'
import type { Tables } from '../connection/tables.js'
import { sameRow } from '../proofs/row-proofs.js'
import type { Tally } from '../proofs/tally.js'

/** Each statement is serialised in one turn of the event loop. */
const STATEMENT_BYTES = 1024 * 1024
/** A row without its text. */
const ROW_BYTES = 64

export async function writeOutcomes(
  transaction: Transaction<Tables>,
  rows: readonly (CursorRow & { readonly groupId: number })[],
): Promise<void> {
  const pages = rows.flatMap(({ groupId, consumerId, outcomes = [] }) =>
    outcomes.map(({ from, text, marks }) => ({ groupId, consumerId, from, text, marks })),
  )
  for (let at = 0; at < pages.length;) {
    const start = at
    for (let bytes = 0; bytes < STATEMENT_BYTES && at < pages.length; at++)
      bytes += ROW_BYTES + pages[at]!.text.length
    const some = pages.slice(start, at)
    await sql`
      WITH page (group_id, consumer_id, first_offset, outcomes, discarded, dropped, claimed, run_end) AS (
        SELECT * FROM unnest(
          ${int4Array(some.map((page) => page.groupId))}::integer[],
          ${int8Array(some.map((page) => page.consumerId))}::bigint[],
          ${int8Array(some.map((page) => page.from))}::bigint[],
          ${textArray(some.map((page) => page.text))}::text[],
          ${int4Array(some.map((page) => page.marks?.discarded ?? 0))}::integer[],
          ${int4Array(some.map((page) => page.marks?.dropped ?? 0))}::integer[],
          ${int4Array(some.map((page) => page.marks?.claimed ?? 0))}::integer[],
          ${int8Array(some.map((page) => page.marks?.runEnd ?? 0))}::bigint[]
        )
      ), emptied AS (
        DELETE FROM job_outcomes AS stored USING page
        WHERE page.outcomes = ''
          AND (stored.group_id, stored.consumer_id, stored.first_offset) = (page.group_id, page.consumer_id, page.first_offset)
        RETURNING ${sameRow('job_outcomes', ['group_id', 'consumer_id', 'first_offset'], 'page')}
      )
      INSERT INTO job_outcomes AS stored (group_id, consumer_id, first_offset, outcomes, discarded, dropped, claimed, run_end)
      SELECT * FROM page WHERE outcomes <> ''
      ON CONFLICT (group_id, consumer_id, first_offset) DO UPDATE SET outcomes = excluded.outcomes,
        discarded = excluded.discarded, dropped = excluded.dropped, claimed = excluded.claimed, run_end = excluded.run_end
      WHERE ${sameRow('job_outcomes', ['group_id', 'consumer_id', 'first_offset'], 'excluded')}`.execute(
      transaction,
    )
  }
}

/** Returns a lookup of one consumer's outcomes in one partition. */
export async function readOutcomes(
  transaction: Transaction<Tables>,
  groupIds: readonly number[],
  tally: Tally,
): Promise<(groupId: number, consumerId: number) => readonly OutcomePage[]> {
  const query = sql<Selectable<Tables['job_outcomes']> & { hash: number }>`
    SELECT group_id, consumer_id, first_offset, outcomes, discarded, dropped, claimed, run_end, row_hash(r) AS hash
    FROM job_outcomes AS r
    WHERE group_id = ANY(${int4Array(groupIds)}::integer[]) ORDER BY group_id, consumer_id, first_offset`
  const pages = new Map<string, OutcomePage[]>()
  await forEachRow(transaction, query, (row) => {
    tally.add('job_outcomes', row.group_id, row.hash)
    const key = `${row.group_id}/${row.consumer_id}`
    if (!pages.has(key)) pages.set(key, [])
    const { first_offset: from, outcomes: text, discarded, dropped, claimed, run_end: runEnd } = row
    const hasMarks = (discarded | dropped | claimed) !== 0
    const marks = { discarded, dropped, claimed, ...(runEnd > 0 && { runEnd }) }
    pages.get(key)!.push(hasMarks ? { from, text, marks } : { from, text })
  })
  return (groupId, consumerId) => pages.get(`${groupId}/${consumerId}`) ?? []
}
