import { expect, test } from '@jest/globals'
import type { Sluice } from '@sluice/client'
import { delay } from '@sluice/foundation'
import { until } from '@sluice/foundation/testing'
import type { SimulatedBroker } from '../../../src/simulation/simulated-broker.js'
import { TransactionClients } from '../../kafka/stored-transactions.js'
import { sluice as command } from '../command.js'
import { cluster, sluice as client, useClusterPerTest } from '../fixture.js'

type Tables = ReturnType<SimulatedBroker['database']['snapshot']>
type Loss = (tables: Tables) => void

const HOUR_MS = 3_600_000
const FLUSHED_MS = 6000
const ELECTED_MS = 3000
/** Five seconds of traffic. A comparison waits for several flushes, which take about two. */
const PUBLISHES_MAX = 2500

let retrying: ReturnType<Sluice['job']>

const startCluster = useClusterPerTest()

async function startEmpty({ brokers = 3, scrubMs = HOUR_MS } = {}): Promise<void> {
  await startCluster({ brokers, env: { BROKER_REPLICA_SCRUB_MS: String(scrubMs) } })
  await client.createTopic('jobs', { partitions: 1, dedupWindowMs: HOUR_MS })
}

async function start(options?: Parameters<typeof startEmpty>[0]): Promise<void> {
  await startEmpty(options)
  retrying = client.job(await client.publish('jobs', 'fails', { dedupKey: 'a' }))
  await client.publish('jobs', 'succeeds')
  await client.publish('jobs', 'later', { delayMs: HOUR_MS, dedupKey: 'b' })
  // A cancellation stores a ticket.
  const cancelled = await client.publish('jobs', 'never', { delayMs: HOUR_MS, dedupKey: 'c' })
  const done = new AbortController()
  const working = client.work('jobs', { signal: done.signal, retryDelayMs: HOUR_MS }, (message) => {
    if (message.text === 'fails') message.nack()
    else message.ack({ result: 'done' })
  })
  await delay(1000)
  // A later flush stores this dedup key in a row of its own.
  await client.publish('jobs', 'succeeds', { dedupKey: 'z' })
  await client.job(cancelled).cancel()
  await delay(FLUSHED_MS)
  done.abort()
  await working
}

function verify(): ReturnType<typeof command> {
  return command(
    ['verify', '--broker', ...cluster.simulated.brokers.map(({ url }) => new URL(url).host)],
    cluster,
  )
}

async function compareState({ url }: SimulatedBroker, partition: string): Promise<unknown> {
  const response = await fetch(`${url}/verify/state`, {
    method: 'POST',
    headers: { 'content-type': 'application/json' },
    body: JSON.stringify({ partition }),
  })
  return response.json()
}

async function brokerOf(partition: string, role: string): Promise<SimulatedBroker> {
  const { id } = await cluster.leaderOf(partition)
  return cluster.simulated.brokers.find((broker) => (broker.id === id) === (role === 'leader'))!
}

/** The proofs match the remaining rows, as they do if the loss preceded the upgrade. */
async function restartWith(broker: SimulatedBroker, lose: Loss): Promise<void> {
  await broker.stop()
  const tables = broker.database.snapshot()
  lose(tables)
  broker.database.restore(tables)
  broker.start()
  await cluster.simulated.untilReady()
}

const clear = (rows: ReadonlyMap<unknown, unknown>): void => (rows as Map<unknown, unknown>).clear()

function rowsOf(table: string): Loss {
  return ({ partitions }) => {
    for (const { parts } of partitions.values()) clear(parts[table]!)
  }
}

const leases: Loss = ({ partitions }) => {
  for (const { parts } of partitions.values())
    for (const consumer of parts['consumer_cursors']!.values())
      clear((consumer as { leases: Map<number, string> }).leases)
}

const newestKeys: Loss = ({ partitions }) => {
  for (const { parts } of partitions.values()) {
    const rows = parts['dedup_keys'] as Map<unknown, unknown>
    rows.delete([...rows.keys()].at(-1))
  }
}

const outcomes: Loss = (tables) => clear(tables.outcomes)

const schedules: Loss = (tables) => {
  for (const rows of tables.schedules.values())
    Object.assign(rows, { messages: [], byName: new Map(), state: { ...rows.state, messageCount: 0 } })
}

