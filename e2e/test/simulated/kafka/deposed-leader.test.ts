import { afterEach, beforeAll, expect, test } from '@jest/globals'
import { encodeRecordBatch } from '@sluice/domain'
import { delay } from '@sluice/foundation'
import { API_VERSIONS, ErrorCode, INIT_PRODUCER_ID, PRODUCE } from '@sluice/kafka-protocol'
import { WireClient } from '../../../src/harness/kafka-wire-client.js'
import type { SimulatedBroker } from '../../../src/simulation/simulated-broker.js'
import { currentWorld } from '../../../src/simulation/world/world.js'
import { cluster, useCluster } from '../fixture.js'
import { logOf, TransactionClients } from './transaction-clients.js'

// A paused leader reads its successor's messages and a client's request in the same turn of the event loop.

const ARRIVAL_MS = 50
/** Long enough for an election, but not for the brokers to close their silent connections. */
const ELECTION_MS = 2000
const BEGIN_MS = 800

let clients: TransactionClients
useCluster()
beforeAll(() => {
  clients = new TransactionClients(cluster)
})
afterEach(() => clients.close())

async function leaderOf(partition: string): Promise<SimulatedBroker> {
  const { name } = await cluster.leaderOf(partition)
  return cluster.simulated.brokers.find((broker) => broker.name === name)!
}

test('a deposed leader does not acknowledge the retry of a batch that its successor has overwritten', async () => {
  const [partition] = await clients.createTopic('retried')
  const leader = await leaderOf('retried.1')
  const { brokers } = cluster.simulated
  const address = cluster.kafkaBrokers[brokers.indexOf(leader)]!
  const [first, second] = [await WireClient.open(address), await WireClient.open(address)]
  // Otherwise, the deposed leader would forward the batch.
  for (const client of [first, second]) await client.send(API_VERSIONS, 3, { clientSoftwareName: 'test' })
  const { producerId } = await second.send(INIT_PRODUCER_ID, 4, {})
  const produce = async (client: WireClient, baseSequence: number, value: string): Promise<number> => {
    const record = { timestamp: Date.now(), key: null, value: Buffer.from(value), headers: [] }
    const records = encodeRecordBatch({ producerId, producerEpoch: 0, baseSequence, records: [record] })
    const topicData = [{ name: 'retried', partitionData: [{ index: 0, records }] }]
    const { responses } = await client.send(PRODUCE, 9, { acks: -1, timeoutMs: 30_000, topicData })
    return responses[0]!.partitionResponses[0]!.errorCode
  }
  await delay(ARRIVAL_MS)
  expect(await produce(first, 0, 'stored')).toBe(ErrorCode.NONE)
  const heals = brokers.map(({ name }) => currentWorld().network.impair(leader.name, name, { isCut: true }))
  const original = produce(first, 1, 'overwritten')
  await delay(ARRIVAL_MS)
  leader.process.pause()
  await delay(ELECTION_MS)
  for (const heal of heals) heal()
  const retry = produce(second, 1, 'overwritten')
  await delay(ARRIVAL_MS)
  leader.process.resume()
  const errorCodes = await Promise.all([original, retry])
  expect(await clients.committed(partition)).toEqual(['stored'])
  expect(errorCodes).not.toContain(ErrorCode.NONE)
})

test('a deposed leader returns no fatal error for a transaction that began at its successor', async () => {
  const partitions = await clients.createTopic('begun')
  const producer = await clients.producer('begun')
  const index = (await leaderOf('begun.1')) === (await leaderOf(logOf('begun'))) ? 1 : 0
  await producer.send(partitions[index], [{ value: 'a' }])
  await producer.end('commit')
  const leader = await leaderOf(`begun.${index + 1}`)
  leader.process.pause()
  await delay(ELECTION_MS)
  const sending = producer.send(partitions[index], [{ value: 'b' }])
  await delay(BEGIN_MS)
  leader.process.resume()
  await sending
  await producer.end('commit')
  expect(await clients.committed(partitions[index])).toEqual(['a', 'b'])
})
