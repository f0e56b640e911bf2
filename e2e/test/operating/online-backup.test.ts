import { existsSync, readFileSync, writeFileSync } from 'node:fs'
import { mkdtemp, rm } from 'node:fs/promises'
import os from 'node:os'
import path from 'node:path'
import { afterAll, beforeAll, expect, test } from '@jest/globals'
import { Sluice } from '@sluice/client'
import { BackupLoad, checkRestored } from '../../src/workload/backup-load.js'
import { type Ended, sluice } from '../../src/harness/command.js'
import { databaseUrl, inDatabase } from '../../src/harness/in-database.js'
import { LocalCluster } from '../../src/harness/local-cluster.js'
import { createUniqueTopic, publishUniqueJobs } from '../faults/unique-keys.js'
import { GroupClients } from '../kafka/group-clients.js'

let folder: string
let original: LocalCluster
let restored: LocalCluster | undefined
const clients: { close(): Promise<void> }[] = []

beforeAll(async () => {
  folder = await mkdtemp(path.join(os.tmpdir(), 'sluice-backup-'))
  original = await LocalCluster.start({ single: true, args: ['--access-control'] })
}, 120_000)

afterAll(async () => {
  await Promise.all(clients.map((client) => client.close()))
  await Promise.all([original.destroy(), restored?.destroy()])
  await rm(folder, { recursive: true, force: true })
})

const urlOf = ({ port }: LocalCluster): string => `http://127.0.0.1:${port}`
const adminKeyOf = ({ dataDirectory }: LocalCluster): string =>
  readFileSync(path.join(dataDirectory, 'admin.key'), 'utf8').trim()

function connect(cluster: LocalCluster, key = adminKeyOf(cluster)): Sluice {
  const client = new Sluice(urlOf(cluster), { key })
  clients.push(client)
  return client
}

function backUp(args: readonly string[], key = adminKeyOf(original)): Promise<Ended> {
  return sluice(['backup', '--url', urlOf(original), ...args], folder, { SLUICE_KEY: key })
}

function commandOn(cluster: LocalCluster): (...args: string[]) => Promise<Ended> {
  return (...args) => sluice([...args, '--url', urlOf(cluster)], folder, { SLUICE_KEY: adminKeyOf(cluster) })
}

async function withKafka<T>(
  cluster: LocalCluster,
  use: (admin: Awaited<ReturnType<GroupClients['admin']>>) => Promise<T>,
): Promise<T> {
  const kafka = new GroupClients(cluster, adminKeyOf(cluster))
  try {
    return await use(await kafka.admin())
  } finally {
    await kafka.close()
  }
}

/** What the backup must preserve of the topic `ledger`, which nothing changes during the backup. */
async function ledgerOf(cluster: LocalCluster, client: Sluice): Promise<object> {
  const get = (route: string): Promise<Readonly<Record<string, unknown>>> => client.request('GET', route)
  const registration = { topic_name: 'ledger', group: 'audit', ack: 'auto' }
  const { cluster_id, consumer_id } = await client.request('POST', '/consumer/register', registration)
  return {
    inbox: { cluster_id, consumer_id },
    retention: (await get('/topics/ledger'))['retention_ms'],
    messages: (await get('/topics/ledger/messages?partition=1&offset=1'))['messages'],
    sources: (await get('/topics/ledger/sources'))['sources'],
    schedules: (await get('/topics/ledger/schedules'))['schedules'],
    kafka: await withKafka(cluster, async (admin) => ({
      offsets: await admin.fetchTopicOffsets('ledger'),
      committed: await admin.fetchOffsets({ groupId: 'reports', topics: ['ledger'] }),
    })),
  }
}

