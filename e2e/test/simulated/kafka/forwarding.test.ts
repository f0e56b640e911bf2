import { afterEach, beforeAll, expect, test } from '@jest/globals'
import { encodeRecordBatch } from '@sluice/domain'
import { delay } from '@sluice/foundation'
import { eventually } from '@sluice/foundation/testing'
import {
  ADD_PARTITIONS_TO_TXN,
  API_VERSIONS,
  END_TXN,
  ErrorCode,
  FIND_COORDINATOR,
  INIT_PRODUCER_ID,
  PRODUCE,
  SASL_AUTHENTICATE,
  SASL_HANDSHAKE,
} from '@sluice/kafka-protocol'
import { WireClient } from '../../../src/harness/kafka-wire-client.js'
import type { SimulatedBroker } from '../../../src/simulation/simulated-broker.js'
import { currentWorld } from '../../../src/simulation/world/world.js'
import { transactionalBatch } from '../../../src/workload/transactions/producer.js'
import { cluster, useCluster } from '../fixture.js'
import { ADMIN_KEY, Keys } from './keyed-clients.js'

// Every connection keeps sending to one broker, as a client with outdated metadata does.

const { NONE, NOT_LEADER_OR_FOLLOWER, TOPIC_AUTHORIZATION_FAILED } = ErrorCode
const LIMIT_MS = 60_000
const ARRIVAL_MS = 50
/** Long enough for an election, but not for the brokers to close their silent connections. */
const ELECTION_MS = 2000

/** The producer epoch and the sequence number that each library sends without idempotence, and its version of Produce. */
const LIBRARIES = {
  KafkaJS: [0, 0, 7],
  'ruby-kafka': [0, 0, 3],
  Sarama: [-1, 0, 7],
  'kafka-python': [-1, -1, 7],
} as const

type Library = keyof typeof LIBRARIES

interface Batch {
  readonly library?: Library
  readonly producerId?: bigint
  readonly baseSequence?: number
  readonly acks?: number
}

let keys: Keys
let publisherKey: string
const opened: WireClient[] = []

useCluster({ env: { SLUICE_ADMIN_KEY: ADMIN_KEY } })
beforeAll(async () => {
  keys = new Keys(cluster)
  publisherKey = await createKey('publish:*')
})
afterEach(() => opened.splice(0).forEach(({ socket }) => socket.destroy()))

const numbers = (length: number): number[] => Array.from({ length }, (_, i) => i)

async function createKey(scope: string): Promise<string> {
  return (await keys.http<{ key: string }>('POST', '/access-keys', { scopes: [scope] })).key
}

async function connect({ id }: SimulatedBroker, key = publisherKey): Promise<WireClient> {
  const client = await WireClient.open(cluster.kafkaBrokers[id - 1]!)
  opened.push(client)
  await client.send(SASL_HANDSHAKE, 1, { mechanism: 'PLAIN' })
  await client.send(SASL_AUTHENTICATE, 2, { authBytes: Buffer.from(`\0user\0${key}`) })
  return client
}

function requestOf(name: string, value: string, batch: Batch) {
  const { library = 'KafkaJS', producerId = -1n, baseSequence = LIBRARIES[library][1], acks = -1 } = batch
  const record = { timestamp: Date.now(), key: null, value: Buffer.from(value), headers: [] }
  const producerEpoch = producerId < 0n ? LIBRARIES[library][0] : 0
  const records = encodeRecordBatch({ producerId, producerEpoch, baseSequence, records: [record] })
  return { acks, timeoutMs: 30_000, topicData: [{ name, partitionData: [{ index: 0, records }] }] }
}

/** Returns the batch's offset, or the error code as a string. */
async function produce(client: WireClient, topic: string, value: string, batch: Batch = {}) {
  const version = LIBRARIES[batch.library ?? 'KafkaJS'][2]
  const { responses } = await client.send(PRODUCE, version, requestOf(topic, value, batch))
  const { errorCode, baseOffset } = responses[0]!.partitionResponses[0]!
  return errorCode === NONE ? baseOffset : String(errorCode)
}

