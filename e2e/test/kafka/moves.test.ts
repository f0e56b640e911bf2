import { afterAll, afterEach, beforeAll, expect, test } from '@jest/globals'
import { type ConsumerOptions, Sluice } from '@sluice/client'
import { eventually } from '@sluice/foundation/testing'
import {
  DELETE_GROUPS,
  DELETE_RECORDS,
  DESCRIBE_GROUPS,
  ErrorCode,
  FIND_COORDINATOR,
  OFFSET_COMMIT,
  OFFSET_DELETE,
  OFFSET_FETCH,
} from '@sluice/kafka-protocol'
import kafkajs from 'kafkajs'
import { sluice } from '../../src/harness/command.js'
import { LocalCluster } from '../../src/harness/local-cluster.js'
import { WireClient } from '../../src/harness/kafka-wire-client.js'

const { NONE, POLICY_VIOLATION } = ErrorCode
const LIMIT_MS = 60_000

let cluster: LocalCluster
let library: Sluice
let tool: WireClient
const opened: WireClient[] = []

const numbers = (length: number): number[] => Array.from({ length }, (_, i) => i)

beforeAll(async () => {
  cluster = await LocalCluster.start({ brokers: 1, single: true })
  library = new Sluice(`http://127.0.0.1:${cluster.port}`)
  tool = await WireClient.open(cluster.kafkaBrokers[0]!)
  await eventually(async () => {
    await tool.send(FIND_COORDINATOR, 0, { key: 'any' })
    const groups = numbers(100).map((i) => ({ groupId: String(i), topics: [] }))
    const response = await tool.send(OFFSET_FETCH, 8, { groups })
    expect(response.groups.filter(({ errorCode }) => errorCode !== NONE)).toEqual([])
  }, LIMIT_MS)
  for (const topic of ['orders', 'other', 'trimmed']) {
    await cluster.api.must('POST', '/topics', { topic, partitions: 1 })
    for (const value of ['a', 'b', 'c']) await library.publish(topic, value, { key: value })
  }
})
afterEach(() => opened.splice(0).forEach(({ socket }) => socket.destroy()))
afterAll(async () => {
  tool.socket.destroy()
  await library.close()
  await cluster.destroy()
})

async function connect(): Promise<WireClient> {
  opened.push(await WireClient.open(cluster.kafkaBrokers[0]!))
  return opened.at(-1)!
}

/** Commits without joining the group, and returns an error code for each topic. */
async function commit(client: WireClient, groupId: string, committedOffset: number, names = ['orders']) {
  const partitions = [{ partitionIndex: 0, committedOffset, committedLeaderEpoch: 999 }]
  const topics = names.map((name) => ({ name, partitions }))
  const response = await client.send(OFFSET_COMMIT, 8, { groupId, generationIdOrMemberEpoch: -1, topics })
  return response.topics.map((topic) => topic.partitions[0]!.errorCode)
}

async function fetchOffset(client: WireClient, groupId: string) {
  const topics = [{ name: 'orders', partitionIndexes: [0] }]
  return (await client.send(OFFSET_FETCH, 7, { groupId, topics })).topics[0]!.partitions[0]!
}

const shownOffset = async (group: string) => (await fetchOffset(await connect(), group)).committedOffset

async function consume(options: ConsumerOptions, topic = 'orders'): Promise<number[]> {
  const offsets = []
  for await (const { offset } of library.subscribe(topic, options)) if (offsets.push(offset) === 2) break
  return offsets
}

async function createGroup(group: string): Promise<void> {
  const { consumer_id } = await cluster.api.must('POST', '/consumer/register', {
    topic: 'orders',
    group,
    ack: 'auto',
  })
  await cluster.api.must('POST', '/consumer/consume', { topic: 'orders', consumer_id })
}

test.each(['any', 'key', 'partition', 'time'] as const)(
  'a group with order %s continues at the offsets of the Kafka group',
  async (order) => {
    await commit(tool, order, 1)
    expect(await consume({ group: order, order, from: 'kafka' })).toEqual([1, 2])
  },
)

