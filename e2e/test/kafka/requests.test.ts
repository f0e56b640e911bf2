import { createHmac, randomBytes } from 'node:crypto'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import path from 'node:path'
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, test } from '@jest/globals'
import { Sluice } from '@sluice/client'
import { type BatchInput, decodeRecords, encodeRecordBatch, type RecordData } from '@sluice/domain'
import { SeededRandom } from '@sluice/foundation'
import { eventually } from '@sluice/foundation/testing'
import {
  ADD_OFFSETS_TO_TXN,
  ADD_PARTITIONS_TO_TXN,
  API_VERSIONS,
  CONSUMER_GROUP_DESCRIBE,
  CONSUMER_GROUP_HEARTBEAT,
  CREATE_PARTITIONS,
  CREATE_TOPICS,
  decodeResponse,
  DELETE_RECORDS,
  DELETE_TOPICS,
  DESCRIBE_ACLS,
  DESCRIBE_CONFIGS,
  DESCRIBE_LOG_DIRS,
  DESCRIBE_PRODUCERS,
  DESCRIBE_TRANSACTIONS,
  encodeRequest,
  END_TXN,
  ErrorCode,
  FETCH,
  FIND_COORDINATOR,
  INCREMENTAL_ALTER_CONFIGS,
  INIT_PRODUCER_ID,
  JOIN_GROUP,
  LIST_OFFSETS,
  LIST_PARTITION_REASSIGNMENTS,
  LIST_TRANSACTIONS,
  METADATA,
  OFFSET_FOR_LEADER_EPOCH,
  PRODUCE,
  SASL_AUTHENTICATE,
  SASL_HANDSHAKE,
  SYNC_GROUP,
  TXN_OFFSET_COMMIT,
} from '@sluice/kafka-protocol'
import { sluice as runSluice } from '../../src/harness/command.js'
import { LocalCluster } from '../../src/index.js'
import { WireClient } from '../../src/harness/kafka-wire-client.js'
import { KAFKA_APIS } from '../../src/workload/oversized/kafka-cases.js'
import { GroupClients } from './group-clients.js'

const ADMIN_KEY = randomBytes(24).toString('hex')
const TOKEN_SECRET = randomBytes(24).toString('hex')
const NOW = Date.now()

let cluster: LocalCluster
let folder: string
let sluice: Sluice
let admin: WireClient
const opened: WireClient[] = []

beforeAll(async () => {
  folder = mkdtempSync(path.join(tmpdir(), 'sluice-kafka-'))
  writeFileSync(path.join(folder, 'secret'), TOKEN_SECRET)
  const env = {
    SLUICE_ADMIN_KEY: ADMIN_KEY,
    SLUICE_JWT_SECRET_FILE: path.join(folder, 'secret'),
    SLUICE_JWT_AUDIENCE: 'sluice',
    SLUICE_KAFKA_DEFAULT_PARTITIONS: '2',
  }
  cluster = await LocalCluster.start({ single: true, brokers: 1, env })
  sluice = new Sluice(`http://127.0.0.1:${cluster.port}`, { key: ADMIN_KEY })
}, 120_000)
afterAll(async () => {
  await sluice.close()
  await cluster.destroy()
  rmSync(folder, { recursive: true })
})
beforeEach(async () => {
  admin = await withKey(ADMIN_KEY)
})
afterEach(() => {
  for (const client of opened.splice(0)) client.socket.destroy()
})

async function open(): Promise<WireClient> {
  opened.push(await WireClient.open(cluster.kafkaBrokers[0]!))
  return opened.at(-1)!
}

async function authenticate(client: WireClient, mechanism: string, message: string) {
  await client.send(SASL_HANDSHAKE, 1, { mechanism })
  return client.send(SASL_AUTHENTICATE, 2, { authBytes: Buffer.from(message) })
}

async function withKey(key: string): Promise<WireClient> {
  const client = await open()
  expect(await authenticate(client, 'PLAIN', `\0user\0${key}`)).toMatchObject({ errorCode: 0 })
  return client
}

const newKey = async (fields: object) =>
  (await sluice.request('POST', '/access-keys', fields)) as { key: string; key_id: string }
const record = (value: string, fields: Partial<RecordData> = {}): RecordData => ({
  timestamp: NOW,
  key: null,
  value: Buffer.from(value),
  headers: [],
  ...fields,
})
const batchOf = (...values: string[]) => encodeRecordBatch({ records: values.map((value) => record(value)) })
const produceRequest = (name: string, records: Uint8Array, acks = -1) => ({
  acks,
  topicData: [{ name, partitionData: [{ records }] }],
})
const produce = async (name: string, records: Uint8Array, client = admin) =>
  (await client.send(PRODUCE, 9, produceRequest(name, records))).responses[0]!.partitionResponses[0]!
const fetch = async (topic: string, fetchOffset = 0, { client = admin, maxWaitMs = 0 } = {}) =>
  (
    await client.send(FETCH, 12, {
      maxWaitMs,
      minBytes: 1,
      topics: [{ topic, partitions: [{ fetchOffset, partitionMaxBytes: 1e6 }] }],
    })
  ).responses[0]!.partitions[0]!
