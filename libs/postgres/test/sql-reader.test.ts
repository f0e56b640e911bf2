import { chmodSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import path from 'node:path'
import { afterAll, beforeAll, expect, test } from '@jest/globals'
import { eventually } from '@sluice/foundation/testing'
import { OversizedResponseError, type PostgresServer, SqlReader, startPostgres } from '@sluice/postgres'
import pg from 'pg'

const PASSWORD = 'a1'.repeat(32)
const LIMITS = { rowsMax: 3, charactersMax: 100_000 }

let folder: string
let server: PostgresServer
let superuser: string

beforeAll(async () => {
  folder = mkdtempSync(path.join(tmpdir(), 'sluice-sql-'))
  // The server may run as another user.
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

function statementsIn(remedy: string): string {
  return remedy.slice(remedy.indexOf(': ') + 2)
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
  ['DELETE FROM topics', /DELETE is a write/],
  ["/* 🌊 */ WITH a AS (SELECT 1) update topics SET name = ''", /UPDATE is a write/],
  ['SELCT 1', /syntax error/],
  ['WITH gone AS (DELETE FROM topics RETURNING *) SELECT * FROM gone', /data-modifying/],
  ['SELECT 1; DROP TABLE topics', /multiple commands/],
  ['SELECT 1) AS a, secrets; COMMIT; SELECT (2', /syntax error/],
  ["SELECT set_config('transaction_read_only', 'off', true)", /read-write mode must be set before any query/],
  ["SELECT set_config('role', 'owner', true)", /permission denied to set role/],
  ["SELECT set_config('session_authorization', 'owner', true)", /permission denied/],
  ["SELECT pg_read_file('postgresql.conf')", /permission denied/],
  ["SELECT pg_logical_emit_message(false, 'a', 'b')", /permission denied for function/],
  ["SELECT query_to_xml('SELECT 1', true, true, '')", /permission denied for function/],
  ["SELECT lo_from_bytea(0, 'a')", /permission denied for function/],
  ["SELECT set_config('temp_file_limit', '-1', false)", /permission denied to set parameter/],
  ["SELECT set_config('statement_timeout', '0', false), pg_sleep(60)", /statement timeout/],
])('%s is rejected', async (query, reason) => {
  const reader = new SqlReader({
    url: server.url('one'),
    password: PASSWORD,
    tables: ['topics'],
    timeoutMs: 1000,
  })
  await expect(reader.read(query, LIMITS)).rejects.toThrow(reason)
})

test('a query is stopped when its temporary files or its error message grow too large', async () => {
  const reader = new SqlReader({
    url: server.url('one'),
    password: PASSWORD,
    tables: ['topics'],
    timeoutMs: 60_000,
  })
  await expect(
    reader.read(
      // PostgreSQL 18 sorts a single text column in memory, and would reach the memory limit first.
      'SELECT count(n) FROM (SELECT repeat(n::text, 300000), n FROM generate_series(1000, 1300) AS n ORDER BY 1) AS sorted',
      LIMITS,
    ),
  ).rejects.toMatchObject({ code: '53400' })
  await expect(reader.read("SELECT repeat('x', 20000000)::integer", LIMITS)).rejects.toThrow(
    OversizedResponseError,
  )
  expect(await reader.read('SELECT 1', LIMITS)).toMatchObject({ rows: [['1']] })
})

test('a role that pg_hba.conf does not admit is reported with the line to add', async () => {
  const reader = await readerOf('closed', superuser, server.password)
  const file = path.join(folder, 'data', 'sluice_hba.conf')
  writeFileSync(file, `host closed sluice_reader_closed 127.0.0.1/32 reject\n${readFileSync(file, 'utf8')}`)
  await asAdministrator('postgres', 'SELECT pg_reload_conf()')
  await eventually(() =>
    expect(reader.read('SELECT 1', LIMITS)).rejects.toThrow(
      /"local closed sluice_reader_closed scram-sha-256".* pg_hba.conf/,
    ),
  )
})

test('an owner that may create roles but not limit them runs queries, and reports the remedy', async () => {
  await asAdministrator('postgres', "CREATE ROLE creator LOGIN CREATEROLE PASSWORD 'creates' IN ROLE owner")
  await readerOf('three', 'creator', 'creates')
  const remedies: string[] = []
  const reasons: string[] = []
  const read = (query: string): Promise<unknown> =>
    new SqlReader({
      url: urlOf('three', 'creator', 'creates'),
      password: PASSWORD,
      tables: ['topics'],
      timeoutMs: 1000,
      onUnlimited: (remedy) => remedies.push(remedy),
      onUnlimitedMemory: (reason) => reasons.push(reason),
    }).read(query, LIMITS)
  expect(await read('SELECT count(*) FROM topics')).toMatchObject({ rows: [['5']] })
  await asAdministrator('three', statementsIn(remedies[0]!))
  expect(await read("SELECT current_setting('temp_file_limit')")).toMatchObject({ rows: [['256MB']] })
  expect(reasons[0]).toContain('external program')
  expect(remedies).toHaveLength(1)
})

test('the reader has its own role also when the query of the URL names the user and the password', async () => {
  const url = `${urlOf('one', '', '')}?user=${superuser}&password=${server.password}`
  const reader = new SqlReader({ url, password: PASSWORD, tables: ['topics'], timeoutMs: 1000 })
  expect(await reader.read('SELECT current_user', LIMITS)).toMatchObject({ rows: [['sluice_reader_one']] })
})

test('where the owner may not make roles, an administrator runs a statement that tells no password', async () => {
  const reader = await readerOf('two', 'owner', 'owns')
  const missing = (): Promise<string> =>
    reader.read('SELECT 1', LIMITS).then(
      () => Promise.reject(new Error('the role is there')),
      (error: unknown) => (error as Error).message,
    )
  const message = await missing()
  expect(message).toContain(
    'a PostgreSQL administrator must run this once in the database two: CREATE ROLE "sluice_reader_two"',
  )
  expect(message).not.toContain(PASSWORD)
  await asAdministrator('two', statementsIn(message))
  await expect(reader.read('SELECT lo_create(0)', LIMITS)).rejects.toThrow('permission denied')
  expect(await reader.read("SELECT current_setting('temp_file_limit')", LIMITS)).toMatchObject({
    rows: [['256MB']],
  })
  expect(await reader.read('SELECT count(*) FROM topics', LIMITS)).toMatchObject({ rows: [['5']] })
  await asAdministrator('two', `ALTER ROLE sluice_reader_two PASSWORD 'another'`)
  await asAdministrator('two', statementsIn(await missing()))
  expect(await reader.read('SELECT count(*) FROM topics', LIMITS)).toMatchObject({ rows: [['5']] })
  await asAdministrator('two', 'GRANT owner TO sluice_reader_two')
  await expect(reader.read('SELECT 1', LIMITS)).rejects.toThrow(/has more than read access/)
})
