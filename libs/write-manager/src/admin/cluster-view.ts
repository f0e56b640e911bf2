import type { Durability } from '@sluice/domain'
import { isClosing, openPartitions, type TopicInfo, type TopicSettings } from '@sluice/metadata'

/** A topic in API responses. */

export interface TopicView {
  readonly name: string
  /** The names of the partitions that accept messages, in order. */
  readonly partitions: readonly string[]
  /** The names of the partitions that no longer accept messages. They are removed once they are consumed or expired. */
  readonly closing: readonly string[]
  /** The number of partitions, counted from the first, to which keys are hashed. */
  readonly key_partitions: number
  /**
   * The rule by which partitions are added to the topic automatically: `messages`, `bytes`, `rate` or `off`. If absent,
   * the cluster's default rule applies.
   */
  readonly growth?: string
  readonly growth_limit?: number
  readonly partitions_max?: number
  readonly replication_factor: number
  /** How long messages are retained, in milliseconds. Each retention field is absent if the topic has no such limit. */
  readonly retention_ms?: number
  readonly retention_bytes?: number
  readonly retention_messages?: number
  readonly retention_acked_ms?: number
  /** True if the topic is compacted by key, and absent otherwise. */
  readonly retention_by_key?: true
  /** How long compaction keeps a message with a null value, in milliseconds. If absent, one day. */
  readonly tombstone_retention_ms?: number
  /** The maximum size of a message in this topic, in bytes. If absent, the cluster's limit applies. */
  readonly message_bytes_max?: number
  /** How long the topic remembers a deduplication key, in milliseconds. If absent, the window is ten minutes. */
  readonly dedup_window_ms?: number
  /**
   * The topic's default for when a publish is acknowledged: by a `quorum` of replicas, or by the `leader` alone. If
   * absent, `quorum` applies.
   */
  readonly acks?: Durability
  readonly created_at: string
}

export function topicView(topic: TopicInfo): TopicView {
  return {
    name: topic.name,
    partitions: openPartitions(topic).map(({ name }) => name),
    closing: topic.partitions.filter(({ number }) => isClosing(topic, number)).map(({ name }) => name),
    key_partitions: topic.keyPartitions,
    ...(topic.growth === undefined ? {} : { growth: topic.growth.by }),
    ...(topic.growth === undefined || topic.growth.by === 'off' ? {} : { growth_limit: topic.growth.limit }),
    ...(topic.growthMax === undefined ? {} : { partitions_max: topic.growthMax }),
    replication_factor: topic.replicationFactor,
    ...retentionView(topic.settings),
    ...settingsView(topic.settings),
    created_at: new Date(topic.createdAt).toISOString(),
  }
}

export function retentionView(settings: TopicSettings): Partial<TopicView> {
  const { retentionMs, retentionBytes, retentionMessages, retentionAckedMs } = settings
  return {
    ...(retentionMs === undefined ? {} : { retention_ms: retentionMs }),
    ...(retentionBytes === undefined ? {} : { retention_bytes: retentionBytes }),
    ...(retentionMessages === undefined ? {} : { retention_messages: retentionMessages }),
    ...(retentionAckedMs === undefined ? {} : { retention_acked_ms: retentionAckedMs }),
  }
}

function settingsView({
  retentionByKey,
  tombstoneRetentionMs,
  messageBytesMax,
  dedupWindowMs,
  acks,
}: TopicSettings): Partial<TopicView> {
  return {
    ...(retentionByKey === undefined ? {} : { retention_by_key: retentionByKey }),
    ...(tombstoneRetentionMs === undefined ? {} : { tombstone_retention_ms: tombstoneRetentionMs }),
    ...(messageBytesMax === undefined ? {} : { message_bytes_max: messageBytesMax }),
    ...(dedupWindowMs === undefined ? {} : { dedup_window_ms: dedupWindowMs }),
    ...(acks === undefined ? {} : { acks }),
  }
}
