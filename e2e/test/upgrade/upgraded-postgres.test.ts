import { rmSync } from 'node:fs'
import path from 'node:path'
import { afterEach, beforeEach, expect, test } from '@jest/globals'
import { Closers } from '@sluice/foundation'
import { eventually } from '@sluice/foundation/testing'
import { makeTemporaryFolder, startPostgres } from '@sluice/postgres'
import { Api } from '../../src/harness/api.js'
import { sluice } from '../../src/harness/command.js'
import { databaseUrl, inDatabase } from '../../src/harness/in-database.js'
import { LocalCluster } from '../../src/harness/local-cluster.js'
import { currentBuild, releasedBuild } from '../../src/harness/mixed/build.js'
import { MixedCluster } from '../../src/harness/mixed/mixed-cluster.js'

const POSTGRES_15 = '/usr/lib/postgresql/15/bin'
const WAIT_MS = 60_000
const VALUES = ['first ', 'second ', 'third '].map((word) => word.repeat(2000))
const STORAGE = `SELECT DISTINCT left(current_setting('server_version'), 2) || ' ' || pg_column_compression(bytes) FROM record_batches`
const MESSAGES = 'SELECT value FROM messages ORDER BY message_offset'

let closers: Closers
let folder: string

beforeEach(() => {
  closers = new Closers()
  folder = makeTemporaryFolder('upgraded-postgres')
  closers.add('folder', () => rmSync(folder, { recursive: true }))
})

afterEach(() => closers.closeAll())

const select = (url: string, text: string): Promise<unknown[]> =>
  inDatabase(url, async (client) => (await client.query<unknown[]>({ text, rowMode: 'array' })).rows.flat())

/** Publishes the values, and checks that a new consumer and the database have them after the earlier ones. */
async function expectAppended(port: number, database: string, earlier: readonly string[]): Promise<void> {
  const api = new Api(port)
  const post = (route: string, body = {}) => api.must('POST', route, { topic_name: 'events', ...body })
  const all = [...earlier, ...VALUES]
  try {
    const { producer_id } = await post('/producer/register')
    await post('/producer/produce', {
      producer_id,
      messages: VALUES.map((message) => ({ key: 'k', message })),
    })
    const { consumer_id } = await post('/consumer/register')
    const { messages } = await post('/consumer/consume', { consumer_id, max_messages: 10 })
    expect(messages).toMatchObject(all.map((message) => ({ message })))
  } finally {
    api.close()
  }
  await eventually(async () => expect(await select(database, MESSAGES)).toEqual(all), WAIT_MS)
}

test('a cluster with lz4 stays on PostgreSQL 15, and reaches 18 by an upgrade or through a backup', async () => {
  const env = { SLUICE_POSTGRES_BINARIES: POSTGRES_15 }
  const cluster = await LocalCluster.start({ single: true, brokers: 1, isReadable: true, env })
  closers.add('cluster', () => cluster.destroy())
  const command = (args: readonly string[]) => sluice(args, folder, cluster.env as Record<string, string>)
  const database = (): string => databaseUrl(cluster, 1)
  const queryAsReader = () =>
    cluster.api.must('POST', '/broker/1/sql', { query: 'SELECT count(value) FROM messages' })
  await expectAppended(cluster.port, database(), [])
  await queryAsReader()
  await cluster.down()
  env.SLUICE_POSTGRES_BINARIES = 'auto'
  await cluster.up()
  expect(await select(database(), STORAGE)).toEqual(['15 lz4'])
  await expectAppended(cluster.port, database(), VALUES)
  const earlier = [...VALUES, ...VALUES]
  const backup = path.join(folder, 'backup')
  expect(await command(['backup', backup])).toMatchObject({ code: 0 })
  expect(await command(['upgrade-postgres'])).toMatchObject({
    code: 1,
    output: expect.stringContaining('sluice stop'),
  })

  await cluster.killEverything()
  const old = path.join(cluster.dataDirectory, 'postgres.15.old')
  expect(await command(['upgrade-postgres'])).toMatchObject({ code: 0, output: expect.stringContaining(old) })
  rmSync(old, { recursive: true })
  await cluster.up()
  expect(await select(database(), STORAGE)).toEqual(['18 pglz'])
  await expectAppended(cluster.port, database(), earlier)
  await queryAsReader()

  await cluster.down()
  rmSync(cluster.dataDirectory, { recursive: true })
  expect(await command(['restore', backup])).toMatchObject({ code: 0 })
  await cluster.up()
  expect(await select(database(), 'SHOW server_version')).toEqual([expect.stringMatching(/^18/)])
  await expectAppended(cluster.port, database(), earlier)
})

test('databases that 0.4.0 wrote on PostgreSQL 15 are upgraded, and then migrated', async () => {
  const options = { dataDirectory: path.join(folder, 'postgres'), durable: false }
  let server = await startPostgres({ ...options, binaries: { directory: POSTGRES_15 } })
  closers.add('PostgreSQL', () => server.stop())
  const cluster = await MixedCluster.start(releasedBuild('0.4.0'), server.url('postgres'), 1)
  closers.add('cluster', () => cluster.destroy())
  const { port } = cluster.loadBalancer.plan
  await expectAppended(port, cluster.databaseUrl(1), [])
  await Promise.all(cluster.processes().map((one) => one.stop('SIGKILL')))
  await server.stop()

  const { output } = await sluice(['upgrade-postgres'], folder, { SLUICE_DATA_DIR: folder })
  server = await startPostgres({ ...options, port: server.port })
  expect(output).toContain('now on PostgreSQL 18')
  await cluster.up(currentBuild())
  await expectAppended(port, cluster.databaseUrl(1), VALUES)
})