function leaderOf(topic: string): Promise<SimulatedBroker> {
  return eventually(async () => {
    for (const broker of cluster.simulated.brokers) {
      const response = await fetch(`${broker.url}/status`, {
        headers: { authorization: `Bearer ${ADMIN_KEY}` },
      })
      const { partitions } = (await response.json()) as { partitions: { name: string; role: string }[] }
      if (partitions.some(({ name, role }) => name === `${topic}.1` && role === 'leader')) return broker
    }
    throw new Error(`${topic} has no leader`)
  }, LIMIT_MS)
}

/** Creates a topic whose message at offset 0 is `first`. */
async function createTopic(topic: string): Promise<{ leader: SimulatedBroker; others: SimulatedBroker[] }> {
  await keys.http('POST', '/topics', { topic, partitions: 1 })
  const leader = await leaderOf(topic)
  expect(await produce(await connect(leader), topic, 'first')).toBe(0)
  return { leader, others: cluster.simulated.brokers.filter((broker) => broker !== leader) }
}

async function expectStored(topic: string, values: readonly string[]): Promise<void> {
  const { id } = await leaderOf(topic)
  await eventually(() => {
    const stored = cluster.storedMessages(id, topic).get(`${topic}.1`)
    expect(stored?.map(({ value }) => value)).toEqual(['first', ...values])
  }, LIMIT_MS)
}

/** Moves the leadership away from a broker, and back after `meanwhile`. */
async function inMaintenance(broker: SimulatedBroker, topic: string, meanwhile?: () => Promise<void>) {
  await keys.http('POST', `/broker/${broker.id}/maintenance`)
  await eventually(async () => expect((await leaderOf(topic)).id).not.toBe(broker.id), LIMIT_MS)
  await meanwhile?.()
  await keys.http('POST', `/broker/${broker.id}/maintenance`, { enabled: false })
  await eventually(async () => expect((await leaderOf(topic)).id).toBe(broker.id), LIMIT_MS)
}

async function restart(broker: SimulatedBroker): Promise<void> {
  await broker.stop()
  broker.start()
  await cluster.simulated.untilReady([broker])
}

test.each(['plain', 'idempotent'])(
  'pipelined %s batches are stored once and in order while the leader moves away and back',
  async (topic) => {
    const { leader } = await createTopic(topic)
    const client = await connect(leader)
    const { producerId } = await client.send(INIT_PRODUCER_ID, 4, {})
    const results: Promise<number | string>[] = []
    const sending = setInterval(() => {
      for (let i = 0; i < 2; i++) {
        const batch = topic === 'plain' ? {} : { producerId, baseSequence: results.length }
        results.push(produce(client, topic, String(results.length), batch))
      }
    }, 2)
    await inMaintenance(leader, topic).finally(() => clearInterval(sending))
    expect(await Promise.all(results)).toEqual(numbers(results.length).map((i) => i + 1))
    await expectStored(topic, numbers(results.length).map(String))
  },
)

test('a follower forwards the batches of 1,200 connections at once', async () => {
  const { others } = await createTopic('crowd')
  const clients: WireClient[] = []
  while (clients.length < 1200) clients.push(await connect(others[0]!))
  const offsets = await Promise.all(clients.map((client) => produce(client, 'crowd', 'x')))
  expect(new Set(offsets)).toEqual(new Set(numbers(1200).map((i) => i + 1)))
})

test('a client that names its software is redirected at once, unless it would not retry', async () => {
  const { others } = await createTopic('named')
  const client = await connect(others[0]!)
  await client.send(API_VERSIONS, 3, { clientSoftwareName: 'librdkafka', clientSoftwareVersion: '2.14.0' })
  expect(await produce(client, 'named', 'rejected')).toBe(String(NOT_LEADER_OR_FOLLOWER))
  client.post(PRODUCE, 7, requestOf('named', 'unacknowledged', { acks: 0 }))
  await expectStored('named', ['unacknowledged'])
})