const offsetAt = async (name: string, timestamp: number) =>
  (await admin.send(LIST_OFFSETS, 7, { topics: [{ name, partitions: [{ timestamp }] }] })).topics[0]!
    .partitions[0]!

async function create(name: string, configs: Record<string, string> = {}): Promise<void> {
  const topic = {
    name,
    numPartitions: 1,
    replicationFactor: -1,
    configs: Object.entries(configs).map(([key, value]) => ({ name: key, value })),
  }
  expect((await admin.send(CREATE_TOPICS, 7, { topics: [topic] })).topics).toMatchObject([{ errorCode: 0 }])
  await eventually(async () => expect(await fetch(name)).toMatchObject({ errorCode: 0 }), 30_000)
}

/** Opens a transaction whose id is the name of its topic. */
function beginTransaction(name: string) {
  return eventually(async () => {
    await admin.send(FIND_COORDINATOR, 2, { key: name, keyType: 1 })
    const { producerId, producerEpoch } = await admin.send(INIT_PRODUCER_ID, 4, {
      transactionalId: name,
      transactionTimeoutMs: 600_000,
    })
    const producer = { transactionalId: name, producerId, producerEpoch }
    const { results } = await admin.send(ADD_PARTITIONS_TO_TXN, 3, {
      ...producer,
      topics: [{ name, partitions: [0] }],
    })
    expect(results[0]!.results).toMatchObject([{ errorCode: 0 }])
    return producer
  }, 60_000)
}

async function textsOf(topic: string): Promise<string[]> {
  const texts = []
  for await (const { text } of sluice.subscribe(topic, { follow: false })) texts.push(text)
  return texts
}

describe('an idempotent producer with five requests in flight', () => {
  const numbered = (fields: Omit<BatchInput, 'records'>) =>
    encodeRecordBatch({
      producerId: 7n,
      producerEpoch: 0,
      ...fields,
      records: [record(`${fields.baseSequence}a`), record(`${fields.baseSequence}b`)],
    })
  const SEQUENCES = [0, 2, 4, 6, 8]

  test.each([0, 2])('stores every message once and in order if batch %i is rejected', async (place) => {
    const topic = `rejected-${place}`
    await create(topic)
    const batches = SEQUENCES.map((baseSequence) => numbered({ baseSequence }))
    const damaged = batches.with(place, batches[place]!.with(-2, 0))
    const first = await Promise.all(damaged.map((batch) => produce(topic, batch)))
    const codeAt = (i: number) =>
      i < place
        ? ErrorCode.NONE
        : i === place
          ? ErrorCode.CORRUPT_MESSAGE
          : ErrorCode.OUT_OF_ORDER_SEQUENCE_NUMBER
    expect(first.map(({ errorCode }) => errorCode)).toEqual(batches.map((_, i) => codeAt(i)))
    const other = await withKey(ADMIN_KEY)
    const retried = await Promise.all(batches.map((batch) => produce(topic, batch, other)))
    expect(retried).toMatchObject(SEQUENCES.map((baseOffset) => ({ errorCode: 0, baseOffset })))
    expect(await textsOf(topic)).toEqual(SEQUENCES.flatMap((n) => [`${n}a`, `${n}b`]))
  })

  describe('whose first batch is too large', () => {
    const large = record('x'.repeat(200))
    const first = (...records: RecordData[]) =>
      encodeRecordBatch({ producerId: 7n, producerEpoch: 0, baseSequence: 0, records })
    const later = [2, 4, 6, 8].map((baseSequence) => numbered({ baseSequence }))
    const codesOf = async (topic: string, batches: readonly Uint8Array[]) =>
      (await Promise.all(batches.map((batch) => produce(topic, batch)))).map(({ errorCode }) => errorCode)

    test.each([
      ['resends a part of it', first(record('small')), ['small']],
      ['drops it and keeps its numbering', numbered({ baseSequence: 10 }), ['10a', '10b']],
      ['starts a new epoch', numbered({ producerEpoch: 1, baseSequence: 0 }), ['0a', '0b']],
    ])('is not overtaken, and continues if it %s', async (name, next, texts) => {
      const topic = name.replaceAll(' ', '-')
      await create(topic, { 'max.message.bytes': '100' })
      expect(await codesOf(topic, [first(record('small'), large), ...later])).toEqual([
        ErrorCode.MESSAGE_TOO_LARGE,
        ...later.map(() => ErrorCode.OUT_OF_ORDER_SEQUENCE_NUMBER),
      ])
      expect(await produce(topic, next)).toMatchObject({ errorCode: 0 })
      expect(await textsOf(topic)).toEqual(texts)
    })

    test('continues at once if the batch cannot be split', async () => {
      await create('unsplit', { 'max.message.bytes': '100' })
      expect(await produce('unsplit', first(large))).toMatchObject({ errorCode: ErrorCode.MESSAGE_TOO_LARGE })
      expect(await produce('unsplit', numbered({ baseSequence: 1 }))).toMatchObject({ errorCode: 0 })
    })
  })

  test('gets an error if it reuses a sequence number for other messages, but not for another timestamp', async () => {
    await create('reused')
    const records = [record('a'), record('b'), record('a', { timestamp: NOW + 1 })]
    const results = await Promise.all(
      records.map((one) =>
        produce(
          'reused',
          encodeRecordBatch({ producerId: 7n, producerEpoch: 0, baseSequence: 0, records: [one] }),
        ),
      ),
    )
    expect([results.map(({ errorCode }) => errorCode), await textsOf('reused')]).toEqual([
      [0, ErrorCode.INVALID_RECORD, 0],
      ['a'],
    ])
  })

  test('wraps its sequence around, and starts a new epoch at 0', async () => {
    await create('wrapping')
    const sent: [epoch: number, sequence: number][] = [
      [0, 2 ** 31 - 1],
      [0, 1],
      [0, 2 ** 31 - 1],
      [1, 3],
      [1, 0],
      [0, 3],
    ]
    const results = await Promise.all(
      sent.map(([producerEpoch, baseSequence]) =>
        produce('wrapping', numbered({ producerEpoch, baseSequence })),
      ),
    )
    expect(results.map(({ baseOffset }) => baseOffset)).toEqual([0, 2, 0, -1, 4, -1])
  })
})

