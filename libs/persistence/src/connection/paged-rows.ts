import { Task } from '@sluice/foundation'
import { type RawBuilder, sql, type Transaction } from 'kysely'
import type { Tables } from './tables.js'

const PAGE_ROWS = 2000

/** Uses a SQL cursor, so that the statement timeout does not limit the number of rows. */
export async function forEachRow<Row>(
  transaction: Transaction<Tables>,
  query: RawBuilder<Row>,
  visit: (row: Row) => void,
): Promise<void> {
  await sql`DECLARE paged_rows NO SCROLL CURSOR FOR ${query}`.execute(transaction)
  const fetchPage = async (): Promise<readonly Row[]> =>
    (await sql<Row>`FETCH ${sql.lit(PAGE_ROWS)} FROM paged_rows`.execute(transaction)).rows
  const task = new Task('loading of partition state')
  let rows = await fetchPage()
  const visitPage = (page: readonly Row[]): void => {
    for (const row of page) visit(row)
  }
  while (rows.length === PAGE_ROWS) {
    const page = rows
    // The request is sent first, so that the server reads and hashes the next page meanwhile.
    const [next] = await Promise.all([fetchPage(), task.yield().then(() => visitPage(page))])
    rows = next
  }
  visitPage(rows)
  await sql`CLOSE paged_rows`.execute(transaction)
}
