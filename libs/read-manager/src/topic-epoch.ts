import type { MetadataState, TopicInfo } from '@sluice/metadata'

/**
 * Returns a value that changes whenever offsets that a client remembers may have lost their meaning: after a restore or
 * a forced recovery, when the topic is recreated, and when one of its partitions is removed.
 */
export function topicEpoch(state: MetadataState, { partitions, nextNumber }: TopicInfo): string {
  const removedCount = nextNumber - 1 - partitions.length
  return [state.clusterId, state.recoveries().length, partitions[0]!.groupId, removedCount].join('-')
}
