import { Task } from '@sluice/foundation'
import { DESCRIBE_PRODUCERS, ErrorCode, type RequestOf } from '@sluice/kafka-protocol'
import type { TopicInfo } from '@sluice/metadata'
import type { PartitionReplica } from '../../replica/partition-replica.js'
import { handle, type Handler } from '../handler.js'
import { attempt, KafkaError } from '../kafka-errors.js'
import type { KafkaParts } from '../kafka-parts.js'
import { topicLookup } from './topic-lookup.js'

interface ActiveProducer {
  readonly producerId: bigint
  readonly producerEpoch: number
  readonly lastSequence?: number
  readonly lastTimestamp: number
  readonly currentTxnStartOffset?: number
}

/** Once a response has this many producers, its other partitions fail. */
const PRODUCERS_MAX = 100_000

/** Leadership is not confirmed, because a tool that looks for hanging transactions would wake every idle Raft group. */
export function producersHandler({ topics }: KafkaParts): Handler {
  return handle(DESCRIBE_PRODUCERS, async (request, { access, tenant, signal }) => {
    const task = new Task('Kafka producers', { owner: tenant, signal })
    const find = topicLookup(topics, access, access.mayView ? 'describe' : 'consume')
    let producerCount = 0
    const describe = async (
      topic: TopicInfo,
      index: number,
    ): Promise<{ readonly activeProducers: readonly ActiveProducer[] }> => {
      const { replica } = topics.leaderOf(topic, index)
      if (producerCount >= PRODUCERS_MAX)
        throw new KafkaError(ErrorCode.MESSAGE_TOO_LARGE, 'The response is full. Ask for fewer partitions.')
      const activeProducers = producersOf(replica)
      producerCount += activeProducers.length
      if (task.isDue(activeProducers.length)) await task.yield()
      return { activeProducers }
    }
    return {
      topics: await task.map(distinctPartitions(request), async ([name, indexes]) => {
        const topic = await find(name)
        const partitions = await task.map(indexes, async (partitionIndex) => ({
          partitionIndex,
          ...(typeof topic === 'number'
            ? { errorCode: topic }
            : await attempt(() => describe(topic, partitionIndex))),
        }))
        return { name, partitions }
      }),
    }
  })
}

function distinctPartitions({
  topics,
}: RequestOf<typeof DESCRIBE_PRODUCERS>): ReadonlyMap<string, ReadonlySet<number>> {
  const byTopic = new Map<string, Set<number>>()
  for (const { name, partitionIndexes } of topics) {
    const indexes = byTopic.get(name) ?? new Set()
    for (const index of partitionIndexes) indexes.add(index)
    byTopic.set(name, indexes)
  }
  return byTopic
}

function producersOf({ committed }: PartitionReplica): ActiveProducer[] {
  const producers = new Map<bigint, ActiveProducer>()
  for (const { producerId, epoch, lastSequence, at } of committed.sequenceRows())
    producers.set(producerId, { producerId, producerEpoch: epoch, lastSequence, lastTimestamp: at })
  for (const { producerId, epoch, startedAt, firstOffset } of committed.transactions?.open() ?? [])
    if (firstOffset !== undefined)
      producers.set(producerId, {
        producerId,
        producerEpoch: epoch,
        lastTimestamp: startedAt,
        ...producers.get(producerId),
        currentTxnStartOffset: firstOffset,
      })
  return [...producers.values()]
}
