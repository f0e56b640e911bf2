import { chmodSync, mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import path from 'node:path'
import { afterAll, beforeAll, expect, test } from '@jest/globals'
import { type PostgresServer, type ReaderRoleError, SqlReader, startPostgres } from '@sluice/postgres'
import pg from 'pg'

const PASSWORD = 'a1'.repeat(32)
const LIMITS = { rowsMax: 3, charactersMax: 100_000 }

let folder: string
let server: PostgresServer
let superuser: string

beforeAll(async () => {
  folder = mkdtempSync(path.join(tmpdir(), 'sluice-sql-'))
  // The server may run as another user than we.
  chmodSync(folder, 0o755)
  const dataDirectory = path.join(folder, 'data')
  server = await startPostgres({ dataDirectory, durable: false })
  superuser = new URL(server.url('postgres')).username
  await asAdministrator('postgres', "CREATE ROLE owner LOGIN PASSWORD 'owns'")
}, 60_000)

afterAll(async () => {
  await server.stop()
  rmSync(folder, { recursive: true, force: true })
})

function urlOf(database: string, user: string, password: string): string {
  const url = new URL(server.url(database))
  url.hostname = '127.0.0.1'
  url.username = user
  url.password = password
  return url.href
}

async function asAdministrator(database: string, text: string): Promise<void> {
  const client = new pg.Client({ connectionString: server.url(database) })
  await client.connect()
  await client.query(text).finally(() => client.end())
}

/** A database with a table for users and one with secrets. */
async function readerOf(database: string, user: string, password: string): Promise<SqlReader> {
  await asAdministrator('postgres', `CREATE DATABASE ${database} OWNER owner`)
  await asAdministrator(
    database,
    `CREATE TABLE topics AS SELECT n AS id, 'topic ' || n AS name FROM generate_series(1, 5) AS n;
     CREATE TABLE secrets AS SELECT 'hidden' AS key;
     ALTER TABLE topics OWNER TO owner; ALTER TABLE secrets OWNER TO owner`,
  )
  const url = urlOf(database, user, password)
  return new SqlReader({ url, password: PASSWORD, tables: ['topics'], timeoutMs: 1000 })
}

test('the first rows come as text, long values are cut, and a comment at the end does no harm', async () => {
  const reader = await readerOf('one', superuser, server.password)
  expect(await reader.read('SELECT id, name, NULL AS id FROM topics ORDER BY 1 DESC -- all', LIMITS)).toEqual(
    {
      columns: ['id', 'name', 'id'],
      rows: [5, 4, 3].map((n) => [`${n}`, `topic ${n}`, null]),
      isCut: true,
    },
  )
  const { rows } = await reader.read("SELECT repeat('x', 100000), 1;", { rowsMax: 1, charactersMax: 40 })
  expect(rows).toEqual([['xxxxxxxxxx…', '1']])
  expect(await reader.read('SELECT FROM topics', LIMITS)).toMatchObject({ columns: [], rows: [[], [], []] })
})

test.each([
  ['SELECT * FROM secrets', /permission denied for table secrets/],
  ['SELECT rolpassword FROM pg_authid', /permission denied/],
  ['DELETE FROM topics', /syntax error/],
  ['WITH gone AS (DELETE FROM topics RETURNING *) SELECT * FROM gone', /data-modifying/],
  ['SELECT 1; DROP TABLE topics', /multiple commands/],
  ['SELECT 1) AS a, secrets; COMMIT; SELECT (2', /syntax error/],
  ["SELECT set_config('transaction_read_only', 'off', true)", /read-write mode must be set before any query/],
  ["SELECT set_config('role', 'owner', true)", /permission denied to set role/],
  ["SELECT set_config('session_authorization', 'owner', true)", /permission denied/],
  ["SELECT pg_read_file('postgresql.conf')", /permission denied/],
  ["SELECT set_config('statement_timeout', '0', false), pg_sleep(60)", /statement timeout/],
])('%s is refused', async (query, reason) => {
  const reader = new SqlReader({
    url: server.url('one'),
    password: PASSWORD,
    tables: ['topics'],
    timeoutMs: 1000,
  })
  await expect(reader.read(query, LIMITS)).rejects.toThrow(reason)
})

test('the reader has its own role also when the query of the URL names the user and the password', async () => {
  const url = `${urlOf('one', '', '')}?user=${superuser}&password=${server.password}`
  const reader = new SqlReader({ url, password: PASSWORD, tables: ['topics'], timeoutMs: 1000 })
  expect(await reader.read('SELECT current_user', LIMITS)).toMatchObject({ rows: [['sluice_reader_one']] })
})

test('where the owner may not make roles, an administrator runs a statement that tells no password', async () => {
  const reader = await readerOf('two', 'owner', 'owns')
  const missing = (): Promise<ReaderRoleError> =>
    reader.read('SELECT 1', LIMITS).then(
      () => Promise.reject(new Error('the role is there')),
      (error: unknown) => error as ReaderRoleError,
    )
  const { message, statement } = await missing()
  expect(message).toContain(
    'a PostgreSQL administrator must run this statement once: CREATE ROLE "sluice_reader_two"',
  )
  expect(message).not.toContain(PASSWORD)
  await asAdministrator('two', statement)
  expect(await reader.read('SELECT count(*) FROM topics', LIMITS)).toMatchObject({ rows: [['5']] })
  await asAdministrator('two', `ALTER ROLE sluice_reader_two PASSWORD 'another'`)
  await asAdministrator('two', (await missing()).statement)
  expect(await reader.read('SELECT count(*) FROM topics', LIMITS)).toMatchObject({ rows: [['5']] })
  await asAdministrator('two', 'GRANT owner TO sluice_reader_two')
  await expect(reader.read('SELECT 1', LIMITS)).rejects.toThrow(/has more than read access/)
})
