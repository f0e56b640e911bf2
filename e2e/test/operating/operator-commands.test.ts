import { execFile } from 'node:child_process'
import { mkdtemp, rm, writeFile } from 'node:fs/promises'
import { createServer } from 'node:net'
import os from 'node:os'
import path from 'node:path'
import { afterAll, beforeAll, expect, test } from '@jest/globals'
import type { ResponseOf } from '@sluice/contracts'
import { type Ended, launchOf, relaunch, sluice } from '../../src/harness/command.js'
import { ExtraBroker } from '../../src/harness/extra-broker.js'
import { inDatabase } from '../../src/harness/in-database.js'
import { freePort, LocalCluster, until } from '../../src/index.js'
import { CLI } from '../../src/harness/cli-program.js'

const LIMIT_MS = 60_000

let cluster: LocalCluster
/** The working directory of the commands, where a file `.env` may be. */
let directory: string
let extra: ExtraBroker | undefined

beforeAll(async () => {
  directory = await mkdtemp(path.join(os.tmpdir(), 'sluice-operator-'))
  cluster = await LocalCluster.start()
}, 120_000)

afterAll(async () => {
  await extra?.stop()
  await cluster.destroy()
  await rm(directory, { recursive: true, force: true })
})

const run = (...args: readonly string[]): Promise<Ended> =>
  sluice([...args, '--data-dir', cluster.dataDirectory], directory)

async function printed(...args: readonly string[]): Promise<string> {
  const { code, output } = await run(...args)
  expect({ args, code, output }).toMatchObject({ code: 0 })
  return output
}

/** Polls the API, which is much cheaper than starting a command again and again. */
function untilAudited(query: string, pattern: RegExp): Promise<void> {
  return until(
    async () => pattern.test(JSON.stringify(await cluster.api.must('GET', `/audit-events?${query}`))),
    LIMIT_MS,
    () => `no audit event with ${query} matches ${String(pattern)}`,
  )
}

interface Finding {
  readonly code: string
  readonly subject: string
}

/** Ignores the findings about disk speed. */
function findingsIn({ output }: Ended): readonly Finding[] {
  return (JSON.parse(output) as { readonly findings: readonly Finding[] }).findings.filter(
    ({ code }) => code !== 'disk-slow',
  )
}
const diagnose = async (): Promise<readonly Finding[]> => findingsIn(await run('doctor', '--json'))

/** Runs the doctor on a data directory without a cluster. */
async function diagnoseNothing(port: number): Promise<Ended> {
  const args = [CLI, 'doctor', '--json', '--data-dir', path.join(directory, 'none')]
  const { env } = process
  return relaunch({ args, env }, { SLUICE_PORT: String(port) }, AbortSignal.timeout(LIMIT_MS))
}

test('a broker is added, receives replicas and is removed, and the audit trail explains the moves', async () => {
  await printed('topic', 'create', 'orders', '--partitions', '6')
  expect(await printed('rebalance', '--dry-run')).toContain('nothing to move')
  const rejected = {
    code: 1,
    output: expect.stringMatching(/orders has 3 replicas, but only 2 brokers.*--join.*--force/) as unknown,
  }
  expect(await run('broker', 'remove', '2')).toMatchObject(rejected)
  extra = await ExtraBroker.start(cluster)
  expect(await printed('broker', 'add', `127.0.0.1:${extra.port}`)).toContain(
    'Broker 4 has joined the cluster',
  )
  expect(await printed('broker', 'list')).toMatch(new RegExp(`^4 +127.0.0.1:${extra.port} +alive`, 'm'))
  await untilAudited('kind=plan-ended', /done/)
  expect(await printed('events', '--kind', 'plan-ended')).toContain('done')
  const moves = JSON.parse(await printed('events', '--kind', 'replicas-moved', '--json')) as {
    readonly audit_events: readonly { readonly subject: string }[]
  }
  const moved = moves.audit_events[0]!.subject
  expect(await printed('why', moved)).toContain('broker 4 was added.')

  const removal = await printed('broker', 'remove', '4')
  expect(removal).toContain(`off broker 4 (127.0.0.1:${extra.port}, alive)`)
  expect(removal).toMatch(/Plan \d+: \d+ of \d+ moves done/)
  expect(removal).toContain('Broker 4 is removed. You can stop its process.')
  expect(await printed('broker', 'list')).not.toMatch(/^4 /m)
  expect(await printed('why', 'broker/4')).toContain('Broker 4 left the cluster at')
  await extra.stop()
})

