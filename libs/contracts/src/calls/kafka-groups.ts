import type { OffsetsResponse } from './offsets.js'

/** A Kafka group, as KAFKA_GROUPS lists it. */
export interface KafkaGroupSummary {
  readonly group: string
  readonly state: string
  readonly memberCount: number
  /** The topics that the group subscribes to or has offsets for. */
  readonly topics: readonly string[]
}

/** A Kafka group, as KAFKA_GROUPS returns it if the request names it. Partitions are identified by Raft group id. */
export interface KafkaGroupDetail extends KafkaGroupSummary {
  readonly generation: number
  readonly assignor: string
  readonly members: readonly {
    readonly memberId: string
    readonly instanceId: string | null
    readonly clientId: string
    readonly clientHost: string
    readonly partitions: readonly number[]
  }[]
  readonly offsets: readonly (readonly [partition: number, offset: number])[]
}

/** Returns the lag of a committed offset, which a Kafka client may have set outside the partition's offset range. */
export function kafkaLagOf(offset: number, { logStart, end }: Omit<OffsetsResponse, 'cursor'>): number {
  return Math.max(end - Math.max(offset, logStart), 0)
}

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