async function differences(): Promise<string> {
  await delay(3000)
  const problems = (await cluster.api.must('GET', '/overview'))['problems'] as Record<string, string>[]
  return problems
    .flatMap(({ kind, severity, summary, detail }) =>
      kind === 'replicas_differ' ? `${severity} ${summary}. ${detail}` : [],
    )
    .join('\n')
}

test.each([
  ['cursors and leases', 'leader', 'jobs.1', leases],
  ['dedup keys', 'follower', 'jobs.1', newestKeys],
  ['job outcomes', 'leader', 'jobs.1', outcomes],
  ['job outcomes', 'follower', 'jobs.1', outcomes],
  ['schedules', 'leader', 'jobs:scheduled.1', schedules],
])('verify names and repairs the %s that a %s has lost', async (part, role, partition, lose) => {
  await start()
  const broker = await brokerOf(partition, role)
  await restartWith(broker, lose)
  await until(async () => (await brokerOf(partition, role)) === broker, 60_000)
  const { code, output } = await verify()
  expect(output).toContain(`  ${part} repaired on broker ${broker.id}\n`)
  expect(code).toBe(1)
  expect(await differences()).toContain(`warning Replicas of ${partition} had different ${part}.`)
  await restartWith(broker, () => undefined)
  expect(await verify()).toMatchObject({ code: 0 })
  expect(await retrying.status()).toMatchObject({ state: 'retrying' })
})

test('verify repairs the transactions that a leader has lost, so aborted messages stay hidden', async () => {
  await startEmpty()
  const kafka = new TransactionClients(cluster.kafkaBrokers)
  await kafka.abort('jobs', ['aborted'])
  await kafka.commit('jobs', ['committed'])
  await delay(FLUSHED_MS)
  const broker = await brokerOf('jobs.1', 'leader')
  await restartWith(broker, rowsOf('aborted_ranges'))
  await until(async () => (await brokerOf('jobs.1', 'leader')) === broker, 60_000)
  expect((await verify()).output).toContain(`transactions repaired on broker ${broker.id}\n`)
  await until(async () => (await brokerOf('jobs.1', 'leader')) === broker, 60_000)
  await kafka.expectMessages(cluster, 'jobs', ['committed']).finally(() => kafka.close())
})

test('tickets and dedup keys that one or two replicas have expired early are no difference, and stay on the third', async () => {
  await start()
  const [third, ...early] = cluster.simulated.brokers
  const expiring = ['job_tickets', 'dedup_keys']
  for (const broker of early) {
    await restartWith(broker, (tables) => expiring.forEach((table) => rowsOf(table)(tables)))
    await delay(FLUSHED_MS)
    expect(await verify()).toMatchObject({ code: 0 })
  }
  const partitions = [...third!.database.snapshot().partitions.values()]
  expect(expiring.filter((table) => partitions.some(({ parts }) => parts[table]!.size > 0))).toEqual(expiring)
})

test('the scrub repairs the leader of a busy partition, and verify compares every replica of it', async () => {
  await start({ scrubMs: 10_000 })
  await restartWith(await brokerOf('jobs.1', 'leader'), leases)
  const publishes: Promise<unknown>[] = []
  const publishEvery = (ms: number) =>
    setInterval(() => {
      const { length } = publishes
      if (length === PUBLISHES_MAX) return
      publishes.push(
        client.publish('jobs', 'x', { dedupKey: `k${length}`, ...(length % 2 === 0 && { delayMs: 100 }) }),
      )
    }, ms)
  const slow = publishEvery(200)
  await until(async () => (await differences()).startsWith('warning'), 60_000).finally(() =>
    clearInterval(slow),
  )
  const fast = publishEvery(2)
  expect(await verify().finally(() => clearInterval(fast))).toMatchObject({ code: 0 })
  await Promise.all(publishes)
  // The comparison has ended while messages were still arriving.
  expect(publishes.length).toBeLessThan(PUBLISHES_MAX)
  expect(await retrying.status()).toMatchObject({ state: 'retrying' })
})

test('without a majority nothing is overwritten, until the third replica returns', async () => {
  await start()
  const [damaged, , absent] = cluster.simulated.brokers
  await restartWith(damaged!, leases)
  await absent!.stop()
  // `verify` does not wait for an election while a broker is down.
  await retrying.status()
  for (let run = 0; run < 2; run++)
    expect((await verify()).output).toContain(
      'cursors and leases DIFFERENT, without a majority, on brokers 1, 2; not compared: broker 3',
    )
  expect(await differences()).toMatch(/^error .* nothing was overwritten\. Start or upgrade/)
  expect(await differences()).not.toContain('Check the disk')
  absent!.start()
  await cluster.simulated.untilReady()
  await delay(FLUSHED_MS)
  expect((await verify()).output).toContain('cursors and leases repaired on broker 1')
  expect(await differences()).toMatch(/^warning [^\n]*$/)
})

