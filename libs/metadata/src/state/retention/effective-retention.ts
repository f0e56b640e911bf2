import { invariant } from '@sluice/foundation'
import type { ConsumerInfo, SharedRetentionKey, TopicInfo } from '../../entities/entities.js'
import { periodMsIn } from '../../entities/group-periods.js'
import {
  longestOf,
  ownPeriodMsOf,
  withEffectivePeriod,
  withoutDefaultRetention,
  withOverride,
} from '../../entities/own-retention.js'
import type { ClusterTables } from '../tables.js'

type Consumers = Pick<ClusterTables['consumers'], 'get' | 'of' | 'letterOwnersOf'>

/**
 * Returns a topic with the period that is in effect, which is the longest of its own and its groups'. It also ends the
 * override `replaced` once the group is no longer alone. Returns the same object if nothing changes.
 */
export function withDerivedPeriod(
  consumers: Consumers,
  known: TopicInfo,
  key: SharedRetentionKey,
): TopicInfo {
  const sharers = sharersOf(consumers, known.name, key)
  const periodsMs = sharers.flatMap((one) => periodMsIn(one, known.name, key) ?? [])
  const isShared = periodsMs.length > 0 || known.ownRetention?.[key] !== undefined
  if (!isShared && (key === 'retentionAckedMs' || known.letterRetentionMsMin === undefined)) return known
  let topic = key === 'retentionAckedMs' && periodsMs.length > 0 ? withoutDefaultRetention(known) : known
  const override = topic.retentionOverrides?.[key]
  if (override === 'removed') return withEffectivePeriod(topic, key, null)
  const isReplaced = override === 'replaced' && periodsMs.length === 1 && hasLoneGroup(consumers, topic, key)
  if (!isReplaced) topic = withOverride(topic, key, undefined)
  const terms = { periodsMs, ownMs: ownPeriodMsOf(topic, key), isReplaced }
  const periodMs =
    key === 'retentionAckedMs' ? finishedPeriodMs(topic, terms) : letterPeriodMs(topic, terms, sharers.length)
  const askedMs = longestOf([...periodsMs, isReplaced ? null : terms.ownMs]) ?? 0
  invariant((periodMs ?? Infinity) >= askedMs, 'a retention is not shorter than one of its owners has asked')
  return withEffectivePeriod(topic, key, periodMs)
}

interface Terms {
  /** The periods of the groups that have one. */
  readonly periodsMs: readonly number[]
  readonly ownMs: number | null
  readonly isReplaced: boolean
}

/** A group without a period has no say, and the period of the last group that had one outlives it. */
function finishedPeriodMs({ settings }: TopicInfo, { periodsMs, ownMs, isReplaced }: Terms): number | null {
  if (periodsMs.length === 0) return longestOf([settings.retentionAckedMs, ownMs])
  return longestOf([...periodsMs, isReplaced ? null : ownMs])
}

/** For the dead letters of a consumer without a period, only the topic's own retention is a limit. */
function letterPeriodMs(topic: TopicInfo, terms: Terms, ownerCount: number): number | null {
  const { periodsMs, ownMs, isReplaced } = terms
  const allHavePeriods = periodsMs.length === ownerCount
  if (!allHavePeriods && ownMs === null) return null
  return longestOf([...periodsMs, topic.letterRetentionMsMin, isReplaced && allHavePeriods ? null : ownMs])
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
