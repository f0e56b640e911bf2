import { afterEach, beforeAll, describe, expect, test } from '@jest/globals'
import { delay, SeededRandom, systemClock } from '@sluice/foundation'
import { eventually } from '@sluice/foundation/testing'
import {
  CONSUMER_GROUP_DESCRIBE,
  CONSUMER_GROUP_HEARTBEAT,
  DELETE_GROUPS,
  DESCRIBE_GROUPS,
  encodeSubscription,
  ErrorCode,
  FIND_COORDINATOR,
  JOIN_GROUP,
  LEAVE_GROUP,
  LIST_GROUPS,
  METADATA,
  OFFSET_COMMIT,
  OFFSET_FETCH,
  type RequestOf,
  SASL_AUTHENTICATE,
  SASL_HANDSHAKE,
  SYNC_GROUP,
} from '@sluice/kafka-protocol'
import kafkajs from 'kafkajs'
import { WireClient } from '../../../src/harness/kafka-wire-client.js'
import { scrape, total } from '../../../src/harness/scrape.js'
import { currentWorld } from '../../../src/simulation/world/world.js'
import { KafkaRejection, KafkaRouter } from '../../../src/workload/transactions/kafka-router.js'
import { committed, GroupClients } from '../../kafka/group-clients.js'
import { sluice } from '../command.js'
import { cluster, useCluster } from '../fixture.js'

type Heartbeat = Partial<RequestOf<typeof CONSUMER_GROUP_HEARTBEAT>>

const ADMIN_KEY = 'x'.repeat(40)
const SESSION_MS = 6000

const random = new SeededRandom(848)
const closers: (() => unknown)[] = []
afterEach(async () => {
  for (const close of closers.splice(0)) await close()
})

const soon = (check: () => unknown): Promise<unknown> => eventually(check, 90_000)
const beat = (client: WireClient, fields: Heartbeat, version = 1) =>
  client.send(CONSUMER_GROUP_HEARTBEAT, version, { memberId: 'm', rebalanceTimeoutMs: 300_000, ...fields })

function openRouter(): KafkaRouter {
  const router = new KafkaRouter(cluster.kafkaBrokers)
  closers.push(() => router.close())
  return router
}

/** A member that revokes slowly, and stops consuming when its session may have expired. */
class Member {
  isPaused = false
  startCount = 0
  fenceCount = 0
  #consuming: readonly number[] = []
  #expiresAt = 0

  get consuming(): readonly number[] {
    return systemClock.monotonic() < this.#expiresAt ? this.#consuming : []
  }

