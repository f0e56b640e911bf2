import { expect, test } from '@jest/globals'
import type { Sluice } from '@sluice/client'
import { delay } from '@sluice/foundation'
import { eventually, until } from '@sluice/foundation/testing'
import { SimulatedBackups } from '../../../src/simulation/simulated-backups.js'
import type { SimulatedBroker } from '../../../src/simulation/simulated-broker.js'
import { currentWorld } from '../../../src/simulation/world/world.js'
import { sluice as command } from '../command.js'
import { cluster, sluice as client, useClusterPerTest } from '../fixture.js'

const LIMIT_MS = 20_000
const BEFORE = ['completed', 'retrying', 'cancelled']

let leader: SimulatedBroker
let groupId: number
let jobs: ReturnType<Sluice['job']>[]

const startCluster = useClusterPerTest()

async function start(brokers: number): Promise<void> {
  await startCluster({ brokers })
  for (const topic of ['orders', 'other']) await client.createTopic(topic, { partitions: 1 })
  jobs = []
  for (const text of BEFORE) jobs.push(client.job(await client.publish('orders', text)))
  await work(BEFORE.length, (text) => text === 'completed')
  await jobs[2]!.cancel()
  await delay(LIMIT_MS)
  leader = cluster.simulated.brokers[(await cluster.leaderOf('orders.1')).id - 1]!
  groupId = leader.database.partitions().find(({ topic }) => topic === 'orders')!.groupId
}

async function work(count: number, succeeds: (text: string) => boolean = () => true): Promise<string[]> {
  const texts: string[] = []
  const done = new AbortController()
  const working = client.work(
    'orders',
    { signal: done.signal, retryDelayMs: 3_600_000, results: true },
    (message) => {
      texts.push(message.text)
      if (succeeds(message.text)) return 'paid'
      message.nack()
      return undefined
    },
  )
  await until(() => texts.length >= count, LIMIT_MS).finally(() => done.abort())
  await working
  return texts
}

type LostTable = 'consumer_leases' | 'consumer_cursors' | 'partition_state' | 'outcome_chunks' | 'job_tickets'

function lose(table: LostTable, { database } = leader): void {
  const tables = database.snapshot()
  const rows = tables.partitions.get(groupId)!
  const consumers = rows.parts['consumer_cursors'] as Map<number, { leases: Map<number, string> }>
  if (table === 'consumer_leases') for (const { leases } of consumers.values()) leases.clear()
  else if (table === 'consumer_cursors') consumers.clear()
  else if (table === 'outcome_chunks') (tables.outcomes as Map<number, unknown>).delete(groupId)
  else if (table === 'job_tickets') (rows.parts[table] as Map<string, unknown>).clear()
  else Object.assign(rows.state, { applied_index: 1, next_offset: 0 })
  database.restore({
    ...tables,
    proofDifferences: [...tables.proofDifferences, { table, scope: groupId, bucket: 0, count: 1, digest: 1 }],
  })
}

const states = () => Promise.all(jobs.map(async (job) => (await job.status()).state))
const storedCursors = async () => (await leader.database.stores().partitions.load(groupId))!.cursors
const verify = (...flags: string[]) =>
  command(['verify', ...flags, '--broker', new URL(leader.url).host], cluster)

function untilHealth(text: string): Promise<unknown> {
  return until(
    async () => JSON.stringify((await cluster.api.must('GET', '/overview'))['problems']).includes(text),
    LIMIT_MS,
  )
}

test.each(['consumer_leases', 'partition_state'] as const)(
  'a replica that has lost rows of %s copies them from another',
  async (table) => {
    await start(3)
    const cursors = await storedCursors()
    await cluster.whileDown(leader, () => {
      lose(table)
      return Promise.resolve()
    })
    await untilHealth('were repaired')
    await delay(LIMIT_MS)
    expect(await storedCursors()).toEqual(cursors)
    expect(await states()).toEqual(BEFORE)
  },
)

test('the only replica repairs its state from memory while it runs', async () => {
  await start(1)
  const cursors = await storedCursors()
  leader.database.damage({ kind: 'state', groupId })
  await client.publish('orders', 'later')
  await untilHealth('were repaired')
  expect(await storedCursors()).toEqual(cursors)
})

