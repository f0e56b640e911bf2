import { beforeAll, expect, test } from '@jest/globals'
import { crc32c } from '@node-rs/crc32'
import { encodeRecordBatch } from '@sluice/domain'
import { eventually } from '@sluice/foundation/testing'
import {
  ADD_OFFSETS_TO_TXN,
  ADD_PARTITIONS_TO_TXN,
  END_TXN,
  ErrorCode,
  FIND_COORDINATOR,
  INIT_PRODUCER_ID,
  OFFSET_FETCH,
  PRODUCE,
  SASL_AUTHENTICATE,
  SASL_HANDSHAKE,
  TXN_OFFSET_COMMIT,
} from '@sluice/kafka-protocol'
import { WireClient } from '../../../src/harness/kafka-wire-client.js'
import { committed, GroupClients } from '../../kafka/group-clients.js'
import { cluster, onCleanup, useCluster } from '../fixture.js'

interface Producer {
  readonly transactionalId: string
  readonly producerId: bigint
  readonly producerEpoch: number
}

const ADMIN_KEY = 'x'.repeat(40)
const [CRC_AT, ATTRIBUTES_AT] = [17, 21]
const [TRANSACTIONAL, CONTROL] = [0b1_0000, 0b10_0000]

let owner: WireClient
let kafkaJs: GroupClients
const connections: WireClient[] = []

useCluster({ brokers: 1, env: { SLUICE_ADMIN_KEY: ADMIN_KEY } })
beforeAll(async () => {
  owner = await connect(ADMIN_KEY)
  kafkaJs = new GroupClients(cluster, ADMIN_KEY)
  onCleanup(() => kafkaJs.close())
  onCleanup(() => {
    for (const { socket } of connections) socket.destroy()
  })
})

async function http(method: string, url: string, body?: object): Promise<Record<string, unknown>> {
  const headers = { authorization: `Bearer ${ADMIN_KEY}` }
  const response = await cluster.api.raw(method, url, body && JSON.stringify(body), headers)
  expect(response.status).toBeLessThan(300)
  return response.body
}

async function connect(key: string): Promise<WireClient> {
  const client = await WireClient.open(cluster.kafkaBrokers[0]!)
  connections.push(client)
  await client.send(SASL_HANDSHAKE, 1, { mechanism: 'PLAIN' })
  await client.send(SASL_AUTHENTICATE, 2, { authBytes: Buffer.from(`\0user\0${key}`) })
  return client
}

function retry<Result extends { readonly errorCode: number }>(send: () => Promise<Result>): Promise<Result> {
  return eventually(async () => {
    const result = await send()
    expect(result.errorCode).toBe(ErrorCode.NONE)
    return result
  }, 60_000)
}

/** Begins a transaction with a new topic and a group, which are both named after it. */
async function begin(name: string): Promise<Producer> {
  await http('POST', '/topics', { topic: name, partitions: 2 })
  await retry(() => owner.send(FIND_COORDINATOR, 3, { key: name, keyType: 1 }))
  const { producerId, producerEpoch } = await retry(() =>
    owner.send(INIT_PRODUCER_ID, 4, { transactionalId: name, transactionTimeoutMs: 600_000 }),
  )
  const producer = { transactionalId: name, producerId, producerEpoch }
  const topics = [{ name, partitions: [0] }]
  await retry(
    async () => (await owner.send(ADD_PARTITIONS_TO_TXN, 3, { ...producer, topics })).results[0]!.results[0]!,
  )
  await retry(() => owner.send(ADD_OFFSETS_TO_TXN, 3, { ...producer, groupId: name }))
  return producer
}

async function produce(
  producer: Producer,
  { client = owner, attributes = TRANSACTIONAL, index = 0, isNamed = true } = {},
): Promise<number> {
  const records = ['a', 'b'].map((value) => ({
    timestamp: 1,
    key: null,
    value: Buffer.from(value),
    headers: [],
  }))
  const batch = Buffer.from(encodeRecordBatch({ ...producer, baseSequence: 0, records }))
  batch.writeInt16BE(attributes, ATTRIBUTES_AT)
  batch.writeUInt32BE(crc32c(batch.subarray(ATTRIBUTES_AT)), CRC_AT)
  const name = producer.transactionalId
  const topicData = [{ name, partitionData: [{ index, records: batch }] }]
  const request = { transactionalId: isNamed ? name : null, acks: -1, timeoutMs: 8000, topicData }
  return (await client.send(PRODUCE, 9, request)).responses[0]!.partitionResponses[0]!.errorCode
}

