import { rmSync } from 'node:fs'
import path from 'node:path'
import { DATABASE_SCHEMA, type Message, type Sluice, type SqlTransaction } from '@sluice/client'
import { freePort, until } from '@sluice/e2e'
import { type Closers, delay, median, quantile, SeededRandom } from '@sluice/foundation'
import { makeTemporaryFolder, startPostgres } from '@sluice/postgres'
import pg from 'pg'
import { PgBoss } from 'pg-boss'
import { startClientCluster } from '../client-cluster.js'
import { closedLoop } from '../closed-loop.js'
import { reportGoal } from '../goal.js'
import { print } from '../output.js'
import { PG_BOSS_WORK_OPTIONS } from '../peers/client/pg-boss-options.js'
import type { RunContext } from '../runner.js'
import { sized } from '../smoke.js'
import { tableLines } from '../table.js'
import { SHARED_POSTGRES } from '../shared-postgres.js'

const BACKLOG = sized(200_000, 500)
const INBOX_BACKLOG = sized(20_000, 100)
const BATCHED_BACKLOG = sized(100_000, 500)
const BATCH_GAIN_MIN = 5
const INBOX_PADDING = 'x'.repeat(1000)
const ROUNDS = sized(3, 1)
const WRITING_SECONDS = sized(8, 0.2)
const LATENCY_SAMPLES = sized(400, 5)
const WAIT_MS = 120_000
const PADDING = 'x'.repeat(80)

interface Job {
  readonly n: number
  readonly padding: string
}

/** A queue to which an application can publish in its own transaction. */
interface System {
  publish(queue: string, job: Job, transaction: pg.PoolClient): Promise<unknown>
  /** Creates the queue and starts one worker with default settings. @returns the function that stops the worker */
  work(queue: string, handle: (job: Job) => unknown): Promise<() => Promise<void>>
}

const random = new SeededRandom(1)
const waitFor = (what: string, isDone: () => boolean | Promise<boolean>): Promise<void> =>
  until(isDone, WAIT_MS, () => `still waiting for ${what}`)

async function startDatabase(closers: Closers): Promise<string> {
  const folder = makeTemporaryFolder('outbox')
  closers.add('folder', () => rmSync(folder, { recursive: true, force: true }))
  const server = await startPostgres({
    dataDirectory: path.join(folder, 'data'),
    port: await freePort(),
    password: 'load-test',
    durable: true,
    binaries: SHARED_POSTGRES,
  })
  closers.add('database', () => server.stop())
  return server.createDatabase('application')
}

function sluiceSystem(sluice: Sluice): System {
  return {
    publish: (topic, job, transaction) => sluice.publish(topic, job, { transaction }),
    async work(topic, handle) {
      await sluice.createTopic(topic)
      const stop = new AbortController()
      const working = sluice.work(topic, { signal: stop.signal }, (message) => handle(message.json<Job>()))
      return () => (stop.abort(), working)
    },
  }
}

function pgBossSystem(boss: PgBoss): System {
  return {
    publish: (queue, job, transaction) =>
      boss.send(queue, job, { db: { executeSql: (text, values) => transaction.query(text, values) } }),
    async work(queue, handle) {
      await boss.createQueue(queue)
      await boss.work<Job>(queue, PG_BOSS_WORK_OPTIONS, (jobs) =>
        Promise.resolve(jobs.map(({ data }) => handle(data))),
      )
      return () => boss.offWork(queue)
    },
  }
}

/** Publishes one job in a transaction. @returns the time just before the commit */
async function commitJob(pool: pg.Pool, system: System, queue: string, n: number): Promise<number> {
  const transaction = await pool.connect()
  try {
    await transaction.query('BEGIN')
    await system.publish(queue, { n, padding: PADDING }, transaction)
    const committedAt = performance.now()
    await transaction.query('COMMIT')
    return committedAt
  } finally {
    transaction.release()
  }
}

/** Returns the p50 and p99 from commit to handler in milliseconds, and the jobs per second from 8 writers to the handler. */
async function endToEnd(
  pool: pg.Pool,
  system: System,
  queue: string,
): Promise<readonly [number, number, number]> {
  const handledAt = new Map<number, number>()
  const stop = await system.work(queue, ({ n }) => handledAt.set(n, performance.now()))
  let count = 0
  const started = performance.now()
  await closedLoop({ inFlight: 8, seconds: WRITING_SECONDS }, () => commitJob(pool, system, queue, count++))
  await waitFor(queue, () => handledAt.size === count)
  const rate = (count * 1000) / (performance.now() - started)
  const committedAt = new Map<number, number>()
  for (let sample = 0; sample < LATENCY_SAMPLES; sample++) {
    await delay(random.below(40))
    committedAt.set(count, await commitJob(pool, system, queue, count++))
  }
  await waitFor(queue, () => handledAt.size === count)
  await stop()
  const latencies = Array.from(committedAt, ([n, at]) => handledAt.get(n)! - at)
  return [quantile(latencies, 0.5), quantile(latencies, 0.99), rate]
}

