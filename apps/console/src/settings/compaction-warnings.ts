import type { Topic } from '../responses.js'

const MOVED_KEYS =
  "Kafka producers hash keys over all partitions, so a new value or a tombstone can miss its key's old value, which then stays."

/**
 * Returns the warnings for a change that combines compaction with a changing number of partitions. Compaction works
 * within each partition, so a key must stay in one. The keys of HTTP producers always do (ADR 12).
 * @param changes the new values by field name
 */
export function compactionWarnings(
  topic: Topic,
  changes: Readonly<Record<string, string>>,
): readonly string[] {
  if ((changes['compacted'] ?? String(topic.retention_by_key)) !== 'true') return []
  const affects = (...fields: readonly string[]): boolean =>
    ['compacted', ...fields].some((field) => field in changes)
  const count = Number(changes['partitions'] ?? topic.partitions.length)
  const warnings: string[] = []
  if (affects('partitions') && count > topic.key_partitions)
    warnings.push(
      `This compacted topic will have ${count} partitions, but was created with ${topic.key_partitions}. ${MOVED_KEYS} ` +
        'Send their tombstones to every partition, or copy the topic to a new one. The keys of other producers do not move.',
    )
  if (count < topic.partitions.length || (affects('partitions') && topic.closing.length > 0))
    warnings.push(
      "A closing partition is deleted once it has been consumed, even if it has a key's newest value. " +
        'If you have published keys to it by partition number, republish them to an open partition. Other keys do not move.',
    )
  // The first Kafka client turns the default rule off, so that rule needs a warning only if it is chosen again.
  const growth = changes['growth'] ?? topic.growth ?? 'off'
  const countMax = Number(changes['partitions_max'] ?? topic.partitions_max ?? Infinity)
  if (affects('growth', 'partitions_max') && growth !== 'off' && count < countMax)
    warnings.push(
      `This compacted topic can gain partitions automatically. ${MOVED_KEYS} To prevent that, set "Add partitions by" to "off".`,
    )
  return warnings
}
