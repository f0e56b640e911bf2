/** The tests share a cluster in which broker 1 runs this version, and everything else the last release. */
import { afterAll, beforeAll, expect, test } from '@jest/globals'
import type { ResponseOf } from '@sluice/contracts'
import { encodeRecordBatch } from '@sluice/domain'
import { Closers } from '@sluice/foundation'
import { eventually, until } from '@sluice/foundation/testing'
import { ErrorCode, PRODUCE } from '@sluice/kafka-protocol'
import { checkLoad } from '../../src/checks/load.js'
import { sluice } from '../../src/harness/command.js'
import { WireClient } from '../../src/harness/kafka-wire-client.js'
import { type Build, currentBuild, LAST_RELEASE, releasedBuild } from '../../src/harness/mixed/build.js'
import { MixedCluster } from '../../src/harness/mixed/mixed-cluster.js'
import { BackgroundLoad } from '../../src/workload/background-load.js'
import { POSTGRES_URL } from './mixed-checks.js'

const PARTITIONS = 64
const WAIT_MS = 120_000
const IDS = [1, 2, 3]
const KAFKA = { BROKER_KAFKA_LISTENERS: 'default://127.0.0.1:0' }

const closers = new Closers()
let previous: Build
let cluster: MixedCluster

beforeAll(async () => {
  previous = releasedBuild(LAST_RELEASE.version)
  cluster = await MixedCluster.create(POSTGRES_URL, 1)
  closers.add('cluster', () => cluster.destroy())
  await Promise.all(cluster.processes().map((one) => one.start(previous, KAFKA)))
  await cluster.api.must('POST', '/topics', { topic: 'events', partitions: 3 })
  await cluster.replace(cluster.broker(1), currentBuild(), KAFKA)
  await eventually(async () => {
    const led = (await cluster.led()).filter(({ name }) => name.startsWith('events.'))
    expect(led.map(({ brokerId }) => brokerId)).toEqual(IDS)
  }, WAIT_MS)
})

afterAll(() => closers.closeAll())

async function produce(client: WireClient, index: number): Promise<object | undefined> {
  const record = { timestamp: Date.now(), key: null, value: Buffer.from('event'), headers: [] }
  const records = encodeRecordBatch({
    producerId: -1n,
    producerEpoch: -1,
    baseSequence: -1,
    records: [record],
  })
  const topicData = [{ name: 'events', partitionData: [{ index, records }] }]
  const { responses } = await client.send(PRODUCE, 7, { acks: -1, timeoutMs: WAIT_MS, topicData })
  return responses[0]!.partitionResponses[0]
}

async function metadataLeader(): Promise<number> {
  let leader: number | undefined
  await until(async () => {
    const statuses = await Promise.all(IDS.map((id) => cluster.statusOf(id)))
    leader = IDS.find((_, i) => (statuses[i]!['metadata'] as { role: string }).role === 'leader')
    return leader !== undefined
  }, WAIT_MS)
  return leader!
}

test("brokers of both versions forward Kafka batches to each other's leaders", async () => {
  const brokers = (await cluster.api.must('GET', '/brokers'))['brokers'] as {
    kafka_listeners: { port: number }[]
  }[]
  for (const [baseOffset, { kafka_listeners }] of brokers.entries()) {
    const client = await WireClient.open(`127.0.0.1:${kafka_listeners[0]!.port}`)
    closers.add('Kafka client', () => void client.socket.destroy())
    for (const index of [0, 1, 2])
      expect(await produce(client, index)).toMatchObject({ errorCode: ErrorCode.NONE, baseOffset })
  }
})

test('verify compares the replicas of both versions, whichever leads', async () => {
  const addresses = cluster.brokers.map(({ plan }) => `127.0.0.1:${plan.port}`)
  const { code, output } = await sluice(['verify', '--broker', ...addresses], cluster.dataDirectory)
  expect({ code, output }).toEqual({ code: 0, output: expect.stringMatching(/metadata +- +1, 2, 3 +same/) })
})

test('the older brokers carry out many moves at once, and finish the plan of a newer leader that crashes', async () => {
  const { api } = cluster
  await api.must('POST', '/topics', { topic: 'orders', partitions: PARTITIONS, replication_factor: 2 })
  for (let leader = await metadataLeader(); leader !== 1; leader = await metadataLeader())
    await cluster.replace(cluster.broker(leader), previous)
  const load = await BackgroundLoad.start(api, 'orders', { lanes: 2, paceMs: 50 })
  closers.add('load', async () => {
    await load.stop()
  })

  const plan = async (): Promise<Partial<ResponseOf<'getRebalance'>>> =>
    (await api.raw('GET', '/rebalance', undefined)).body
  await api.must('PATCH', '/topics/orders', { replication_factor: 3 })
  await until(async () => ((await plan()).moves_by_state?.['moving'] ?? 0) > 4, WAIT_MS)
  await cluster.broker(1).stop('SIGKILL')
  await cluster.broker(1).start(previous)
  await until(async () => (await plan()).state === 'done', WAIT_MS)

  expect((await plan()).moves_by_state).toMatchObject({ done: PARTITIONS })
  expect((await checkLoad(load)).faults).toEqual([])
})
