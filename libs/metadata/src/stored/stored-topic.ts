import type { BrokerId } from '@sluice/domain'
import type { PartitionInfo, TopicInfo } from '../entities/entities.js'

/** A partition in a snapshot, where `bootstrapMembers` keeps its released name. */
export interface StoredPartition extends Omit<PartitionInfo, 'bootstrapMembers'> {
  readonly founders: readonly BrokerId[]
}

export interface StoredTopic extends Omit<TopicInfo, 'partitions'> {
  readonly partitions: readonly StoredPartition[]
}

export function toStoredTopic(topic: TopicInfo): StoredTopic {
  return { ...topic, partitions: topic.partitions.map(toStoredPartition) }
}

/** Also supplies the fields that older versions did not store. */
export function fromStoredTopic(stored: StoredTopic): TopicInfo {
  const { settings, trimmed, keyPartitions, nextNumber, closing } = stored as Partial<StoredTopic>
  return {
    ...stored,
    partitions: stored.partitions.map(fromStoredPartition),
    settings: settings ?? {},
    trimmed: trimmed ?? false,
    keyPartitions: keyPartitions ?? stored.partitions.length,
    nextNumber: nextNumber ?? stored.partitions.length + 1,
    closing: closing ?? [],
  }
}

function toStoredPartition(partition: PartitionInfo): StoredPartition {
  const { groupId, topic, number, name, replicas, bootstrapMembers, ...rest } = partition
  return { groupId, topic, number, name, replicas, founders: bootstrapMembers, ...rest }
}

function fromStoredPartition(
  stored: Omit<StoredPartition, 'founders'> & Partial<StoredPartition>,
): PartitionInfo {
  const { founders: bootstrapMembers = stored.replicas, ...rest } = stored
  const { moveId = 0, departing = [], departed = [] } = stored as Partial<StoredPartition>
  return { ...rest, bootstrapMembers, moveId, departing, departed }
}
