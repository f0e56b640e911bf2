import type { ConsumerInfo, SharedRetentionKey, TopicInfo } from '../../entities/entities.js'
import { neededMsIn, periodMsIn } from '../../entities/group-periods.js'
import {
  isReplacedByGroup,
  longestOf,
  ownPeriodMsOf,
  withEffectivePeriod,
  withoutDefaultRetention,
  withReplacement,
} from '../../entities/own-retention.js'
import type { ClusterTables } from '../tables.js'

type Consumers = Pick<ClusterTables['consumers'], 'get' | 'of' | 'letterOwnersOf'>

/**
 * Returns a topic with the period that is in effect, which is the longest of its own and its groups'. It also ends a
 * replacement once the group is no longer alone. Returns the same object if nothing changes.
 */
export function withDerivedPeriod(
  consumers: Consumers,
  known: TopicInfo,
  key: SharedRetentionKey,
): TopicInfo {
  const sharers = sharersOf(consumers, known.name, key)
  const periodCount = sharers.filter((one) => periodMsIn(one, known.name, key) !== undefined).length
  const neededMs = longestOf(sharers.map((one) => neededMsIn(one, known.name, key)))
  const orphanedMs = key === 'retentionMs' ? known.orphanedLetters?.retentionMs : undefined
  if (neededMs === null && orphanedMs === undefined && known.ownRetention?.[key] === undefined) return known
  let topic = key === 'retentionAckedMs' && periodCount > 0 ? withoutDefaultRetention(known) : known
  const isReplaced = isReplacedByGroup(topic, key) && periodCount === 1 && hasLoneGroup(consumers, topic, key)
  topic = withReplacement(topic, key, isReplaced)
  const ownMs = ownPeriodMsOf(topic, key)
  const longestMs = longestOf([neededMs, orphanedMs, isReplaced ? null : ownMs])
  // For finished messages, a group without a period has no say, and the period of the last group with one outlives it.
  if (key === 'retentionAckedMs') {
    const limitMs = periodCount > 0 ? longestMs : longestOf([topic.settings[key], ownMs])
    return withEffectivePeriod(topic, key, limitMs && longestOf([limitMs, longestMs]))
  }
  // Only the topic's own retention may delete the dead letters of a consumer without a period.
  const allHavePeriods = periodCount === sharers.length && topic.orphanedLetters?.isUnlimited !== true
  return withEffectivePeriod(topic, key, allHavePeriods ? longestMs : ownMs && longestOf([longestMs, ownMs]))
}

/** Returns the consumers that share a retention with a topic: its own, or those that can have dead letters in it. */
export function sharersOf(
  consumers: Consumers,
  topic: string,
  key: SharedRetentionKey,
): readonly ConsumerInfo[] {
  const ids = key === 'retentionAckedMs' ? consumers.of(topic) : consumers.letterOwnersOf(topic)
  return Array.from(ids, (id) => consumers.get(id)!)
}

/**
 * Returns true if one permanent consumer shares the retention, and no other reads the topic. The metadata does not list
 * Kafka groups, so every topic that a Kafka client has used counts as having one.
 */
function hasLoneGroup(consumers: Consumers, topic: TopicInfo, key: SharedRetentionKey): boolean {
  if (topic.fixedPartitions === true) return false
  const ids = new Set([
    ...consumers.of(topic.name),
    ...(key === 'retentionMs' ? consumers.letterOwnersOf(topic.name) : []),
  ])
  return [...ids].filter((id) => consumers.get(id)!.isEphemeral !== true).length === 1
}
