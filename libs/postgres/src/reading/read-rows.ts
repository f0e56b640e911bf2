import { fixedFormats } from '@sluice/foundation'
import type pg from 'pg'

export interface SqlRows {
  readonly columns: readonly string[]
  readonly rows: readonly (readonly (string | null)[])[]
  /** True if the result has more rows than were returned. */
  readonly isCut: boolean
}

export interface ReadLimits {
  /** At least 1. */
  readonly rowsMax: number
  /** The limit for all values together. If absent, values are not truncated. */
  readonly charactersMax?: number
  readonly timeoutMs: number
}

/** Maximum length of one value when values are truncated for display. */
const VALUE_CHARACTERS_MAX = 2000
/** Maximum number of values in a result for display. A very wide result has fewer rows. */
const VALUES_MAX = 200_000

const SYNTAX_ERROR = '42601'
const READ_ONLY = '25006'
const WRITE =
  /^(insert|update|delete|merge|truncate|create|alter|drop|grant|revoke|vacuum|reindex|refresh)\b/i

/**
 * Runs one query in a read-only transaction, and leaves the transaction open.
 * @param client must return all values as text
 * @param query a SELECT, VALUES, TABLE or WITH statement
 * @param limitProcess called before the query is parsed, with the id of the server process that will run it
 * @throws Error from PostgreSQL
 */
export async function readRows(
  client: pg.Client,
  query: string,
  { rowsMax, charactersMax, timeoutMs }: ReadLimits,
  limitProcess?: (pid: number) => Promise<void>,
): Promise<SqlRows> {
  const formats = fixedFormats('transaction', { keepsTimes: true })
  // A pooler would reject the timeout as a startup parameter.
  await client.query(`BEGIN READ ONLY; SET LOCAL statement_timeout = ${timeoutMs}; ${formats}`)
  // Take the first snapshot. After that, no function can switch the transaction to read-write.
  const session = await client.query<{ pid: string }>('SELECT pg_backend_pid() AS pid')
  await limitProcess?.(Number(session.rows[0]!.pid))
  await declare(client, 'result', query)
  if (charactersMax === undefined) return fetch(client, 'result', rowsMax)
  const { fields } = await client.query('FETCH 0 FROM result')
  await client.query('CLOSE result')
  const width = Math.max(1, fields.length)
  const rowCount = Math.min(rowsMax, Math.floor(VALUES_MAX / width))
  const share = Math.floor(charactersMax / ((rowCount + 1) * width))
  const valueMax = Math.max(1, Math.min(VALUE_CHARACTERS_MAX, share))
  const names = fields.map((_, i) => `c${i}`)
  // The query was valid on its own, so it has no open bracket or comment that could escape from the subquery.
  const shortened = `SELECT ${names.map((name) => `left(${name}::text, ${valueMax + 1})`).join()} FROM (\n${withoutEnd(query)}\n) AS result${names.length === 0 ? '' : `(${names.join()})`}`
  await declare(client, 'shortened', shortened)
  const { rows, isCut } = await fetch(client, 'shortened', rowCount)
  return {
    columns: fields.map(({ name }) => name),
    rows: rows.map((row) => row.map((value) => cut(value, valueMax))),
    isCut,
  }
}

/** Uses the extended query protocol, which rejects multiple statements. */
async function declare(client: pg.Client, name: string, query: string): Promise<void> {
  const statement = { text: `DECLARE ${name} NO SCROLL CURSOR FOR ${query}`, queryMode: 'extended' }
  try {
    await client.query(statement)
  } catch (error) {
    throw writeErrorOf(error as pg.DatabaseError, statement.text) ?? error
  }
}

/** A cursor accepts only a query, so PostgreSQL reports a write as a syntax error at its keyword. */
function writeErrorOf({ code, position }: pg.DatabaseError, statement: string): Error | undefined {
  if (code !== SYNTAX_ERROR) return undefined
  const rest = Array.from(statement)
    .slice(Number(position) - 1)
    .join('')
  const keyword = WRITE.exec(rest)?.[0].toUpperCase()
  if (keyword === undefined) return undefined
  return Object.assign(new Error(`${keyword} is a write, and queries are read-only`), { code: READ_ONLY })
}

async function fetch(client: pg.Client, cursor: string, rowsMax: number): Promise<SqlRows> {
  const { fields, rows } = await client.query<(string | null)[]>({
    text: `FETCH ${rowsMax + 1} FROM ${cursor}`,
    rowMode: 'array',
  })
  return {
    columns: fields.map(({ name }) => name),
    rows: rows.slice(0, rowsMax),
    isCut: rows.length > rowsMax,
  }
}

/** Strips trailing semicolons, which are not allowed in a subquery. */
function withoutEnd(query: string): string {
  return query.replace(/(?<![;\s])[;\s]+$/, '')
}

function cut(value: string | null, max: number): string | null {
  return value === null || value.length <= max ? value : `${value.slice(0, max)}…`
}
