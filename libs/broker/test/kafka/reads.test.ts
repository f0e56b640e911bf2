import { afterAll, beforeAll, expect, jest, test } from '@jest/globals'
import { BrokerError } from '@sluice/domain'
import { systemClock, systemRandom } from '@sluice/foundation'
import { ErrorCode, type FETCH, type ResponseOf } from '@sluice/kafka-protocol'
import { PartitionReader } from '../../src/delivery/reading/partition-reader.js'
import { fetchHandler } from '../../src/kafka/apis/fetch.js'
import { replicaHandlers } from '../../src/kafka/apis/replicas.js'
import type { RequestContext } from '../../src/kafka/handler.js'
import { KafkaError } from '../../src/kafka/kafka-errors.js'
import type { KafkaParts } from '../../src/kafka/kafka-parts.js'
import { batchOf, INFO, SingleReplica } from '../single-replica.js'

const MIB = 1024 * 1024
const TOPIC = { name: 'orders', fixedPartitions: true, closing: [], partitions: [INFO] }
const CONTEXT = {
  version: 12,
  access: { isAdmitted: true, mayView: true, allows: () => true },
  signal: new AbortController().signal,
} as unknown as RequestContext

let one: SingleReplica
beforeAll(async () => {
  one = await SingleReplica.start()
  await one.replica.leader().appends.produce(batchOf(['x'.repeat(MIB / 2)]))
})
afterAll(() => one.destroy())

function fetcher(changed: object = {}) {
  const reader = new PartitionReader({
    readBatches: (...range) => one.stores.batches.read(...range),
    offsetAtTime: (groupId, ms) => one.stores.partitions.offsetAtTime(groupId, ms),
  })
  const parts = {
    reader,
    topics: { named: () => TOPIC },
    replicas: { get: () => one.replica },
    clock: systemClock,
    random: systemRandom,
    ...changed,
  }
  const handler = fetchHandler(parts as unknown as KafkaParts, () => 0)
  return async ({ version = 12, maxWaitMs = 0 } = {}) => {
    const topics = [{ topic: 'orders', partitions: [{ partition: 0, fetchOffset: 0, partitionMaxBytes: 1 }] }]
    const request = { sessionId: 0, maxWaitMs, minBytes: 1, maxBytes: 1, topics }
    const { responses } = (await handler.respond(request, { ...CONTEXT, version })) as ResponseOf<
      typeof FETCH
    >
    return responses![0]!.partitions![0]!
  }
}

test('concurrent fetches share a bounded memory, and those that can wait are all served', async () => {
  const fetch = fetcher()
  const servedCount = async (maxWaitMs: number): Promise<number> =>
    (await Promise.all(Array.from({ length: 200 }, () => fetch({ maxWaitMs })))).filter(
      ({ records }) => records!.length > 0,
    ).length
  expect(await servedCount(0)).toBe(96)
  expect(await servedCount(300_000)).toBe(200)
})

test.each([undefined, { ...TOPIC, fixedPartitions: undefined }])(
  'a fetch that needs unavailable metadata gets an error that consumers retry (%#)',
  async (topic) => {
    const timeOut = () => Promise.reject(new KafkaError(ErrorCode.REQUEST_TIMED_OUT, 'no quorum'))
    const fetch = fetcher({ topics: { named: () => topic, refresh: timeOut, use: timeOut } })
    expect(await fetch()).toMatchObject({ errorCode: ErrorCode.NOT_LEADER_OR_FOLLOWER })
  },
)

test('a storage failure is logged, and reported with a code that the client knows', async () => {
  const warn = jest.fn()
  const read = () => Promise.reject(new BrokerError('STORAGE_FAILED', 'a batch is missing'))
  const fetch = fetcher({ reader: { read }, logger: { warn } })
  expect([await fetch(), await fetch({ version: 5 })]).toMatchObject([
    { errorCode: ErrorCode.KAFKA_STORAGE_ERROR },
    { errorCode: ErrorCode.NOT_LEADER_OR_FOLLOWER },
  ])
  expect(warn).toHaveBeenCalled()
})

test('a replica move is listed as a reassignment', async () => {
  const partitions = [INFO, { ...INFO, replicas: [1, 2], move: { target: [2, 3] } }]
  const topics = { all: () => [{ ...TOPIC, partitions }], refresh: () => Promise.resolve() }
  const directories = { dataDirectory: one.directory, databaseDirectory: undefined }
  const [, reassignments] = replicaHandlers({ topics } as unknown as KafkaParts, directories)
  expect(await reassignments!.respond({ topics: null }, CONTEXT)).toEqual({
    topics: [
      {
        name: 'orders',
        partitions: [{ partitionIndex: 1, replicas: [2, 3, 1], addingReplicas: [3], removingReplicas: [1] }],
      },
    ],
  })
})
