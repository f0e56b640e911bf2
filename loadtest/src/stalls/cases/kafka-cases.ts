import { encodeRecordBatch } from '@sluice/domain'
import { compressedBatch } from '@sluice/e2e'
import * as K from '@sluice/kafka-protocol'
import { verified } from '../failure.js'
import type { Site } from '../site.js'
import type { CaseLimits, StallCase } from '../stall-case.js'
import { populated } from './admin-cases.js'
import { ALONE, countOf, LARGE } from './http-case.js'
import {
  atLeader,
  committedGroups,
  consumerGroups,
  idleTransactionalIds,
  initRequest,
  joinedGroups,
  joinRequest,
  type KafkaData,
  type KafkaFixture,
  newGroups,
  newTransactionalIds,
  newWideGroups,
  offsetsOf,
  openTransactions,
  sharedTransactions,
  stableGroups,
  subscribeRequest,
  syncRequest,
  transactionsWithGroups,
} from './kafka-data.js'
import {
  backlog,
  empty,
  erased,
  headers,
  range,
  shared,
  TOPIC_BURST,
  topics,
  waiting,
  webhook,
  webhookBytes,
  webhooks,
  wide,
} from './topic-data.js'

const TOPIC_RESOURCE = 2
const ANY = 1
const timeoutMs = 10_000
const TRANSACTION_BURST = { burstMax: 900 }

/** A case of a Kafka API. The data supplies the member or producer of each request. Any error code fails it. */
function kafka<Request extends object>(
  api: K.Api<Request>,
  mode: string,
  fixture: KafkaFixture,
  requestOf: (data: KafkaData, index: number, site: Site) => NoInfer<K.Sparse<Request>> & object,
  evidence: string,
  limits: CaseLimits = {},
): StallCase {
  return {
    name: `Kafka ${api.name}${mode && `: ${mode}`}`,
    covers: [`Kafka ${api.name}`],
    ...limits,
    async prepare(site, requestCount) {
      const data = await fixture(site, requestCount)
      const requests = range(requestCount, (index) =>
        Object.assign({}, data.identities[index], requestOf(data, index, site)),
      )
      const brokers = await data.brokers()
      const run = async (index: number): Promise<number> => {
        const broker = brokers[index % brokers.length]!
        return verified(countOf(await site.kafka.send(broker, api, requests[index]!), evidence))
      }
      return { run }
    },
  }
}

export function batchOf(count: number, value: string, headerCount = 0, keyCount = count): Uint8Array {
  const shared = { timestamp: Date.now(), value: Buffer.from(value) }
  const headers = range(headerCount, (index) => ({ key: `x-header-${index}`, value: Buffer.from('value') }))
  return encodeRecordBatch({
    records: range(count, (index) => ({ ...shared, headers, key: Buffer.from(`key-${index % keyCount}`) })),
  })
}

function produce(mode: string, batch: (site: Site) => Uint8Array, limits?: CaseLimits): StallCase {
  const requestOf = ({ topic }: KafkaData, _index: number, site: Site) => ({
    acks: -1,
    timeoutMs,
    topicData: [{ name: topic, partitionData: [{ index: 0, records: batch(site) }] }],
  })
  return kafka(K.PRODUCE, mode, atLeader(empty), requestOf, 'responses.0.partitionResponses', limits)
}

function fetch(mode: string, fixture: KafkaFixture, limits?: CaseLimits): StallCase {
  const requestOf = ({ topic, partitions }: KafkaData) => ({
    isolationLevel: 1,
    maxWaitMs: 5000,
    minBytes: 1,
    topics: [
      { topic, partitions: partitions.map((partition) => ({ partition, partitionMaxBytes: 2 ** 20 })) },
    ],
  })
  // Byte 16 of a batch is its format version. While memory is tight, a response omits some partitions.
  return kafka(K.FETCH, mode, fixture, requestOf, 'responses.0.partitions.*.records.0.16=2', limits)
}

function listOffsets(mode: string, fixture: KafkaFixture, timestamp: number): StallCase {
  const requestOf = ({ topic, partitions }: KafkaData) => ({
    replicaId: -1,
    topics: [
      { name: topic, partitions: partitions.map((partitionIndex) => ({ partitionIndex, timestamp })) },
    ],
  })
  return kafka(K.LIST_OFFSETS, mode, fixture, requestOf, 'topics.0.partitions')
}

