import { chmodSync, rmSync } from 'node:fs'
import { afterEach, beforeEach, describe, expect, test } from '@jest/globals'
import { Closers } from '@sluice/foundation'
import { CRASH_SAFETY_SETTINGS, type Database, migrate, openDatabase } from '@sluice/persistence'
import {
  createTestDatabase,
  FORMAT_PROBE,
  setUnusualSettings,
  type TestDatabase,
} from '@sluice/persistence/testing'
import { makeTemporaryFolder, readRows, SqlReader } from '@sluice/postgres'
import { sql } from 'kysely'
import { makeCertificate } from '../../src/harness/certificate-files.js'
import { inDatabase } from '../../src/harness/in-database.js'
import { startPgBouncer } from '../../src/harness/pgbouncer.js'

const SETTINGS = `SELECT current_setting('synchronous_commit') AS commit, current_setting('statement_timeout') AS timeout`

let database: TestDatabase
let closers: Closers

beforeEach(async () => {
  closers = new Closers()
  database = await createTestDatabase()
  closers.add('database', () => database.drop())
})

afterEach(() => closers.closeAll())

async function pooler(settings: Readonly<Record<string, string>>): Promise<string> {
  const { url, stop } = await startPgBouncer(database.url, settings)
  closers.add('PgBouncer', stop)
  return url
}

async function open(url: string, statementTimeoutMs = 60_000): Promise<Database> {
  const options = { url, poolMax: 2, applicationName: 'test', mayBeOff: CRASH_SAFETY_SETTINGS }
  const db = await openDatabase({ ...options, statementTimeoutMs })
  closers.add('pool', () => db.destroy())
  return db
}

describe.each(['session', 'transaction'])('behind PgBouncer with %s pooling', (mode) => {
  test('every statement commits synchronously and has a timeout, although sessions are reset', async () => {
    const db = await open(await pooler({ pool_mode: mode, server_reset_query_always: '1' }))
    const expected = [{ commit: 'local', timeout: '1min' }]
    expect((await sql.raw(SETTINGS).execute(db)).rows).toEqual(expected)
    await db.transaction().execute(async (transaction) => {
      expect((await sql.raw(SETTINGS).execute(transaction)).rows).toEqual(expected)
    })
  })

  test('a statement is committed, a failed transaction is not, and no setting reaches other clients', async () => {
    const url = await pooler({ pool_mode: mode })
    const db = await open(url)
    await sql`INSERT INTO removed_groups VALUES (1)`.execute(db)
    await expect(sql`INSERT INTO removed_groups VALUES (1)`.execute(db)).rejects.toThrow('duplicate key')
    const failed = db.transaction().execute(async (transaction) => {
      await sql`INSERT INTO removed_groups VALUES (2)`.execute(transaction)
      throw new Error('changed its mind')
    })
    await expect(failed).rejects.toThrow('changed its mind')
    expect((await sql`TABLE removed_groups`.execute(database.db)).rows).toEqual([{ group_id: 1 }])
    // The server of the tests runs with synchronous_commit=off.
    const { rows } = await inDatabase(url, (client) => client.query(SETTINGS))
    expect(rows).toEqual([{ commit: 'off', timeout: '0' }])
  })

  test("the database's settings change no value, and still apply to other clients", async () => {
    const probe = sql.raw(FORMAT_PROBE)
    const usual = await probe.execute(database.db)
    await setUnusualSettings(database)
    const url = await pooler({ pool_mode: mode })
    const ofOtherClient = async () =>
      (await inDatabase(url, (client) => client.query<object>(FORMAT_PROBE))).rows
    const unusual = await ofOtherClient()
    const db = await open(url)
    expect(await probe.execute(db)).toEqual(usual)
    expect(await db.transaction().execute((transaction) => probe.execute(transaction))).toEqual(usual)
    expect(await ofOtherClient()).toEqual(unusual)
  })

  test('concurrent migrations run once, and leave no lock behind', async () => {
    await sql`DROP SCHEMA public CASCADE; CREATE SCHEMA public`.execute(database.db)
    // In rotation, consecutive transactions of one client run on different sessions.
    const url = await pooler({ pool_mode: mode, server_round_robin: '1' })
    const pools = await Promise.all([open(url), open(url), open(url)])
    await Promise.all(pools.map((db) => migrate(db)))
    expect(await pools[0].selectFrom('messages').selectAll().execute()).toEqual([])
    const { rows } = await sql`
      SELECT FROM pg_locks JOIN pg_database ON oid = database
      WHERE locktype = 'advisory' AND datname = current_database()`.execute(database.db)
    expect(rows).toEqual([])
  })
})

test("a user's query follows only the database's settings for times", async () => {
  await setUnusualSettings(database)
  const query = `SELECT 281474976710655::float8::text, 'a'::bytea::text, to_timestamp(86400)::text`
  const { rows } = await inDatabase(await pooler({}), (client) =>
    readRows(client, query, { rowsMax: 1, timeoutMs: 10_000 }),
  )
  expect(rows).toEqual([['281474976710655', '\\x61', '02/01/1970 05:30:00 +0530']])
})

test('statement pooling is rejected with the remedy', async () => {
  await expect(open(await pooler({ pool_mode: 'statement' }))).rejects.toThrow(
    'pool_mode to session or transaction',
  )
})

test("users' queries do not run if the pooler replaces their role with the owner", async () => {
  const url = await pooler({})
  const reader = new SqlReader({ url, password: 'a1'.repeat(32), tables: ['topics'], timeoutMs: 10_000 })
  await expect(reader.read('SELECT 1', { rowsMax: 1 })).rejects.toThrow('has more than read access')
})

test('every sslmode verifies the server, and each remedy that an error names works', async () => {
  const folder = makeTemporaryFolder('certificate')
  closers.add('certificate', () => rmSync(folder, { recursive: true, force: true }))
  const { cert, key, ca } = await makeCertificate(folder, 'pooler')
  // PgBouncer may run as another user.
  chmodSync(folder, 0o755)
  chmodSync(key, 0o644)
  const url = await pooler({
    client_tls_sslmode: 'allow',
    client_tls_cert_file: cert,
    client_tls_key_file: key,
  })

  await expect(open(`${url}?sslmode=require`)).rejects.toThrow(
    /sslrootcert=.*sslmode=require&uselibpqcompat=true/,
  )
  await open(`${url}?sslmode=require&sslrootcert=${ca}`)
  await open(`${url}?sslmode=require&uselibpqcompat=true`)

  const misnamed = `${url.replace('127.0.0.1', 'localhost')}?sslmode=verify-ca&sslrootcert=${ca}`
  await expect(open(misnamed)).rejects.toThrow('sslmode=verify-ca&uselibpqcompat=true')
  await open(`${misnamed}&uselibpqcompat=true`)

  await expect(open(`${database.url}?sslmode=prefer`)).rejects.toThrow('use sslmode=disable')
  await open(`${database.url}?sslmode=disable`)
})
