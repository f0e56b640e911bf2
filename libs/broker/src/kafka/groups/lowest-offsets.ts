import type { KafkaLowestOffset } from '@sluice/contracts'
import type { PartitionInfo } from '@sluice/metadata'
import type { GroupParts } from './group-parts.js'

const TIME = { timeoutMs: 3000 }
/** Bounds the size of a response, which has a group's name for each partition. */
const PARTITIONS_PER_REQUEST = 1000

/**
 * Asks every coordinator for the lowest committed offset in some partitions, and returns them by Raft group id. A group
 * that consumes a topic but has no offset in a partition counts as 0. A partition without groups has no entry.
 * @throws BrokerError, KafkaError if the metadata or any coordinator is unavailable
 */
export async function lowestOffsets(
  { coordinators, topics, client }: Pick<GroupParts, 'coordinators' | 'topics' | 'client'>,
  partitions: readonly PartitionInfo[],
): Promise<ReadonlyMap<number, KafkaLowestOffset>> {
  if (coordinators.partitions.length === 0 && partitions.length > 0) await topics.refresh()
  const keys = partitions.flatMap(({ topic: name, groupId: raftGroupId }) => {
    const topic = topics.named(name)
    if (topic === undefined) return []
    const partition = topic.partitions.findIndex((one) => one.groupId === raftGroupId)
    // Kafka groups cannot read a closing partition, so they must not hold its messages.
    if (partition < 0) return []
    return [{ groupId: raftGroupId, topicId: topics.idOf(topic), topic: name, partition }]
  })
  const lowest = new Map<number, KafkaLowestOffset>()
  for (let start = 0; start < keys.length; start += PARTITIONS_PER_REQUEST) {
    const asked = keys.slice(start, start + PARTITIONS_PER_REQUEST)
    const lists = await Promise.all(
      coordinators.partitions.map((log) => client.kafkaLowestOffsets(log.groupId, asked, TIME)),
    )
    for (const list of lists)
      for (const [i, found] of list.entries()) {
        const { groupId: raftGroupId } = asked[i]!
        if (found !== null && found.offset < (lowest.get(raftGroupId)?.offset ?? Infinity))
          lowest.set(raftGroupId, found)
      }
  }
  return lowest
}