test('Sarama is redirected, but the batches of other unnamed clients are forwarded', async () => {
  const { others } = await createTopic('unnamed')
  const send = async (library: Library) => produce(await connect(others[0]!), 'unnamed', library, { library })
  expect(await send('Sarama')).toBe(String(NOT_LEADER_OR_FOLLOWER))
  expect(await send('kafka-python')).toBe(1)
  expect(await send('ruby-kafka')).toBe(2)
})

test('a forwarded batch needs its scope, and is stored under the alias of its key', async () => {
  const { leader, others } = await createTopic('guarded')
  const outsider = await connect(others[0]!, await createKey('publish:other'))
  expect(await produce(outsider, 'guarded', 'denied')).toBe(String(TOPIC_AUTHORIZATION_FAILED))
  const [forwarding, direct] = [await connect(others[0]!), await connect(leader)]
  const batch = { producerId: (await direct.send(INIT_PRODUCER_ID, 4, {})).producerId, baseSequence: 0 }
  expect(await produce(forwarding, 'guarded', 'mine', batch)).toBe(1)
  expect(await produce(direct, 'guarded', 'mine', batch)).toBe(1)
  const namesake = await connect(others[0]!, await createKey('publish:guarded'))
  expect(await produce(namesake, 'guarded', 'theirs', batch)).toBe(2)
  await expectStored('guarded', ['mine', 'theirs'])
})

test('a client that switches to the new leader does not overtake its forwarded batch', async () => {
  const { leader } = await createTopic('switched')
  const before = await connect(leader)
  await inMaintenance(leader, 'switched', async () => {
    const successor = await leaderOf('switched')
    const after = await connect(successor)
    const heal = currentWorld().network.impair(leader.name, successor.name, { delayMs: 4 * ARRIVAL_MS })
    const earlier = produce(before, 'switched', 'earlier')
    await delay(ARRIVAL_MS)
    const offsets = await Promise.all([earlier, produce(after, 'switched', 'later')]).finally(heal)
    expect(offsets).toEqual([1, 2])
  })
})

test.each<[Library, string]>([
  ['KafkaJS', 'committed'],
  ['KafkaJS', 'overwritten'],
  ['Sarama', 'committed'],
])(
  "%s's batch without a sequence number is stored once if the next leader has %s it",
  async (library, fate) => {
    const topic = `${fate}-${library}`
    const { leader, others } = await createTopic(topic)
    const client = await connect(leader)
    const { network } = currentWorld()
    const heals = others.map(({ name }) =>
      fate === 'committed'
        ? network.impair(name, leader.name, { isCut: true })
        : network.impair(leader.name, name, { isCut: true }),
    )
    const result = produce(client, topic, 'doubtful', { library })
    await delay(ARRIVAL_MS)
    leader.process.pause()
    await delay(ELECTION_MS)
    const rival = await connect(others[0]!)
    rival.clientId = 'rival'
    const rivalOffset = await produce(rival, topic, 'rival')
    for (const heal of heals) heal()
    leader.process.resume()
    const isFirst = fate === 'committed'
    expect([await result, rivalOffset]).toEqual(isFirst ? [1, 2] : [2, 1])
    await expectStored(topic, isFirst ? ['doubtful', 'rival'] : ['rival', 'doubtful'])
  },
)

