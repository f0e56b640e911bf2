import { rmSync } from 'node:fs'
import path from 'node:path'
import { fileURLToPath } from 'node:url'
import { DATABASE_SCHEMA, Sluice } from '@sluice/client'
import { Closers, delay, type Random, SeededRandom } from '@sluice/foundation'
import { eventually } from '@sluice/foundation/testing'
import { makeTemporaryFolder, startPostgres } from '@sluice/postgres'
import type pg from 'pg'
import { CLI } from '../cli-program.js'
import { freePort } from '../free-port.js'
import type { LocalCluster } from '../local-cluster.js'
import { startPgBouncer } from '../pgbouncer.js'
import { audit } from './audit.js'
import { Restarted } from './restarted.js'
import { ACCOUNTS, openPool, TOPIC } from './transfer.js'
import { writeTransfers } from './writers.js'

export interface BankOptions {
  readonly transfers: number
  /** The number of times that each kind of fault is injected, at least. */
  readonly faultRounds: number
  readonly seed: number
}

export interface BankResult {
  readonly transferCount: number
  /** How often each kind of fault was injected. */
  readonly injected: Readonly<Record<string, number>>
  /** The rows that the inbox table has at the end. */
  readonly inboxRows: number
  /** The differences between the committed transfers, the topic and the balances. */
  readonly faults: readonly string[]
}

const WORKER = fileURLToPath(new URL('../../dist/bank/program.js', import.meta.url))
/** Longer than the leases of workers and of relays. */
const PAUSE_MS = 4000
const FAULT_GAP_MS = 1500
const DRAIN_MS = 900_000

/**
 * Sends transfers from an outbox through a topic into an inbox, while relays, workers, partition leaders and the bank's
 * database are killed or paused at random. Relays and workers connect through PgBouncer in transaction mode.
 */
export async function runBank(
  cluster: LocalCluster,
  { transfers, faultRounds, seed }: BankOptions,
): Promise<BankResult> {
  const closers = new Closers()
  try {
    const url = `http://127.0.0.1:${cluster.port}`
    const sluice = new Sluice(url)
    closers.add('client', () => sluice.close())
    await sluice.createTopic(TOPIC, { partitions: 3 })
    const database = await startDatabase(closers)
    const pool = openPool(database.url)
    closers.add('pool', () => pool.end())
    await createTables(pool)
    const bouncer = await startPgBouncer(database.url)
    closers.add('PgBouncer', bouncer.stop)
    const relays = [1, 2, 3].map(
      () => new Restarted([CLI, 'relay', '--database-url', bouncer.url, '--url', url]),
    )
    const workers = [1, 2].map(() => new Restarted([WORKER, url, bouncer.url]))
    for (const program of [...relays, ...workers]) closers.add('program', () => program.stop())

    const random = new SeededRandom(seed)
    const oneOf = <T>(items: readonly T[]): T => items[random.below(items.length)]!
    const injector = new Injector(random, {
      'relay killed': () => oneOf(relays).kill(),
      'relay paused': () => void oneOf(relays).pause(PAUSE_MS),
      'worker killed': () => oneOf(workers).kill(),
      'worker paused': () => void oneOf(workers).pause(PAUSE_MS),
      'leader killed': async () => cluster.kill(await cluster.leaderOf(`${TOPIC}.${1 + random.below(3)}`)),
      'database killed': database.crash,
    })
    // The writers must not finish before the faults do.
    const pace = async (committedCount: number): Promise<void> => {
      while (committedCount / transfers > injector.rounds / faultRounds + 0.02) await delay(50)
    }
    // Nor must the faults run ahead of the workers, which would then hardly make progress on a slow machine.
    const awaitWorkers = (): Promise<void> =>
      awaitApplied(pool, transfers * Math.min(injector.rounds / faultRounds - 0.1, 0.9))
    await injector.during(awaitWorkers, async () => {
      await writeTransfers({ sluice, pool, random, pace }, transfers)
      await awaitApplied(pool, transfers * 0.9)
    })
    await awaitApplied(pool, await eventually(() => countOf(pool, 'transfers'), DRAIN_MS))
    await eventually(async () => {
      const { topics } = await sluice.request('GET', '/groups/ledger')
      if ((topics as [{ lag: number }])[0].lag > 0 || (await countOf(pool, 'sluice.outbox')) > 0)
        throw new Error('messages are left')
    }, DRAIN_MS)
    const faults = await audit(sluice, pool)
    return {
      transferCount: await countOf(pool, 'transfers'),
      injected: injector.counts,
      inboxRows: await countOf(pool, 'sluice.inbox'),
      faults,
    }
  } finally {
    await closers.closeAll()
  }
}