test('health and events report the start and end of maintenance', async () => {
  await printed('broker', 'maintenance', '2')
  expect(await printed('broker', 'list')).toMatch(/^2 .* maintenance /m)
  expect(await printed('why', 'broker/2')).toContain('Its state changed to maintenance at')
  await printed('broker', 'maintenance', '2', '--off')
  expect(await printed('events', '--subject', 'broker/2', '--limit', '1')).toContain(
    'from maintenance to active',
  )
  expect(await printed('health', '--type', 'broker')).toMatch(/^broker\/2 +alive/m)
})

test('a wait for maintenance ends once nothing is led there, and fails if no broker can take over', async () => {
  const brokers = async () =>
    (JSON.parse(await printed('broker', 'list', '--json')) as ResponseOf<'listBrokers'>).brokers
  const id = (await brokers()).find(({ leads_metadata: leads }) => leads === true)!.broker_id
  await printed('broker', 'maintenance', `${id}`, '--wait', '1m')
  expect(await brokers()).toContainEqual(
    expect.objectContaining({ broker_id: id, leads: 0, leads_metadata: false }),
  )
  const [second, third] = [1, 2, 3].filter((other) => other !== id).map(String)
  await printed('broker', 'maintenance', second!, '--wait', '1m')
  expect(await run('broker', 'maintenance', third!, '--wait', '1s')).toMatchObject({
    code: 1,
    output: expect.stringContaining(`Broker ${third!} still leads`),
  })
  for (const one of [third!, second!, `${id}`])
    await printed('broker', 'maintenance', one, '--off', '--wait', '1m')
})

test('invalid arguments change nothing', async () => {
  const before = await printed('events', '--json')
  for (const [args, reason] of [
    [['broker', 'remove', '9'], 'broker 9 does not exist'],
    [['broker', 'remove', 'two'], 'must be a broker id'],
    [['broker', 'add', '127.0.0.1'], 'must be a host and port'],
    [['broker'], "required option '--port <number>'"],
    [['rebalance', '--dry-run', '--cancel'], 'cannot be used with'],
    [['events', '--since', 'yesterday'], 'since'],
    [['why', 'nothing'], 'It must be broker/2'],
    [['why', 'consumer/99'], 'no consumer 99 is registered'],
  ] as const) {
    const { code, output } = await run(...args)
    expect({ args, code, output }).toMatchObject({
      code: 1,
      output: expect.stringMatching(reason) as unknown,
    })
  }
  expect(await printed('events', '--json')).toBe(before)
})

test('a view shows leaders and group lag, and a message shows why it was redelivered', async () => {
  const { api } = cluster
  const producer = await api.registerProducer('orders')
  const place = { topic_name: 'orders', partition: 1 }
  await api.must('POST', '/producer/produce', { producer_id: producer, ...place, message: 'one' })
  const group = { topic_name: 'orders', group: 'billing', ack: 'each', lease_ms: 1000, retry_delay_ms: 0 }
  const { consumer_id: consumer } = await api.must('POST', '/consumer/register', group)
  const reader = { consumer_id: consumer, topic_name: 'orders' }
  const first = await api.must('POST', '/consumer/consume', reader)
  await api.must('POST', '/consumer/nack', {
    ...reader,
    ack_ids: [first['ack_id']],
    error: 'no \u001b[31mstock',
  })

  const view = JSON.parse(await printed('watch', '--count', '1', '--json')) as Record<
    string,
    readonly unknown[]
  >
  expect(view['brokers']).toHaveLength(3)
  expect(view['partitions']).toContainEqual({
    name: 'orders.1',
    leader: expect.any(Number),
    messages: 1,
    end: 1,
  })
  expect(view['groups']).toEqual([{ group: 'billing', topic: 'orders', lag: 1 }])
  expect(await printed('watch', '--count', '1')).toMatch(/^orders\.1 +broker [123] +1 /m)
  // The databases store the nack with the next message, or else after five seconds.
  await api.must('POST', '/producer/produce', { producer_id: producer, ...place, message: 'two' })
  await until(
    async () => (await printed('why', 'orders.1/0')).includes('nacked the message: no \\u001b[31mstock'),
    LIMIT_MS,
    () => 'the delivery is not explained',
  )
})