test('the CLI continues a Kafka group, and needs a start position for that', async () => {
  let count = 0
  const run = async (...flags: string[]): Promise<string> => {
    const group = `cli-${count++}`
    await commit(tool, group, 2)
    const url = `http://127.0.0.1:${cluster.port}`
    const args = [
      'consume',
      'orders',
      '--no-follow',
      '--ack-on-write',
      '--group',
      group,
      '--url',
      url,
      ...flags,
    ]
    return (await sluice(args, cluster.dataDirectory)).output
  }
  expect(await run('--from', 'kafka')).toBe('c\n')
  expect(await run()).toContain('a new group with its name would replay the topic')
})

test('messages that were deleted before the Kafka group consumed them are not skipped silently', async () => {
  await commit(tool, 'late', 0, ['trimmed'])
  const topics = [{ name: 'trimmed', partitions: [{ partitionIndex: 0, offset: 1 }] }]
  await tool.send(DELETE_RECORDS, 1, { topics, timeoutMs: LIMIT_MS })
  await expect(
    consume({ group: 'late', from: 'kafka', autoOffsetReset: 'none' }, 'trimmed'),
  ).rejects.toMatchObject({ code: 'OFFSET_OUT_OF_RANGE' })
  const fields = { topic: 'trimmed', group: 'late', start: 'kafka', ack: 'each' }
  expect(await cluster.api.must('POST', '/consumer/register', fields)).toMatchObject({
    warnings: [{ code: 'MESSAGES_SKIPPED' }],
  })
  expect(await consume({ group: 'late' }, 'trimmed')).toEqual([1, 2])
})

test('Kafka tools cannot reset or delete a Sluice group', async () => {
  const groupId = 'workers'
  await createGroup(groupId)
  await tool.send(OFFSET_FETCH, 7, { groupId, topics: null })
  for (const offset of [0, 3]) expect(await commit(tool, groupId, offset)).toEqual([POLICY_VIOLATION])
  const careful = await connect()
  await careful.send(DESCRIBE_GROUPS, 0, { groups: [groupId] })
  await fetchOffset(careful, groupId)
  expect(await commit(careful, groupId, 3)).toEqual([POLICY_VIOLATION])
  expect(await tool.send(DELETE_GROUPS, 0, { groupsNames: [groupId] })).toMatchObject({
    results: [{ errorCode: POLICY_VIOLATION }],
  })

  const names = ['orders', 'other']
  expect(await commit(tool, groupId, 3, names)).toEqual([POLICY_VIOLATION, NONE])
  const topics = names.map((name) => ({ name, partitions: [{ partitionIndex: 0 }] }))
  const deleted = await tool.send(OFFSET_DELETE, 0, { groupId, topics })
  expect(deleted.topics.map(({ partitions }) => partitions[0]!.errorCode)).toEqual([POLICY_VIOLATION, NONE])
  expect(await shownOffset(groupId)).toBe(1)
})

test('the admin client of Java cannot move a Sluice group forwards from the offsets that it fetched', async () => {
  await createGroup('skipped')
  const admin = await connect()
  admin.clientId = 'adminclient-1'
  await fetchOffset(admin, 'skipped')
  expect(await commit(admin, 'skipped', 2)).toEqual([POLICY_VIOLATION])
  expect(await commit(admin, 'only-kafka', 2)).toEqual([NONE])
})

test('the admin client of KafkaJS cannot reset a Sluice group', async () => {
  await createGroup('joined')
  let report!: (outcome: string) => void
  const outcome = new Promise<string>((resolve) => (report = resolve))
  const admin = new kafkajs.Kafka({
    brokers: [...cluster.kafkaBrokers],
    connectionTimeout: LIMIT_MS,
    logCreator:
      () =>
      ({ log }) => {
        if (log.message.startsWith('Crash')) report(log.message)
      },
  }).admin()
  await admin.connect()
  try {
    const reset = admin.resetOffsets({ groupId: 'joined', topic: 'orders', earliest: true })
    expect(await Promise.race([outcome, reset.then(() => 'success')])).toContain('policy')
    expect(await shownOffset('joined')).toBe(1)
  } finally {
    await admin.disconnect()
  }
})