test('a full and an incremental backup of three brokers under load restore into one process', async () => {
  const before = connect(original)
  await before.request('POST', '/topics', { topic_name: 'ledger', retention_ms: 86_400_000 })
  for (const text of ['deleted', 'kept']) await before.publish('ledger', text)
  const once = await before.publish('ledger', 'once', { dedupKey: 'invoice 7' })
  const producer = { producer_id: await before.createProducer('ledger'), topic_name: 'ledger' }
  const relayed = { ...producer, message: 'relayed', source: { id: 'outbox', position: 12 } }
  await before.request('POST', '/producer/produce', relayed)
  await before.schedule('ledger', 'yearly', { cron: '0 0 29 2 *' })
  await withKafka(original, async (admin) => {
    await admin.fetchTopicOffsets('ledger')
    await admin.deleteTopicRecords({ topic: 'ledger', partitions: [{ partition: 0, offset: '1' }] })
    await admin.setOffsets({
      groupId: 'reports',
      topic: 'ledger',
      partitions: [{ partition: 0, offset: '2' }],
    })
  })
  const { key } = (await before.request('POST', '/access-keys', { scopes: ['admin:ledger'] })) as {
    key: string
  }
  const ledger = await ledgerOf(original, before)
  expect(ledger).toMatchObject({
    retention: 86_400_000,
    messages: [{ offset: 1 }, { offset: 2 }, { offset: 3 }],
    sources: [{ id: 'outbox', position: 12 }],
    schedules: [{}],
    kafka: { offsets: [{ low: '1', high: '4' }], committed: [{ partitions: [{ offset: '2' }] }] },
  })

  await createUniqueTopic(before, commandOn(original))
  const uniqueJobs = await publishUniqueJobs(before)

  const report = await before.publish('statements', 'june')
  const working = new AbortController()
  const worker = before.work('statements', { results: true, signal: working.signal }, () => 'june.pdf')
  await before.job(report).result()
  working.abort()
  await worker

  const denied = await backUp(['denied'], key)
  expect([denied.code, denied.output]).toEqual([1, expect.stringContaining('admin:*')])
  expect(existsSync(path.join(folder, 'denied'))).toBe(false)

  await uniqueJobs.check(before, commandOn(original))
  const load = new BackupLoad([urlOf(original)], adminKeyOf(original))
  const succeeds = async (...args: string[]): Promise<void> => {
    expect(await backUp(args)).toEqual({
      code: 0,
      output: expect.stringMatching(/^Backed up \d+ partitions/m),
    })
  }
  await load.start()
  const promises = await load
    .during(() => succeeds('full'))
    .then(() => load.during(() => succeeds('--incremental', 'full', 'incremental')))
    .finally(() => load.stop())
  const late = await before.createProducer('ledger')
  await original.down()
  await rm(path.join(folder, 'full'), { recursive: true })

  restored = await LocalCluster.start({ brokers: 1, single: true, backup: path.join(folder, 'incremental') })
  const count = await checkRestored(urlOf(restored), adminKeyOf(restored), promises)
  expect(count).toBeGreaterThanOrEqual(promises.acknowledged.size)
  // Kafka clients ignore a leader whose epoch is lower than one that they saw before the restore.
  const terms = await inDatabase(databaseUrl(restored, 1), (client) =>
    client.query("SELECT applied_term > 100000 AS advanced FROM partition_state WHERE topic = 'ledger'"),
  )
  expect(terms.rows).toEqual([{ advanced: true }])
  const after = connect(restored)
  expect(await ledgerOf(restored, after)).toEqual(ledger)
  expect(await after.job(report).result()).toBe('june.pdf')
  await uniqueJobs.check(after, commandOn(restored))
  expect(await after.publish('ledger', 'once', { dedupKey: 'invoice 7' })).toMatchObject({
    offset: once.offset,
  })
  expect(await after.request('POST', '/producer/produce', relayed)).toMatchObject({ duplicate: true })
  expect(await after.publish('ledger', 'new')).toMatchObject({ offset: 4 })
  expect(await after.createProducer('ledger')).toBeGreaterThan(late)
  const limited = connect(restored, key)
  expect(await limited.request('GET', '/topics/ledger/sources')).toMatchObject({
    sources: [{ id: 'outbox' }],
  })
  await expect(limited.request('GET', '/backup/metadata')).rejects.toMatchObject({ code: 'FORBIDDEN' })
}, 300_000)

test('`--this-broker` restores the share of the broker that its settings file describes', async () => {
  const database = new URL(restored!.postgresUrl)
  database.pathname = '/second'
  const settings = [
    'SLUICE_CLUSTER_ID=new',
    'SLUICE_BOOTSTRAP_BROKERS=1=127.0.0.1:1,2=127.0.0.1:2',
    'BROKER_ID=2',
    'BROKER_DATA_DIR=second',
    `BROKER_DATABASE_URL=${database.href}`,
    'BROKER_DATABASE_MAY_BE_OFF=fsync,full_page_writes',
  ]
  writeFileSync(path.join(folder, 'host.env'), settings.join('\n'))
  expect(await sluice(['restore', '--this-broker', 'incremental', '--settings', 'host.env'], folder)).toEqual(
    {
      code: 0,
      output: expect.stringMatching(/Restored [1-9]\d* replicas on broker 2\./),
    },
  )
})

test('a cluster whose only key is the admin key still demands a key after a restore', async () => {
  const admin = connect(restored!)
  const { access_keys: keys } = (await admin.request('GET', '/access-keys')) as {
    access_keys: { key_id: string }[]
  }
  for (const { key_id } of keys) await admin.request('DELETE', `/access-keys/${key_id}`)
  const env = { SLUICE_KEY: adminKeyOf(restored!) }
  expect(await sluice(['backup', '--url', urlOf(restored!), 'keyless'], folder, env)).toMatchObject({
    code: 0,
  })
  await restored!.destroy()
  restored = await LocalCluster.start({ brokers: 1, single: true, backup: path.join(folder, 'keyless') })
  expect((await fetch(`${urlOf(restored)}/topics`)).status).toBe(401)
})

test('a restore changes nothing if its target has data, or if the backup is damaged', async () => {
  const over = await sluice(['restore', 'incremental', '--data-dir', original.dataDirectory], folder)
  expect([over.code, over.output]).toEqual([1, expect.stringContaining('is not empty')])
  writeFileSync(path.join(folder, 'incremental', 'metadata.json'), '{}')
  const damaged = await sluice(['restore', 'incremental', '--data-dir', 'new'], folder)
  expect([damaged.code, damaged.output]).toEqual([
    1,
    expect.stringContaining('is damaged: metadata.json has'),
  ])
  expect(existsSync(path.join(folder, 'new'))).toBe(false)
})