test.each<[Library, number, string[]]>([
  ['KafkaJS', -1, ['before', 'crossed']],
  ['Sarama', -1, ['before']],
  ['kafka-python', -1, ['before']],
  ['ruby-kafka', -1, ['before']],
  ['Sarama', 0, ['before', 'crossed']],
])(
  'if a batch of %s with acks=%i crosses the end of its connection, a stopping broker stores %j',
  async (library, acks, stored) => {
    const topic = `crossing-${library}-${acks}`
    const { leader } = await createTopic(topic)
    // An idle KafkaJS producer that does not disconnect keeps the broker running.
    const [client, lingering] = [await connect(leader), await connect(leader)]
    lingering.socket.allowHalfOpen = true
    await lingering.send(PRODUCE, 7, { acks: -1, topicData: [] })
    const post = (value: string) =>
      client.post(PRODUCE, LIBRARIES[library][2], requestOf(topic, value, { library, acks }))
    post('before')
    await expectStored(topic, ['before'])
    client.socket.prependOnceListener('end', () => post('crossed'))
    await restart(leader)
    expect(await produce(await connect(leader), topic, 'after')).toBe(stored.length + 1)
    await expectStored(topic, [...stored, 'after'])
  },
)

test.each<Library>(['Sarama', 'kafka-python', 'ruby-kafka'])(
  'a stopping broker stores only those pipelined batches of %s that it confirms',
  async (library) => {
    const topic = `pipelined-${library}`
    const { leader } = await createTopic(topic)
    const client = await connect(leader)
    const results: Promise<number | string>[] = []
    const sending = setInterval(() => {
      for (let i = 0; i < 2; i++)
        results.push(produce(client, topic, String(results.length), { library }).catch(String))
    }, 10)
    await delay(ARRIVAL_MS)
    await restart(leader).finally(() => clearInterval(sending))
    const confirmed = (await Promise.all(results)).flatMap((result, i) =>
      typeof result === 'number' ? [String(i)] : [],
    )
    expect(confirmed.length).toBeGreaterThan(0)
    await expectStored(topic, confirmed)
  },
)

test("only KafkaJS's version of AddPartitionsToTxn is forwarded, with the permissions of its sender", async () => {
  const [name, transactionalId] = ['added', 'adder']
  const { others } = await createTopic(name)
  const bootstrap = await connect(others[0]!)
  const { coordinator, coordinatorId, producer } = await eventually(async () => {
    const { nodeId } = await bootstrap.send(FIND_COORDINATOR, 3, { keyType: 1, key: transactionalId })
    const client = await connect(cluster.simulated.brokers[nodeId - 1]!)
    const { errorCode, producerId, producerEpoch } = await client.send(INIT_PRODUCER_ID, 1, {
      transactionalId,
      transactionTimeoutMs: LIMIT_MS,
    })
    expect(errorCode).toBe(NONE)
    return {
      coordinator: client,
      coordinatorId: nodeId,
      producer: { transactionalId, producerId, producerEpoch },
    }
  }, LIMIT_MS)
  const add = async (
    version: number,
    key = publisherKey,
    producerEpoch = producer.producerEpoch,
  ): Promise<number> => {
    const client = await connect(cluster.simulated.brokers[coordinatorId % 3]!, key)
    const topics = [{ name, partitions: [0] }]
    const { results } = await client.send(ADD_PARTITIONS_TO_TXN, version, {
      ...producer,
      producerEpoch,
      topics,
    })
    return results[0]!.results[0]!.errorCode
  }
  expect(await add(3)).toBe(ErrorCode.NOT_COORDINATOR)
  expect(await add(1)).toBe(NONE)
  expect(await add(1, await createKey('publish:added'))).toBe(ErrorCode.TRANSACTIONAL_ID_AUTHORIZATION_FAILED)
  expect(await add(1, publisherKey, producer.producerEpoch + 1)).toBe(ErrorCode.INVALID_PRODUCER_EPOCH)
  const records = transactionalBatch(producer, 0, [{ value: 'committed' }])
  const topicData = [{ name, partitionData: [{ index: 0, records }] }]
  await bootstrap.send(PRODUCE, 7, { transactionalId, acks: -1, topicData })
  expect((await coordinator.send(END_TXN, 1, { ...producer, committed: true })).errorCode).toBe(NONE)
  await expectStored(name, ['committed'])
})