test('a batch that breaks a rule is rejected as a whole', async () => {
  await create('rules', { 'cleanup.policy': 'compact', 'max.message.bytes': '100' })
  const key = Buffer.from('k')
  const rejected: [RecordData, ErrorCode][] = [
    [record('no key'), ErrorCode.INVALID_RECORD],
    [record('x'.repeat(100), { key }), ErrorCode.MESSAGE_TOO_LARGE],
    [record('', { key, headers: [{ key: 'sluice.source', value: null }] }), ErrorCode.INVALID_RECORD],
    [record('', { key, timestamp: NOW * 1000 }), ErrorCode.INVALID_RECORD],
  ]
  for (const [bad, errorCode] of rejected)
    expect(
      await produce('rules', encodeRecordBatch({ records: [record('good', { key }), bad] })),
    ).toMatchObject({ errorCode })
  const mixed = encodeRecordBatch({ records: [record('a'), record('b', { key }), record('c')] })
  expect((await produce('rules', mixed)).recordErrors).toMatchObject([{ batchIndex: 0 }, { batchIndex: 2 }])
  expect(await produce('rules', Buffer.concat([batchOf('a'), batchOf('b')]))).toMatchObject({
    errorCode: ErrorCode.INVALID_RECORD,
  })
  expect(await produce('kafka:groups', batchOf('a'))).toMatchObject({
    errorCode: ErrorCode.UNKNOWN_TOPIC_OR_PARTITION,
  })
  expect(await offsetAt('rules', -1)).toMatchObject({ errorCode: 0, offset: 0 })
})

test('a producer with acks=0 may disconnect at once, and is disconnected by an error', async () => {
  await create('unacked')
  const [leaving, failing] = [await withKey(ADMIN_KEY), await withKey(ADMIN_KEY)]
  const values = Array.from({ length: 1500 }, (_, i) => String(i))
  for (const value of values) leaving.post(PRODUCE, 7, produceRequest('unacked', batchOf(value), 0))
  leaving.socket.end()
  await eventually(async () => expect(await textsOf('unacked')).toEqual(values), 60_000)
  failing.post(PRODUCE, 7, produceRequest('absent', batchOf('a'), 0))
  await failing.closed
})

test('a waiting fetch receives the next message', async () => {
  await create('waiting')
  const waiting = fetch('waiting', 0, { client: await withKey(ADMIN_KEY), maxWaitMs: 300_000 })
  await sluice.publish('waiting', 'now')
  const { records, highWatermark } = await waiting
  expect([highWatermark, decodeRecords(Buffer.concat(records))]).toMatchObject([
    1,
    [{ offset: 0, headers: [] }],
  ])
})

test('offsets are found by time, also for timestamps that go back or are implausible', async () => {
  await create('times')
  for (const timestamps of [[1234, 5678], [NOW - 30, NOW - 50, NOW + 60_000], [NOW - 20]])
    await produce(
      'times',
      encodeRecordBatch({ records: timestamps.map((timestamp) => record('', { timestamp })) }),
    )
  const found = await Promise.all(
    [0, 2000, NOW - 40, NOW, NOW + 60_001, -1, -2, -3].map((timestamp) => offsetAt('times', timestamp)),
  )
  expect(found.map(({ offset, timestamp }) => [offset, timestamp])).toEqual([
    [0, 1234],
    [1, 5678],
    [2, NOW - 30],
    [4, NOW + 60_000],
    [-1, -1],
    [6, -1],
    [0, -1],
    [4, NOW + 60_000],
  ])
})

