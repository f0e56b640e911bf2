/** Compares the codec with that of `@platformatic/kafka`, which speaks the flexible versions. */
import { describe, expect, test } from '@jest/globals'
import * as client from '@platformatic/kafka'
import * as clientApis from '@platformatic/kafka/apis'
import * as protocol from '../src/index.js'
import { CODECS, ORDERS } from './compressed-samples.js'
import { APIS, decodeAnyRequest, frameOf, sampleMessage, scalarsOf, versionsOf } from './messages.js'

/** What an API of the client passes to its connection. */
type Send = [
  key: number,
  version: number,
  createRequest: () => client.Writer,
  parseResponse: (correlationId: number, key: number, version: number, reader: client.Reader) => unknown,
  hasFlexibleRequestHeader: boolean,
  hasFlexibleResponseHeader: boolean,
]

interface ClientModule {
  api(connection: { send(...send: Send): void }, ...input: unknown[]): void
}

const HEADER = { correlationId: 7, clientId: 'shop' }
const TOKEN = Buffer.from('token')
const TOPIC_ID = '0123456789abcdef0123456789abcdef'
const DASHED_TOPIC_ID = '01234567-89ab-cdef-0123-456789abcdef'
const OFFSET = 2 ** 40 + 1
const member = { groupId: 'billing', generationId: 3, memberId: 'm-1', groupInstanceId: 'host-1' }
const producer = { transactionalId: 'checkout', producerId: 2n ** 62n + 1n, producerEpoch: 3 }
const resource = { resourceType: 2, resourceName: 'orders' }
const configs = [{ name: 'a', configOperation: 1, value: 'b' }]
const batch = client.createRecordsBatch([{ topic: 'orders', value: TOKEN, timestamp: 1000n }]).buffer

/** A request, and the arguments from which the client builds it. Both sides drop what a version lacks. */
function example<Request, const Given extends protocol.Sparse<Request>>(
  api: protocol.Api<Request>,
  request: Given,
  inputOf: (request: Given) => unknown[] = (fields) => Object.values(fields as object),
) {
  return { api: api as protocol.Api, request, input: withBigInts(inputOf(request)) as unknown[] }
}

/** The client takes an int64 as a bigint. In the examples, every int64 is `OFFSET`. */
function withBigInts(value: unknown): unknown {
  if (value === OFFSET) return BigInt(OFFSET)
  if (Array.isArray(value)) return value.map(withBigInts)
  if (typeof value !== 'object' || value === null || ArrayBuffer.isView(value)) return value
  return Object.fromEntries(Object.entries(value).map(([name, field]) => [name, withBigInts(field)]))
}

