import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import path from 'node:path'
import { afterAll, beforeAll, expect, test } from '@jest/globals'
import { createTestDatabase, type TestDatabase } from '@sluice/persistence/testing'
import { pino } from 'pino'
import { SqlCalls } from '../../src/rpc/sql-calls.js'

let database: TestDatabase
let dataDirectory: string
let calls: SqlCalls

beforeAll(async () => {
  database = await createTestDatabase()
  dataDirectory = await mkdtemp(path.join(tmpdir(), 'sluice-sql-'))
  calls = new SqlCalls({ databaseUrl: database.url, dataDirectory }, pino({ enabled: false }))
})

afterAll(async () => {
  await database.drop()
  await rm(dataDirectory, { recursive: true, force: true })
})

test.each([
  { length: 100_000, message: /^PostgreSQL rejected the query: invalid input syntax .{900,1000}…$/ },
  { length: 20_000_000, message: /^the query's result or error message exceeds 16 MiB/ },
])('an error that quotes $length characters is reported briefly', async ({ length, message }) => {
  const query = `SELECT repeat('x', ${length})::integer`
  await expect(calls.run({ query, rowsMax: 1 })).rejects.toMatchObject({
    code: 'INVALID_REQUEST',
    message: expect.stringMatching(message),
  })
})

const run = (query: string, rowsMax = 1): Promise<unknown> => calls.run({ query, rowsMax })
const repeated = (count: number, item: (n: number) => string): string =>
  Array.from({ length: count }, (_, n) => item(n)).join()
const LARGE_ROWS = "SELECT repeat('x', 100000) || n AS v FROM generate_series(1, 3000) AS n"

test.each([
  ['a huge value', "SELECT repeat('x', 600000000)"],
  ['an aggregate', `SELECT cardinality(array_agg(v)) FROM (${LARGE_ROWS}) AS large`],
  ['a wide row', `SELECT ${repeated(40, (n) => `array_fill(${n}::bigint, '{1000000}')`)}`],
  [
    'many sorts',
    `WITH large AS (${LARGE_ROWS} LIMIT 30) SELECT ${repeated(100, (n) => `(SELECT length(v) FROM large ORDER BY length(v), v OFFSET 29 LIMIT ${n} * 0 + 1)`)}`,
  ],
  [
    'a raised work_mem',
    `SELECT set_config('work_mem', '2GB', true), (SELECT count(v) FROM (${LARGE_ROWS} ORDER BY -n) AS large)`,
  ],
])('%s is stopped at the memory limit, and the next query runs', async (_, query) => {
  await expect(run(query)).rejects.toMatchObject({
    code: 'INVALID_REQUEST',
    message: expect.stringContaining('memory limit of 128 MiB'),
  })
  expect(await run('SELECT 1')).toMatchObject({ rows: [['1']] })
})

test('a very wide result has fewer rows', async () => {
  const result = await run(`SELECT ${repeated(1000, () => 'n')} FROM generate_series(1, 1000) AS n`, 1000)
  expect(result).toHaveProperty('rows.length', 200)
  expect(result).toHaveProperty('isCut', true)
})

test('only three queries run at once', async () => {
  const results = await Promise.allSettled(Array.from({ length: 200 }, () => run('SELECT 1')))
  expect(results.slice(3)).toMatchObject(Array(197).fill({ reason: { code: 'OVERLOADED' } }))
  expect(await run('SELECT 1')).toMatchObject({ rows: [['1']] })
})
