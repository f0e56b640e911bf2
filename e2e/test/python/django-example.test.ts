import { rm } from 'node:fs/promises'
import path from 'node:path'
import { afterAll, afterEach, beforeAll, expect, test } from '@jest/globals'
import { DATABASE_SCHEMA } from '@sluice/client'
import { Closers } from '@sluice/foundation'
import { until } from '@sluice/foundation/testing'
import { makeTemporaryFolder, type PostgresServer, startPostgres } from '@sluice/postgres'
import { CLI } from '../../src/harness/cli-program.js'
import { freePort } from '../../src/harness/free-port.js'
import { inDatabase } from '../../src/harness/in-database.js'
import { LocalCluster } from '../../src/harness/local-cluster.js'
import { examplesOf, ROOT, textOf } from '../packaging/documented-code.js'
import { expectIntendedBreaks } from '../upgrade/intended-breaks.js'
import { releasedSources } from '../upgrade/released-sources.js'
import { LIMIT_MS, Programs, PYTHON } from './python.js'

type Program = ReturnType<Programs['start']>

/** Blocks the confirmation of the items in `blocked`. */
const BLOCKING = `
  CREATE TABLE blocked (item text);
  CREATE FUNCTION block() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
    WHILE EXISTS (SELECT FROM blocked WHERE item = NEW.item) LOOP PERFORM pg_sleep(0.05); END LOOP;
    RETURN NEW;
  END $$;
  CREATE TRIGGER block BEFORE UPDATE ON shop_order FOR EACH ROW EXECUTE FUNCTION block()`

const closers = new Closers()
const services = new Programs()
const workers = new Programs()
let database: PostgresServer
let startDatabase: () => Promise<PostgresServer>
let options: { readonly cwd: string; readonly env: NodeJS.ProcessEnv }
let site: string

beforeAll(async () => {
  const cluster = await LocalCluster.start({ single: true, brokers: 1 })
  closers.add('the cluster', () => cluster.destroy())
  const folder = makeTemporaryFolder('django')
  closers.add('the folder', () => rm(folder, { recursive: true }))
  const port = await freePort()
  startDatabase = () => startPostgres({ dataDirectory: path.join(folder, 'data'), port, durable: false })
  database = await startDatabase()
  closers.add('the database', () => database.stop())
  closers.add('the services', () => services.killAll())
  const url = await database.createDatabase('shop')
  const env = {
    SLUICE_URL: `http://127.0.0.1:${cluster.port}`,
    PGHOST: database.host,
    PGPORT: String(port),
    PGUSER: new URL(url).username,
    PGPASSWORD: database.password,
  }
  options = { cwd: path.join(ROOT, 'examples/django'), env }
  await services.run([PYTHON, 'manage.py', 'migrate'], options)
  await query(DATABASE_SCHEMA)
  await query(BLOCKING)
  services.start([process.execPath, CLI, 'relay', '--database-url', url, '--url', env.SLUICE_URL])
  site = `127.0.0.1:${await freePort()}`
  await services.start([PYTHON, 'manage.py', 'runserver', '--noreload', site], options).printed(site)
})

afterEach(() => workers.killAll())
afterAll(() => closers.closeAll())

async function query(sql: string): Promise<unknown[]> {
  return (await inDatabase(database.url('shop'), (client) => client.query<object>(sql))).rows
}

function startWorker(timeoutSeconds = 3600): Program {
  const flags = ['--processes', '2', '--handler-timeout', String(timeoutSeconds)]
  return workers.start([PYTHON, 'manage.py', 'sluice_worker', ...flags], options)
}

async function order(item = 'book'): Promise<number> {
  const request = { method: 'POST', body: new URLSearchParams({ item }), headers: { connection: 'close' } }
  const response = await fetch(`http://${site}/orders`, request)
  expect(response.status).toBe(201)
  return ((await response.json()) as { order: number }).order
}

