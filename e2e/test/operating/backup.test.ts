import { readFileSync, writeFileSync } from 'node:fs'
import { cp, mkdtemp, readdir, rename, rm } from 'node:fs/promises'
import os from 'node:os'
import path from 'node:path'
import { afterAll, beforeAll, expect, test } from '@jest/globals'
import { Sluice } from '@sluice/client'
import { delay } from '@sluice/foundation'
import { eventually, until } from '@sluice/foundation/testing'
import type { Reply } from '../../src/harness/api.js'
import { type Ended, sluice } from '../../src/harness/command.js'
import { FAULT_SETTINGS } from '../../src/harness/fault-settings.js'
import { inDatabase } from '../../src/harness/in-database.js'
import { LocalCluster } from '../../src/harness/local-cluster.js'
import { leaveWaitingMessages } from '../faults/waiting-messages.js'
import { commandsOf, examplesOf } from '../packaging/documented-code.js'

const TOPIC = 'orders'
const PARTITIONS = 3
const PACE_MS = 20

let cluster: LocalCluster
let folder: string
let adminKey: string
let admin: Sluice

beforeAll(async () => {
  folder = await mkdtemp(path.join(os.tmpdir(), 'sluice-backup-'))
  cluster = await LocalCluster.start({ args: ['--access-control'], env: FAULT_SETTINGS })
  adminKey = readFileSync(path.join(cluster.dataDirectory, 'admin.key'), 'utf8').trim()
  admin = new Sluice(`http://127.0.0.1:${cluster.port}`, { key: adminKey })
}, 120_000)

afterAll(async () => {
  await admin.close()
  await cluster.destroy()
  await rm(folder, { recursive: true, force: true })
})

function call(method: string, url: string, body?: object, key = adminKey): Promise<Reply> {
  const text = body === undefined ? undefined : JSON.stringify(body)
  return cluster.api.raw(method, url, text, { authorization: `Bearer ${key}` })
}

async function must(method: string, url: string, body?: object): Promise<Record<string, unknown>> {
  const response = await call(method, url, body)
  expect([method, url, response.status, response.body]).toEqual([method, url, 200, response.body])
  return response.body
}

/** Runs the documented command that begins with `start`, with this test's backup and cluster. */
function documented(start: string, backup: string, env: Record<string, string> = {}): Promise<Ended> {
  const command = examplesOf('docs/operating/backup.md')
    .flatMap(commandsOf)
    .find((one) => one.startsWith(start))
  if (command === undefined) throw new Error(`${start} is not in the manual`)
  const args = command
    .split(' ')
    .slice(1)
    .map((word) => (word.startsWith('/backups/') ? backup : word))
    .map((word) => (word === '/var/lib/sluice' ? cluster.dataDirectory : word))
  return sluice(args, folder, { ...(cluster.env as Record<string, string>), ...env })
}

type Message = Readonly<Record<string, unknown>>

async function allMessages(): Promise<readonly (readonly Message[])[]> {
  return Promise.all(
    Array.from({ length: PARTITIONS }, async (_, i) => {
      const all: Message[] = []
      for (;;) {
        const { messages } = await must(
          'GET',
          `/topics/${TOPIC}/messages?partition=${i + 1}&offset=${all.length}&max_messages=1000`,
        )
        const some = messages as readonly Message[]
        if (some.length === 0) return all
        all.push(...some)
      }
    }),
  )
}

interface Position {
  readonly partition: string
  readonly cursor: number
}

async function positionsOf(group: string): Promise<readonly Position[]> {
  const { topics } = await must('GET', `/groups/${group}`)
  const [{ partitions }] = topics as [{ partitions: readonly Position[] }]
  return partitions.map(({ partition, cursor }) => ({ partition, cursor }))
}

interface Reader {
  readonly id: number
  read(count: number): Promise<readonly Message[]>
}