test('a repeated partition is fetched and trimmed once, and rejected in a search by time', async () => {
  await create('twice')
  await produce('twice', batchOf('a'))
  const topic = { topic: 'twice', name: 'twice', partitions: [{ partitionMaxBytes: 1e6, timestamp: 0 }] }
  const request = { topics: [topic, topic] }
  expect((await admin.send(FETCH, 12, request)).responses).toMatchObject([{ partitions: [{ errorCode: 0 }] }])
  expect((await admin.send(LIST_OFFSETS, 7, request)).topics).toMatchObject([
    { partitions: [{ errorCode: ErrorCode.INVALID_REQUEST }] },
  ])
  const trimmed = { topics: [{ name: 'twice', partitions: [{ offset: 0 }, { offset: 1 }] }] }
  expect((await admin.send(DELETE_RECORDS, 2, trimmed)).topics).toMatchObject([
    { partitions: [{ errorCode: 0, lowWatermark: 1 }] },
  ])
})

test('a leader epoch that the partition has not reached has no end offset', async () => {
  await create('epochs')
  const endOf = async (leaderEpoch: number) =>
    (
      await admin.send(OFFSET_FOR_LEADER_EPOCH, 4, {
        topics: [{ topic: 'epochs', partitions: [{ leaderEpoch }] }],
      })
    ).topics[0]!.partitions[0]
  expect([await endOf(1), await endOf(1000)]).toMatchObject([
    { errorCode: 0, leaderEpoch: 1, endOffset: 0 },
    { errorCode: 0, leaderEpoch: -1, endOffset: -1 },
  ])
})

test('sizes, reassignments and ACLs are shown only with the scope view', async () => {
  await create('shown')
  await produce('shown', batchOf('x'.repeat(10_000)))
  const { key, key_id: keyId } = await newKey({
    scopes: ['consume:shown', 'publish:sh*', 'transact:job-*', 'admin:other'],
  })
  const principal = `User:${keyId}`
  const filter = {
    resourceTypeFilter: 2,
    resourceNameFilter: 'shown',
    patternTypeFilter: 2,
    principalFilter: principal,
    operation: 1,
    permissionType: 1,
  }
  const ask = (client: WireClient) =>
    Promise.all([
      client.send(DESCRIBE_LOG_DIRS, 4, { topics: [{ topic: 'shown', partitions: [0, 0, 1] }] }),
      client.send(LIST_PARTITION_REASSIGNMENTS, 0, {}),
      client.send(DESCRIBE_ACLS, 3, filter),
    ])
  const errorCode = ErrorCode.CLUSTER_AUTHORIZATION_FAILED
  expect(await ask(await withKey(key))).toMatchObject([
    { errorCode, results: [] },
    { errorCode },
    { errorCode, resources: [] },
  ])
  const viewer = await withKey((await newKey({ scopes: ['view'] })).key)
  await eventually(
    async () =>
      expect(await ask(viewer)).toMatchObject([
        {
          results: [
            { topics: [{ name: 'shown', partitions: [{ partitionSize: expect.closeTo(10_000, -3) }] }] },
          ],
        },
        { errorCode: 0, topics: [] },
        {
          resources: [
            { resourceName: 'shown', patternType: 3, acls: [{ principal, operation: 3 }] },
            { resourceName: 'sh', patternType: 4, acls: [{ principal, operation: 4 }] },
          ],
        },
      ]),
    60_000,
  )
  const ofId = { ...filter, resourceTypeFilter: 5, resourceNameFilter: 'job-1' }
  expect(await viewer.send(DESCRIBE_ACLS, 3, ofId)).toMatchObject({
    resources: [{ resourceName: 'job-', patternType: 4, acls: [{ principal, operation: 4 }] }],
  })
})

test('records are deleted up to an offset, but not beyond the end', async () => {
  await create('trimmed')
  await produce('trimmed', batchOf('a', 'b', 'c'))
  const trim = async (offset: number) =>
    (await admin.send(DELETE_RECORDS, 2, { topics: [{ name: 'trimmed', partitions: [{ offset }] }] }))
      .topics[0]!.partitions[0]!
  expect([await trim(4), await trim(2)]).toMatchObject([
    { errorCode: ErrorCode.OFFSET_OUT_OF_RANGE },
    { errorCode: 0, lowWatermark: 2 },
  ])
  const codes = await Promise.all(
    [1, 2, 3, 4].map(async (offset) => (await fetch('trimmed', offset)).errorCode),
  )
  expect([codes, await textsOf('trimmed')]).toEqual([[1, 0, 0, 1], ['c']])
})