/** Injects every kind of fault once per round, in a random order. */
class Injector {
  readonly counts: Record<string, number> = {}
  /** The number of completed rounds, with a fraction for the current one. */
  rounds = 0
  readonly #random: Random
  readonly #faults: Readonly<Record<string, () => Promise<void> | void>>

  constructor(random: Random, faults: Readonly<Record<string, () => Promise<void> | void>>) {
    this.#random = random
    this.#faults = faults
  }

  async during(beforeFault: () => Promise<void>, work: () => Promise<void>): Promise<void> {
    const state = { isOver: false }
    const inject = async (): Promise<void> => {
      const names = Object.keys(this.#faults)
      for (let left: string[] = []; !state.isOver; this.rounds += 1 / names.length) {
        if (left.length === 0) left = [...names]
        await beforeFault()
        await delay(this.#random.below(2 * FAULT_GAP_MS))
        const name = left.splice(this.#random.below(left.length), 1)[0]!
        await this.#faults[name]!()
        this.counts[name] = (this.counts[name] ?? 0) + 1
      }
    }
    await Promise.all([inject(), work().finally(() => (state.isOver = true))])
  }
}

async function startDatabase(
  closers: Closers,
): Promise<{ readonly url: string; readonly crash: () => Promise<void> }> {
  const folder = makeTemporaryFolder('bank')
  closers.add('folder', () => rmSync(folder, { recursive: true, force: true }))
  const options = {
    dataDirectory: path.join(folder, 'data'),
    port: await freePort(),
    password: 'bank-test',
    durable: true,
  }
  let server = await startPostgres(options)
  closers.add('database', () => server.stop())
  const crash = async (): Promise<void> => {
    process.kill(server.pid, 'SIGKILL')
    await server.exited
    server = await startPostgres(options)
  }
  return { url: await server.createDatabase('bank'), crash }
}

async function createTables(pool: pg.Pool): Promise<void> {
  await pool.query(`${DATABASE_SCHEMA}
    CREATE TABLE senders AS SELECT id, 0 AS version FROM generate_series(0, ${ACCOUNTS - 1}) AS id;
    CREATE TABLE transfers (sender integer, version integer, receiver integer, cents integer, PRIMARY KEY (sender, version));
    CREATE TABLE accounts (id integer PRIMARY KEY, balance integer DEFAULT 0, applied integer DEFAULT 0);
    INSERT INTO accounts SELECT id FROM senders`)
}

/** Waits until this many transfers have been applied. */
async function awaitApplied(pool: pg.Pool, count: number): Promise<void> {
  await eventually(async () => {
    await delay(200)
    const { rows } = await pool.query<{ count: number }>(
      'SELECT sum(applied)::integer AS count FROM accounts',
    )
    if (rows[0]!.count < count) throw new Error(`only ${rows[0]!.count} of ${count} transfers are applied`)
  }, DRAIN_MS)
}

async function countOf(pool: pg.Pool, table: string): Promise<number> {
  return Number((await pool.query<{ count: string }>(`SELECT count(*) FROM ${table}`)).rows[0]!.count)
}
