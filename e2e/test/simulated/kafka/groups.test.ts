import { afterEach, describe, expect, test } from '@jest/globals'
import { groupLogPartitionOf } from '@sluice/contracts'
import { GROUP_LOG } from '@sluice/domain'
import { eventually } from '@sluice/foundation/testing'
import {
  DELETE_GROUPS,
  DESCRIBE_GROUPS,
  ErrorCode,
  FIND_COORDINATOR,
  JOIN_GROUP,
  LEAVE_GROUP,
  METADATA,
  OFFSET_COMMIT,
  OFFSET_FETCH,
  SASL_AUTHENTICATE,
  SASL_HANDSHAKE,
  SYNC_GROUP,
} from '@sluice/kafka-protocol'
import { sluice } from '../command.js'
import { scrape, total } from '../../../src/harness/scrape.js'
import { committed, GroupClients } from '../../kafka/group-clients.js'
import { WireClient } from '../../../src/harness/kafka-wire-client.js'
import { cluster, useCluster } from '../fixture.js'

const ADMIN_KEY = 'x'.repeat(40)
const LIMIT_MS = 60_000

const opened: Pick<GroupClients, 'close'>[] = []
afterEach(() => Promise.all(opened.splice(0).map((clients) => clients.close())))

function open(key?: string): GroupClients {
  const clients = new GroupClients(cluster, key)
  opened.push(clients)
  return clients
}

const soon = (check: () => unknown): Promise<unknown> => eventually(check, LIMIT_MS)

