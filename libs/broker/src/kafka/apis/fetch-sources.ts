import { ErrorCode, type FETCH, type RequestOf } from '@sluice/kafka-protocol'
import type { TopicInfo } from '@sluice/metadata'
import type { PartitionReplica } from '../../replica/partition-replica.js'
import type { RequestContext } from '../handler.js'
import { mapInSteps } from '../in-steps.js'
import { attempt } from '../kafka-errors.js'
import type { KafkaParts } from '../kafka-parts.js'
import type { KafkaTopics } from '../kafka-topics.js'
import { topicLookup } from './topic-lookup.js'

type Wanted = RequestOf<typeof FETCH>['topics'][number]

/** One partition of a fetch request, and what has been read from it. */
export interface Source {
  readonly index: number
  readonly bytesMax: number
  readonly records: Uint8Array[]
  /** Undefined if the partition has failed. */
  replica: PartitionReplica | undefined
  errorCode: ErrorCode
  /** The offset after the batches in `records`. */
  offset: number
  sizeBytes: number
  /** True if more messages were available than fit into the response. */
  isFull: boolean
}

interface TopicSources extends Pick<Wanted, 'topic' | 'topicId'> {
  readonly sources: readonly Source[]
}

interface MergedTopic {
  readonly wanted: Wanted
  readonly partitions: Map<number, Wanted['partitions'][number]>
  found: TopicInfo | ErrorCode
}

const TOPIC_ID_VERSION = 13
const FIXED_AT_ONCE = 64

/** Finds the replicas that a fetch request names. As in Kafka, the last entry of a repeated partition wins. */
export async function sourcesOf(
  parts: KafkaParts,
  request: readonly Wanted[],
  { access, version }: RequestContext,
): Promise<readonly TopicSources[]> {
  const { topics } = parts
  const lookUp = topicLookup(topics, access, 'consume')
  const merged = new Map<string, MergedTopic>()
  await mapInSteps(request, async (wanted) => {
    const key = version < TOPIC_ID_VERSION ? wanted.topic : wanted.topicId
    if (!merged.has(key)) {
      const name = version < TOPIC_ID_VERSION ? key : topics.withId(key)?.name
      const found = name === undefined ? ErrorCode.UNKNOWN_TOPIC_ID : await lookUp(name)
      merged.set(key, { wanted, found, partitions: new Map() })
    }
    const { partitions } = merged.get(key)!
    for (const one of wanted.partitions) partitions.set(one.partition, one)
  })
  const all = [...merged.values()]
  const unfixed = all.filter(({ found }) => typeof found !== 'number' && found.fixedPartitions !== true)
  if (unfixed.length > 0) await fixPartitions(topics, unfixed)
  return all.map(({ wanted: { topic, topicId }, found, partitions }) => ({
    topic,
    topicId,
    sources: Array.from(partitions.values(), ({ partition, fetchOffset, partitionMaxBytes }) => {
      const leader = typeof found === 'number' ? found : leaderOf(parts, found, partition)
      return {
        index: partition,
        bytesMax: partitionMaxBytes,
        offset: fetchOffset,
        records: [],
        replica: typeof leader === 'number' ? undefined : leader,
        errorCode: typeof leader === 'number' ? leader : ErrorCode.NONE,
        sizeBytes: 0,
        isFull: false,
      }
    }),
  }))
}

/** Stops at the first failure, after which the client retries the remaining topics. */
async function fixPartitions(topics: KafkaTopics, unfixed: readonly MergedTopic[]): Promise<void> {
  await attempt(async () => {
    for (let at = 0; at < unfixed.length; at += FIXED_AT_ONCE)
      await Promise.all(
        unfixed.slice(at, at + FIXED_AT_ONCE).map(async (one) => {
          if (typeof one.found !== 'number') one.found = await topics.use(one.found.name)
        }),
      )
  })
}

function leaderOf({ replicas }: KafkaParts, topic: TopicInfo, index: number): PartitionReplica | ErrorCode {
  if (topic.fixedPartitions !== true) return ErrorCode.NOT_LEADER_OR_FOLLOWER
  const partition = topic.partitions[index]
  if (partition === undefined) return ErrorCode.UNKNOWN_TOPIC_OR_PARTITION
  const replica = replicas.get(partition.groupId)
  return replica?.isLeading === true ? replica : ErrorCode.NOT_LEADER_OR_FOLLOWER
}
