import { transactionalBatch } from '@sluice/e2e'
import {
  ADD_OFFSETS_TO_TXN,
  ADD_PARTITIONS_TO_TXN,
  CONSUMER_GROUP_HEARTBEAT,
  encodeAssignment,
  encodeSubscription,
  INIT_PRODUCER_ID,
  JOIN_GROUP,
  OFFSET_COMMIT,
  PRODUCE,
  type RequestOf,
  type Sparse,
  SYNC_GROUP,
} from '@sluice/kafka-protocol'
import { persistently } from '../failure.js'
import type { Site } from '../site.js'
import { type Data, empty, type Fixture, range, shared, webhooks, wide } from './topic-data.js'

export interface KafkaData extends Data {
  /** Looks up the broker for each request. A request about partitions names those that this broker leads. */
  readonly brokers: () => Promise<readonly string[]>
  readonly partitions: readonly number[]
  /** For each request, the fields that identify its group member or its transactional producer. */
  readonly identities: readonly Identity[]
}

interface Identity {
  readonly groupId: string
  readonly transactionalId: string
  readonly memberId?: string
  readonly generationId?: number
  readonly memberEpoch?: number
  readonly producerId?: bigint
  readonly producerEpoch?: number
}

export type KafkaFixture = Fixture<KafkaData>

const SESSION_MS = 1_800_000
const TRANSACTION_MS = 900_000
/** A partition accepts 1,000 open transactions of one key. */
const OPEN_TRANSACTIONS_MAX = 901

export const atLeader =
  (fixture: Fixture): KafkaFixture =>
  async (site, requestCount) => {
    const data = await fixture(site, requestCount)
    const leaders = await site.kafka.leadersOf(data.topic)
    const partitions = leaders.flatMap((leader, index) => (leader === leaders[0] ? [index] : []))
    return { ...data, brokers: () => Promise.resolve([leaders[0]!]), partitions, identities: [] }
  }

/** Unused names of groups or transactions, with their coordinators. */
function atCoordinators(kind: 'group' | 'transaction', fixture: Fixture): KafkaFixture {
  return async (site, requestCount) => {
    const data = await fixture(site, requestCount)
    const prefix = site.newName()
    const ids = range(Math.max(requestCount, Math.ceil(site.size / 10)), (index) => `${prefix}-${index}`)
    return {
      ...data,
      count: ids.length,
      ids,
      brokers: () => site.kafka.coordinatorsOf(kind, ids),
      partitions: range((await site.kafka.leadersOf(data.topic)).length, (index) => index),
      identities: ids.map((id) => ({ groupId: id, transactionalId: id })),
    }
  }
}

/** Takes a step for each identity at its coordinator, and adds the fields that the step returns. */
function advanced(
  fixture: KafkaFixture,
  step: (site: Site, broker: string, identity: Identity, data: KafkaData) => Promise<Partial<Identity>>,
  countMax = Infinity,
): KafkaFixture {
  return async (site, requestCount) => {
    const data = await fixture(site, requestCount)
    let brokers = await data.brokers()
    const identities = await site.seed(Math.min(data.count, countMax), async (index) => {
      const identity = data.identities[index]!
      try {
        return { ...identity, ...(await step(site, brokers[index]!, identity, data)) }
      } catch (error) {
        brokers = await data.brokers()
        throw error
      }
    })
    return { ...data, count: identities.length, identities }
  }
}

export const offsetsOf = ({ topic, partitions }: KafkaData) => [
  { name: topic, partitions: partitions.map((partitionIndex) => ({ partitionIndex, committedOffset: 1 })) },
]

export const joinRequest = ({ topic }: Data): Sparse<RequestOf<typeof JOIN_GROUP>> => ({
  sessionTimeoutMs: SESSION_MS,
  rebalanceTimeoutMs: 60_000,
  protocolType: 'consumer',
  protocols: [{ name: 'range', metadata: encodeSubscription([topic]) }],
})

