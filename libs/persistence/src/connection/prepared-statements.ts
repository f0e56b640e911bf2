import { invariant } from '@sluice/foundation'
import { type RawBuilder, sql } from 'kysely'
import type pg from 'pg'

type SqlTag = <Row = unknown>(texts: TemplateStringsArray, ...values: unknown[]) => RawBuilder<Row>

interface NamedStatement {
  readonly name: string
  readonly text: string
}

/** Kysely passes only the text and the parameters to a connection. */
const MARKER = ' /* prepared */'
/** The length that PostgreSQL's generic plans assume for an array parameter. */
const GENERIC_ROWS = 10
const STATEMENTS_MAX = 100
/** About 30 flushes. */
const RUNS_PER_PLAN = 300

const statements = new Map<string, NamedStatement>()
const runsByClient = new WeakMap<pg.ClientBase, number>()

/**
 * Like `sql`, for a frequent statement with a constant text. A direct connection parses it once, and may keep its plan
 * until `expirePlans` drops it. It must not read `record_batches`, whose generic plans lock every slice.
 */
export const prepared: SqlTag = (texts, ...values) => sql`${sql(texts, ...values)}${sql.raw(MARKER)}`

/** Prepares a statement only for few rows, because a plan from when a table was small may scan it for each row. */
export function preparedFor(rows: readonly unknown[]): SqlTag {
  return rows.length <= GENERIC_ROWS ? prepared : sql
}

/** Returns `undefined` for a statement that is not to be prepared. */
export function namedStatementOf(text: string): NamedStatement | undefined {
  if (!text.endsWith(MARKER)) return undefined
  if (!statements.has(text)) {
    invariant(statements.size < STATEMENTS_MAX, 'prepared statements have constant texts')
    statements.set(text, { name: `sluice_${statements.size}`, text: hideArrayLengths(text) })
  }
  // The driver writes the parameters into this object.
  return { ...statements.get(text)! }
}

/**
 * Call it before each prepared statement. PostgreSQL replaces a plan only after `ANALYZE`, so without autovacuum it
 * would scan a table forever that was small when it was planned.
 */
export async function expirePlans(client: pg.ClientBase): Promise<void> {
  const runs = (runsByClient.get(client) ?? 0) + 1
  runsByClient.set(client, runs)
  if (runs % RUNS_PER_PLAN === 0) await client.query('DISCARD PLANS')
}

/** A plan for a short array looks cheaper than the generic plan, so PostgreSQL would plan every run anew. */
function hideArrayLengths(text: string): string {
  return text.replaceAll(/\$\d+(::\w+\[\])/g, '(SELECT $&)$1')
}