async function sendOffset(producer: Producer, client = owner): Promise<number> {
  const name = producer.transactionalId
  const topics = [{ name, partitions: [{ partitionIndex: 0, committedOffset: 1 }] }]
  const response = await client.send(TXN_OFFSET_COMMIT, 3, { ...producer, groupId: name, topics })
  return response.topics[0]!.partitions[0]!.errorCode
}

/** Returns each partition's offset and error code. */
async function fetchOffsets(
  name: string,
  requireStable: boolean,
  partitionIndexes?: number[],
): Promise<number[][]> {
  const topics = partitionIndexes === undefined ? null : [{ name, partitionIndexes }]
  const response = await owner.send(OFFSET_FETCH, 7, { groupId: name, topics, requireStable })
  return response.topics.flatMap(({ partitions }) =>
    partitions.map((one) => [one.committedOffset, one.errorCode]),
  )
}

const commit = (producer: Producer): Promise<unknown> =>
  retry(() => owner.send(END_TXN, 3, { ...producer, committed: true }))

test('a transaction accepts only well-formed batches and offsets of the key that began it', async () => {
  const producer = await begin('guarded')
  const { key } = await http('POST', '/access-keys', { scopes: ['publish:guarded', 'consume:guarded'] })
  const client = await connect(String(key))
  expect(await produce(producer, { client })).toBe(ErrorCode.TRANSACTIONAL_ID_AUTHORIZATION_FAILED)
  expect(await sendOffset(producer, client)).toBe(ErrorCode.TRANSACTIONAL_ID_AUTHORIZATION_FAILED)
  expect(await produce(producer, { attributes: TRANSACTIONAL | CONTROL })).toBe(ErrorCode.INVALID_RECORD)
  expect(await produce(producer, { isNamed: false })).toBe(ErrorCode.INVALID_RECORD)
  expect(await produce({ ...producer, producerId: -1n })).toBe(ErrorCode.INVALID_RECORD)
  expect(await produce(producer, { attributes: 0 })).toBe(ErrorCode.INVALID_TXN_STATE)
  await eventually(async () =>
    expect(await produce(producer, { index: 1 })).toBe(ErrorCode.INVALID_TXN_STATE),
  )
  expect([await produce(producer), await produce(producer)]).toEqual([ErrorCode.NONE, ErrorCode.NONE])
  await commit(producer)
  expect(await (await kafkaJs.admin()).fetchTopicOffsets('guarded')).toContainEqual(
    expect.objectContaining({ partition: 0, high: '2' }),
  )
})

test('a pending offset holds back requireStable and a KafkaJS member, but no admin client', async () => {
  const producer = await begin('pending')
  await produce(producer)
  expect(await sendOffset(producer)).toBe(ErrorCode.NONE)
  const { received } = await kafkaJs.join('pending', 'pending')
  const [unstable, missing] = [
    [-1, ErrorCode.UNSTABLE_OFFSET_COMMIT],
    [-1, ErrorCode.NONE],
  ]
  expect(await fetchOffsets('pending', true, [0, 1])).toEqual([unstable, missing])
  expect(await fetchOffsets('pending', true)).toEqual([unstable])
  expect(await fetchOffsets('pending', false, [0])).toEqual([missing])
  expect(await committed(await kafkaJs.admin(), 'pending', 'pending')).toEqual([-1, -1])
  await commit(producer)
  await eventually(() => expect(received).toEqual(['b']), 60_000)
})

test('a transaction ends although its topic was deleted', async () => {
  const producer = await begin('deleted')
  expect([await produce(producer), await sendOffset(producer)]).toEqual([ErrorCode.NONE, ErrorCode.NONE])
  await http('DELETE', '/topics/deleted')
  await commit(producer)
  expect(await fetchOffsets('deleted', true)).toEqual([])
})