describe('a cluster of three brokers', () => {
  useCluster()

  /** Creates a topic with two partitions, and returns a function that publishes to one by its Kafka index. */
  async function createTopic(
    topic: string,
  ): Promise<(index: number, ...values: string[]) => Promise<unknown>> {
    await cluster.api.must('POST', '/topics', { topic, partitions: 2 })
    const producer_id = await cluster.api.registerProducer(topic)
    return (index, ...values) => {
      const messages = values.map((message) => ({ message, partition: index + 1 }))
      return cluster.api.must('POST', '/producer/produce', { producer_id, topic, messages })
    }
  }

  const run = async (...args: string[]): Promise<string> => (await sluice(args, cluster)).output

  test("a Kafka group starts at the oldest unfinished message of Sluice's group with its name", async () => {
    const { api } = cluster
    const topic = 'moving'
    const publish = await createTopic(topic)
    await publish(0, 'a', 'b', 'c')
    const { consumer_id } = await api.must('POST', '/consumer/register', { topic, group: topic, ack: 'each' })
    const { messages } = await api.must('POST', '/consumer/consume', { consumer_id, topic, max_messages: 3 })
    const ackIds = (messages as { ack_id: string }[]).map(({ ack_id }) => ack_id)
    const ack = (i: number) => api.must('POST', '/consumer/ack', { consumer_id, topic, ack_ids: [ackIds[i]] })
    await ack(0)
    await ack(2)
    expect(await api.must('GET', '/groups')).not.toHaveProperty('kafka_groups')

    const clients = open()
    const admin = await clients.admin()
    await soon(async () =>
      expect((await admin.listGroups()).groups).toEqual([{ groupId: topic, protocolType: 'consumer' }]),
    )
    expect((await admin.describeGroups([topic])).groups).toMatchObject([{ state: 'Empty', members: [] }])
    expect(await committed(admin, topic, topic)).toEqual([1, 0])

    const { received } = await clients.join(topic, topic)
    await soon(() => expect(received).toEqual(['b', 'c']))
    await soon(async () =>
      expect(await api.must('GET', `/groups/${topic}`)).toMatchObject({
        topics: [{ protocol: 'sluice', lag: 1 }],
        kafka_group: { protocol: 'kafka', topics: [{ lag: 0, partitions: [{ cursor: 3 }, { cursor: 0 }] }] },
      }),
    )
  })

  test('members share the partitions, and one resumes at the commits of another that has left', async () => {
    const publish = await createTopic('shared')
    const clients = open()
    const first = await clients.join('sharing', 'shared')
    const second = await clients.join('sharing', 'shared')
    await soon(() =>
      expect([first, second].map(({ assignments }) => assignments.at(-1)).sort()).toEqual([[0], [1]]),
    )
    await Promise.all([publish(0, 'a'), publish(1, 'b')])
    const admin = await clients.admin()
    await soon(async () => expect(await committed(admin, 'sharing', 'shared')).toEqual([1, 1]))
    await expect(admin.deleteGroups(['sharing'])).rejects.toMatchObject({ groups: [{ errorCode: 68 }] })

    await second.consumer.disconnect()
    await Promise.all([publish(0, 'c'), publish(1, 'd')])
    await soon(() => expect([...first.received, ...second.received].sort()).toEqual(['a', 'b', 'c', 'd']))

    await first.consumer.disconnect()
    await admin.deleteGroups(['sharing'])
    expect(await committed(admin, 'sharing', 'shared')).toEqual([-1, -1])
    expect((await admin.describeGroups(['sharing'])).groups).toMatchObject([{ state: 'Dead' }])
  })

  test('a topic that is created again has no offsets', async () => {
    await createTopic('reborn')
    const admin = await open().admin()
    await admin.setOffsets({ groupId: 'old', topic: 'reborn', partitions: [{ partition: 0, offset: '5' }] })
    expect(await committed(admin, 'old', 'reborn')).toEqual([5, -1])
    await admin.deleteTopics({ topics: ['reborn'] })
    await createTopic('reborn')
    expect(await committed(admin, 'old', 'reborn')).toEqual([-1, -1])
  })

  test('the API, the CLI and the metrics show the members, offsets and lag of a Kafka group', async () => {
    const group = 'team/report 1'
    const publish = await createTopic('shown')
    await publish(0, 'a')
    const clients = open()
    const { consumer } = await clients.join(group, 'shown')
    const admin = await clients.admin()
    await soon(async () => expect(await committed(admin, group, 'shown')).toEqual([1, -1]))
    expect((await cluster.api.must('GET', '/groups'))['kafka_groups']).toContainEqual({
      group,
      protocol: 'kafka',
      state: 'Stable',
      member_count: 1,
      topics: ['shown'],
    })
    const describeGroup = () => cluster.api.must('GET', `/groups/${encodeURIComponent(group)}`)
    expect(await describeGroup()).toMatchObject({
      topics: [],
      kafka_group: { members: [{ client_id: 'test', partitions: ['shown.1', 'shown.2'] }] },
    })

    await consumer.disconnect()
    await publish(0, 'b', 'c')
    const partitions = [
      { partition: 'shown.1', index: 0, cursor: 1, end: 3, lag: 2 },
      { partition: 'shown.2', index: 1, cursor: null, end: 0, lag: null },
    ]
    expect(await describeGroup()).toMatchObject({ kafka_group: { topics: [{ lag: 2, partitions }] } })
    expect(await run('group', 'list')).toMatch(
      /^team\/report 1 +shown +- +\w*active +\S+ +2 +[\d.]+ s .* kafka$/m,
    )
    expect(await run('group', 'describe', group)).toMatch(/^shown\.1 +0 +1 +3 +2 +-$/m)
    expect(await run('group', 'pause', group)).toContain('is a Kafka group')
    await soon(async () => {
      const samples = await scrape(cluster, 'broker')
      expect(total(samples, 'sluice_consumer_lag_messages', { group, protocol: 'kafka' })).toBe(2)
    })
  })

  test('a Kafka group is moved and deleted once it is empty, apart from the Sluice group with its name', async () => {
    const { api } = cluster
    const topic = 'twin'
    const publish = await createTopic(topic)
    await publish(0, 'a', 'b', 'c')
    await api.must('POST', '/consumer/register', { topic, group: topic, ack: 'auto' })
    const clients = open()
    const { consumer } = await clients.join(topic, topic)
    const admin = await clients.admin()
    await soon(async () => expect(await committed(admin, topic, topic)).toEqual([3, 0]))
    const seek = async (place: object) =>
      (await api.raw('POST', '/kafka-groups/twin/seek', JSON.stringify({ topic, ...place }))).body
    expect(await seek({ to: 'earliest' })).toMatchObject({ code: 'GROUP_NOT_EMPTY' })
    expect(await run('group', 'delete', topic, '--all-topics', '--protocol', 'kafka')).toContain(
      'has members',
    )

    await consumer.disconnect()
    expect(await seek({ partition: 1, offset: 4 })).toMatchObject({ code: 'OFFSET_OUT_OF_RANGE' })
    for (const [to, offset] of [
      ['earliest', 0],
      ['latest', 3],
      ['2001-01-01T00:00:00Z', 0],
    ]) {
      await seek({ to })
      expect(await committed(admin, topic, topic)).toEqual([offset, 0])
    }
    await run('group', 'seek', topic, '--protocol', 'kafka', '--partition', '1', '--to', '2')
    expect(await api.must('GET', '/groups/twin')).toMatchObject({ topics: [{ lag: 3 }] })
    expect(await run('group', 'delete', topic, '--all-topics')).toContain('--protocol kafka')
    expect(await committed(admin, topic, topic)).toEqual([2, 0])
    expect(await run('group', 'delete', topic, '--all-topics')).toContain('Kafka group twin is deleted')
    expect(await committed(admin, topic, topic)).toEqual([-1, -1])
  })

  test('a group without a commit has lag in a work queue until that topic is deleted from it', async () => {
    const { api } = cluster
    const publish = await createTopic('jobs')
    await createTopic('next')
    const clients = open()
    const { consumer } = await clients.join('early', 'jobs')
    await api.must('PATCH', '/topics/jobs', { retention_acked_ms: 1000 })
    const expectTopics = (topics: object[]) =>
      soon(async () =>
        expect(await api.must('GET', '/groups/early')).toMatchObject({ kafka_group: { topics } }),
      )
    await expectTopics([{ partitions: [{ lag: 0 }, { lag: 0 }] }])
    await consumer.disconnect()
    await publish(1, 'a', 'b')
    await expectTopics([{ lag: 2, partitions: [{ cursor: null }, { cursor: null }] }])
    await soon(async () => expect(await run('health')).toContain('early'))
    expect(await (await clients.admin()).fetchOffsets({ groupId: 'early' })).toEqual([])

    await clients.join('early', 'next')
    expect(await run('group', 'delete', 'early', '--topic', 'next')).toContain('subscribe to this topic')
    await run('group', 'delete', 'early', '--topic', 'jobs')
    await expectTopics([{ topic: 'next' }])
  })

  test('members and offsets survive a rewrite of the log and the loss of the coordinator', async () => {
    const group = 'survivor'
    const log = `${GROUP_LOG}.${groupLogPartitionOf(group, [1, 2, 3, 4, 5, 6, 7, 8])!}`
    const publish = await createTopic('kept')
    await publish(0, 'a', 'b')
    const clients = open()
    // KafkaJS rejoins when a heartbeat fails, which would hide whether the coordinator has kept the generation.
    const { consumer } = await clients.join(group, 'kept', 10 * LIMIT_MS)
    const admin = await clients.admin()
    await soon(async () => expect(await committed(admin, group, 'kept')).toEqual([2, -1]))
    const bulky = { topic: 'kept', partition: 1, offset: '0', metadata: 'x'.repeat(4000) }
    for (let i = 0; i < 300; i++) await consumer.commitOffsets([bulky])
    await soon(async () => {
      const response = await fetch(`http://127.0.0.1:${(await cluster.leaderOf(log)).port}/status`)
      const { partitions } = (await response.json()) as { partitions: { name: string; start: number }[] }
      expect(partitions.find(({ name }) => name === log)!.start).toBeGreaterThan(200)
    })
    const describeGroup = async () => (await cluster.api.must('GET', `/groups/${group}`))['kafka_group']
    const before = await describeGroup()
    expect(before).toMatchObject({ state: 'Stable', members: [{ partitions: ['kept.1', 'kept.2'] }] })

    consumer.pause([{ topic: 'kept' }])
    await cluster.whileDown(await cluster.leaderOf(log), async () => {
      await soon(async () => expect(await describeGroup()).toEqual(before))
      await soon(async () => expect(await committed(await open().admin(), group, 'kept')).toEqual([2, 0]))
    })
  })
})

