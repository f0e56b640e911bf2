import { chmod, mkdtemp, rm } from 'node:fs/promises'
import os from 'node:os'
import path from 'node:path'
import { afterEach, beforeEach, expect, test } from '@jest/globals'
import { eventually } from '@sluice/foundation/testing'
import { type PostgresServer, startPostgres } from '@sluice/postgres'
import pg from 'pg'
import { batchOf, SingleReplica } from '../single-replica.js'

/** `SLUICE_TEST_CRASHES=20 npm run jest -- libs/broker/test/replica/database-crash` crashes the server twenty times. */
const CRASHES = Number(process.env['SLUICE_TEST_CRASHES'] ?? '3')
const MESSAGES = 20

let directory: string
let server: PostgresServer
let partition: SingleReplica | undefined

beforeEach(async () => {
  directory = await mkdtemp(path.join(os.tmpdir(), 'sluice-crash-'))
  // The server may run as another user.
  await chmod(directory, 0o755)
  server = await startPostgres({ dataDirectory: path.join(directory, 'data'), durable: true })
})

afterEach(async () => {
  await partition?.destroy()
  partition = undefined
  await server.stop()
  await rm(directory, { recursive: true })
})

/** A common tuning: commits are confirmed before they are written. */
async function commitAsynchronously(): Promise<void> {
  const client = new pg.Client({ connectionString: server.url('postgres') })
  await client.connect()
  await client.query('ALTER SYSTEM SET synchronous_commit = off')
  await client.query("ALTER SYSTEM SET wal_writer_delay = '10s'")
  await client.query('SELECT pg_reload_conf()')
  await client.end()
}

/** Loses whatever the server has only in memory. */
async function crash(): Promise<void> {
  const { port, dataDirectory } = server
  process.kill(server.pid, 'SIGQUIT')
  await server.exited
  server = await startPostgres({ dataDirectory, port, durable: true })
}

test(
  `a server with synchronous_commit=off that crashes right after the log was truncated has lost no message, ${CRASHES} times`,
  async () => {
    await commitAsynchronously()
    partition = await SingleReplica.start()
    await partition.usePostgres(server.url('postgres'))
    const produced: string[] = []
    for (let round = 0; round < CRASHES; round++) {
      const { replica } = partition
      const messages = Array.from({ length: MESSAGES }, (_, i) => `${round}-${i}`)
      await Promise.all(messages.map((message) => replica.leader().appends.produce(batchOf([message]))))
      produced.push(...messages)
      await eventually(() => expect(replica.flushedIndex).toBe(replica.appliedIndex))
      partition.freeLog()
      await crash()
      await partition.close()
      await partition.open()
      expect(new Set(await partition.messagesInDatabase())).toEqual(new Set(produced))
      expect(partition.replica.nextOffset).toBe(produced.length)
    }
  },
  // PostgreSQL's recovery is slow on a busy machine.
  60_000 + CRASHES * 30_000,
)
