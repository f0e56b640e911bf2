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
  /** In a work queue, a partition without a committed offset has -1, so that all its messages count as lag. */
  readonly offsets: readonly (readonly [partition: number, offset: number])[]
}

/** The request of KAFKA_GROUPS: one group, or a page. With neither, and before version 0.5.0, all summaries are returned. */
export interface KafkaGroupsQuery {
  readonly group?: string
  readonly page?: { readonly after: string; readonly withOffsets: boolean }
}

/** Some groups of one partition of the group log, ordered by the UTF-16 code units of their names. */
export interface KafkaGroupPage {
  readonly groups: readonly (KafkaGroupSummary & Partial<Pick<KafkaGroupDetail, 'offsets'>>)[]
  readonly hasMore: boolean
}

/** The request of CHANGE_KAFKA_GROUP. Both changes are idempotent. */
export type KafkaGroupChange =
  | { readonly kind: 'delete'; readonly group: string; readonly topic: string | undefined }
  | {
      readonly kind: 'seek'
      readonly group: string
      readonly topic: string
      readonly offsets: KafkaGroupDetail['offsets']
    }

/** One partition in a KAFKA_LOWEST_OFFSETS request, with Kafka's topic id and partition index. */
export interface KafkaPartitionKey {
  readonly topicId: string
  readonly topic: string
  readonly partition: number
}

/** The lowest committed offset of Kafka groups in a partition, and a group that has it. */
export interface KafkaLowestOffset {
  readonly group: string
  readonly offset: number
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