test.each([
  ['consumer_leases', ['waiting', 'waiting', 'cancelled'], ['completed', 'retrying']],
  ['consumer_cursors', ['completed', 'waiting', 'cancelled'], ['retrying']],
  ['partition_state', ['waiting', 'waiting', 'cancelled'], ['completed', 'retrying']],
] as const)(
  'the only replica stops without its rows of %s, until the advised command redelivers its jobs',
  async (table, after, redelivered) => {
    await start(1)
    leader.database.isFull = true
    await client.publish('orders', 'only in the log')
    await cluster.whileDown(leader, () => {
      leader.database.isFull = false
      lose(table)
      return Promise.resolve()
    })
    const advice = 'sluice verify --topic orders --skip-lost'
    await untilHealth(advice)
    await client.publish('other', 'unaffected')
    expect(await verify('--skip-lost')).toMatchObject({ code: 1, output: expect.stringContaining(advice) })
    const error = { code: 'STATE_DAMAGED', message: expect.stringContaining(advice) }
    await expect(states()).rejects.toMatchObject(error)
    await expect(client.publish('orders', 'rejected')).rejects.toMatchObject(error)

    await untilHealth('The only replica is still opening, or its storage has failed.')
    expect(await verify('--topic', 'orders', '--skip-lost')).toEqual({
      code: 1,
      output: expect.stringContaining(`without its lost rows of ${table}.\n--skip-lost succeeded`),
    })
    expect(await states()).toEqual(after)
    expect(await work(redelivered.length + 1)).toEqual([...redelivered, 'only in the log'])
    await untilHealth('were skipped')
    await cluster.whileDown(leader, () => Promise.resolve())
    expect(await jobs[1]!.status()).toMatchObject({ state: 'completed', result: 'paid' })
    expect((await verify()).code).toBe(0)
  },
)

test.each([
  ['consumer_leases', ['waiting', 'waiting', 'cancelled'], ['completed', 'retrying']],
  ['consumer_cursors', ['completed', 'waiting', 'cancelled'], ['retrying']],
] as const)(
  'an incomplete backup without rows of %s redelivers the jobs',
  async (table, after, redelivered) => {
    await start(1)
    leader.database.isFull = true
    await client.publish('orders', 'only in the log')
    await cluster.whileDown(leader, () => {
      leader.database.isFull = false
      lose(table)
      return Promise.resolve()
    })
    await untilHealth('--allow-incomplete')
    const backups = new SimulatedBackups(currentWorld(), cluster.simulated, `/simulated/${table}`)
    const target = `/simulated/${table}/backup`
    const output = expect.stringContaining(`orders.1: rows of ${table}`)
    expect(await command(['backup', target, '--allow-incomplete'], cluster)).toEqual({ code: 2, output })
    await expect(states()).rejects.toMatchObject({ code: 'STATE_DAMAGED' })
    await backups.restore(target)
    expect(await states()).toEqual(after)
    expect(await work(redelivered.length + 1)).toEqual([...redelivered, 'only in the log'])
  },
)

test('the state survives read errors on all replicas during their start', async () => {
  await start(3)
  const { brokers } = cluster.simulated
  for (const broker of brokers) broker.kill()
  for (const broker of brokers) {
    broker.database.damage({ kind: 'state', groupId })
    broker.start()
  }
  await untilHealth('no other replica has sent')
  for (const { database } of brokers) database.damage({ kind: 'recovery' })
  // The partition stays stopped until a broker next tries to load it.
  expect(await eventually(states, LIMIT_MS)).toEqual(BEFORE)
})

test('a job whose outcome an incomplete backup lacks is unknown, and the others keep their state', async () => {
  await start(1)
  await cluster.whileDown(leader, () => {
    const proofDifferences = [
      { table: 'outcome_chunks', scope: groupId, bucket: 0, count: 1, digest: 1 },
    ] as const
    leader.database.restore({ ...leader.database.snapshot(), proofDifferences })
    return Promise.resolve()
  })
  const backups = new SimulatedBackups(currentWorld(), cluster.simulated)
  const target = '/simulated/backups/outcomes'
  const output = expect.stringContaining('orders.1: job outcomes of group workers at offsets 0 to')
  expect(await command(['backup', target, '--allow-incomplete'], cluster)).toEqual({ code: 2, output })
  await backups.restore(target)
  expect(await states()).toEqual(['unknown', 'retrying', 'cancelled'])
})

test.each([
  ['a flush', 0],
  ['the periodic check', 3000],
])('the only replica repairs an outdated state row from memory, which %s has found', async (_, idleMs) => {
  await start(1)
  lose('partition_state')
  await delay(idleMs)
  await client.publish('orders', 'later')
  await untilHealth('were repaired')
  await cluster.whileDown(leader, () => Promise.resolve())
  expect(await states()).toEqual(BEFORE)
  expect(await work(1)).toEqual(['later'])
})