export const syncRequest = (
  { topic, partitions }: KafkaData,
  { memberId }: Identity,
): Sparse<RequestOf<typeof SYNC_GROUP>> => ({
  protocolType: 'consumer',
  protocolName: 'range',
  assignments: [{ memberId, assignment: encodeAssignment([{ topic, partitions }]) }],
})

export const subscribeRequest = ({ topic }: Data): Sparse<RequestOf<typeof CONSUMER_GROUP_HEARTBEAT>> => ({
  memberId: 'member',
  rebalanceTimeoutMs: 60_000,
  subscribedTopicNames: [topic],
  topicPartitions: [],
})

export const newGroups = atCoordinators('group', webhooks)
export const newWideGroups = atCoordinators('group', wide)

export const committedGroups = advanced(newGroups, async ({ kafka }, broker, identity, data) => {
  await kafka.send(broker, OFFSET_COMMIT, { ...identity, topics: offsetsOf(data) })
  return {}
})

export const joinedGroups = advanced(newGroups, async ({ kafka }, broker, identity, data) => {
  const { memberId, generationId } = await kafka.send(broker, JOIN_GROUP, {
    ...identity,
    ...joinRequest(data),
  })
  return { memberId, generationId }
})

export const stableGroups = shared(
  advanced(joinedGroups, async ({ kafka }, broker, identity, data) => {
    await kafka.send(broker, SYNC_GROUP, { ...identity, ...syncRequest(data, identity) })
    return {}
  }),
)

export const consumerGroups = advanced(newWideGroups, async ({ kafka }, broker, identity, data) => {
  await kafka.send(broker, CONSUMER_GROUP_HEARTBEAT, { ...identity, ...subscribeRequest(data) })
  return {}
})

export const newTransactionalIds = atCoordinators('transaction', empty)
export const initRequest = { transactionTimeoutMs: TRANSACTION_MS }

export const idleTransactionalIds = advanced(
  newTransactionalIds,
  async ({ kafka }, broker, { transactionalId }) => {
    const { producerId, producerEpoch } = await kafka.send(broker, INIT_PRODUCER_ID, {
      transactionalId,
      ...initRequest,
    })
    return { producerId, producerEpoch }
  },
)

const begunTransactions = advanced(
  idleTransactionalIds,
  async ({ kafka }, broker, identity, { topic }) => {
    const { transactionalId, producerId = 0n, producerEpoch = 0 } = identity
    await kafka.send(broker, ADD_PARTITIONS_TO_TXN, {
      ...identity,
      topics: [{ name: topic, partitions: [0] }],
    })
    const records = transactionalBatch(
      { transactionalId, producerId, producerEpoch },
      0,
      range(10, () => ({ value: 'row' })),
    )
    const topicData = [{ name: topic, partitionData: [{ index: 0, records }] }]
    await persistently(async () =>
      kafka.send((await kafka.leadersOf(topic))[0]!, PRODUCE, {
        transactionalId,
        acks: -1,
        timeoutMs: 10_000,
        topicData,
      }),
    )
    return {}
  },
  OPEN_TRANSACTIONS_MAX,
)

export const openTransactions: KafkaFixture = async (site, requestCount) => {
  const data = await begunTransactions(site, requestCount)
  // A broker rejects an EndTxn on a connection that is older than the producer's last one.
  await site.cluster.abandonRequests()
  site.cluster.reconnect()
  return data
}

export const sharedTransactions = shared(openTransactions)

/** Transactions with a group each. The requests go to the groups' coordinators. */
export const transactionsWithGroups: KafkaFixture = async (site, requestCount) => {
  const data = await advanced(idleTransactionalIds, async ({ kafka }, broker, identity) => {
    await kafka.send(broker, ADD_OFFSETS_TO_TXN, identity)
    return {}
  })(site, requestCount)
  return { ...data, brokers: () => site.kafka.coordinatorsOf('group', data.ids) }
}
