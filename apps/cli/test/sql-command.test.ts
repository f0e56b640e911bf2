import { join } from 'node:path'
import { afterEach, beforeEach, expect, test } from '@jest/globals'
import { createTestDatabase, type TestDatabase } from '@sluice/persistence/testing'
import pg from 'pg'
import { newClusterId, writeClusterFile } from '../src/data-directory/cluster-file.js'
import { runSql, type SqlOptions } from '../src/commands/sql-command.js'
import { World } from './world.js'

let world: World
let databases: TestDatabase[]

beforeEach(async () => {
  world = new World()
  databases = [await createTestDatabase(), await createTestDatabase()]
  await everywhere(`
    INSERT INTO health_checks SELECT 'broker', id, 0, 'alive', 0, '' FROM generate_series(1, 3) AS id;
    INSERT INTO partitions (group_id, topic, number, name, created_at)
      SELECT n, 'orders', n, 'orders.' || n, 0 FROM generate_series(1, 2) AS n;
    INSERT INTO replicas VALUES (1, 1, 0), (2, 1, 0), (1, 3, 1), (2, 3, 1)`)
  const broker = { kind: 'broker', pid: null, port: 1 } as const
  writeClusterFile(join(world.directory, 'cluster.json'), {
    version: 1,
    clusterId: newClusterId(),
    host: '127.0.0.1',
    port: 1,
    postgresUrl: null,
    processes: [
      { ...broker, name: 'broker-1', id: 1, database: databases[0]!.url },
      { ...broker, name: 'broker-2', id: 2, database: 'postgres://me:secret@127.0.0.1:1/none' },
      { ...broker, name: 'broker-3', id: 3, database: databases[1]!.url },
    ],
  })
})

afterEach(async () => {
  world.remove()
  for (const database of databases) await database.drop()
})

async function change({ url }: TestDatabase, text: string): Promise<void> {
  const client = new pg.Client(url)
  await client.connect()
  await client.query(text).finally(() => client.end())
}

const everywhere = (text: string) => Promise.all(databases.map((database) => change(database, text)))

const run = (query: string, more: Partial<SqlOptions> = {}): Promise<readonly string[]> =>
  runSql({ dataDirectory: world.directory, query, brokerId: undefined, rowsMax: 10, ...more })

test('a query prints a table with one line per row, up to the row limit', async () => {
  expect(await run("SELECT 1 AS a, E'x\\ny' AS a, NULL AS c;")).toEqual([
    'a  a     c',
    '1  x\\ny',
    '(1 row, from the database of broker-1)',
  ])
  expect(await run('SELECT * FROM generate_series(1, 1000000) AS n', { rowsMax: 2 })).toEqual([
    'n',
    '1',
    '2',
    '(the first 2 rows; --rows shows more, from the database of broker-1)',
  ])
})

test('queries are read-only, and a failed one reports the reason', async () => {
  await expect(run('CREATE TABLE forbidden ()')).rejects.toThrow(
    /CREATE is a write, and queries are read-only/,
  )
  await expect(run("SELECT setval('s', 1)")).rejects.toThrow(/rejected the query/)
  await expect(run('SELECT 1; COMMIT; CREATE TABLE forbidden ()')).rejects.toThrow(/multiple commands/)
  expect(await run("SELECT to_regclass('forbidden') IS NULL AS absent")).toContain('t')
  await expect(run('SELECT 1', { brokerId: 7 })).rejects.toThrow(
    'there is no broker 7; the brokers are 1, 2, 3',
  )
  const unreachable = run('SELECT 1', { brokerId: 2 })
  await expect(unreachable).rejects.toThrow(
    /broker-2 at postgres:\/\/me:\*\*\*@.*ECONNREFUSED.*check that the cluster is running/,
  )
})

test('escape sequences in values, column names and errors are not printed', async () => {
  const [heading, row] = await run('SELECT \'\u001b[2J\u009b\' AS "\u001b]0;x\u0007"')
  expect([heading, row]).toEqual(['\\u001b]0;x\\u0007', '\\u001b[2J\\u009b'])
  await expect(run("SELECT '\u001b[2J\n'::integer")).rejects.toThrow('"\\u001b[2J\\u000a"')
})

const COUNT = 'SELECT count(*) FROM messages'

test('a query runs on a broker that has every partition', async () => {
  await everywhere('DELETE FROM replicas WHERE broker_id = 1 AND group_id = 2')
  expect((await run(COUNT)).at(-1)).toBe('(1 row, from the database of broker-3)')
})

test('a broker that the newest metadata marks as dead is not chosen', async () => {
  await change(
    databases[1]!,
    `UPDATE health_checks SET status = 'dead' WHERE actor_id = 1;
     INSERT INTO metadata_state (applied_index, applied_term) VALUES (9, 1)
       ON CONFLICT (single) DO UPDATE SET applied_index = 9`,
  )
  expect((await run(COUNT)).at(-1)).toBe('(1 row, from the database of broker-3)')
})

test('without such a broker, a query of partitions needs a named one, and says what it lacks', async () => {
  await everywhere('DELETE FROM replicas WHERE (broker_id, group_id) IN ((1, 2), (3, 1))')
  for (const query of [COUNT, 'SELECT * FROM finished_jobs', 'TABLE consumer_cursors'])
    await expect(run(query)).rejects.toThrow(
      '--broker\nbroker 1 lacks 1 partition: orders.2\nbroker 3 lacks 1 partition: orders.1',
    )
  expect((await run(COUNT, { brokerId: 3 })).at(-1)).toContain('broker-3, which lacks 1 partition: orders.1')
  expect((await run('SELECT * FROM health_checks')).at(-1)).toBe('(3 rows, from the database of broker-1)')
})