test('replicas whose state was discarded have no vote, even before they close', async () => {
  await start()
  const intact = await brokerOf('jobs.1', 'leader')
  for (const { database } of cluster.simulated.brokers.filter((broker) => broker !== intact)) {
    const { groupId } = database.partitions().find(({ topic }) => topic === 'jobs')!
    database.damage({ kind: 'state', groupId })
    const { damage, tickets } = database.stores()
    await damage.salvage({ groupIds: () => [groupId], isReplaceable: () => Promise.resolve(true) })
    await expect(tickets.find(groupId, ['a'.repeat(32)], 1)).rejects.toThrow('may lack job tickets')
  }
  const unchecked = { reason: 'the replica is being repaired' }
  expect(await compareState(intact, 'jobs.1')).toMatchObject({
    same: [intact.id],
    unchecked: [unchecked, unchecked],
  })
})

test('an outvoted replica stays open while no source can supply a copy', async () => {
  await start()
  const outvoted = await brokerOf('jobs.1', 'follower')
  await restartWith(outvoted, leases)
  await delay(FLUSHED_MS)
  const leader = await brokerOf('jobs.1', 'leader')
  for (const { database } of cluster.simulated.brokers.filter((broker) => broker !== outvoted))
    database.damage({
      kind: 'state',
      groupId: database.partitions().find(({ topic }) => topic === 'jobs')!.groupId,
    })
  expect(await compareState(leader, 'jobs.1')).toMatchObject({ different: [outvoted.id], repaired: [] })
  expect(leader.logs.join()).toContain('no replica of the majority can supply a copy')
  expect(outvoted.logs.join()).not.toContain('copying the partition')
})

test('metadata that differs is replaced, in memory and in the database', async () => {
  await start()
  const broker = cluster.simulated.brokers[1]!
  const { metadata } = broker.database.stores()
  // The repair of a damaged page writes a snapshot.
  broker.database.damage({ kind: 'metadata' })
  expect((await verify()).output).toMatch(/metadata .* DAMAGED on broker 2/)
  await delay(FLUSHED_MS)
  await broker.stop()
  const { state, ...position } = (await metadata.load())!
  const snapshot = { ...state.snapshot(), consumers: [] }
  const changes = {
    brokers: state.brokers(),
    topics: state.topics(),
    partitions: [],
    producers: [],
    consumers: [],
    healthChecks: [],
    removedBrokers: [],
    auditEvents: [],
    removed: [],
  }
  await metadata.flush({ ...position, snapshot, changes, whole: true })
  await restartWith(broker, () => undefined)
  expect((await verify()).output).toMatch(/metadata .* consumers.* repaired on broker 2/)
  expect(await differences()).toContain('warning Replicas of the metadata had different consumers')
  await restartWith(broker, () => undefined)
  await delay(ELECTED_MS)
  expect(await verify()).toMatchObject({ code: 0 })
})

test('dedup keys that only some replicas have expired are no difference, also after the window grows', async () => {
  await start()
  await client.alterTopic('jobs', { dedupWindowMs: 1000 })
  const broker = await brokerOf('jobs.1', 'follower')
  await delay(2000)
  await restartWith(broker, rowsOf('dedup_keys'))
  expect(await verify()).toMatchObject({ code: 0 })
  await client.alterTopic('jobs', { dedupWindowMs: HOUR_MS })
  expect(await verify()).toMatchObject({ code: 0 })
})

test('verify finds damaged state on a single broker, whose memory is intact', async () => {
  await start({ brokers: 1 })
  expect(await verify()).toMatchObject({ code: 0 })
  const { database } = cluster.simulated.brokers[0]!
  database.damage({ kind: 'state', groupId: database.partitions()[0]!.groupId })
  expect(await verify()).toMatchObject({ code: 1, output: expect.stringContaining('DAMAGED on broker 1') })
})

test('the last page of schedules names no next one, which new delayed messages could fill forever', async () => {
  await start({ brokers: 1 })
  const page = await compareState(cluster.simulated.brokers[0]!, 'jobs:scheduled.1')
  expect(page).toMatchObject({ same: [1] })
  expect(page).not.toHaveProperty('next')
})
