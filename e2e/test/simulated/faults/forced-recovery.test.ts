import { mkdtempSync, readFileSync, rmSync } from 'node:fs'
import os from 'node:os'
import path from 'node:path'
import { afterEach, beforeEach, expect, test } from '@jest/globals'
import { delay } from '@sluice/foundation'
import { eventually, until } from '@sluice/foundation/testing'
import { Api } from '../../../src/harness/api.js'
import type { Ended } from '../../../src/harness/command.js'
import {
  addTwoBrokers,
  brokerOf,
  consume,
  numbered,
  produce,
  RECOVERY_SETTINGS,
  store,
  type View,
  viewOf,
} from '../../faults/forced-recovery.js'
import { TransactionClients } from '../../kafka/stored-transactions.js'
import { sluice } from '../command.js'
import { cluster, useClusterPerTest } from '../fixture.js'

let folder: string

beforeEach(() => {
  folder = mkdtempSync(path.join(os.tmpdir(), 'sluice-recovery-'))
})
afterEach(() => rmSync(folder, { recursive: true }))
const startCluster = useClusterPerTest({ env: RECOVERY_SETTINGS })

const broker = (id: number) => cluster.simulated.brokers[id - 1]!

/** Plans the recovery as soon as the cluster has been quiet for long enough. */
function plan(survivors: readonly number[], file = 'plan.json'): Promise<{ id: string; output: string }> {
  const addresses = survivors.map((id) => `127.0.0.1:${broker(id).port}`)
  const args = ['recover', 'plan', '--out', path.join(folder, file), '--broker', ...addresses]
  return eventually(async () => {
    const { code, output } = await sluice(args, cluster)
    if (code !== 0) throw new Error(`no plan: ${output}`)
    return { id: /Plan ([0-9a-f]{12}) for cluster/.exec(output)![1]!, output }
  }, 60_000)
}

function apply(id: string, file = 'plan.json'): Promise<Ended> {
  return sluice(
    ['recover', 'apply', '--plan', path.join(folder, file), '--confirm', id, '--operator', 'ann'],
    cluster,
  )
}

async function applied(id: string, file?: string): Promise<void> {
  const { code, output } = await apply(id, file)
  if (code !== 0) throw new Error(`not applied: ${output}`)
}

/** Creates the topic `wide` with three messages in each partition. @returns the id of its producer */
async function threeInEach(count: number): Promise<number> {
  await cluster.api.must('POST', '/topics', { topic_name: 'wide', partitions: count })
  const producer_id = await cluster.api.registerProducer('wide')
  await Promise.all(
    Array.from({ length: count }, async (_, i) => {
      for (const letter of ['a', 'b', 'c'])
        await store(cluster, {
          producer_id,
          topic_name: 'wide',
          partition: i + 1,
          message: `${i + 1}${letter}`,
        })
    }),
  )
  return producer_id
}

/** Every partition of `wide` with a surviving replica continues at offset 3, and the others reject the message. */
async function expectFourthInEach(
  producer_id: number,
  { partitions, lost }: Pick<View, 'partitions'> & { readonly lost: readonly number[] },
): Promise<void> {
  await Promise.all(
    partitions.map(async ({ name, replicas }) => {
      const partition = Number(name.split('.')[1])
      const request = { producer_id, topic_name: 'wide', partition, message: `${partition}d` }
      if (replicas.every((id) => lost.includes(id))) {
        const { body } = await cluster.api.post('/producer/produce', request)
        expect(body).toMatchObject({ status: 'failure', retriable: true })
      } else expect(await store(cluster, request)).toMatchObject({ body: { offset: 3 } })
    }),
  )
}

