import type { ResponseOf } from '@sluice/contracts'

const MOVED_KEYS =
  "Kafka producers hash keys over all partitions, so a new value or a tombstone can miss its key's old value, which then stays."

/**
 * Returns the warnings for a change that sets the partitions of a compacted topic, or enables compaction. Compaction works
 * within each partition, so a key must stay in one. The keys of HTTP producers always do (ADR 12).
 * @param change the fields of the request
 * @param topic the response
 */
export function compactionWarnings(
  change: { readonly partitions?: unknown; readonly compacted?: unknown },
  topic: Partial<ResponseOf<'alterTopic'>>,
): readonly string[] {
  const { name, partitions = [], closing = [], key_partitions: initialCount = Infinity, growth } = topic
  const enablesCompaction = change.compacted === true
  if (topic.retention_by_key !== true || (change.partitions === undefined && !enablesCompaction)) return []
  const warnings: string[] = []
  if (partitions.length > initialCount)
    warnings.push(
      `has ${partitions.length} partitions, but was created with ${initialCount}. ${MOVED_KEYS} ` +
        'Send their tombstones to every partition, or copy the topic to a new one. The keys of other producers do not move.',
    )
  if (closing.length > 0)
    warnings.push(
      `is closing ${closing.join(', ')}. A closing partition is deleted once it has been consumed, even if it has a key's newest value. ` +
        'If you have published keys to it by partition number, republish them to an open partition. Other keys do not move.',
    )
  // The default rule needs no warning, because the first Kafka client turns it off.
  const grows =
    growth !== undefined && growth !== 'off' && partitions.length < (topic.partitions_max ?? Infinity)
  if (grows && enablesCompaction)
    warnings.push(
      `can gain partitions automatically. ${MOVED_KEYS} Set its growth to "off" in the console or with alterTopic().`,
    )
  return warnings.map((warning) => `Warning: the compacted topic ${name!} ${warning}`)
}
