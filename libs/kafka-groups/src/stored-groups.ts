import { unreachable } from '@sluice/foundation'
import {
  type CommittedOffset,
  generationBytes,
  type GenerationRecord,
  type GroupRecord,
  offsetBytes,
  type PartitionKey,
} from './group-record.js'

/** The maximum number of offsets per record, which bounds a record's size. */
const OFFSETS_PER_RECORD = 128

/** The offsets that a group has committed for one topic, by partition index. */
export interface TopicOffsets {
  readonly topicId: string
  readonly topic: string
  readonly partitions: ReadonlyMap<number, CommittedOffset>
}

interface StoredGroup {
  generation: GenerationRecord | undefined
  readonly topics: Map<string, TopicOffsets & { readonly partitions: Map<number, CommittedOffset> }>
}

/** The state that the records of one partition of the group log add up to. */
export class StoredGroups {
  readonly #groups = new Map<string, StoredGroup>()
  #sizeBytes = 0

  /** The approximate size of the records that would recreate this state. */
  get sizeBytes(): number {
    return this.#sizeBytes
  }

  names(): string[] {
    return [...this.#groups.keys()]
  }

  generation(group: string): GenerationRecord | undefined {
    return this.#groups.get(group)?.generation
  }

  topics(group: string): TopicOffsets[] {
    return [...(this.#groups.get(group)?.topics.values() ?? [])]
  }

  offsets(group: string): CommittedOffset[] {
    return this.topics(group).flatMap(({ partitions }) => [...partitions.values()])
  }

  offset(group: string, { topicId, partition }: PartitionKey): CommittedOffset | undefined {
    return this.#groups.get(group)?.topics.get(topicId)?.partitions.get(partition)
  }

  hasOffsets(group: string): boolean {
    return (this.#groups.get(group)?.topics.size ?? 0) > 0
  }

  /** Returns records that recreate a group. Once they are in the log, the group's earlier records are not needed. */
  recordsOf(group: string): GroupRecord[] {
    const generation = this.generation(group)
    return [...(generation === undefined ? [] : [generation]), ...offsetRecords(group, this.offsets(group))]
  }

  apply(record: GroupRecord): void {
    const stored = this.#groups.get(record.group) ?? { generation: undefined, topics: new Map() }
    switch (record.kind) {
      case 'generation':
        this.#setGeneration(stored, record)
        break
      case 'offsets':
        for (const offset of record.offsets) this.#setOffset(stored, offset)
        break
      case 'delete-offsets':
        for (const key of record.partitions) this.#deleteOffset(stored, key)
        break
      case 'delete-group':
        this.#setGeneration(stored, undefined)
        for (const key of this.offsets(record.group)) this.#deleteOffset(stored, key)
        break
      default:
        unreachable(record)
    }
    if (stored.generation === undefined && stored.topics.size === 0) this.#groups.delete(record.group)
    else this.#groups.set(record.group, stored)
  }

  #setGeneration(stored: StoredGroup, generation: GenerationRecord | undefined): void {
    if (stored.generation !== undefined) this.#sizeBytes -= generationBytes(stored.generation)
    if (generation !== undefined) this.#sizeBytes += generationBytes(generation)
    stored.generation = generation
  }

  #setOffset({ topics }: StoredGroup, offset: CommittedOffset): void {
    const { topicId, topic, partition } = offset
    if (!topics.has(topicId)) topics.set(topicId, { topicId, topic, partitions: new Map() })
    const { partitions } = topics.get(topicId)!
    const previous = partitions.get(partition)
    this.#sizeBytes += offsetBytes(offset) - (previous === undefined ? 0 : offsetBytes(previous))
    partitions.set(partition, offset)
  }

  #deleteOffset({ topics }: StoredGroup, { topicId, partition }: PartitionKey): void {
    const partitions = topics.get(topicId)?.partitions
    const previous = partitions?.get(partition)
    if (partitions === undefined || previous === undefined) return
    this.#sizeBytes -= offsetBytes(previous)
    partitions.delete(partition)
    if (partitions.size === 0) topics.delete(topicId)
  }
}

/** Returns the records that commit these offsets. */
export function offsetRecords(group: string, offsets: readonly CommittedOffset[]): GroupRecord[] {
  return inChunks(offsets).map((chunk) => ({ kind: 'offsets', group, offsets: chunk }))
}

/** Returns the records that delete the offsets of these partitions. */
export function deletionRecords(group: string, keys: readonly PartitionKey[]): GroupRecord[] {
  const partitions = keys.map(({ topicId, partition }) => ({ topicId, partition }))
  return inChunks(partitions).map((chunk) => ({ kind: 'delete-offsets', group, partitions: chunk }))
}

function inChunks<T>(items: readonly T[]): T[][] {
  return Array.from({ length: Math.ceil(items.length / OFFSETS_PER_RECORD) }, (_, i) =>
    items.slice(i * OFFSETS_PER_RECORD, (i + 1) * OFFSETS_PER_RECORD),
  )
}
