import type { PartitionInfo, TopicInfo } from './entities.js'

/*
 * A key maps permanently to one of the topic's initial partitions. Partitions that are added later receive only
 * messages without a key. No key ever moves, and only the added partitions can be closed:
 *
 *     open ── closed by request ──▶ closing ── retention has emptied it ──▶ removed
 */

export function isClosing(topic: Pick<TopicInfo, 'closing'>, number: number): boolean {
  return topic.closing.includes(number)
}

/** Returns the partitions that accept messages, ordered by number. */
export function openPartitions(topic: TopicInfo): readonly PartitionInfo[] {
  if (topic.closing.length === 0) return topic.partitions
  return topic.partitions.filter(({ number }) => !isClosing(topic, number))
}

/** Returns the newest open partition, unless keys map to it. */
export function nextToClose(topic: TopicInfo): PartitionInfo | undefined {
  const newest = openPartitions(topic).at(-1)
  return newest !== undefined && newest.number > topic.keyPartitions ? newest : undefined
}
