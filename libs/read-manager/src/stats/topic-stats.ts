import type { ResponseOf } from '@sluice/contracts'
import { isInternalTopic } from '@sluice/domain'
import { erasedOf } from '@sluice/metadata'
import type { Trends } from './history.js'
import { type PartitionSnapshot, type Snapshot, lagOf } from './snapshot.js'

export type TopicStats = ResponseOf<'listTopicStats'>['topics'][number]

/** Returns the partitions of each topic that clients can name. */
export function partitionsByTopic({
  partitions,
}: Snapshot): ReadonlyMap<string, readonly PartitionSnapshot[]> {
  const topics = new Map<string, PartitionSnapshot[]>()
  for (const partition of partitions.values()) {
    const { topic } = partition.info
    if (topics.has(topic)) topics.get(topic)!.push(partition)
    else if (!isInternalTopic(topic)) topics.set(topic, [partition])
  }
  return topics
}

/** Counts the retained messages of partitions. Returns `null` unless all of them were reported. */
export function messageCount(partitions: readonly PartitionSnapshot[]): number | null {
  return sumOf(
    partitions.map(({ info, led }) => led && led.end - led.start - erasedOf(info).count(led.start)),
  )
}

/** @param sizes the size of each partition in bytes, by Raft group id */
export function topicStats(
  snapshot: Snapshot,
  trends: Trends,
  sizes: ReadonlyMap<number, number>,
): readonly TopicStats[] {
  const consumers = new Map<string | undefined, { readonly groups: number; readonly lag: number | null }>()
  for (const group of snapshot.groups) {
    const { groups, lag } = consumers.get(group.topic) ?? { groups: 0, lag: 0 }
    const own = lagOf(group)
    consumers.set(group.topic, {
      groups: groups + 1,
      lag: lag === null || own === null ? null : Math.max(lag, own),
    })
  }
  return Array.from(partitionsByTopic(snapshot), ([topic, partitions]) => {
    const messages = messageCount(partitions)
    return {
      topic,
      partitions: partitions.length,
      replicas: partitions.reduce((fewest, { info }) => Math.min(fewest, info.replicas.length), Infinity),
      leaderless: partitions.filter(({ health }) => health === 'leaderless').length,
      under_replicated: partitions.filter(({ health }) => health === 'under-replicated').length,
      messages,
      size_bytes: sumOf(partitions.map(({ info }) => sizes.get(info.groupId))),
      publish_rate: messages === null ? null : trends.publishRate(topic),
      ...(consumers.get(topic) ?? { groups: 0, lag: null }),
    }
  }).sort((a, b) => (a.topic < b.topic ? -1 : 1))
}

function sumOf(values: readonly (number | undefined)[]): number | null {
  return values.includes(undefined)
    ? null
    : Math.max(
        values.reduce<number>((sum, value) => sum + value!, 0),
        0,
      )
}