test('a topic that is created again has another id, and its configuration is changed entry by entry', async () => {
  const idOf = async () =>
    (await admin.send(METADATA, 12, { topics: [{ name: 'reborn' }] })).topics[0]!.topicId
  const before = await idOf()
  await admin.send(DELETE_TOPICS, 6, { topics: [{ name: null, topicId: before }] })
  expect(await idOf()).not.toBe(before)
  const { responses } = await admin.send(FETCH, 13, { topics: [{ topicId: before, partitions: [{}] }] })
  expect(responses[0]!.partitions).toMatchObject([{ errorCode: ErrorCode.UNKNOWN_TOPIC_ID }])
  const resource = { resourceType: 2, resourceName: 'reborn' }
  for (const configs of [
    [{ name: 'retention.ms', value: '5000' }],
    [{ name: 'cleanup.policy', configOperation: 2, value: 'compact' }],
  ])
    await admin.send(INCREMENTAL_ALTER_CONFIGS, 1, { resources: [{ ...resource, configs }] })
  const { results } = await admin.send(DESCRIBE_CONFIGS, 4, {
    resources: [{ ...resource, configurationKeys: ['cleanup.policy', 'retention.ms'] }],
  })
  expect(results[0]!.configs.map(({ value }) => value)).toEqual(['delete,compact', '5000'])
})

test('a topic that is created without a partition count has the default number of partitions', async () => {
  await admin.send(CREATE_TOPICS, 7, {
    topics: [{ name: 'explicit', numPartitions: -1, replicationFactor: -1 }],
  })
  const { topics } = await admin.send(METADATA, 12, { topics: [{ name: 'explicit' }, { name: 'automatic' }] })
  expect(topics.map(({ partitions }) => partitions.length)).toEqual([2, 2])
  const { results } = await admin.send(DESCRIBE_CONFIGS, 4, {
    resources: [{ resourceType: 4, resourceName: '1', configurationKeys: ['num.partitions'] }],
  })
  expect(results[0]!.configs).toMatchObject([{ value: '2' }])
})

test('a replica assignment is accepted only if it puts every partition on all brokers', async () => {
  const topicWith = (name: string, ...assignments: [partitionIndex: number, ...brokerIds: number[]][]) => ({
    name,
    numPartitions: -1,
    replicationFactor: -1,
    assignments: assignments.map(([partitionIndex, ...brokerIds]) => ({ partitionIndex, brokerIds })),
  })
  const invalid = { errorCode: ErrorCode.INVALID_REPLICA_ASSIGNMENT }
  const { topics } = await admin.send(CREATE_TOPICS, 7, {
    topics: [
      topicWith('assigned', [0, 1], [2, 1], [1, 1]),
      topicWith('elsewhere', [0, 2]),
      topicWith('twice', [0, 1, 1]),
      topicWith('gap', [1, 1]),
    ],
  })
  expect(topics).toMatchObject([{ errorCode: 0, numPartitions: 3 }, invalid, invalid, invalid])
  const grow = async (count: number, brokerIds: number[]) =>
    (
      await admin.send(CREATE_PARTITIONS, 3, {
        topics: [{ name: 'assigned', count, assignments: [{ brokerIds }] }],
      })
    ).results[0]
  expect([await grow(4, [2]), await grow(5, [1]), await grow(4, [1])]).toMatchObject([
    invalid,
    invalid,
    { errorCode: 0 },
  ])
})

test('a member with a rebalance timeout of 0 has its session timeout to sync', async () => {
  const join = (groupId: string, rebalanceTimeoutMs: number) =>
    eventually(async () => {
      await admin.send(FIND_COORDINATOR, 2, { key: groupId })
      const joined = await admin.send(JOIN_GROUP, 3, {
        groupId,
        sessionTimeoutMs: 60_000,
        rebalanceTimeoutMs,
        protocolType: 'test',
        protocols: [{ name: 'any' }],
      })
      expect(joined).toMatchObject({ errorCode: 0 })
      return { groupId, memberId: joined.memberId, generationId: joined.generationId }
    }, 30_000)
  const member = await join('hasty', 0)
  // Another group's first rebalance lasts for several of the coordinator's timeout checks.
  await join('other', 60_000)
  expect(await admin.send(SYNC_GROUP, 3, member)).toMatchObject({ errorCode: 0 })
})