async function relayRate(pool: pg.Pool, sluice: Sluice, topic: string): Promise<number> {
  await sluice.createTopic(topic, { partitions: 3 })
  await pool.query(
    "SELECT count(sluice.publish($1, repeat('x', 100), (n % 1000)::text)) FROM generate_series(1, $2) AS n",
    [topic, BACKLOG],
  )
  const relay = sluice.outbox(pool)
  const started = performance.now()
  await relay.start()
  await waitFor(
    'the relay',
    async () => (await pool.query('SELECT FROM sluice.outbox_backlog')).rowCount === 0,
  )
  const rate = (BACKLOG * 1000) / (performance.now() - started)
  await relay.stop()
  const { partitions } = await sluice.request('GET', `/topics/${topic}/partitions`)
  const stored = (partitions as readonly { end: number }[]).reduce((sum, { end }) => sum + end, 0)
  if (stored !== BACKLOG) throw new Error(`${topic} has ${stored} messages instead of ${BACKLOG}`)
  return rate
}

/** Returns the messages per second at which 8 handlers insert a row for each 1 kB message through the inbox. */
async function inboxRate(pool: pg.Pool, sluice: Sluice, topic: string, isBatched: boolean): Promise<number> {
  const total = isBatched ? BATCHED_BACKLOG : INBOX_BACKLOG
  await sluice.publishAll(
    topic,
    Array.from({ length: total }, (_, n) => ({ value: { n, padding: INBOX_PADDING } })),
  )
  const stop = new AbortController()
  const options = { database: pool, concurrency: 8, signal: stop.signal }
  const started = performance.now()
  let count = 0
  const insert = async (messages: readonly Message[], transaction: SqlTransaction): Promise<void> => {
    const numbers = messages.map((message) => message.json<Job>().n)
    await transaction.query('INSERT INTO applied SELECT $1, unnest($2::integer[])', [topic, numbers])
    if ((count += messages.length) >= total) stop.abort()
  }
  await (isBatched
    ? sluice.workBatch(topic, options, insert)
    : sluice.work(topic, options, (message, transaction) => insert([message], transaction)))
  const rate = (total * 1000) / (performance.now() - started)
  const { rowCount } = await pool.query('SELECT FROM applied WHERE topic = $1', [topic])
  if (rowCount !== total) throw new Error(`${topic} has ${String(rowCount)} rows instead of ${total}`)
  return rate
}

async function report(name: string, measure: (round: number) => Promise<number>): Promise<number> {
  const rates: number[] = []
  for (let round = 0; round < ROUNDS; round++) rates.push(await measure(round))
  print(
    `${name}: ${median(rates).toFixed(0)} msg/s (rounds: ${rates.map((rate) => rate.toFixed(0)).join(', ')})`,
  )
  return median(rates)
}

export async function run(_flags: object, { closers, interruptible }: RunContext): Promise<boolean> {
  const url = await startDatabase(closers)
  const pool = new pg.Pool({ connectionString: url, max: 12 })
  // The database may stop before the pool's connections have closed.
  closers.add('pool', () => pool.on('error', () => undefined).end())
  await pool.query(`${DATABASE_SCHEMA}; CREATE TABLE applied (topic text, n integer, PRIMARY KEY (topic, n))`)
  const boss = await new PgBoss(url).start()
  closers.add('pg-boss', () => boss.stop())
  const { sluice } = await startClientCluster(closers)
  reportGoal(await interruptible(compare(pool, sluice, boss)))
  return true
}

async function compare(pool: pg.Pool, sluice: Sluice, boss: PgBoss): Promise<boolean> {
  await report(`relay, backlog of ${BACKLOG}`, (round) => relayRate(pool, sluice, `backlog-${round}`))
  const single = await report(`inbox, backlog of ${INBOX_BACKLOG}`, (round) =>
    inboxRate(pool, sluice, `inbox-${round}`, false),
  )
  const batched = await report(`inbox with batches, backlog of ${BATCHED_BACKLOG}`, (round) =>
    inboxRate(pool, sluice, `batches-${round}`, true),
  )
  print(`batches are ${(batched / single).toFixed(1)} times as fast; the target is ${BATCH_GAIN_MIN}`)
  const results = { Sluice: [] as (readonly number[])[], 'pg-boss': [] as (readonly number[])[] }
  for (let round = 0; round < ROUNDS; round++) {
    const relay = sluice.outbox(pool)
    await relay.start()
    results.Sluice.push(await endToEnd(pool, sluiceSystem(sluice), `jobs-${round}`))
    await relay.stop()
    results['pg-boss'].push(await endToEnd(pool, pgBossSystem(boss), `jobs-${round}`))
  }
  const rows = Object.entries(results).map(([name, rounds]) => [
    name,
    ...[0, 1, 2].map((column) => median(rounds.map((round) => round[column]!)).toFixed(0)),
  ])
  print(tableLines(['commit to handler', 'p50 (ms)', 'p99 (ms)', '8 writers (msg/s)'], rows).join('\n'))
  return batched >= BATCH_GAIN_MIN * single
}
