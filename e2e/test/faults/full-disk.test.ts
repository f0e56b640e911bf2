import { randomBytes } from 'node:crypto'
import { mkdtemp, readdir, rename, rm, writeFile } from 'node:fs/promises'
import os from 'node:os'
import path from 'node:path'
import { afterAll, beforeAll, expect, test } from '@jest/globals'
import { Sluice } from '@sluice/client'
import { Closers } from '@sluice/foundation'
import kafkajs from 'kafkajs'
import { LocalCluster, until } from '../../src/index.js'

const MIB = 2 ** 20
const closers = new Closers()
let freeFile: string
let cluster: LocalCluster
let sluice: Sluice
let producerId: number

const eventually = (what: string, holds: () => Promise<boolean>): Promise<unknown> =>
  until(holds, 60_000, () => `timed out until ${what}`)

async function setFree(mib: number): Promise<void> {
  await writeFile(`${freeFile}.new`, String(mib))
  await rename(`${freeFile}.new`, freeFile)
}

const publish = () =>
  cluster.api.post('/producer/produce', { producer_id: producerId, topic_name: 'probe', messages: ['x'] })

async function select(query: string): Promise<number> {
  const { rows } = await cluster.api.must('POST', '/broker/1/sql', { query })
  return Number((rows as unknown[][])[0]![0])
}

beforeAll(async () => {
  const folder = await mkdtemp(path.join(os.tmpdir(), 'sluice-free-'))
  closers.add('folder', () => rm(folder, { recursive: true }))
  freeFile = path.join(folder, 'free')
  await setFree(900)
  cluster = await LocalCluster.start({
    single: true,
    brokers: 1,
    env: {
      NODE_OPTIONS: `--import ${new URL('../../dist/harness/reported-space.js', import.meta.url).href}`,
      FREE_MIB_FILE: freeFile,
      BROKER_RETENTION_CHECK_MS: '200',
    },
  })
  closers.add('cluster', () => cluster.destroy())
  sluice = new Sluice(`http://127.0.0.1:${cluster.port}`)
  closers.add('client', () => sluice.close())
  for (const job of ['good', 'bad']) await sluice.publish('jobs', job)
  for (let i = 0; i < 60; i++) await sluice.publish('bulk', randomBytes(MIB / 4).toString('hex'))
  producerId = await cluster.api.registerProducer('probe')
  await setFree(150)
  await eventually('publishing stops', async () => (await publish()).status !== 200)
})

afterAll(() => closers.closeAll())

test('on a nearly full disk, a new group acknowledges and dead-letters messages', async () => {
  for await (const message of sluice.subscribe('jobs', { group: 'workers', maxDeliveries: 1 })) {
    if (message.offset === 0) message.ack()
    else {
      message.nack()
      break
    }
  }
  const letters = `SELECT count(*) FROM messages WHERE topic LIKE 'jobs_%'`
  await eventually('the dead letter is stored', async () => (await select(letters)) === 1)
  expect((await publish()).body['message']).toContain('nearly full (150 MiB free)')
})

test('on a nearly full disk, the first Kafka group joins and commits', async () => {
  const kafka = new kafkajs.Kafka({ brokers: cluster.kafkaBrokers, logLevel: kafkajs.logLevel.NOTHING })
  const [consumer, admin] = [kafka.consumer({ groupId: 'readers', maxWaitTimeInMs: 100 }), kafka.admin()]
  for (const client of [consumer, admin]) {
    closers.add('Kafka client', () => client.disconnect())
    await client.connect()
  }
  const values: string[] = []
  await consumer.subscribe({ topic: 'jobs', fromBeginning: true })
  await consumer.run({
    eachMessage: ({ message }) => Promise.resolve(void values.push(String(message.value))),
  })
  await eventually('the offset is committed', async () => {
    const [offsets] = await admin.fetchOffsets({ groupId: 'readers', topics: ['jobs'] })
    return offsets?.partitions[0]?.offset === '2'
  })
  expect(values).toEqual(['good', 'bad'])
})

test('on a nearly full disk, a deleted topic leaves the database and the log', async () => {
  const databaseBytes = (): Promise<number> => select('SELECT pg_database_size(current_database())')
  expect(await databaseBytes()).toBeGreaterThan(30 * MIB)
  await sluice.request('DELETE', '/topics/bulk')
  await eventually('the database shrinks', async () => (await databaseBytes()) < 15 * MIB)
  await eventually('one log segment is left', async () => {
    const names = await readdir(path.join(cluster.dataDirectory, 'broker-1', 'log'))
    return names.filter((name) => name.endsWith('.seg')).length === 1
  })
  expect(await select(`SELECT count(*) FROM messages WHERE topic = 'jobs'`)).toBe(2)
  await setFree(384)
  await eventually('publishing resumes', async () => (await publish()).status === 200)
})
