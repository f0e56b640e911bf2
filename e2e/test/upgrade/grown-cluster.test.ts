import { mkdtemp, readFile, rm } from 'node:fs/promises'
import os from 'node:os'
import path from 'node:path'
import { afterAll, beforeAll, expect, test } from '@jest/globals'
import { Sluice } from '@sluice/client'
import { Closers } from '@sluice/foundation'
import { eventually } from '@sluice/foundation/testing'
import { startTemporaryPostgres } from '@sluice/postgres'
import kafkajs, { type Admin } from 'kafkajs'
import { makeCertificate } from '../../src/harness/certificate-files.js'
import { type Ended, sluice as command } from '../../src/harness/command.js'
import { freePort } from '../../src/harness/free-port.js'
import { currentBuild, releasedBuild } from '../../src/harness/mixed/build.js'
import { LoopbackMachine, type MachineSetup } from '../../src/harness/mixed/loopback-machine.js'
import { libraryForOldClusters } from './upgrade-suite.js'

// The tests are the stages of one cluster's life, with mutual TLS.

const WAIT_MS = 60_000
const KEY = 'a'.repeat(32)
const hostOf = (number: number): string => `127.0.0.${number}`

const closers = new Closers()
const published: string[] = []
let setup: MachineSetup
let caFile: string
let first: LoopbackMachine
let second: LoopbackMachine
let third: LoopbackMachine
let fourth: LoopbackMachine

beforeAll(async () => {
  const directory = await mkdtemp(path.join(os.tmpdir(), 'sluice-grown-'))
  closers.add('directory', () => rm(directory, { recursive: true, force: true }))
  const addresses = [1, 11, 12, 13, 14, 15].map(hostOf)
  const { cert, key, ca } = await makeCertificate(directory, 'own', { addresses })
  caFile = ca
  setup = {
    clusterId: 'c'.repeat(32),
    port: await freePort(5),
    directory,
    env: {
      SLUICE_CLUSTER_SECRET: 'b'.repeat(32),
      SLUICE_ADMIN_KEY: KEY,
      SLUICE_TLS_CERT_FILE: cert,
      SLUICE_TLS_KEY_FILE: key,
      SLUICE_TLS_CA_FILE: ca,
    },
  }
})

afterAll(() => closers.closeAll())

async function createMachine(number: number, options = {}): Promise<LoopbackMachine> {
  const server = await startTemporaryPostgres({ name: 'grown' })
  closers.add('PostgreSQL', () => server.stop())
  const machine = new LoopbackMachine(setup, hostOf(number), {
    ...options,
    postgresUrl: server.url('postgres'),
  })
  closers.add(machine.host, () => machine.kill())
  return machine
}

const urlOf = ({ host }: LoopbackMachine): string => `https://${host}:${setup.port + 3}`

function clientOf(machine: LoopbackMachine, Client = Sluice): Sluice {
  const client = new Client(urlOf(machine), { key: KEY, caFile, timeoutMs: WAIT_MS })
  closers.add('client', () => client.close())
  return client
}

function run(machine: LoopbackMachine, line: string): Promise<Ended> {
  return command(line.split(' '), setup.directory, {
    SLUICE_URL: urlOf(machine),
    SLUICE_KEY: KEY,
    SLUICE_TLS_CA_FILE: caFile,
  })
}

async function withKafka<T>({ host }: LoopbackMachine, use: (admin: Admin) => Promise<T>): Promise<T> {
  const admin = new kafkajs.Kafka({
    brokers: [`${host}:${setup.port + 4}`],
    ssl: { ca: await readFile(caFile, 'utf8') },
    sasl: { mechanism: 'plain', username: 'test', password: KEY },
    connectionTimeout: 10_000,
    logLevel: kafkajs.logLevel.NOTHING,
    retry: { retries: 30, initialRetryTime: 50, maxRetryTime: 1000 },
  }).admin()
  await admin.connect()
  return use(admin).finally(() => admin.disconnect())
}

async function join(number: number, through: LoopbackMachine): Promise<LoopbackMachine> {
  const machine = await createMachine(number)
  machine.launch(currentBuild())
  await clientOf(through).request('POST', '/broker', { host: machine.host, port: setup.port })
  return machine
}

/** Publishes one more message, and reads all that were acknowledged so far. */
async function expectService(machine: LoopbackMachine, client = clientOf(machine)): Promise<void> {
  const text = `m${published.length}`
  await client.publish('orders', text)
  published.push(text)
  expect(await client.request('GET', '/topics/orders/messages')).toMatchObject({
    messages: published.map((message) => ({ message })),
  })
}