test('the doctor finds a wrong password, a port in use and a low limit of open files', async () => {
  expect(await diagnose()).toEqual([])
  await inDatabase(cluster.postgresUrl, (client) =>
    client.query("CREATE ROLE guarded LOGIN PASSWORD 'right'"),
  )
  const url = new URL(cluster.postgresUrl)
  url.username = 'guarded'
  const findingsWith = async (password: string): Promise<readonly Finding[]> => {
    url.password = password
    await writeFile(path.join(directory, '.env'), `SLUICE_DATABASE_URLS=${url.href}\n`)
    return diagnose()
  }
  expect(await findingsWith('wrong')).toMatchObject([{ code: 'database-login' }])
  expect(await findingsWith('right')).toEqual([])
  await rm(path.join(directory, '.env'))

  const port = await freePort()
  const stranger = createServer((socket) => socket.destroy()).listen(port, '127.0.0.1')
  expect(findingsIn(await diagnoseNothing(port))).toMatchObject([
    { code: 'port-in-use', subject: `127.0.0.1:${port}` },
  ])
  await new Promise((resolve) => stranger.close(resolve))
  expect(findingsIn(await diagnoseNothing(port))).toEqual([])

  const limited = `ulimit -n 1000 && exec "$0" "${CLI}" doctor --json --data-dir none --url ''`
  const output = await new Promise<string>((resolve) => {
    const env = { ...process.env, SLUICE_PORT: String(port) }
    execFile('sh', ['-c', limited, process.execPath], { cwd: directory, env }, (_error, text) =>
      resolve(text),
    )
  })
  expect(findingsIn({ code: 1, output })).toMatchObject([{ code: 'open-files-low' }])
})

test('the doctor finds a broker that is missing, and one of another cluster in its place', async () => {
  await cluster.api.raw('PATCH', '/settings', JSON.stringify({ dead_after_ms: { broker: 5000 } }))
  const target = cluster.process('broker', 2)
  const launch = launchOf(target)
  const other = path.join(directory, 'other')
  await inDatabase(cluster.postgresUrl, (client) => client.query('CREATE DATABASE another_cluster'))
  const database = new URL(cluster.postgresUrl)
  database.pathname = '/another_cluster'
  const kill = new AbortController()
  let stranger: Promise<Ended> | undefined
  await cluster.whileDown(target, async () => {
    const missing = { code: 'broker-missing', subject: 'broker/3' }
    expect(await diagnose()).toContainEqual(expect.objectContaining(missing))
    await untilAudited('subject=broker/3', /broker-dead/)
    await until(
      async () => (await printed('why', 'broker/3')).includes('Broker 3 was marked dead at'),
      LIMIT_MS,
      () => 'the death is not explained',
    )
    const identity = {
      SLUICE_CLUSTER_ID: 'f'.repeat(32),
      SLUICE_BOOTSTRAP_BROKERS: `3=127.0.0.1:${target.port}`,
      BROKER_DATA_DIR: other,
      BROKER_DATABASE_URL: database.href,
    }
    stranger = relaunch(launch, identity, kill.signal)
    try {
      await until(
        async () => (await diagnose()).some(({ code }) => code === 'clusters-mixed'),
        LIMIT_MS,
        () => 'the broker of another cluster is not found',
      )
    } finally {
      kill.abort()
      await stranger
    }
  })
  await until(
    async () => (await run('doctor')).code === 0,
    LIMIT_MS,
    () => 'the cluster does not recover',
  )
})