const cluster = atLeader(populated)
const offsets = shared(committedGroups)
const none = () => ({})
const configOf = ({ topic }: KafkaData, index: number) => ({
  resources: [
    {
      resourceType: TOPIC_RESOURCE,
      resourceName: topic,
      configs: [{ name: 'retention.ms', value: String(86_400_000 + index) }],
    },
  ],
})
const groupOf = ({ ids }: KafkaData, index: number): readonly string[] => [ids[index]!]

export const KAFKA_CASES: readonly StallCase[] = [
  produce('one message', () => batchOf(1, 'row')),
  produce('large value', (site) => batchOf(1, webhook(webhookBytes(site))), LARGE),
  produce('large batch', ({ size }) => batchOf(Math.min(2 * size, 10_000), 'row'.repeat(20)), LARGE),
  produce('many headers', ({ size }) => batchOf(Math.min(size / 10, 500), 'row', 99), LARGE),
  produce(
    'compressed batch',
    ({ size }) => compressedBatch(batchOf(Math.min(2 * size, 10_000), webhook(500)), 'gzip'),
    { burstMax: 8 },
  ),
  fetch('backlog', atLeader(backlog), LARGE),
  fetch('large values', atLeader(webhooks), LARGE),
  fetch('many headers', atLeader(headers), LARGE),
  fetch('many partitions', atLeader(wide), { burstMax: 200 }),
  fetch('erased messages', atLeader(erased), LARGE),
  listOffsets('many partitions', atLeader(wide), -1),
  listOffsets('by time', atLeader(backlog), 1),
  listOffsets('highest timestamp', atLeader(backlog), -3),
  listOffsets('by time with erased messages', atLeader(erased), 1),
  kafka(
    K.OFFSET_FOR_LEADER_EPOCH,
    '',
    cluster,
    ({ topic, partitions }) => ({
      topics: [{ topic, partitions: partitions.map((partition) => ({ partition, leaderEpoch: 1 })) }],
    }),
    'topics.0.partitions',
  ),
  kafka(
    K.DELETE_RECORDS,
    '',
    atLeader(waiting),
    ({ topic }, index) => ({ timeoutMs, topics: [{ name: topic, partitions: [{ offset: index + 1 }] }] }),
    'topics.0.partitions',
  ),
  kafka(
    K.API_VERSIONS,
    '',
    cluster,
    () => ({ clientSoftwareName: 'stalls', clientSoftwareVersion: '1' }),
    'apiKeys',
  ),
  {
    name: 'Kafka SaslAuthenticate',
    covers: ['Kafka SaslHandshake', 'Kafka SaslAuthenticate'],
    // A broker closes unauthenticated connections beyond 1,000.
    burstMax: 900,
    prepare: (site) => Promise.resolve({ run: () => site.kafka.logIn(site.kafka.brokers[0]!).then(() => 1) }),
  },
  kafka(K.METADATA, '', cluster, () => ({ topics: null }), 'topics'),
  kafka(K.DESCRIBE_CLUSTER, '', cluster, none, 'brokers'),
  kafka(K.DESCRIBE_LOG_DIRS, '', cluster, () => ({ topics: null }), 'results.0.topics'),
  kafka(K.LIST_PARTITION_REASSIGNMENTS, '', cluster, () => ({ timeoutMs, topics: null }), 'errorCode=0'),
  kafka(
    K.DESCRIBE_ACLS,
    '',
    cluster,
    ({ topic }) => ({
      resourceTypeFilter: TOPIC_RESOURCE,
      resourceNameFilter: topic,
      patternTypeFilter: ANY,
      principalFilter: null,
      hostFilter: null,
      operation: ANY,
      permissionType: ANY,
    }),
    'errorCode=0',
  ),
  kafka(
    K.DESCRIBE_CONFIGS,
    '',
    cluster,
    ({ topic }) => ({
      resources: [{ resourceType: TOPIC_RESOURCE, resourceName: topic, configurationKeys: null }],
    }),
    'results.0.configs',
  ),
  kafka(K.ALTER_CONFIGS, '', atLeader(empty), configOf, 'responses'),
  kafka(K.INCREMENTAL_ALTER_CONFIGS, '', atLeader(empty), configOf, 'responses'),
  kafka(
    K.CREATE_TOPICS,
    '',
    cluster,
    (_data, _index, site) => ({
      topics: [{ name: site.newTopicName(), numPartitions: 1, replicationFactor: -1 }],
    }),
    'topics',
    TOPIC_BURST,
  ),
  kafka(
    K.CREATE_PARTITIONS,
    '',
    atLeader(empty),
    ({ topic }) => ({ timeoutMs, topics: [{ name: topic, count: 64, assignments: null }] }),
    'results',
    ALONE,
  ),
  kafka(
    K.DELETE_TOPICS,
    '',
    atLeader(topics),
    ({ ids }, index) => ({ timeoutMs, topicNames: [ids[index]!] }),
    'responses',
    TOPIC_BURST,
  ),
  kafka(
    K.FIND_COORDINATOR,
    '',
    newGroups,
    (data, index) => ({ coordinatorKeys: groupOf(data, index) }),
    'coordinators',
  ),
  kafka(K.JOIN_GROUP, '', newGroups, joinRequest, 'members'),
  kafka(
    K.SYNC_GROUP,
    '',
    joinedGroups,
    (data, index) => syncRequest(data, data.identities[index]!),
    'assignment',
  ),
  kafka(K.HEARTBEAT, '', stableGroups, none, 'errorCode=0'),
  kafka(
    K.DESCRIBE_GROUPS,
    '',
    stableGroups,
    (data, index) => ({ groups: groupOf(data, index) }),
    'groups.0.members',
  ),
  kafka(K.LIST_GROUPS, '', stableGroups, none, 'groups'),
  kafka(
    K.LEAVE_GROUP,
    '',
    stableGroups,
    ({ identities }, index) => ({ members: [{ memberId: identities[index]!.memberId }] }),
    'members',
  ),
  kafka(K.CONSUMER_GROUP_HEARTBEAT, '', newWideGroups, subscribeRequest, 'memberEpoch'),
  kafka(
    K.CONSUMER_GROUP_DESCRIBE,
    '',
    consumerGroups,
    (data, index) => ({ groupIds: groupOf(data, index) }),
    'groups.0.members',
  ),
  kafka(K.OFFSET_COMMIT, '', offsets, (data) => ({ topics: offsetsOf(data) }), 'topics.0.partitions'),
  kafka(
    K.OFFSET_FETCH,
    '',
    offsets,
    ({ ids }, index) => ({ groups: [{ groupId: ids[index], topics: null }] }),
    'groups.0.topics.0.partitions',
  ),
  kafka(
    K.OFFSET_DELETE,
    '',
    offsets,
    ({ topic }) => ({ topics: [{ name: topic, partitions: [{ partitionIndex: 0 }] }] }),
    'topics',
  ),
  kafka(K.DELETE_GROUPS, '', offsets, (data, index) => ({ groupsNames: groupOf(data, index) }), 'results'),
  kafka(K.INIT_PRODUCER_ID, '', newTransactionalIds, () => initRequest, 'errorCode=0'),
  kafka(
    K.ADD_PARTITIONS_TO_TXN,
    '',
    idleTransactionalIds,
    ({ topic }) => ({ topics: [{ name: topic, partitions: [0] }] }),
    'results',
    TRANSACTION_BURST,
  ),
  kafka(K.ADD_OFFSETS_TO_TXN, '', idleTransactionalIds, none, 'errorCode=0'),
  kafka(K.TXN_OFFSET_COMMIT, '', transactionsWithGroups, (data) => ({ topics: offsetsOf(data) }), 'topics'),
  kafka(
    K.END_TXN,
    '',
    openTransactions,
    (_, index) => ({ committed: index % 2 === 0 }),
    'errorCode=0',
    TRANSACTION_BURST,
  ),
  kafka(K.LIST_TRANSACTIONS, '', sharedTransactions, none, 'transactionStates'),
  kafka(
    K.DESCRIBE_TRANSACTIONS,
    '',
    sharedTransactions,
    (data, index) => ({ transactionalIds: groupOf(data, index) }),
    'transactionStates.0.topics',
    TRANSACTION_BURST,
  ),
  kafka(
    K.DESCRIBE_PRODUCERS,
    '',
    atLeader(sharedTransactions),
    ({ topic }) => ({ topics: [{ name: topic, partitionIndexes: [0] }] }),
    'topics.0.partitions.0.activeProducers',
  ),
]