describe('an open transaction', () => {
  const producersOf = async (name: string, client = admin) =>
    (await client.send(DESCRIBE_PRODUCERS, 0, { topics: [{ name, partitionIndexes: [0, 0, 1] }] })).topics[0]!
      .partitions

  test('is described once, and listed if it matches every filter', async () => {
    await create('listed')
    const producer = await beginTransaction('listed')
    const { transactionStates } = await admin.send(DESCRIBE_TRANSACTIONS, 0, {
      transactionalIds: ['listed', 'absent', 'listed'],
    })
    expect(transactionStates).toMatchObject([
      {
        ...producer,
        errorCode: 0,
        transactionState: 'Ongoing',
        transactionTimeoutMs: 600_000,
        topics: [{ topic: 'listed', partitions: [0] }],
      },
      { transactionalId: 'absent', errorCode: ErrorCode.TRANSACTIONAL_ID_NOT_FOUND },
    ])
    const list = (filters: object) =>
      admin.send(LIST_TRANSACTIONS, 1, { producerIdFilters: [producer.producerId], ...filters })
    expect(await list({ stateFilters: ['Ongoing', 'Odd'], durationFilter: 0 })).toMatchObject({
      unknownStateFilters: ['Odd'],
      transactionStates: [{ transactionalId: 'listed' }],
    })
    for (const filters of [
      { stateFilters: ['Empty'] },
      { stateFilters: ['Odd'] },
      { producerIdFilters: [1n] },
      { durationFilter: 600_000 },
    ])
      expect(await list(filters)).toMatchObject({ errorCode: 0, transactionStates: [] })
  })

  test("is visible only with view or its owner's scopes, and no other key can change it", async () => {
    await create('private')
    const producer = await beginTransaction('private')
    const { TRANSACTIONAL_ID_AUTHORIZATION_FAILED: idDenied, TOPIC_AUTHORIZATION_FAILED: topicDenied } =
      ErrorCode
    const viewWith = async (scope: string) => {
      const client = await withKey((await newKey({ scopes: [scope] })).key)
      const listed = await client.send(LIST_TRANSACTIONS, 0, { producerIdFilters: [producer.producerId] })
      const described = await client.send(DESCRIBE_TRANSACTIONS, 0, { transactionalIds: ['private'] })
      return [
        listed.transactionStates.length,
        described.transactionStates[0]!.errorCode,
        (await producersOf('private', client))[0]!.errorCode,
      ]
    }
    expect(
      await Promise.all(
        ['view', 'admin:*', 'publish:private', 'consume:private', 'publish:own'].map(viewWith),
      ),
    ).toEqual([
      [1, 0, 0],
      [1, 0, 0],
      [0, idDenied, topicDenied],
      [0, idDenied, 0],
      [0, idDenied, topicDenied],
    ])

    await create('own')
    await admin.send(ADD_OFFSETS_TO_TXN, 3, { ...producer, groupId: 'private' })
    const { key } = await newKey({ scopes: ['view', 'publish:own', 'consume:own'] })
    const client = await withKey(key)
    const results = [
      await client.send(INIT_PRODUCER_ID, 4, { transactionalId: 'private', transactionTimeoutMs: 1000 }),
      (
        await client.send(ADD_PARTITIONS_TO_TXN, 3, {
          ...producer,
          topics: [{ name: 'own', partitions: [0] }],
        })
      ).results[0]!.results[0]!,
      await client.send(ADD_OFFSETS_TO_TXN, 3, { ...producer, groupId: 'own' }),
      (
        await client.send(TXN_OFFSET_COMMIT, 3, {
          ...producer,
          groupId: 'private',
          topics: [{ name: 'own', partitions: [{}] }],
        })
      ).topics[0]!.partitions[0]!,
      await client.send(END_TXN, 3, producer),
    ]
    expect(results.map(({ errorCode }) => errorCode)).toEqual(results.map(() => idDenied))
    const http = new Sluice(`http://127.0.0.1:${cluster.port}`, { key })
    const changes = await Promise.allSettled(
      ['abort', 'free'].map((verb) =>
        http.request('POST', `/transactions/${verb}`, { transactional_id: 'private' }),
      ),
    )
    await http.close()
    expect(changes).toMatchObject([{ reason: { code: 'FORBIDDEN' } }, { reason: { code: 'FORBIDDEN' } }])
    expect(await admin.send(END_TXN, 3, { ...producer, committed: true })).toMatchObject({ errorCode: 0 })
  })

  test('is named, listed and aborted on the command line', async () => {
    const run = async (...args: string[]) =>
      (await runSluice([...args, '--data-dir', cluster.dataDirectory], folder, { SLUICE_KEY: ADMIN_KEY }))
        .output
    await create('held')
    await produce('held', batchOf('before'))
    const clients = new GroupClients(cluster, ADMIN_KEY)
    await clients.begin('stuck', 'held').finally(() => clients.close())
    await produce('held', batchOf('after'))
    expect(await producersOf('held')).toMatchObject([
      { activeProducers: [{ lastSequence: 0, currentTxnStartOffset: 1 }] },
      { errorCode: ErrorCode.UNKNOWN_TOPIC_OR_PARTITION },
    ])
    await eventually(
      async () =>
        expect(await run('why', 'held.1/2')).toContain('Transaction "stuck" holds up 2 messages of held.1'),
      60_000,
    )
    expect(await run('why', 'held.1/0')).not.toContain('stuck')
    const [id, state, startedAt] = (await run('transaction', 'list', '--topic', 'held'))
      .split('\n')[1]!
      .split(/ +/)
    expect([id, state]).toEqual(['stuck', 'Ongoing'])
    expect(await run('transaction', 'abort', 'stuck', '--started-at', startedAt!)).toMatch(
      /^(?=.*Flink has already checkpointed)(?=.*Aborted transaction "stuck")/s,
    )
    expect(await run('transaction', 'free', 'stuck')).toContain('Freed transactional id "stuck"')
    await produce('held', batchOf('last'))
    expect(await textsOf('held')).toEqual(['before', 'after', 'last'])
    await eventually(
      async () => expect(await run('why', 'held.1/1')).toContain('aborted transaction'),
      60_000,
    )
    expect(await run('why', 'held.1/2')).not.toContain('aborted')
  })
})

