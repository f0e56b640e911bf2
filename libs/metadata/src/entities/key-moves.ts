// Kafka producers hash keys over all open partitions, and compaction works within each partition. So a further partition
// moves keys, and a tombstone can then miss its key's old value. In a closed partition, it cannot reach the value at all.
import { hadFeature } from '@sluice/domain'
import type { TopicInfo } from './entities.js'
import { growthOf } from './topic-layout.js'
import { openPartitions } from './topic-partitions.js'

const MOVES =
  "moves the keys of the topic's Kafka producers, whose messages can then be consumed out of order"
const REVIVES = 'can separate a key from its new value or its tombstone, so that its old value returns'

/**
 * Returns why a change needs `force`, if it does.
 * @param after the topic with the change of its settings
 * @param count the number of open partitions that the change asks for
 */
export function keyMoveText(
  before: TopicInfo,
  after: TopicInfo,
  count: number | undefined,
  featureLevel: number,
): string | undefined {
  const isCompacted = after.settings.retentionByKey === true
  if (!hadFeature(featureLevel, 'forcedKeyMoves') || (!isCompacted && after.fixedPartitions !== true))
    return undefined
  const countBefore = openPartitions(before).length
  const countAfter = count ?? countBefore
  const roomOf = (topic: TopicInfo): number =>
    growthOf(topic, featureLevel)?.by === 'off' ? 0 : (topic.growthMax ?? Infinity)
  const startsCompaction = isCompacted && before.settings.retentionByKey !== true
  const grows = roomOf(after) > countAfter && (startsCompaction || roomOf(after) > roomOf(before))
  const subject = `${isCompacted ? 'the compacted topic' : 'topic'} ${after.name}`
  const cause =
    countAfter > countBefore || (isCompacted && countAfter < countBefore)
      ? `changing the partitions of ${subject}`
      : grows
        ? `automatic growth of ${subject}`
        : startsCompaction && after.partitions.length > after.keyPartitions
          ? `compacting topic ${after.name}, which has gained partitions,`
          : undefined
  return cause && `${cause} ${isCompacted ? REVIVES : MOVES}; pass force to accept that`
}