async function register(group: string, more: object = {}): Promise<Reader> {
  const { consumer_id: id } = await must('POST', '/consumer/register', {
    topic_name: TOPIC,
    group,
    ack: 'auto',
    ...more,
  })
  return {
    id: id as number,
    read: async (count) => {
      const body = { consumer_id: id, topic_name: TOPIC, max_messages: count }
      return (await must('POST', '/consumer/consume', body))['messages'] as readonly Message[]
    },
  }
}

test('a backup under load restores every message and position after a total loss', async () => {
  await must('POST', '/topics', { topic_name: TOPIC, partitions: PARTITIONS })
  const { producer_id: producer } = await must('POST', '/producer/register', { topic_name: TOPIC })
  let published = 0
  const publish = async (): Promise<void> => {
    const messages = Array.from({ length: 20 }, () => {
      const id = published++
      const headers = { number: String(id) }
      return { message: `order ${id}`, headers, ...(id % 3 === 0 ? {} : { key: `customer ${id % 17}` }) }
    })
    await must('POST', '/producer/produce', { producer_id: producer, topic_name: TOPIC, messages })
  }
  for (let i = 0; i < 30; i++) await publish()
  const once = { producer_id: producer, topic_name: TOPIC, message: 'once', key: 'k', message_id: 'one' }
  const stored = await must('POST', '/producer/produce', once)
  const { key, key_id: keyId } = await must('POST', '/access-keys', { scopes: [`consume:${TOPIC}`] })

  const steady = await register('steady')
  const readBefore = await steady.read(123)
  const each = await register('each', { ack: 'each', lease_ms: 600_000 })
  const [done, open] = await each.read(2)
  const settled = { consumer_id: each.id, topic_name: TOPIC, ack_ids: [done!['ack_id']] }
  await must('POST', '/consumer/ack', settled)
  const moving = await register('moving')
  const waiting = await leaveWaitingMessages(cluster, admin, 'delayed', { SLUICE_KEY: adminKey })

  const certain = await allMessages()
  const certainPositions = await positionsOf('moving')
  const steadyPositions = await positionsOf('steady')
  const load = { isOver: false }
  const traffic = Promise.all(
    [publish, () => moving.read(7)].map(async (request) => {
      while (!load.isOver) {
        await request()
        await delay(PACE_MS)
      }
    }),
  )
  await until(
    () => published > 1000,
    60_000,
    () => 'nothing is published',
  )
  // The first query creates the role of the console, with a password of its own.
  await must('POST', '/broker/1/sql', { query: 'SELECT 1' })
  const backup = path.join(folder, 'backup')
  const made = await documented('sluice backup /', backup)
  const report = /^Backed up .* MB to .*; the brokers were paused for \d+ ms\.\n$/
  expect([made.code, made.output]).toEqual([0, expect.stringMatching(report)])
  const publishedThen = published
  await until(
    () => published > publishedThen + 100,
    60_000,
    () => 'the cluster does not go on after the backup',
  )
  load.isOver = true
  await traffic
  const late = await register('late')
  const last = await allMessages()
  const lastPositions = await positionsOf('moving')

  await cluster.loseEverything()
  expect(await documented('sluice restore --check', backup)).toMatchObject({ code: 0 })
  const restored = await documented('sluice restore /', backup)
  expect([restored.code, restored.output]).toEqual([0, expect.stringContaining('Restored into')])
  await cluster.up()

  // The backup has all earlier messages, and a prefix of those published while it ran.
  const now = await allMessages()
  for (const [i, messages] of now.entries()) {
    expect(messages.length).toBeGreaterThanOrEqual(certain[i]!.length)
    expect(messages).toEqual(last[i]!.slice(0, messages.length))
  }
  expect(await positionsOf('steady')).toEqual(steadyPositions)
  for (const [i, { cursor }] of (await positionsOf('moving')).entries()) {
    expect(cursor).toBeGreaterThanOrEqual(certainPositions[i]!.cursor)
    expect(cursor).toBeLessThanOrEqual(lastPositions[i]!.cursor)
  }
  const places = (messages: readonly Message[]): string[] =>
    messages.map(({ partition, offset }) => `${String(partition)}/${String(offset)}`)
  const rest: Message[] = []
  for (let some = await steady.read(1000); some.length > 0; some = await steady.read(1000)) rest.push(...some)
  expect([...places(readBefore), ...places(rest)].sort()).toEqual(places(now.flat()).sort())

  // A leased message stays with its worker, and an acknowledged message is not redelivered.
  const again = places(await each.read(1000))
  expect(again).not.toContain(places([done!])[0])
  expect(again).not.toContain(places([open!])[0])
  const ack = { consumer_id: each.id, topic_name: TOPIC, ack_ids: [open!['ack_id']] }
  expect((await call('POST', '/consumer/ack', ack)).status).toBe(200)

  // Retries are still deduplicated, and ids assigned after the backup are not reused.
  const repeated = await must('POST', '/producer/produce', once)
  expect(repeated).toMatchObject({
    partition: stored['partition'],
    offset: stored['offset'],
    duplicate: true,
  })
  const ids = [(await register('new')).id, (await register('newer')).id]
  expect(ids).not.toContain(late.id)
  const unknown = { consumer_id: late.id, topic_name: TOPIC }
  expect((await call('POST', '/consumer/consume', unknown)).body['code']).toBe('CONSUMER_NOT_FOUND')
  expect((await call('GET', `/topics/${TOPIC}`, undefined, String(key))).status).toBe(200)
  expect((await call('POST', '/topics', { topic_name: 'other' }, String(key))).status).toBe(403)
  expect(JSON.stringify(await must('GET', '/access-keys'))).toContain(keyId)
  const audit = await must('GET', '/audit-events?kind=recovery-begun')
  expect(JSON.stringify(audit)).toMatch(/restored from the backup of 20/)

  await eventually(waiting.checkList, 120_000)
  await waiting.checkUse()
}, 300_000)