describe('access control', () => {
  test('serves nothing but versions before authentication, and after a wrong key', async () => {
    for (const key of [undefined, 'wrong', '']) {
      const client = await open()
      expect((await client.send(API_VERSIONS, 3, {})).apiKeys).toHaveLength(KAFKA_APIS.length)
      if (key !== undefined)
        expect(await authenticate(client, 'PLAIN', `\0user\0${key}`)).toMatchObject({
          errorCode: ErrorCode.SASL_AUTHENTICATION_FAILED,
        })
      await expect(client.send(METADATA, 12, { topics: null })).rejects.toThrow('closed')
    }
    await eventually(() => expect(cluster.output).toContain('rejected a Kafka client'))
    expect(await admin.send(SASL_HANDSHAKE, 1, { mechanism: 'SCRAM-SHA-256' })).toEqual({
      errorCode: ErrorCode.UNSUPPORTED_SASL_MECHANISM,
      mechanisms: ['PLAIN', 'OAUTHBEARER'],
    })
  })

  test('applies the scopes of a key, and stops a waiting consumer whose key is revoked', async () => {
    await Promise.all([create('read'), create('hidden')])
    const { key, key_id } = await newKey({ scopes: ['consume:read', 'consume:unborn', 'publish:write'] })
    const client = await withKey(key)
    const denied = { errorCode: ErrorCode.TOPIC_AUTHORIZATION_FAILED }
    const { topics } = await client.send(METADATA, 12, {
      topics: ['write', 'unborn', 'hidden'].map((name) => ({ name })),
    })
    expect(topics).toMatchObject([
      { errorCode: 0 },
      { errorCode: ErrorCode.UNKNOWN_TOPIC_OR_PARTITION },
      denied,
    ])
    expect((await client.send(METADATA, 12, { topics: null })).topics.map(({ name }) => name)).toEqual([
      'read',
      'write',
    ])
    expect([
      await produce('read', batchOf('a'), client),
      await fetch('write', 0, { client }),
      (await client.send(DELETE_TOPICS, 4, { topicNames: ['write'] })).responses[0],
      (await client.send(CREATE_TOPICS, 7, { topics: [{ name: 'unborn', numPartitions: 1 }] })).topics[0],
      (await client.send(DELETE_RECORDS, 2, { topics: [{ name: 'read', partitions: [{}] }] })).topics[0]!
        .partitions[0],
      (
        await client.send(INCREMENTAL_ALTER_CONFIGS, 1, {
          resources: [{ resourceType: 2, resourceName: 'read' }],
        })
      ).responses[0],
    ]).toMatchObject(Array.from({ length: 6 }, () => denied))
    const waiting = fetch('read', 0, { client, maxWaitMs: 300_000 }).catch(String)
    await sluice.request('DELETE', `/access-keys/${key_id}`)
    await produce('read', batchOf('secret'))
    expect(await waiting).toBe('Error: the connection was closed')
  })

  test('reports a lifetime that fits a Node.js timer for a key that expires in 90 days', async () => {
    const { key } = await newKey({
      scopes: ['view'],
      expires_at: new Date(NOW + 90 * 86_400_000).toISOString(),
    })
    expect(await authenticate(await open(), 'PLAIN', `\0user\0${key}`)).toMatchObject({
      errorCode: 0,
      sessionLifetimeMs: 2 ** 31 - 1,
    })
  })

  test('takes a token of 60 kB, reports its lifetime, and takes a key in a bare frame', async () => {
    const encoded = (part: object) => Buffer.from(JSON.stringify(part)).toString('base64url')
    const signed = `${encoded({ alg: 'HS256' })}.${encoded({ aud: 'sluice', scope: 'publish:token', roles: 'x'.repeat(45_000), exp: Math.floor(Date.now() / 1000) + 3000 })}`
    const token = `${signed}.${createHmac('sha256', TOKEN_SECRET).update(signed).digest('base64url')}`
    const client = await open()
    const { errorCode, sessionLifetimeMs } = await authenticate(
      client,
      'OAUTHBEARER',
      `n,,\u0001auth=Bearer ${token}\u0001\u0001`,
    )
    expect([errorCode, Math.ceil(sessionLifetimeMs / 3_600_000)]).toEqual([0, 1])
    expect((await client.send(METADATA, 12, { topics: [{ name: 'token' }] })).topics).toMatchObject([
      { errorCode: 0 },
    ])

    const old = await open()
    await old.send(SASL_HANDSHAKE, 0, { mechanism: 'PLAIN' })
    const message = Buffer.from(`\0user\0${ADMIN_KEY}`)
    old.socket.write(Buffer.concat([Buffer.of(0, 0, 0, message.length), message]))
    expect(await old.nextFrame()).toHaveLength(0)
    expect((await old.send(METADATA, 0, {})).topics.map(({ name }) => name)).toContain('token')
  })

  test('slows a key down to its rate limit, without an error', async () => {
    const client = await withKey((await newKey({ scopes: ['view'], calls_per_second: 1, burst: 1 })).key)
    const responses = await Promise.all([1, 2, 3].map(() => client.send(METADATA, 12, { topics: [] })))
    expect(responses.map(({ brokers }) => brokers.length)).toEqual([1, 1, 1])
    expect(responses.filter(({ throttleTimeMs }) => throttleTimeMs > 0)).not.toEqual([])
  })
})