  /** Runs until the test ends. The group has the name of its topic. */
  async run(groupId: string, memberId: string, onChange: () => void): Promise<never> {
    const router = openRouter()
    const stop = new AbortController()
    closers.push(() => stop.abort())
    let state: Heartbeat = {}
    for (let sentAt = 0, round = 0; ; round++) {
      if (round > 0) await delay(500, stop.signal)
      if (this.isPaused) continue
      try {
        const { memberEpoch, assignment } = await router.request({ groupId }, (client) => {
          sentAt = systemClock.monotonic()
          return beat(client, { groupId, memberId, subscribedTopicNames: [groupId], ...state })
        })
        const isResponseLost = random.below(6) === 0
        if (isResponseLost) continue
        const { topicId = state.topicPartitions?.[0]?.topicId, partitions = [] } =
          assignment!.topicPartitions[0] ?? {}
        const added = partitions.filter((index) => !this.#consuming.includes(index))
        this.startCount += added.length
        this.#consuming = random.below(3) === 0 ? partitions : [...this.#consuming, ...added]
        this.#expiresAt = sentAt + SESSION_MS
        state = {
          memberEpoch,
          topicPartitions: topicId === undefined ? [] : [{ topicId, partitions: this.#consuming }],
        }
        onChange()
      } catch (error) {
        if (!(error instanceof KafkaRejection && error.message.includes('FENCED_MEMBER_EPOCH'))) throw error
        this.fenceCount++
        this.#consuming = []
        state = {}
      }
    }
  }
}

describe('a cluster of three brokers', () => {
  useCluster({ env: { SLUICE_KAFKA_CONSUMER_SESSION_TIMEOUT_MS: String(SESSION_MS) } })

  test('an empty group changes its protocol and keeps its offsets, and all tools show it', async () => {
    const { api } = cluster
    const groupId = 'shown'
    await api.must('POST', '/topics', { topic: groupId, partitions: 1 })
    const producer_id = await api.registerProducer(groupId)
    const publish = (message: string) =>
      api.must('POST', '/producer/produce', { producer_id, topic: groupId, message })
    const clients = new GroupClients(cluster)
    closers.push(() => clients.close())
    const admin = await clients.admin()
    await publish('a')
    const classic = await clients.join(groupId, groupId)
    await soon(async () => expect(await committed(admin, groupId, groupId)).toEqual([1]))
    const { client } = await openRouter().request({ groupId }, (client) =>
      Promise.resolve({ errorCode: 0, client }),
    )
    const join = () => beat(client, { groupId, memberId: '', subscribedTopicNames: [groupId] }, 0)
    const described = async () =>
      (await client.send(CONSUMER_GROUP_DESCRIBE, 1, { groupIds: [groupId] })).groups[0]
    expect(await join()).toMatchObject({ errorCode: ErrorCode.INCONSISTENT_GROUP_PROTOCOL })
    expect(await described()).toMatchObject({ errorCode: ErrorCode.GROUP_ID_NOT_FOUND })
    await classic.consumer.disconnect()
    for (const message of ['b', 'c']) await publish(message)

    const { memberId, memberEpoch } = await join()
    const fetchAs = async (id: string | null) =>
      (await client.send(OFFSET_FETCH, 9, { groups: [{ groupId, memberId: id, memberEpoch, topics: null }] }))
        .groups[0]
    expect(await fetchAs(memberId)).toMatchObject({ topics: [{ partitions: [{ committedOffset: 1 }] }] })
    expect(await fetchAs('other')).toMatchObject({ errorCode: ErrorCode.UNKNOWN_MEMBER_ID })
    await client.send(OFFSET_COMMIT, 9, {
      groupId,
      memberId: memberId!,
      generationIdOrMemberEpoch: memberEpoch,
      topics: [{ name: groupId, partitions: [{ committedOffset: 2 }] }],
    })
    expect(await described()).toMatchObject({
      members: [
        { memberId, memberEpoch, assignment: { topicPartitions: [{ topicName: groupId, partitions: [0] }] } },
      ],
    })
    const listed = async (type: string) => (await client.send(LIST_GROUPS, 5, { typesFilter: [type] })).groups
    expect([await listed('Consumer'), await listed('classic')]).toMatchObject([
      [{ groupId, groupType: 'consumer' }],
      [],
    ])
    const { memberAssignment } = (await admin.describeGroups([groupId])).groups[0]!.members[0]!
    expect(kafkajs.AssignerProtocol.MemberAssignment.decode(memberAssignment)?.assignment).toEqual({
      shown: [0],
    })
    expect(await api.must('GET', '/groups')).toMatchObject({
      kafka_groups: [{ state: 'Stable', member_count: 1 }],
    })
    expect(await api.must('GET', '/groups/shown')).toMatchObject({
      kafka_group: { assignor: 'uniform', members: [{ partitions: ['shown.1'] }], topics: [{ lag: 1 }] },
    })
    expect((await sluice(['group', 'describe', groupId], cluster)).output).toContain(memberId)
    expect(total(await scrape(cluster, 'broker'), 'sluice_consumer_lag_messages', { group: groupId })).toBe(1)
    expect((await api.raw('DELETE', '/kafka-groups/shown', undefined)).body).toMatchObject({
      code: 'GROUP_NOT_EMPTY',
    })
    await expect(clients.join(groupId, groupId)).rejects.toThrow('incompatible')

    await beat(client, { groupId, memberId: memberId!, memberEpoch: -1 })
    const { received } = await clients.join(groupId, groupId)
    await soon(() => expect(received).toEqual(['c']))
  })

  test('no partition has two owners while members expire, and the coordinator is killed, isolated or loses power', async () => {
    const groupId = 'faults'
    await cluster.api.must('POST', '/topics', { topic: groupId, partitions: 6 })
    const members = [new Member(), new Member(), new Member()]
    const violations: unknown[] = []
    const check = (): void => {
      const all = members.flatMap(({ consuming }) => consuming)
      if (new Set(all).size < all.length) violations.push(members.map(({ consuming }) => consuming))
    }
    for (const [i, member] of members.entries())
      member.run(groupId, `m${i}`, check).catch((error: unknown) => violations.push(error))
    const settled = (sizes: number[]) =>
      soon(() => expect([members.map(({ consuming }) => consuming.length), violations]).toEqual([sizes, []]))
    const router = openRouter()
    const coordinator = async () => {
      const { nodeId } = await router.request({ groupId }, (client) =>
        client.send(FIND_COORDINATOR, 3, { key: groupId }),
      )
      return cluster.simulated.brokers[nodeId - 1]!
    }
    const faults = [
      async () => cluster.kill(await coordinator()),
      async () => {
        const { name } = await coordinator()
        const { network } = currentWorld()
        const heals = cluster.simulated.brokers
          .filter((other) => other.name !== name)
          .flatMap((other) => [
            network.impair(name, other.name, { isCut: true }),
            network.impair(other.name, name, { isCut: true }),
          ])
        await delay(2 * SESSION_MS)
        for (const heal of heals) heal()
      },
      () => {
        cluster.losePower()
        return cluster.up()
      },
    ]
    await settled([2, 2, 2])
    const countsOf = () => members.map(({ startCount, fenceCount }) => [startCount, fenceCount])
    const before = countsOf()
    cluster.kill(await coordinator())
    await delay(2 * SESSION_MS)
    expect(countsOf()).toEqual(before)

    for (const [i, fault] of faults.entries()) {
      const member = members[i]!
      member.isPaused = true
      await settled(members.map((one) => (one === member ? 0 : 3)))
      member.isPaused = false
      // The fault hits the rebalance that the returning member starts.
      await delay(1000 + random.below(1000))
      await fault()
      await settled([2, 2, 2])
      expect(member.fenceCount).toBeGreaterThan(0)
    }
  })
})

describe('a cluster with access control', () => {
  const post = async (url: string, body: object) =>
    (await cluster.api.raw('POST', url, JSON.stringify(body), { authorization: `Bearer ${ADMIN_KEY}` })).body

  useCluster({ brokers: 1, env: { SLUICE_ADMIN_KEY: ADMIN_KEY } })
  beforeAll(async () => {
    await post('/topics', { topic: 'payroll', partitions: 1 })
  })

  async function connect(groupId: string, ...scopes: string[]): Promise<WireClient> {
    const { key } = await post('/access-keys', { scopes })
    const client = await WireClient.open(cluster.kafkaBrokers[0]!)
    closers.push(() => client.socket.destroy())
    await client.send(SASL_HANDSHAKE, 1, { mechanism: 'PLAIN' })
    await client.send(SASL_AUTHENTICATE, 2, { authBytes: Buffer.from(`\0user\0${String(key)}`) })
    await soon(async () =>
      expect(await client.send(FIND_COORDINATOR, 3, { key: groupId })).toMatchObject({ errorCode: 0 }),
    )
    return client
  }

  test('a pattern matches only topics that the key may consume, and other keys cannot use the group', async () => {
    const groupId = 'readers'
    const denied = { errorCode: ErrorCode.GROUP_AUTHORIZATION_FAILED }
    const owner = await connect(groupId, 'consume:news*', 'publish:payroll')
    const viewer = await connect(groupId, 'view')
    const stranger = await connect(groupId, 'consume:payroll')
    const joining = { groupId, subscribedTopicRegex: '.*' }
    const expectGuarded = async (): Promise<void> => {
      for (const client of [viewer, stranger])
        for (const memberEpoch of [0, 1, -1])
          expect(await beat(client, { ...joining, memberEpoch })).toMatchObject(denied)
      const request = { groupIds: [groupId] }
      expect((await stranger.send(CONSUMER_GROUP_DESCRIBE, 0, request)).groups).toMatchObject([denied])
      expect((await viewer.send(CONSUMER_GROUP_DESCRIBE, 0, request)).groups).toMatchObject([
        { members: [{ subscribedTopicRegex: '.*' }] },
      ])
    }
    expect(await beat(viewer, joining)).toMatchObject(denied)
    expect(await beat(owner, joining)).toMatchObject({ memberEpoch: 1, assignment: { topicPartitions: [] } })
    await expectGuarded()
    expect(await beat(owner, { groupId, memberEpoch: 1, subscribedTopicNames: ['payroll'] })).toMatchObject(
      denied,
    )

    await post('/topics', { topic: 'news', partitions: 1 })
    const { assignment } = await beat(owner, { groupId, memberEpoch: 1 })
    expect((await owner.send(METADATA, 12, { topics: assignment!.topicPartitions })).topics).toMatchObject([
      { name: 'news' },
    ])
    await expectGuarded()
    expect(await beat(owner, { groupId, memberEpoch: 2, subscribedTopicRegex: '' })).toMatchObject({
      assignment: { topicPartitions: [] },
    })
  })

  /** Each joins or rejoins as the group's static member `only`. */
  const JOINS = {
    consumer: (client: WireClient, groupId: string, subscribedTopicNames: string[]) =>
      beat(client, { groupId, instanceId: 'only', subscribedTopicNames }),
    async classic(client: WireClient, groupId: string, topics: string[]) {
      const member = { groupId, groupInstanceId: 'only' }
      const protocols = [{ name: 'range', metadata: encodeSubscription(topics) }]
      const request = { ...member, sessionTimeoutMs: 60_000, protocolType: 'consumer', protocols }
      const { errorCode, memberId, generationId } = await client.send(JOIN_GROUP, 9, request)
      return errorCode === 0
        ? client.send(SYNC_GROUP, 3, { ...member, memberId, generationId })
        : { errorCode }
    },
  }

  describe.each(['consumer', 'classic'] as const)(
    'an empty subscription with the %s protocol',
    (protocol) => {
      const denied = ErrorCode.GROUP_AUTHORIZATION_FAILED
      const scopes = ['consume:shared', 'consume:orders.*']
      const join = async (client: WireClient, groupId: string, ...topics: string[]) =>
        (await JOINS[protocol](client, groupId, topics)).errorCode
      const leave = (client: WireClient, groupId: string) =>
        client.send(LEAVE_GROUP, 3, { groupId, members: [{ groupInstanceId: 'only' }] })

      async function expectShutOut(client: WireClient, groupId: string, topic: string): Promise<void> {
        const topics = [{ name: 'payroll', partitions: [{ partitionIndex: 0, committedOffset: 0 }] }]
        expect([
          await join(client, groupId),
          await join(client, groupId, topic),
          (await leave(client, groupId)).errorCode,
          (await client.send(DESCRIBE_GROUPS, 5, { groups: [groupId] })).groups[0]!.errorCode,
          (await client.send(OFFSET_FETCH, 5, { groupId, topics: null })).errorCode,
          (await client.send(DELETE_GROUPS, 1, { groupsNames: [groupId] })).results[0]!.errorCode,
        ]).toEqual(Array(6).fill(denied))
        const committing = await client.send(OFFSET_COMMIT, 8, { groupId, topics })
        expect(committing.topics).toMatchObject([{ partitions: [{ errorCode: denied }] }])
        const { groups } = await client.send(LIST_GROUPS, 5, {})
        expect(groups.map((group) => group.groupId)).not.toContain(groupId)
      }

      test('is accepted from keys with the same scopes, and its topics are checked when they arrive', async () => {
        const groupId = `billing-${protocol}`
        const [first, second] = [await connect(groupId, ...scopes), await connect(groupId, ...scopes)]
        const stranger = await connect(groupId, 'consume:shared', 'consume:payroll')
        expect(await join(first, groupId)).toBe(0)
        await expectShutOut(stranger, groupId, 'shared')
        expect(await join(second, groupId)).toBe(0)
        expect(await join(first, groupId, 'payroll')).toBe(denied)
        expect(await join(first, groupId, 'orders.eu')).toBe(0)
        await expectShutOut(stranger, groupId, 'shared')

        // The group keeps the guard of its topic while its pattern matches nothing, and after its last member.
        expect(await join(first, groupId)).toBe(0)
        await expectShutOut(stranger, groupId, 'shared')
        expect((await leave(first, groupId)).members).toMatchObject([{ errorCode: 0 }])
        await expectShutOut(stranger, groupId, 'shared')
        expect(await join(await connect(groupId, 'consume:orders.eu'), groupId)).toBe(0)
      })

      test('takes no name for a key that consumes nothing, nor one that is reserved or has offsets', async () => {
        const [free, reserved, used] = [`free-${protocol}`, `reserved-${protocol}`, `used-${protocol}`]
        for (const scope of ['view', 'publish:*'])
          expect(await join(await connect(free, scope), free)).toBe(denied)
        await post('/consumer/register', { topic: 'payroll', group: reserved, ack: 'auto' })
        const owner = await connect(used, 'consume:payroll')
        const topics = [{ name: 'payroll', partitions: [{ partitionIndex: 0, committedOffset: 0 }] }]
        await owner.send(OFFSET_COMMIT, 8, { groupId: used, topics })
        for (const groupId of [reserved, used]) {
          expect(await join(await connect(groupId, ...scopes), groupId)).toBe(denied)
          expect(await join(owner, groupId)).toBe(0)
        }
      })
    },
  )

  test('an invalid heartbeat gets a named error, and creates no group', async () => {
    const groupId = 'invalid'
    const client = await connect(groupId, 'consume:*')
    const cases: [Heartbeat, ErrorCode][] = [
      [{ memberId: '' }, ErrorCode.INVALID_REQUEST],
      [{ instanceId: 'x'.repeat(1025) }, ErrorCode.INVALID_REQUEST],
      [{ memberEpoch: -3 }, ErrorCode.INVALID_REQUEST],
      [{ rebalanceTimeoutMs: -1 }, ErrorCode.INVALID_REQUEST],
      [{ rebalanceTimeoutMs: -1, subscribedTopicNames: null }, ErrorCode.FENCED_MEMBER_EPOCH],
      [{ subscribedTopicNames: null }, ErrorCode.INVALID_REQUEST],
      [{ topicPartitions: [{ topicId: '1'.repeat(32), partitions: [0] }] }, ErrorCode.INVALID_REQUEST],
      [{ memberEpoch: 1 }, ErrorCode.FENCED_MEMBER_EPOCH],
      [{ serverAssignor: 'x'.repeat(32_767) }, ErrorCode.UNSUPPORTED_ASSIGNOR],
      [{ subscribedTopicRegex: '(' }, ErrorCode.INVALID_REGULAR_EXPRESSION],
      [
        { subscribedTopicNames: Array.from({ length: 10_001 }, (_, i) => `t${i}`) },
        ErrorCode.GROUP_MAX_SIZE_REACHED,
      ],
    ]
    for (const [fields, errorCode] of cases)
      expect(await beat(client, { groupId, subscribedTopicNames: ['payroll'], ...fields })).toMatchObject({
        errorCode,
        errorMessage: expect.any(String),
      })
    expect((await client.send(LIST_GROUPS, 5, {})).groups.map((group) => group.groupId)).not.toContain(
      groupId,
    )
  })
})