/** Unless an example says otherwise, the client's arguments are the request's fields in the order given. The fields of older versions come last, because the client derives them. */
const EXAMPLES = [
  example(protocol.API_VERSIONS, { clientSoftwareName: 'shop', clientSoftwareVersion: '1.0' }),
  example(
    protocol.METADATA,
    { topics: [{ name: 'orders' }], allowAutoTopicCreation: false, includeTopicAuthorizedOperations: true },
    () => [['orders'], false, true],
  ),
  example(
    protocol.DESCRIBE_ACLS,
    {
      resourceTypeFilter: 2,
      resourceNameFilter: 'orders',
      patternTypeFilter: 4,
      principalFilter: 'User:a',
      hostFilter: '*',
      operation: 5,
      permissionType: 3,
    },
    () => [
      {
        ...resource,
        resourcePatternType: 4,
        principal: 'User:a',
        host: '*',
        operation: 5,
        permissionType: 3,
      },
    ],
  ),
  example(protocol.DESCRIBE_LOG_DIRS, { topics: [{ topic: 'orders', partitions: [5] }] }, () => [
    [{ name: 'orders', partitions: [5] }],
  ]),
  example(protocol.LIST_PARTITION_REASSIGNMENTS, {
    timeoutMs: 60,
    topics: [{ name: 'orders', partitionIndexes: [5] }],
  }),
  example(
    protocol.PRODUCE,
    {
      acks: -1,
      timeoutMs: 60,
      topicData: [{ name: 'orders', partitionData: [{ index: 5, records: batch }] }],
    },
    () => [-1, 60, [{ topic: 'orders', partition: 5, value: TOKEN, timestamp: 1000n }]],
  ),
  example(protocol.FETCH, {
    maxWaitMs: 500,
    minBytes: 2,
    maxBytes: 9000,
    isolationLevel: 1,
    sessionId: 3,
    sessionEpoch: 4,
    topics: [
      {
        topic: TOPIC_ID,
        topicId: TOPIC_ID,
        partitions: [
          {
            partition: 5,
            currentLeaderEpoch: 6,
            fetchOffset: OFFSET,
            lastFetchedEpoch: 7,
            partitionMaxBytes: 700,
          },
        ],
      },
    ],
    forgottenTopicsData: [{ topic: TOPIC_ID, topicId: TOPIC_ID, partitions: [8] }],
    rackId: 'rack',
  }),
  example(protocol.LIST_OFFSETS, {
    replicaId: -1,
    isolationLevel: 1,
    topics: [
      { name: 'orders', partitions: [{ partitionIndex: 5, currentLeaderEpoch: 6, timestamp: OFFSET }] },
    ],
  }),
  example(protocol.FIND_COORDINATOR, { keyType: 1, coordinatorKeys: ['a', 'b'], key: 'a' }),
  example(protocol.JOIN_GROUP, {
    groupId: 'billing',
    sessionTimeoutMs: 30,
    rebalanceTimeoutMs: 60,
    memberId: 'm-1',
    groupInstanceId: null,
    protocolType: 'consumer',
    protocols: [{ name: 'range', metadata: TOKEN }],
  }),
  example(protocol.SYNC_GROUP, {
    ...member,
    protocolType: 'consumer',
    protocolName: 'range',
    assignments: [{ memberId: 'm-2', assignment: TOKEN }],
  }),
  example(protocol.HEARTBEAT, member),
  example(protocol.LEAVE_GROUP, { groupId: 'billing', members: [member], memberId: member.memberId }),
  example(protocol.CONSUMER_GROUP_HEARTBEAT, {
    groupId: 'billing',
    memberId: 'm-1',
    memberEpoch: 3,
    instanceId: 'host-1',
    rackId: 'a',
    rebalanceTimeoutMs: 9000,
    subscribedTopicNames: ['orders'],
    subscribedTopicRegex: 'o.*',
    serverAssignor: 'range',
    topicPartitions: [],
  }),
  example(protocol.OFFSET_COMMIT, {
    groupId: 'billing',
    generationIdOrMemberEpoch: 3,
    memberId: 'm-1',
    groupInstanceId: 'host-1',
    topics: [
      {
        name: 'orders',
        partitions: [
          { partitionIndex: 5, committedOffset: OFFSET, committedLeaderEpoch: 6, committedMetadata: 'note' },
        ],
      },
    ],
  }),
  example(protocol.OFFSET_FETCH, {
    groups: [
      { groupId: 'a', memberId: 'm-1', memberEpoch: 3, topics: [{ name: 'orders', partitionIndexes: [5] }] },
      { groupId: 'b', memberId: null, memberEpoch: -1, topics: null },
    ],
    requireStable: true,
    groupId: 'a',
    topics: [{ name: 'orders', partitionIndexes: [5] }],
  }),
  example(protocol.INIT_PRODUCER_ID, {
    transactionalId: null,
    transactionTimeoutMs: 60,
    producerId: 2n ** 63n - 1n,
    producerEpoch: 3,
  }),
  example(protocol.CREATE_TOPICS, {
    topics: [
      {
        name: 'orders',
        numPartitions: 4,
        replicationFactor: 3,
        assignments: [{ partitionIndex: 5, brokerIds: [1, 2] }],
        configs,
      },
    ],
    timeoutMs: 60,
    validateOnly: true,
  }),
  example(
    protocol.DELETE_TOPICS,
    { topics: [{ name: 'orders', topicId: TOPIC_ID }], timeoutMs: 60, topicNames: ['orders'] },
    () => [[{ name: 'orders', topicId: DASHED_TOPIC_ID }], 60],
  ),
  example(protocol.CREATE_PARTITIONS, {
    topics: [{ name: 'orders', count: 4, assignments: [{ brokerIds: [1, 2] }] }],
    timeoutMs: 60,
    validateOnly: true,
  }),
  example(protocol.DESCRIBE_CONFIGS, {
    resources: [{ ...resource, configurationKeys: ['a'] }],
    includeSynonyms: false,
    includeDocumentation: true,
  }),
  example(protocol.ALTER_CONFIGS, { resources: [{ ...resource, configs }], validateOnly: true }),
  example(protocol.INCREMENTAL_ALTER_CONFIGS, { resources: [{ ...resource, configs }], validateOnly: true }),
  example(protocol.DESCRIBE_GROUPS, { groups: ['billing'], includeAuthorizedOperations: true }),
  example(protocol.LIST_GROUPS, { statesFilter: ['Stable'], typesFilter: ['consumer'] }),
  example(protocol.CONSUMER_GROUP_DESCRIBE, { groupIds: ['billing'], includeAuthorizedOperations: true }),
  example(protocol.DELETE_GROUPS, { groupsNames: ['billing'] }),
  example(protocol.OFFSET_DELETE, {
    groupId: 'billing',
    topics: [{ name: 'orders', partitions: [{ partitionIndex: 5 }] }],
  }),
  example(protocol.DELETE_RECORDS, {
    topics: [{ name: 'orders', partitions: [{ partitionIndex: 5, offset: OFFSET }] }],
    timeoutMs: 60,
  }),
  example(
    protocol.OFFSET_FOR_LEADER_EPOCH,
    {
      replicaId: -1,
      topics: [{ topic: 'orders', partitions: [{ partition: 5, currentLeaderEpoch: 6, leaderEpoch: 4 }] }],
    },
    () => [
      -1,
      [{ name: 'orders', partitions: [{ partitionIndex: 5, currentLeaderEpoch: 6, leaderEpoch: 4 }] }],
    ],
  ),
  example(protocol.DESCRIBE_CLUSTER, { includeClusterAuthorizedOperations: true }),
  example(
    protocol.ADD_PARTITIONS_TO_TXN,
    { ...producer, topics: [{ name: 'orders', partitions: [5] }] },
    (request) => [[request]],
  ),
  example(protocol.ADD_OFFSETS_TO_TXN, { ...producer, groupId: 'billing' }),
  example(protocol.END_TXN, { ...producer, committed: true }),
  example(protocol.TXN_OFFSET_COMMIT, {
    transactionalId: 'checkout',
    groupId: 'billing',
    producerId: 9n,
    producerEpoch: 4,
    generationId: 3,
    memberId: 'm-1',
    groupInstanceId: 'host-1',
    topics: [
      {
        name: 'orders',
        partitions: [
          { partitionIndex: 5, committedOffset: OFFSET, committedLeaderEpoch: 6, committedMetadata: 'note' },
        ],
      },
    ],
  }),
  example(protocol.LIST_TRANSACTIONS, {
    stateFilters: ['Ongoing'],
    producerIdFilters: [9n],
    durationFilter: OFFSET,
  }),
  example(protocol.DESCRIBE_TRANSACTIONS, { transactionalIds: ['checkout'] }),
  example(protocol.DESCRIBE_PRODUCERS, { topics: [{ name: 'orders', partitionIndexes: [5] }] }),
  example(protocol.SASL_HANDSHAKE, { mechanism: 'PLAIN' }),
  example(protocol.SASL_AUTHENTICATE, { authBytes: TOKEN }),
]