test('after the permanent loss of three of five brokers, each partition is kept, recovered or lost according to its surviving replicas', async () => {
  await startCluster({ brokers: 5 })
  const producer = await threeInEach(10)
  const { partitions } = await viewOf(brokerOf(cluster, 1))
  const lost = [3, 4, 5]
  // Each surviving replica must have the acknowledged messages, and know that they are committed.
  const leftOf = (replicas: readonly number[]): number[] => replicas.filter((id) => !lost.includes(id))
  await until(
    async () => {
      for (const id of [1, 2]) {
        const api = new Api(brokerOf(cluster, id).port)
        const { partitions: held } = await api.must('GET', '/status').finally(() => api.close())
        if ((held as { end: number }[]).some(({ end }) => end !== 3)) return false
      }
      return true
    },
    60_000,
    () => 'the survivors do not have everything',
  )
  for (const id of lost) broker(id).kill()
  const made = await plan([1, 2])
  const file = JSON.parse(readFileSync(path.join(folder, 'plan.json'), 'utf8')) as {
    readonly partitions: readonly { readonly name: string; readonly voters: readonly number[] }[]
    readonly gone: readonly { readonly name: string }[]
    readonly untouched: number
  }
  const named = (left: number): string[] =>
    partitions.filter(({ replicas }) => leftOf(replicas).length === left).map(({ name }) => name)
  expect(file.partitions.map(({ name }) => name)).toEqual(named(1))
  expect(file.gone.map(({ name }) => name)).toEqual(named(0))
  expect(file.untouched).toBe(named(2).length)
  for (const left of [1, 2]) expect(named(left).length).toBeGreaterThan(0)
  await applied(made.id)

  await expectFourthInEach(producer, { partitions, lost })
  const { brokers } = (await cluster.api.must('GET', '/brokers')) as {
    brokers: { broker_id: number; state: string }[]
  }
  for (const { broker_id: id, state } of brokers) if (lost.includes(id)) expect(state).toBe('evicted')
})

test('after the permanent loss of all bootstrap members, the brokers that joined later recover with their own data', async () => {
  await startCluster({ brokers: 3 })
  await addTwoBrokers(cluster)
  const added = [broker(4), broker(5)]
  const producer = await threeInEach(10)
  // Replicas move to the new brokers.
  let state: unknown
  await until(
    async () => (state = (await cluster.api.get('/rebalance')).body['state']) !== 'running',
    60_000,
    () => `the plan of moves is ${String(state)}`,
  )
  const { partitions } = await viewOf(brokerOf(cluster, 1))
  // A newly added broker may have no data yet, and only a remote view of the metadata.
  await until(
    async () => {
      for (const { id, port } of added) {
        const api = new Api(port)
        const { partitions: held, metadata } = await api.must('GET', '/status').finally(() => api.close())
        if ((metadata as { applied: number }).applied === 0) return false
        // A broker that is killed knows afterwards that an entry was committed only if its database has it.
        const whole = (held as { materialised: number }[]).filter(({ materialised }) => materialised === 3)
        if (whole.length !== partitions.filter(({ replicas }) => replicas.includes(id)).length) return false
      }
      return true
    },
    60_000,
    () => 'those who were added do not have everything',
  )
  const bootstrapMembers = [1, 2, 3]
  const leftOf = (replicas: readonly number[]): number[] =>
    replicas.filter((id) => !bootstrapMembers.includes(id))
  const named = (isLeft: (left: number) => boolean): string[] =>
    partitions.filter(({ replicas }) => isLeft(leftOf(replicas).length)).map(({ name }) => name)
  expect(named((left) => left === 1).length).toBeGreaterThan(0)

  for (const id of bootstrapMembers) broker(id).kill()
  for (const extra of added) {
    extra.kill()
    extra.start()
  }
  const made = await plan([4, 5])
  const file = JSON.parse(readFileSync(path.join(folder, 'plan.json'), 'utf8')) as {
    readonly partitions: readonly { readonly name: string; readonly loss: string }[]
    readonly gone: readonly { readonly name: string }[]
  }
  expect(file.partitions.map(({ name }) => name)).toEqual(named((left) => left === 1))
  for (const { loss } of file.partitions) expect(loss).toMatch(/^offsets 0 to 2 are kept/)
  expect(file.gone.map(({ name }) => name)).toEqual(named((left) => left === 0))
  await applied(made.id)
  await expectFourthInEach(producer, { partitions, lost: bootstrapMembers })
})