test('a consumer without membership continues a Sluice group, and tools then reset only the Kafka group', async () => {
  await createGroup('assigned')
  const consumer = await connect()
  await fetchOffset(consumer, 'assigned')
  expect(await commit(consumer, 'assigned', 0)).toEqual([POLICY_VIOLATION])
  expect(await commit(consumer, 'assigned', 2)).toEqual([NONE])
  expect(await commit(tool, 'assigned', 0)).toEqual([NONE])
  expect(await shownOffset('assigned')).toBe(0)
  await tool.send(DELETE_GROUPS, 0, { groupsNames: ['assigned'] })
  expect(await shownOffset('assigned')).toBe(1)
})

test('a reset fails once a Sluice group has replaced the Kafka group', async () => {
  await commit(tool, 'replaced', 1)
  await consume({ group: 'replaced', from: 'kafka' })
  expect(await commit(tool, 'replaced', 0)).toEqual([POLICY_VIOLATION])
})

test('an imported offset loses the leader epoch of its cluster', async () => {
  await commit(tool, 'imported', 2)
  expect(await fetchOffset(tool, 'imported')).toMatchObject({ committedOffset: 2, committedLeaderEpoch: -1 })
})

test('repeated groups, topics and partitions count once', async () => {
  const groupId = 'repeated'
  const partitions = numbers(3).map((committedOffset) => ({ partitionIndex: 0, committedOffset }))
  const topics = numbers(3).map(() => ({ name: 'orders', partitions, partitionIndexes: [0, 0] }))
  expect(await tool.send(OFFSET_COMMIT, 8, { groupId, generationIdOrMemberEpoch: -1, topics })).toMatchObject(
    { topics: [{ partitions: [{ errorCode: NONE }] }] },
  )
  expect(
    await tool.send(OFFSET_FETCH, 8, { groups: numbers(3).map(() => ({ groupId, topics })) }),
  ).toMatchObject({ groups: [{ topics: [{ partitions: [{ committedOffset: 2 }] }] }] })
})

test('groups that do not fit in an OffsetFetch response get a retriable error', async () => {
  await cluster.api.must('POST', '/topics', { topic: 'wide', partitions: 64 })
  const partitions = numbers(64).map((partitionIndex) => ({
    partitionIndex,
    committedMetadata: 'x'.repeat(4096),
  }))
  const groups = numbers(70).map((i) => ({ groupId: `bulky-${i}`, topics: null }))
  for (const { groupId } of groups)
    await tool.send(OFFSET_COMMIT, 8, {
      groupId,
      generationIdOrMemberEpoch: -1,
      topics: [{ name: 'wide', partitions }],
    })
  const first = (await tool.send(OFFSET_FETCH, 8, { groups })).groups
  const deferred = groups.filter((_, i) => first[i]!.errorCode === ErrorCode.COORDINATOR_LOAD_IN_PROGRESS)
  expect(deferred).not.toEqual([])
  const second = (await tool.send(OFFSET_FETCH, 8, { groups: deferred })).groups
  expect([...first, ...second].filter(({ topics }) => topics[0]?.partitions.length === 64)).toHaveLength(70)
})

test('an OffsetFetch serves 10,000 groups, but defers some of 20,000', async () => {
  const request = { groups: numbers(20_000).map((i) => ({ groupId: String(i), topics: null })) }
  const { groups } = await tool.send(OFFSET_FETCH, 8, request)
  expect([groups[9999], groups[19_999]]).toMatchObject([
    { errorCode: NONE },
    { errorCode: ErrorCode.COORDINATOR_LOAD_IN_PROGRESS },
  ])
})