/** The fields of responses that the client reads, but does not return. */
const DROPPED_FIELDS = /^(oldStyleOffsets|isDefault),/

function clientModuleOf({ name }: protocol.Api, version: number): ClientModule | undefined {
  const modules = clientApis as unknown as Record<string, ClientModule | undefined>
  return modules[`${name[0]!.toLowerCase()}${name.slice(1)}V${version}`]
}

function sharedVersions(api: protocol.Api): number[] {
  return versionsOf(api).filter((version) => clientModuleOf(api, version) !== undefined)
}

function captureSend(api: protocol.Api, version: number, input: unknown[]): Send {
  const sends: Send[] = []
  clientModuleOf(api, version)!.api({ send: (...send) => sends.push(send) }, ...input)
  return sends[0]!
}

function encodeWithClient([key, version, createRequest, , hasFlexibleHeader]: Send): Buffer {
  const writer = client.Writer.create().appendInt16(key).appendInt16(version)
  writer.appendInt32(HEADER.correlationId).appendString(HEADER.clientId, false)
  if (hasFlexibleHeader) writer.appendTaggedFields()
  return writer.appendFrom(createRequest()).prependLength().buffer
}

function decodeWithClient(
  [key, version, , parseResponse, , hasFlexibleHeader]: Send,
  frame: Buffer,
): unknown {
  try {
    return parseResponse(7, key, version, client.Reader.from(frame.subarray(hasFlexibleHeader ? 5 : 4)))
  } catch (error) {
    if (error instanceof client.ResponseError) return error['response']
    throw error
  }
}

