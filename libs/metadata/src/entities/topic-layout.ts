// A topic records which of its partition count, replication factor and growth no request has passed (ADR 92).
import { hadFeature } from '@sluice/domain'
import type { LayoutKey, TopicInfo } from './entities.js'
import type { TopicGrowth } from './topic-growth.js'

export const LAYOUT_KEYS: readonly LayoutKey[] = ['partitions', 'replicationFactor', 'growth']

/** A topic from before feature level 12 has no record, so only a missing rule for growth counts as unset. */
export function unsetLayoutOf({ unsetLayout, growth }: TopicInfo): readonly LayoutKey[] {
  return unsetLayout ?? (growth === undefined ? ['growth'] : [])
}

/** Records the keys that a request has passed. */
export function withGivenLayout(topic: TopicInfo, change: Partial<Record<LayoutKey, unknown>>): TopicInfo {
  // A record would make the count of an older topic look given.
  if (topic.unsetLayout === undefined && change.partitions === undefined && change.growth === undefined)
    return topic
  const unsetLayout = unsetLayoutOf(topic).filter((key) => change[key] === undefined)
  return { ...(change.partitions === undefined ? topic : withFixedKeys(topic)), unsetLayout }
}

/** Makes `keyPartitions` final. Returns the same object if it is. */
export function withFixedKeys(topic: TopicInfo): TopicInfo {
  const { canRehash, ...rest } = topic
  return canRehash === undefined ? topic : rest
}

/** Returns a topic's rule for growth, or undefined if the cluster's applies. */
export function growthOf(topic: TopicInfo, featureLevel: number): TopicGrowth | undefined {
  if (!hadFeature(featureLevel, 'topicLayout') || !unsetLayoutOf(topic).includes('growth'))
    return topic.growth
  const hasGivenCount =
    topic.unsetLayout === undefined ? topic.keyPartitions > 1 : !topic.unsetLayout.includes('partitions')
  return hasGivenCount || topic.settings.retentionByKey === true ? { by: 'off' } : undefined
}