test('a topic whose creation was stored but not acknowledged is kept, and needs its own plan', async () => {
  await startCluster({ brokers: 3 })
  await cluster.api.must('POST', '/topics', { topic_name: 'early' })
  let leader = 0
  let body: Record<string, unknown> = {}
  await until(
    async () => {
      const { groups } = await viewOf(brokerOf(cluster, 1))
      leader = groups.find(({ name }) => name === 'metadata')!.leader
      if (leader === 0) return false
      const others = [1, 2, 3].filter((id) => id !== leader).map(broker)
      for (const other of others) other.pause()
      body = (await cluster.api.post('/topics', { topic_name: 'late' })).body
      // A leader that has already noticed the loss of its majority stores nothing.
      const isStored = body['outcome'] === 'unknown'
      if (isStored) for (const other of others) other.kill()
      else for (const other of others) other.resume()
      return isStored
    },
    60_000,
    () => JSON.stringify(body),
  )
  const first = await plan([leader])
  expect(first.output).toMatch(/early\.1: /)
  expect(first.output).not.toMatch(/late\.1/)
  const { code, output } = await apply(first.id)
  expect(output).toMatch(/late\.1: .*create and apply a second one/)
  expect(code).toBe(0)
  const second = await plan([leader], 'second.json')
  expect(second.output).toMatch(/late\.1: no message is known to be committed/)
  await applied(second.id, 'second.json')
  for (const topic of ['early', 'late']) await produce(cluster, topic, numbered(5))
  for (const topic of ['early', 'late']) expect(await consume(cluster, topic)).toEqual(numbered(5))
})

test('a running producer cannot commit a transaction whose abort the recovery has lost', async () => {
  await startCluster()
  const clients = new TransactionClients(cluster.kafkaBrokers)
  try {
    await cluster.api.must('POST', '/topics', { topic_name: 'orders' })
    await clients.commit('orders', ['before'])
    await clients.abort('orders', ['aborted'])
    const producer = await clients.begin('orders', ['aborted later'], 'id')
    await eventually(
      async () =>
        expect(await broker(1).database.stores().partitions.load(2)).toMatchObject({ nextOffset: 3 }),
      60_000,
    )
    broker(1).kill()
    await producer.end('abort')
    await producer.send({ topic: 'orders', index: 0 }, [{ value: 'lost' }])
    for (const id of [2, 3]) broker(id).kill()
    broker(1).start()

    const committing = producer.end('commit').catch((error: unknown) => error)
    await applied((await plan([1])).id)
    expect(await committing).toMatchObject({ isFenced: true })
    await clients.commit('orders', ['after'])
    await eventually(() => clients.expectMessages(cluster, 'orders', ['before', 'after']), 10_000)
    await clients.commit('orders', ['restarted'], 'id')
    await clients.expectMessages(cluster, 'orders', ['before', 'after', 'restarted'])
  } finally {
    clients.close()
  }
})

test('the plan, the recovery and the audit trail name a committed transaction that is lost in one partition', async () => {
  await startCluster()
  const clients = new TransactionClients(cluster.kafkaBrokers)
  try {
    await cluster.api.must('POST', '/topics', { topic_name: 'orders' })
    await cluster.api.must('POST', '/topics', { topic_name: 'invoices', replication_factor: 1 })
    const { partitions } = await viewOf(brokerOf(cluster, 1))
    const owner = partitions.find(({ name }) => name === 'invoices.1')!.replicas[0]!
    const survivor = (owner % 3) + 1
    await clients.commit('orders', ['whole'], 'whole')
    const producer = await clients.begin('orders', ['kept'], 'torn')
    await producer.send({ topic: 'invoices', index: 0 }, [{ value: 'lost' }])
    await producer.end('commit')
    // The survivor learns of the last commits with the next heartbeats.
    await delay(2000)
    for (const id of [1, 2, 3]) if (id !== survivor) broker(id).kill()

    const made = await plan([survivor])
    const { code, output } = await apply(made.id)
    expect(code).toBe(0)
    for (const text of [made.output, output])
      expect(text.match(/^.*may be missing from.*$/gm)).toEqual(['  "torn": may be missing from invoices.1'])
    await eventually(async () => {
      const events = await cluster.api.must('GET', '/audit-events?kind=recovery-ended')
      expect(JSON.stringify(events)).toContain(String.raw`transactions may be partial for \"torn\"`)
    }, 60_000)
  } finally {
    clients.close()
  }
})