test('a client that asks for newer versions is told the supported ones', async () => {
  const client = await open()
  client.socket.write(Buffer.from('0000000b0012006300000001ffff00', 'hex'))
  expect(decodeResponse(API_VERSIONS, 0, await client.nextFrame())).toMatchObject({
    errorCode: ErrorCode.UNSUPPORTED_VERSION,
    apiKeys: { length: KAFKA_APIS.length },
  })
})

test('damaged requests get an error or a closed connection, and the broker stays up', async () => {
  await create('damaged')
  const producer = await beginTransaction('damaged')

  const random = new SeededRandom(32)
  const header = { correlationId: 1, clientId: 'test' }
  const requests = [
    encodeRequest(PRODUCE, 9, header, produceRequest('damaged', batchOf('a', 'b'))),
    encodeRequest(FETCH, 12, header, {
      topics: [{ topic: 'damaged', partitions: [{ partitionMaxBytes: 100 }] }],
    }),
    encodeRequest(LIST_OFFSETS, 5, header, {
      topics: [{ name: 'damaged', partitions: [{ timestamp: NOW }] }],
    }),
    encodeRequest(ADD_PARTITIONS_TO_TXN, 3, header, {
      ...producer,
      topics: [{ name: 'damaged', partitions: [0] }],
    }),
    encodeRequest(ADD_OFFSETS_TO_TXN, 3, header, { ...producer, groupId: 'damaged' }),
    encodeRequest(TXN_OFFSET_COMMIT, 3, header, {
      ...producer,
      groupId: 'damaged',
      topics: [{ name: 'damaged', partitions: [{}] }],
    }),
    encodeRequest(LIST_TRANSACTIONS, 1, header, {
      stateFilters: ['Ongoing'],
      producerIdFilters: [producer.producerId],
    }),
    encodeRequest(DESCRIBE_TRANSACTIONS, 0, header, { transactionalIds: ['damaged'] }),
    encodeRequest(DESCRIBE_PRODUCERS, 0, header, { topics: [{ name: 'damaged', partitionIndexes: [0] }] }),
    encodeRequest(CONSUMER_GROUP_HEARTBEAT, 1, header, {
      groupId: 'damaged',
      memberId: 'm',
      rebalanceTimeoutMs: 1000,
      subscribedTopicNames: ['damaged'],
      subscribedTopicRegex: '(dam|x){1,2}[a-z]+',
    }),
    encodeRequest(CONSUMER_GROUP_DESCRIBE, 1, header, { groupIds: ['damaged'] }),
    encodeRequest(END_TXN, 3, header, producer),
    encodeRequest(INIT_PRODUCER_ID, 4, header, { transactionalId: 'other', transactionTimeoutMs: 1000 }),
  ].map((chunks) => Buffer.concat(chunks))
  for (let round = 0; round < 50 * requests.length; round++) {
    const frame = Buffer.from(requests[round % requests.length]!)
    frame[6 + random.below(frame.length - 6)] = random.below(256)
    const client = await withKey(ADMIN_KEY)
    client.socket.end(frame)
    await client.closed
  }
  const huge = await open()
  huge.socket.write(Buffer.of(0, 1, 0, 1))
  await huge.closed
  expect(await produce('damaged', batchOf('last'))).toMatchObject({ errorCode: 0 })
  expect(cluster.output).not.toContain('a Kafka request failed')
})

test('many large requests at once share the memory for requests, and all are stored', async () => {
  await create('large', { 'max.message.bytes': '1048588' })
  const batch = batchOf(...Array.from({ length: 4 }, () => 'x'.repeat(1_000_000)))
  const clients = await Promise.all(Array.from({ length: 16 }, () => withKey(ADMIN_KEY)))
  await Promise.all(
    clients.map((client) =>
      eventually(
        async () => expect(await produce('large', batch, client)).toMatchObject({ errorCode: 0 }),
        120_000,
      ),
    ),
  )
  expect(await offsetAt('large', -1)).toMatchObject({ offset: 64 })
})

test("a producer that pipelines more than a partition's queue holds is slowed down, and not rejected", async () => {
  await create('pipelined')
  const batch = batchOf('x'.repeat(1_000_000))
  const results = await Promise.all(Array.from({ length: 48 }, () => produce('pipelined', batch)))
  expect(results.map(({ baseOffset }) => baseOffset)).toEqual([...results.keys()])
})