test('only `sluice database-url` shows a database password: no backup, log or status has one', async () => {
  const run = (...args: string[]): Promise<Ended> =>
    sluice(args, folder, cluster.env as Record<string, string>)
  const url = (await run('database-url', '--broker', '2')).output.trim()
  expect(url).toMatch(/^postgres:\/\/\S+@127\.0\.0\.1:/)
  const { rows } = await inDatabase(url, (client) => client.query('SELECT current_database() AS name'))
  expect(rows).toEqual([{ name: 'sluice_broker_2' }])
  await must('POST', '/broker/1/sql', { query: 'SELECT 1' })

  const status = (await run('status')).output
  expect(status).toContain('postgres://sluice:***@127.0.0.1')
  const logs = path.join(cluster.dataDirectory, 'logs')
  const logged = (await readdir(logs)).map((name) => readFileSync(path.join(logs, name), 'utf8'))
  expect([status, ...logged].filter((text) => text.includes(new URL(url).password))).toEqual([])
  const backup = path.join(folder, 'backup')
  expect(readFileSync(path.join(backup, 'cluster.json'), 'utf8')).not.toMatch(/:\w+@/)
  expect((await readdir(backup, { recursive: true })).filter((name) => name.includes('password'))).toEqual([])
})

test('a damaged or incomplete backup is rejected, and nothing is restored', async () => {
  const whole = path.join(folder, 'backup')
  const restoreOf = async (change: (copy: string) => Promise<unknown>): Promise<string> => {
    const copy = path.join(folder, 'changed')
    await rm(copy, { recursive: true, force: true })
    await cp(whole, copy, { recursive: true })
    await change(copy)
    const target = path.join(folder, 'target')
    const { code, output } = await sluice(['restore', copy, '--data-dir', target], folder)
    expect(code).toBe(1)
    expect(await readdir(folder)).not.toContain('target')
    return output
  }
  const table = 'broker-2/database/record_batches_0.copy'
  const changed = await restoreOf((copy) => {
    const bytes = readFileSync(path.join(copy, table))
    bytes[bytes.length >> 1]! ^= 1
    writeFileSync(path.join(copy, table), bytes)
    return Promise.resolve()
  })
  expect(changed).toContain(`is damaged: ${table} has the wrong checksum; nothing was restored`)
  expect(await restoreOf((copy) => rm(path.join(copy, table)))).toContain(`${table} is missing`)
  expect(await restoreOf((copy) => rm(path.join(copy, 'backup.json')))).toContain(
    'does not contain a complete backup',
  )
  const edited = await restoreOf((copy) => {
    const file = path.join(copy, 'backup.json')
    writeFileSync(file, readFileSync(file, 'utf8').replace(/"made_at": "\d/, '"made_at": "3'))
    return Promise.resolve()
  })
  expect(edited).toContain('backup.json is damaged')
}, 120_000)

test('a stopped cluster can be backed up, and nothing is overwritten', async () => {
  await cluster.down()
  const backup = path.join(folder, 'stopped')
  const made = await documented('sluice backup /', backup)
  expect([made.code, made.output]).toEqual([0, expect.stringMatching(/^Backed up .* MB to [^;]*\n$/)])
  const again = await documented('sluice backup /', backup)
  expect([again.code, again.output]).toEqual([1, expect.stringContaining('is not empty')])
  const over = await documented('sluice restore /', backup)
  expect([over.code, over.output]).toEqual([
    1,
    expect.stringContaining('is not empty: use --data-dir to restore into a new'),
  ])
  const before = path.join(folder, 'before')
  await rename(cluster.dataDirectory, before)
  expect(await documented('sluice restore /', backup, { SLUICE_SINGLE: 'true' })).toMatchObject({ code: 0 })
  await cluster.up()
  expect((await allMessages()).flat().length).toBeGreaterThan(1000)
}, 180_000)

test('the backup of a damaged database exits with 2, and its restore needs --allow-incomplete', async () => {
  const run = (...args: string[]): Promise<Ended> =>
    sluice(args, folder, cluster.env as Record<string, string>)
  const url = (await run('database-url', '--broker', '2')).output.trim()
  // The row belongs to no partition, so no repair removes it before the backup.
  await inDatabase(url, (client) =>
    client.query(`INSERT INTO row_proofs VALUES (9999, 0, 1, 0, 0, 'dedup_keys')`),
  )
  const backup = path.join(folder, 'damaged')
  const output = expect.stringMatching(
    /INCOMPLETE.*\n {2}broker-2: lost or altered rows of dedup_keys\n(?! )/,
  )
  expect(await run('backup', backup)).toMatchObject({ code: 2, output })
  expect(await run('restore', backup, '--data-dir', path.join(folder, 'target'))).toMatchObject({
    code: 1,
    output: expect.stringContaining('add --allow-incomplete'),
  })
})

test('an incomplete restore finishes despite duplicate batches, and names a partition with damaged state', async () => {
  const single = await LocalCluster.start({ brokers: 1, single: true })
  const run = (...args: string[]): Promise<Ended> =>
    sluice(args, folder, single.env as Record<string, string>)
  try {
    const client = new Sluice(`http://127.0.0.1:${single.port}`)
    await client.createTopic(TOPIC, { partitions: 1 })
    await client.publish(TOPIC, 'text', { dedupKey: 'key' })
    await client.createTopic('intact', { partitions: 1 })
    await client.close()
    await single.down()
    await single.up()
    const url = (await run('database-url')).output.trim()
    await inDatabase(url, (database) =>
      database.query(`
        DELETE FROM dedup_keys;
        DROP INDEX record_batches_offsets; INSERT INTO record_batches TABLE record_batches`),
    )
    const backup = path.join(folder, 'lost-state')
    expect(await run('backup', backup)).toMatchObject({ code: 2 })
    await single.down()
    await rm(single.dataDirectory, { recursive: true })
    expect(await run('restore', backup, '--allow-incomplete')).toMatchObject({
      code: 0,
      output: expect.stringContaining('damaged state: orders.1.'),
    })
    await single.up()
  } finally {
    await single.destroy()
  }
}, 120_000)
