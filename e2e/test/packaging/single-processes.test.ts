import { type ChildProcess, spawn } from 'node:child_process'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterAll, afterEach, expect, test } from '@jest/globals'
import { Api } from '../../src/harness/api.js'
import { CLI } from '../../src/harness/cli-program.js'
import { freePort, until } from '../../src/index.js'
import { clientOutcomes, KEY_REQUIRED } from '../kafka/port-checks.js'

const directory = mkdtempSync(join(tmpdir(), 'sluice-single-'))
const children: ChildProcess[] = []

afterEach(() => Promise.all(children.splice(0).map(end)))
afterAll(() => rmSync(directory, { recursive: true, force: true }))

async function end(child: ChildProcess): Promise<void> {
  if (child.exitCode !== null || child.signalCode !== null) return
  const ended = new Promise((resolve) => child.once('exit', resolve))
  child.kill('SIGTERM')
  await ended
}

/** Runs one process as on its own machine, and returns a function that reads its output. */
function run(name: string, files: readonly string[]): () => string {
  const child = spawn(process.execPath, [CLI, 'run', name, '--settings', ...files], {
    cwd: directory,
    env: { PATH: process.env['PATH'] },
    stdio: ['ignore', 'pipe', 'pipe'],
  })
  children.push(child)
  let output = ''
  for (const stream of [child.stdout, child.stderr])
    stream.on('data', (chunk: Buffer) => (output += chunk.toString()))
  return () => output
}

test('separately started processes with settings files form a cluster', async () => {
  const [broker, write, read, balancer] = [
    await freePort(),
    await freePort(),
    await freePort(),
    await freePort(),
  ]
  const database = new URL(process.env['SLUICE_TEST_POSTGRES_URL']!)
  database.pathname = `/single_${process.pid}`
  const cluster = join(directory, 'cluster.env')
  writeFileSync(
    cluster,
    [
      'SLUICE_CLUSTER_ID=0123456789abcdef0123456789abcdef',
      'SLUICE_CLUSTER_SECRET=fedcba9876543210fedcba9876543210',
      `SLUICE_BOOTSTRAP_BROKERS=1=127.0.0.1:${broker}`,
      `SLUICE_BROKERS=127.0.0.1:${broker}`,
      'SLUICE_REPLICATION_FACTOR=1',
      `BROKER_DATABASE_URL=${database.href}`,
      'BROKER_DATABASE_MAY_BE_OFF=fsync,full_page_writes',
      `LOAD_BALANCER_WRITE_MANAGERS=http://127.0.0.1:${write}`,
      `LOAD_BALANCER_READ_MANAGERS=http://127.0.0.1:${read}`,
    ].join('\n'),
  )
  const host = join(directory, 'host.env')
  writeFileSync(
    host,
    [
      `BROKER_ID=1\nBROKER_PORT=${broker}\nBROKER_DATA_DIR=${join(directory, 'broker')}`,
      `WRITE_MANAGER_PORT=${write}\nREAD_MANAGER_PORT=${read}\nLOAD_BALANCER_PORT=${balancer}`,
    ].join('\n'),
  )
  const said = ['broker', 'write-manager', 'read-manager', 'load-balancer'].map((name) =>
    run(name, [cluster, host]),
  )
  const api = new Api(balancer)
  try {
    await until(
      async () => (await api.get('/health/ready?publish=false')).status === 200,
      60_000,
      () => said.map((output) => output().slice(-1000)).join('\n'),
    )
    const of = { topic_name: 'orders' }
    const { producer_id } = await api.must('POST', '/producer/register', of)
    await api.must('POST', '/producer/produce', { ...of, producer_id, message: 'hello' })
    const { consumer_id } = await api.must('POST', '/consumer/register', of)
    expect((await api.post('/consumer/consume', { ...of, consumer_id })).body['message']).toBe('hello')
  } finally {
    api.close()
  }
  // The program is a process of its own: it must not keep its port when the command is killed.
  children.at(-1)!.kill('SIGKILL')
  const isGone = (): Promise<boolean> =>
    fetch(`http://127.0.0.1:${balancer}/health/live`).then(
      () => false,
      () => true,
    )
  await until(isGone, 30_000, () => 'the load balancer still runs')
  await Promise.all(children.map(end))
  expect(children.map(({ exitCode, signalCode }) => exitCode ?? signalCode)).toEqual([0, 0, 0, 'SIGKILL'])
}, 90_000)

test('a broker with the admin key in its settings file requires a key at its Kafka port', async () => {
  const port = await freePort(2)
  const key = 'k'.repeat(32)
  const database = new URL(process.env['SLUICE_TEST_POSTGRES_URL']!)
  database.pathname = `/single_kafka_${process.pid}`
  const settings = join(directory, 'kafka.env')
  writeFileSync(
    settings,
    [
      'SLUICE_CLUSTER_ID=0123456789abcdef0123456789abcdef',
      'SLUICE_CLUSTER_SECRET=fedcba9876543210fedcba9876543210',
      `SLUICE_ADMIN_KEY=${key}`,
      `SLUICE_BOOTSTRAP_BROKERS=1=127.0.0.1:${port}`,
      'SLUICE_REPLICATION_FACTOR=1',
      `BROKER_DATABASE_URL=${database.href}`,
      'BROKER_DATABASE_MAY_BE_OFF=fsync,full_page_writes',
      `BROKER_ID=1\nBROKER_PORT=${port}\nBROKER_DATA_DIR=${join(directory, 'kafka-broker')}`,
      `BROKER_KAFKA_LISTENERS=default://127.0.0.1:${port + 1}`,
    ].join('\n'),
  )
  run('broker', [settings])
  expect(await clientOutcomes(`127.0.0.1:${port + 1}`, key)).toEqual(KEY_REQUIRED)
}, 90_000)

test('the error names an unknown process or a missing file', async () => {
  for (const [name, file, why] of [
    ['brokr', '.env', /unknown process 'brokr'; the processes are broker, write-manager/],
    ['broker', 'none.env', /The settings file none\.env does not exist/],
  ] as const) {
    const output = run(name, [file])
    const child = children.at(-1)!
    await new Promise((resolve) => child.once('close', resolve))
    expect(child.exitCode).toBe(1)
    expect(output()).toMatch(why)
  }
})