const orderMany = (): Promise<number[]> => Promise.all(Array.from({ length: 8 }, () => order()))

async function orderBlocked(worker: Program): Promise<number> {
  await query("INSERT INTO blocked VALUES ('piano')")
  const id = await order('piano')
  await worker.printed(`order ${id}, attempt 1`)
  return id
}

async function unblockedAreConfirmed(): Promise<void> {
  const sql = 'SELECT FROM shop_order WHERE NOT is_confirmed AND item NOT IN (TABLE blocked)'
  await until(async () => (await query(sql)).length === 0, LIMIT_MS)
}

/** Waits for all orders, stops the worker, and returns the orders that it has retried. */
async function finish(worker: Program): Promise<number[]> {
  await query('DELETE FROM blocked')
  await unblockedAreConfirmed()
  expect(await worker.kill('SIGTERM')).toBe(0)
  return [...worker.output.matchAll(/order (\d+), attempt 2/g)].map(([, id]) => Number(id))
}

test("the guide shows the example's files", () => {
  const shown = examplesOf('docs/guides/django.md').filter(({ text }) => text.startsWith('# shop/'))
  expect(shown.map(({ text }) => text)).toEqual(
    ['shop/jobs.py', 'shop/views.py', 'shop/test_orders.py'].map(
      (file) => `# ${file}\n${textOf(`examples/django/${file}`)}`,
    ),
  )
})

async function passesOwnTest(root: string): Promise<void> {
  const pytest = [
    PYTHON,
    '-m',
    'pytest',
    '-W',
    'error',
    '-p',
    'no:cacheprovider',
    '-p',
    'sluice.testing.fixtures',
  ]
  const cwd = path.join(root, 'examples/django')
  expect(await workers.run(pytest, { ...options, cwd })).toContain('1 passed')
}

test("the example's test runs a view with its job", async () => {
  await expect(passesOwnTest(ROOT)).resolves.toBeUndefined()
})

const breaks = expectIntendedBreaks('django')
const released = releasedSources(['examples/django'])

test("so does that of the last release's example", async () => {
  await expect(breaks.run('examples/django', () => passesOwnTest(released))).resolves.toBeUndefined()
})

test('a restart of the database costs only the running job an attempt', async () => {
  const worker = startWorker()
  const running = await orderBlocked(worker)
  await orderMany()
  await unblockedAreConfirmed()
  await until(async () => {
    const sleeping = await query("SELECT FROM pg_stat_activity WHERE wait_event = 'PgSleep'")
    return sleeping.length > 0
  }, LIMIT_MS)
  await database.stop()
  database = await startDatabase()
  await orderMany()
  expect(await finish(worker)).toEqual([running])
})

test('a crashed process costs only its job an attempt', async () => {
  const worker = startWorker()
  const crashed = await orderBlocked(worker)
  await orderBlocked(worker)
  await orderMany()
  const [, pid] = new RegExp(`\\[(\\d+)\\] Confirming order ${crashed},`).exec(worker.output)!
  process.kill(Number(pid), 'SIGKILL')
  await worker.printed(`order ${crashed}, attempt 2`)
  expect(await finish(worker)).toEqual([crashed])
})

test('a deploy finishes the running job, and retries none', async () => {
  const old = startWorker()
  const running = await orderBlocked(old)
  await orderMany()
  const stopped = old.kill('SIGTERM')
  await old.printed('Stopping')
  const worker = startWorker()
  await orderMany()
  await unblockedAreConfirmed()
  expect(await finish(worker)).toEqual([])
  expect(await stopped).toBe(0)
  expect(worker.output).not.toContain(`order ${running},`)
})

test('a hung job is killed and retried', async () => {
  const worker = startWorker(2)
  const hung = await orderBlocked(worker)
  await orderMany()
  await worker.printed('still running after 2.0 s')
  await worker.printed(`order ${hung}, attempt 2`)
  expect(await finish(worker)).toContain(hung)
})