async function expectTolerance(machine: LoopbackMachine): Promise<void> {
  expect(await run(machine, 'health --fault-tolerant --wait 1m')).toEqual(
    expect.objectContaining({ code: 0 }),
  )
}

async function expectManagers(machine: LoopbackMachine, others: readonly LoopbackMachine[]): Promise<void> {
  const client = clientOf(machine)
  const managers = [1, 2].flatMap((offset) =>
    [machine, ...others].map(({ host }) => ({ address: `${host}:${setup.port + offset}`, up: true })),
  )
  await eventually(async () => expect(await client.request('GET', '/')).toMatchObject({ managers }), WAIT_MS)
}

test('a single broker of version 0.4.0 moves to another address, and is not fault-tolerant', async () => {
  first = await createMachine(1, { isFirst: true })
  first.launch(releasedBuild('0.4.0'))
  const old = clientOf(first, (await libraryForOldClusters()).Sluice)
  await expectService(first, old)
  await old.publish('orders', 'tomorrow', { delayMs: 86_400_000 })
  const { consumer_id } = await old.request('POST', '/consumer/register', {
    topic: 'orders',
    group: 'workers',
    ack: 'each',
    deliveries_max: 1,
  })
  const consumer = { consumer_id, topic: 'orders' }
  const { ack_id } = await old.request('POST', '/consumer/consume', consumer)
  await old.request('POST', '/consumer/nack', { ...consumer, ack_ids: [ack_id] })
  await withKafka(first, (admin) =>
    admin.setOffsets({ groupId: 'kafka', topic: 'orders', partitions: [{ partition: 0, offset: '1' }] }),
  )
  await first.kill()

  first.host = hostOf(11)
  first.launch(currentBuild())
  await expectService(first)
  expect((await clientOf(first).request('GET', '/overview'))['problems']).toContainEqual(
    expect.objectContaining({ kind: 'not_fault_tolerant' }),
  )
})

test('with three machines, every partition and the metadata become fault-tolerant', async () => {
  second = await join(12, first)
  await clientOf(second).createTopic('later', { partitions: 2 })
  expect(await run(second, 'health --fault-tolerant')).toMatchObject({ code: 1 })
  third = await join(13, second)
  await expectTolerance(third)
  await expectManagers(first, [second, third])
})

test("a load balancer without its own managers uses the other machines'", async () => {
  await first.kill(['write-manager', 'read-manager'])
  await expectService(first)
})

test('the first broker recovers a lost log from the brokers that joined it', async () => {
  await first.kill()
  await rm(path.join(first.dataDirectory, 'log'), { recursive: true })
  first.launch(currentBuild())
  await expectService(first)
  await expectTolerance(first)
})

test('the first machine vanishes, and one at another address replaces it', async () => {
  first.freeze()
  await expectService(second)
  await first.kill()
  fourth = await join(14, second)
  await expectService(fourth)
  expect(await run(second, 'health --fault-tolerant')).toMatchObject({ code: 1 })
  await clientOf(second).request('DELETE', '/broker/1')
  await expectTolerance(second)
  await expectManagers(second, [third, fourth])
})

test('a machine is replaced at the same address after its broker is removed', async () => {
  await third.kill()
  await clientOf(second).request('DELETE', '/broker/3', { force: true })
  await expectManagers(second, [fourth])
  third = await join(13, second)
  await expectTolerance(second)
  // The next test kills a broker, for which an unfinished join would wait until that broker counts as dead.
  const brokers = Array.from({ length: 3 }, () => ({ state: 'active' }))
  await eventually(
    async () => expect(await clientOf(second).request('GET', '/brokers')).toMatchObject({ brokers }),
    WAIT_MS,
  )
})

test('a machine restarts and finds the cluster, although no broker that it knows is running', async () => {
  await second.kill()
  const fifth = await join(15, third)
  await clientOf(third).request('DELETE', '/broker/4')
  await eventually(
    async () => expect((await clientOf(fifth).request('GET', '/brokers'))['brokers']).toHaveLength(3),
    WAIT_MS,
  )
  await Promise.all([fourth.kill(), third.kill()])
  second.launch(currentBuild())
  await expectService(second)
})

test("the first broker's delayed messages, dead letters and Kafka offsets are still there", async () => {
  const client = clientOf(second)
  expect(await client.request('GET', '/topics/orders.dead/messages')).toMatchObject({
    messages: [{ message: 'm0' }],
  })
  expect(JSON.stringify(await client.request('GET', '/topics/orders/scheduled'))).toContain('tomorrow')
  expect(await withKafka(second, (admin) => admin.fetchOffsets({ groupId: 'kafka' }))).toMatchObject([
    { topic: 'orders', partitions: [{ offset: '1' }] },
  ])
})
