/**
 * Returns the partition of the group log that stores a Kafka group, or `undefined` if the log has no partitions. The hash
 * is FNV-1a. It must never change, because groups would lose their offsets.
 */
export function groupLogPartitionOf<Partition>(
  group: string,
  partitions: readonly Partition[],
): Partition | undefined {
  let hash = 0x811c9dc5
  for (let i = 0; i < group.length; i++) hash = Math.imul(hash ^ group.charCodeAt(i), 0x01000193)
  // The low bits of the hash depend only on the low bits of the characters.
  return partitions[((hash ^ (hash >>> 16)) >>> 0) % partitions.length]
}
