import { afterAll, beforeAll, expect, test } from '@jest/globals'
import { Sluice } from '@sluice/client'
import { encodeRecordBatch } from '@sluice/domain'
import { eventually } from '@sluice/foundation/testing'
import { ErrorCode, PRODUCE } from '@sluice/kafka-protocol'
import { WireClient } from '../../src/harness/kafka-wire-client.js'
import { currentBuild, releasedBuild } from '../../src/harness/mixed/build.js'
import { MixedCluster } from '../../src/harness/mixed/mixed-cluster.js'

const LIMIT_MS = 60_000
const KAFKA = { BROKER_KAFKA_LISTENERS: 'default://127.0.0.1:0' }

let cluster: MixedCluster
let sluice: Sluice
beforeAll(async () => {
  cluster = await MixedCluster.start(releasedBuild('0.7.0'), process.env['SLUICE_TEST_POSTGRES_URL'] ?? '', 1)
  sluice = new Sluice(`http://127.0.0.1:${cluster.loadBalancer.plan.port}`)
})
afterAll(async () => {
  await sluice.close()
  await cluster.destroy()
})

/** Waits until each broker leads one of the three partitions, and returns the index of this broker's. */
function partitionLedBy(id: number): Promise<number> {
  return eventually(async () => {
    const led = (await cluster.led()).filter(({ name }) => name.startsWith('orders.'))
    expect(led.map(({ brokerId }) => brokerId)).toEqual([1, 2, 3])
    return Number(led[id - 1]!.name.split('.')[1]) - 1
  }, LIMIT_MS)
}

async function produce(client: WireClient, index: number): Promise<object | undefined> {
  const record = { timestamp: Date.now(), key: null, value: Buffer.from('order'), headers: [] }
  const records = encodeRecordBatch({
    producerId: -1n,
    producerEpoch: -1,
    baseSequence: -1,
    records: [record],
  })
  const topicData = [{ name: 'orders', partitionData: [{ index, records }] }]
  const { responses } = await client.send(PRODUCE, 7, { acks: -1, timeoutMs: LIMIT_MS, topicData })
  return responses[0]!.partitionResponses[0]
}

test('beside a broker of 0.7.0, batches are forwarded to upgraded leaders, and producers are redirected to it', async () => {
  await sluice.createTopic('orders', { partitions: 3 })
  for (const id of [1, 2]) await cluster.replace(cluster.broker(id), currentBuild(), KAFKA)
  const [own, upgraded, released] = [
    await partitionLedBy(1),
    await partitionLedBy(2),
    await partitionLedBy(3),
  ]
  const brokers = (await sluice.request('GET', '/brokers'))['brokers'] as {
    kafka_listeners: { port: number }[]
  }[]
  const client = await WireClient.open(`127.0.0.1:${brokers[0]!.kafka_listeners[0]!.port}`)

  expect(await produce(client, own)).toMatchObject({ errorCode: ErrorCode.NONE, baseOffset: 0 })
  expect(await produce(client, upgraded)).toMatchObject({ errorCode: ErrorCode.NONE, baseOffset: 0 })
  expect(await produce(client, released)).toMatchObject({ errorCode: ErrorCode.NOT_LEADER_OR_FOLLOWER })
  await cluster.broker(1).stop()
  await client.closed
}, 180_000)