describe('a cluster with access control', () => {
  useCluster({ brokers: 1, env: { SLUICE_KAFKA_AUTO_CREATE_TOPICS: 'false', SLUICE_ADMIN_KEY: ADMIN_KEY } })

  const post = (url: string, body: object) => send('POST', url, body)

  async function send(
    method: string,
    url: string,
    body?: object,
    key = ADMIN_KEY,
  ): Promise<Record<string, unknown>> {
    const headers = { authorization: `Bearer ${key}` }
    return (await cluster.api.raw(method, url, body && JSON.stringify(body), headers)).body
  }

  async function connect(key = ADMIN_KEY): Promise<WireClient> {
    const client = await WireClient.open(cluster.kafkaBrokers[0]!)
    opened.push({ close: () => Promise.resolve(void client.socket.destroy()) })
    await client.send(SASL_HANDSHAKE, 1, { mechanism: 'PLAIN' })
    await client.send(SASL_AUTHENTICATE, 2, { authBytes: Buffer.from(`\0user\0${key}`) })
    return client
  }

  /** Commits the offset 4 in a topic's first partition, without joining the group. */
  const commit = (client: WireClient, groupId: string, name: string) =>
    client.send(OFFSET_COMMIT, 2, {
      groupId,
      generationIdOrMemberEpoch: -1,
      topics: [{ name, partitions: [{ partitionIndex: 0, committedOffset: 4 }] }],
    })

  const openWith = async (...scopes: string[]): Promise<GroupClients> =>
    open(String((await post('/access-keys', { scopes }))['key']))

  test('a key cannot read, join or delete a group on a topic that it may not consume', async () => {
    for (const topic of ['payroll', 'news']) await post('/topics', { topic, partitions: 1 })
    const owner = await (await openWith('consume:payroll')).admin()
    await owner.setOffsets({ groupId: 'pay', topic: 'payroll', partitions: [{ partition: 0, offset: '4' }] })

    const stranger = await openWith('consume:news', 'publish:payroll')
    const admin = await stranger.admin()
    const denied = /Group authorization failed/
    await expect(stranger.join('pay', 'news')).rejects.toThrow(denied)
    await expect(stranger.join('own', 'payroll')).rejects.toThrow(denied)
    await expect(committed(admin, 'pay', 'payroll')).rejects.toThrow(denied)
    await expect(admin.describeGroups(['pay'])).rejects.toThrow(denied)
    await expect(admin.deleteGroups(['pay'])).rejects.toMatchObject({ groups: [{ errorCode: 30 }] })
    expect((await admin.listGroups()).groups).toEqual([])

    const viewer = await (await openWith('view')).admin()
    await expect(viewer.deleteGroups(['pay'])).rejects.toMatchObject({ groups: [{ errorCode: 30 }] })
    expect(await committed(viewer, 'pay', 'payroll')).toEqual([4])
  })

  test('over HTTP, a key changes a Kafka group only in the topics that it may consume', async () => {
    const admin = await open(ADMIN_KEY).admin()
    for (const topic of ['mine', 'theirs']) {
      await post('/topics', { topic, partitions: 1 })
      await committed(admin, 'both', topic)
      await commit(await connect(), 'both', topic)
    }
    const key = String((await post('/access-keys', { scopes: ['consume:mine'] }))['key'])
    const url = '/kafka-groups/both'
    expect([
      await send('POST', `${url}/seek`, { topic: 'theirs', to: 'earliest' }, key),
      await send('DELETE', `${url}?topic_name=theirs`, undefined, key),
      await send('DELETE', url, undefined, key),
      await send('DELETE', url, { topic_name: 'mine' }, key),
    ]).toMatchObject([
      { code: 'FORBIDDEN' },
      { code: 'FORBIDDEN' },
      { code: 'FORBIDDEN' },
      { topics: ['mine'] },
    ])
    expect([await committed(admin, 'both', 'mine'), await committed(admin, 'both', 'theirs')]).toEqual([
      [-1],
      [4],
    ])
  })

  test('a full coordinator evicts its longest-idle group, spares a connected one, and is listed in pages', async () => {
    await post('/topics', { topic: 'crowded', partitions: 1 })
    const names: string[] = []
    for (let i = 0; names.length < 10_001; i++) {
      const name = String(i).padEnd(400, '-')
      if (groupLogPartitionOf(name, [1, 2, 3, 4, 5, 6, 7, 8]) === 1) names.push(name)
    }
    const [quiet, oldest, ...others] = names as [string, string, ...string[]]
    const kept = [quiet, ...others].sort()
    await committed(await open(ADMIN_KEY).admin(), quiet, 'crowded')
    const [own, ...pool] = await Promise.all(Array.from({ length: 50 }, () => connect()))
    await commit(own!, quiet, 'crowded')
    await commit(pool[0]!, oldest, 'crowded')
    await Promise.all(
      pool.map(async (client) => {
        while (others.length > 0) await commit(client, others.pop()!, 'crowded')
      }),
    )

    for (const [url, field] of [
      ['/groups', 'kafka_groups'],
      ['/group-stats', 'groups'],
    ] as const) {
      const first = await send('GET', url)
      const second = await send('GET', `${url}?kafka_after=${String(first['kafka_next'])}`)
      const listed = [first, second].flatMap((page) => page[field] as { group: string }[])
      expect([typeof first['kafka_next'], second['kafka_next']]).toEqual(['string', undefined])
      expect(listed.flatMap(({ group }) => (group.endsWith('-') ? [group] : [])).sort()).toEqual(kept)
    }
    const recent = await send('GET', '/group-stats?kafka_groups=recent')
    expect(recent['kafka_omitted']).toBe(10_000 - 100 - 50)
    expect(recent['groups']).toContainEqual(expect.objectContaining({ group: quiet }))
    expect(await send('GET', `/group-stats?group=${names[5000]!}`)).toMatchObject({ groups: [{ lag: 0 }] })
    await soon(async () =>
      expect(JSON.stringify(await send('GET', '/audit-events'))).toContain('kafka-groups-evicted'),
    )
  })

  /** Creates the topics that are missing, and connects with a new key that may consume them. */
  async function connectFor(...topics: string[]): Promise<WireClient> {
    for (const topic of topics) await post('/topics', { topic, partitions: 1 })
    const { key } = await post('/access-keys', { scopes: topics.map((topic) => `consume:${topic}`) })
    const client = await connect(String(key))
    await soon(async () =>
      expect(await client.send(FIND_COORDINATOR, 2, { key: 'any' })).toMatchObject({ errorCode: 0 }),
    )
    return client
  }

  const expectCommit = (client: WireClient, groupId: string, topic: string, errorCode: number) =>
    soon(async () =>
      expect((await commit(client, groupId, topic)).topics).toMatchObject([{ partitions: [{ errorCode }] }]),
    )

  const subscriptionOf = (topic: string, userDataBytes: number) =>
    Buffer.concat([
      Buffer.from([0, 0, 0, 0, 0, 1, 0, topic.length]),
      Buffer.from(topic),
      Buffer.alloc(userDataBytes),
    ])

  /** Joins as a group's only, static member. */
  const join = (client: WireClient, groupId: string, topic: string, userDataBytes = 0) =>
    eventually(async () => {
      const metadata = subscriptionOf(topic, userDataBytes)
      const joined = await client.send(JOIN_GROUP, 9, {
        groupId,
        groupInstanceId: 'only',
        sessionTimeoutMs: 10 * LIMIT_MS,
        rebalanceTimeoutMs: 10 * LIMIT_MS,
        protocolType: 'consumer',
        protocols: [{ name: 'range', metadata }],
      })
      expect(joined.errorCode).toBe(ErrorCode.NONE)
      return { groupId, memberId: joined.memberId, generationId: joined.generationId }
    }, LIMIT_MS)

  test("a key cannot take the name of another key's Sluice group or empty group, or lock it with a commit", async () => {
    const denied = ErrorCode.GROUP_AUTHORIZATION_FAILED
    const owner = await connectFor('payments')
    const narrow = await connectFor('sandbox')
    for (const topic of ['payments', 'sandbox'])
      await post('/consumer/register', { topic, group: 'billing', ack: 'auto' })
    await expectCommit(narrow, 'billing', 'sandbox', denied)
    await join(owner, 'billing', 'payments')

    await expectCommit(owner, 'moved', 'payments', ErrorCode.NONE)
    await post('/consumer/register', { topic: 'sandbox', group: 'moved', ack: 'auto' })
    await post('/kafka-groups/moved/seek', { topic_name: 'payments', to: 'earliest' })
    expect(
      await post('/consumer/register', { topic: 'payments', group: 'moved', ack: 'auto', start: 'kafka' }),
    ).toMatchObject({ status: 'success' })
    expect(await send('DELETE', '/kafka-groups/moved')).toMatchObject({ status: 'success' })
    await expectCommit(narrow, 'moved', 'sandbox', denied)
    await join(owner, 'moved', 'payments')

    await owner.send(LEAVE_GROUP, 1, await join(owner, 'paused', 'payments'))
    await expectCommit(narrow, 'paused', 'sandbox', denied)
    await expectCommit(await connectFor('payments'), 'paused', 'payments', ErrorCode.NONE)

    await expectCommit(await connectFor('payments', 'sandbox'), 'paused', 'sandbox', ErrorCode.NONE)
    await expectCommit(owner, 'paused', 'payments', ErrorCode.NONE)
    await expectCommit(narrow, 'paused', 'sandbox', denied)
    expect((await owner.send(OFFSET_FETCH, 5, { groupId: 'paused', topics: null })).topics).toMatchObject([
      { name: 'payments' },
    ])
    expect((await owner.send(DELETE_GROUPS, 1, { groupsNames: ['paused'] })).results).toMatchObject([
      { errorCode: denied },
    ])
  })

  test('a key for some topics has a smaller share, and membership requests have bounded lists', async () => {
    const client = await connectFor('bounded')
    const groups = Array.from({ length: 200 }, (_, i) => `bounded-${i}`).filter(
      (name) => groupLogPartitionOf(name, [0, 1, 2, 3, 4, 5, 6, 7]) === 7,
    )
    for (const group of groups.slice(0, 4)) await join(client, group, 'bounded', 1_500_000)
    const request = { groupId: 'bounded', sessionTimeoutMs: LIMIT_MS, protocolType: 'consumer' }
    const protocols = [{ name: 'range', metadata: subscriptionOf('bounded', 1_500_000) }]
    await soon(async () =>
      expect(await client.send(JOIN_GROUP, 9, { ...request, groupId: groups[4]!, protocols })).toMatchObject({
        errorCode: ErrorCode.GROUP_MAX_SIZE_REACHED,
      }),
    )
    const many = Array.from({ length: 5001 }, () => ({}))
    expect([
      await client.send(JOIN_GROUP, 9, { ...request, protocols: many.slice(0, 101) }),
      await client.send(SYNC_GROUP, 3, { ...request, assignments: many }),
      await client.send(LEAVE_GROUP, 3, { ...request, members: many }),
    ]).toMatchObject(Array(3).fill({ errorCode: ErrorCode.INVALID_REQUEST }))
  })

  test('DescribeGroups returns a repeated group once, and defers the groups that do not fit', async () => {
    const groups = Array.from({ length: 13 }, (_, i) => `large-${i}`)
    await connectFor('large')
    const client = await connect()
    for (const group of groups) {
      const member = await join(client, group, 'large', 1_500_000)
      const assignments = [{ memberId: member.memberId, assignment: Buffer.alloc(1_500_000) }]
      await soon(async () =>
        expect(await client.send(SYNC_GROUP, 3, { ...member, assignments })).toMatchObject({ errorCode: 0 }),
      )
    }
    const described = await client.send(DESCRIBE_GROUPS, 5, { groups: [...groups, ...groups] })
    expect(described.groups.map(({ groupId }) => groupId)).toEqual(groups)
    const deferred = described.groups.filter(({ members }) => members.length === 0)
    expect(deferred).toMatchObject([{ errorCode: ErrorCode.COORDINATOR_LOAD_IN_PROGRESS }])
    const retried = await client.send(DESCRIBE_GROUPS, 5, { groups: [deferred[0]!.groupId] })
    expect(retried.groups[0]!.groupState).toBe('Stable')
  })

  test("a key starts at a Kafka group's offsets only in the topics that it may consume", async () => {
    const admin = await open(ADMIN_KEY).admin()
    for (const topic of ['open', 'closed']) {
      await post('/topics', { topic, partitions: 1 })
      await admin.setOffsets({ groupId: topic, topic, partitions: [{ partition: 0, offset: '0' }] })
    }
    const key = String((await post('/access-keys', { scopes: ['consume:open'] }))['key'])
    const start = (group: string, topic: string) =>
      send('POST', '/consumer/register', { topic, group, ack: 'auto', start: 'kafka' }, key)
    expect(await start('closed', 'closed')).toMatchObject({ code: 'FORBIDDEN' })
    expect(await start('closed', 'open')).toMatchObject({ code: 'GROUP_NOT_FOUND' })
    expect(await start('open', 'open')).toMatchObject({ status: 'success' })
  })

  test('a missing topic is not created if automatic creation is off', async () => {
    const client = await connect()
    const request = { topics: [{ name: 'missing' }], allowAutoTopicCreation: true }
    expect((await client.send(METADATA, 12, request)).topics).toMatchObject([
      { errorCode: ErrorCode.UNKNOWN_TOPIC_OR_PARTITION },
    ])
  })
})
