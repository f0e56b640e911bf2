import { type TopicName, withLeaseChange } from '@sluice/domain'
import type { ConsumerInfo, EarlierLetterTopic, GroupPeriods, SharedRetentionKey } from './entities.js'

// A group's side of the retentions that it shares with topics: the period of its finished messages, and one period for
// its dead letters in each topic.

/** The group setting that corresponds to each of a topic's shared retentions. */
export const GROUP_KEYS = {
  retentionAckedMs: 'retentionAckedMs',
  retentionMs: 'deadLetterRetentionMs',
} as const satisfies Record<SharedRetentionKey, keyof GroupPeriods>

export const SHARED_KEYS = Object.keys(GROUP_KEYS) as readonly SharedRetentionKey[]

/** Returns true for a named group with per-message acknowledgement. Only such a consumer has periods. */
export function isWorkerGroup({ groupName, leases }: ConsumerInfo): boolean {
  return groupName !== undefined && leases !== undefined
}

/** Returns the period that a group has been given for its finished messages, or for its dead letters, in a topic. */
export function periodMsIn(
  consumer: ConsumerInfo,
  topic: string,
  key: SharedRetentionKey,
): number | undefined {
  if (!isWorkerGroup(consumer)) return undefined
  if (key === 'retentionAckedMs') return consumer.leases!.retentionAckedMs
  return letterTopicsOf(consumer).find(({ name }) => name === topic)?.retentionMs
}

/** Returns how long a group needs its finished messages or its dead letters in a topic, or 0 if it has asked for nothing. */
export function neededMsIn(consumer: ConsumerInfo, topic: string, key: SharedRetentionKey): number {
  const isOverruled = consumer.overruledIn?.includes(topic as TopicName) === true
  const askedMs = isOverruled ? undefined : consumer.askedRetention?.[GROUP_KEYS[key]]
  return Math.max(periodMsIn(consumer, topic, key) ?? 0, askedMs ?? 0)
}

/** Returns the topics that can have a consumer's dead letters. The last one is its current dead-letter topic. */
export function letterTopicsOf({
  leases,
  earlierLetterTopics = [],
}: ConsumerInfo): readonly EarlierLetterTopic[] {
  if (leases === undefined) return []
  const { deadLetterTopic: name, deadLetterRetentionMs: retentionMs } = leases
  return [...earlierLetterTopics, { name, ...(retentionMs !== undefined && { retentionMs }) }]
}

/** @param periodMs `undefined` removes the period */
export function withPeriodIn(
  group: ConsumerInfo,
  topic: string,
  key: SharedRetentionKey,
  periodMs: number | undefined,
): ConsumerInfo {
  const leases = group.leases!
  if (key === 'retentionAckedMs' || topic === leases.deadLetterTopic) {
    const { [GROUP_KEYS[key]]: _, ...others } = leases
    return {
      ...group,
      leases: periodMs === undefined ? others : withLeaseChange(leases, { [GROUP_KEYS[key]]: periodMs }),
    }
  }
  const changed = { name: topic as TopicName, ...(periodMs !== undefined && { retentionMs: periodMs }) }
  return withEarlierLetterTopics(
    group,
    group.earlierLetterTopics!.map((one) => (one.name === topic ? changed : one)),
  )
}

export function withEarlierLetterTopics(
  consumer: ConsumerInfo,
  earlierLetterTopics: readonly EarlierLetterTopic[],
): ConsumerInfo {
  const { earlierLetterTopics: _, ...rest } = consumer
  return earlierLetterTopics.length === 0 ? rest : { ...rest, earlierLetterTopics }
}

export function withOverruledIn(consumer: ConsumerInfo, overruledIn: readonly TopicName[]): ConsumerInfo {
  const { overruledIn: _, ...rest } = consumer
  return overruledIn.length === 0 ? rest : { ...rest, overruledIn }
}