test('the only replica names a state that is outdated as a whole, and the advised command resumes it', async () => {
  await start(1)
  const older = leader.database.snapshot().partitions.get(groupId)!
  await client.publish('orders', 'later')
  await work(1)
  await delay(LIMIT_MS)
  await cluster.whileDown(leader, () => {
    const tables = leader.database.snapshot()
    const partitions = tables.partitions as Map<number, typeof older>
    partitions.set(groupId, older)
    leader.database.restore(tables)
    return Promise.resolve()
  })
  await untilHealth('sluice verify --topic orders --skip-lost')
  await expect(states()).rejects.toMatchObject({ code: 'STATE_DAMAGED' })
  await verify('--topic', 'orders', '--skip-lost')
  expect(await work(3)).toEqual(['completed', 'retrying', 'later'])
  expect((await verify()).code).toBe(0)
})

/** Restarts all brokers, each without its rows of some tables. */
async function loseEverywhere(...losses: readonly (readonly LostTable[])[]): Promise<void> {
  const { brokers } = cluster.simulated
  for (const broker of brokers) broker.kill()
  for (const [i, broker] of brokers.entries()) {
    for (const table of losses[i]!) lose(table, broker)
    broker.start()
  }
  await delay(LIMIT_MS)
}

const SKIP = ['--topic', 'orders', '--skip-lost']
const verifyAll = (...flags: string[]) =>
  command(
    ['verify', ...flags, '--broker', ...cluster.simulated.brokers.map(({ url }) => new URL(url).host)],
    cluster,
  )

test('a loss on several replicas is accepted only if all of them report it, by the one that loses least', async () => {
  await start(3)
  const both = ['consumer_leases', 'outcome_chunks'] as const
  await loseEverywhere(both, ['consumer_leases'], both)
  await cluster.whileDown(cluster.simulated.brokers[2]!, async () => {
    expect((await verifyAll(...SKIP)).output).toContain('another replica may be intact')
  })
  await delay(LIMIT_MS)
  expect((await verifyAll(...SKIP)).output).toContain('continues without its lost rows of consumer_leases.')
  expect(await work(2)).toEqual(['completed', 'retrying'])
  await delay(LIMIT_MS)
  expect(await verifyAll()).toMatchObject({ code: 0 })
})

test('replicas that have lost different parts repair each other', async () => {
  await start(3)
  jobs.push(client.job(await client.publish('orders', 'delayed', { delayMs: 1, dedupKey: 'once' })))
  await work(1)
  await delay(LIMIT_MS)
  const both = ['consumer_cursors', 'job_tickets'] as const
  await loseEverywhere(both, both, ['outcome_chunks'])
  expect(await states()).toEqual([...BEFORE, 'completed'])
  expect(await jobs[0]!.status()).toMatchObject({ result: 'paid' })
  expect(await verifyAll()).toMatchObject({ code: 0 })
  for (const { database } of cluster.simulated.brokers)
    expect(await database.stores().tickets.pages(groupId, 9)).toHaveLength(1)
})

test('replicas that cannot be combined name the damage, can be backed up, and keep their intact rows until one is chosen', async () => {
  await start(3)
  cluster.simulated.brokers[0]!.kill()
  await client.publish('orders', 'not on broker 1')
  await loseEverywhere(['consumer_cursors'], ['consumer_leases'], ['consumer_leases'])
  await expect(states()).rejects.toMatchObject({ code: 'STATE_DAMAGED' })
  const backups = new SimulatedBackups(currentWorld(), cluster.simulated, '/simulated/all')
  expect(await command(['backup', '/simulated/all/backup', '--allow-incomplete'], cluster)).toEqual({
    code: 2,
    output: expect.stringContaining('orders.1: rows of consumer_leases'),
  })
  expect((await verifyAll(...SKIP)).output).toMatch(
    /overwrites the intact rows of consumer_\w+ on broker \d.* --keep-broker/,
  )
  expect(await verifyAll('--keep-broker', '3')).toMatchObject({ code: 2 })
  expect((await verifyAll(...SKIP, '--keep-broker', '3')).output).toContain(
    'lost rows of consumer_leases.\n--skip-lost succeeded',
  )
  await backups.restore('/simulated/all/backup')
  expect(await work(3)).toEqual(['completed', 'retrying', 'not on broker 1'])
})