test('every API has an example', () => {
  expect(new Set(EXAMPLES.map(({ api }) => api))).toEqual(new Set(APIS))
})

describe.each(EXAMPLES)('$api.name', ({ api, request, input }) => {
  test.each(sharedVersions(api))('a request of version %i has the same bytes', (version) => {
    const bytes = encodeWithClient(captureSend(api, version, input))
    const decoded = decodeAnyRequest(api, bytes.subarray(4)) as object
    expect(Buffer.concat(protocol.encodeRequest(api, version, HEADER, request)).toString('hex')).toBe(
      bytes.toString('hex'),
    )
    expect(Buffer.concat(protocol.encodeRequest(api, version, HEADER, decoded))).toEqual(bytes)
  })
})

describe.each(EXAMPLES)('$api.name', ({ api, input }) => {
  test.each(sharedVersions(api))('the client finds every field of a response of version %i', (version) => {
    const response = sampleMessage(api.response, version)
    // The client reads nothing after an error of ApiVersions.
    if (api === protocol.API_VERSIONS) response['errorCode'] = 0
    const frame = frameOf(protocol.encodeResponse(api, version, 7, response))
    const found = scalarsOf(decodeWithClient(captureSend(api, version, input), frame)).map((scalar) =>
      String(scalar)
        .replace('resourcePatternType', 'patternType')
        .replace('partitionErrorCode', 'errorCode')
        .replace(/^topicId(?=,é)/, 'topic'),
    )
    expect(
      scalarsOf(response)
        .map(String)
        .filter((scalar) => !found.includes(scalar) && !DROPPED_FIELDS.test(scalar)),
    ).toEqual([])
  })
})

test.each([0, 1])('the client reads the error of ConsumerGroupHeartbeat version %i', (version) => {
  const { api, input } = EXAMPLES.find((one) => one.api === protocol.CONSUMER_GROUP_HEARTBEAT)!
  const response = { errorCode: protocol.ErrorCode.UNSUPPORTED_VERSION, errorMessage: 'no' }
  const frame = frameOf(protocol.encodeResponse(api, version, 7, response))
  expect(decodeWithClient(captureSend(api, version, input), frame)).toMatchObject({
    ...response,
    assignment: null,
  })
})

test.each(sharedVersions(protocol.FETCH))('the client reads the batches of Fetch version %i', (version) => {
  const { api, input } = EXAMPLES.find((one) => one.api === protocol.FETCH)!
  const response = { responses: [{ partitions: [{ records: [batch, batch] }] }] }
  const frame = frameOf(protocol.encodeResponse(api, version, 7, response))
  const parsed = { records: [{ value: TOKEN }] }
  expect(decodeWithClient(captureSend(api, version, input), frame)).toMatchObject({
    responses: [{ partitions: [{ records: [parsed, parsed] }] }],
  })
})

test.each(['gzip', 'snappy', 'lz4'] as const)("the client's %s is decompressed", async (name) => {
  const compressed = client.compressionsAlgorithms[name].compressSync(ORDERS)
  expect(ORDERS.equals(await protocol.decompress(CODECS[name], compressed, ORDERS.length))).toBe(true)
})
