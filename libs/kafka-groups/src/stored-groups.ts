import { checkDerived, unreachable } from '@sluice/foundation'
import { type ConsumerMember, consumerMemberBytes } from './consumer/consumer-member.js'
import {
  type CommittedOffset,
  type ConsumerMemberRecord,
  generationBytes,
  type GenerationRecord,
  type GroupRecord,
  offsetBytes,
  type Ownership,
  type ParticipationRecord,
  type PartitionKey,
  type PendingOffset,
  withOwnership,
} from './group-record.js'
import { StoredPending } from './stored-pending.js'
import { TopicReaders } from './topic-readers.js'

/** Bounds a record's size. */
const OFFSETS_PER_RECORD = 128

/** The offsets that a group has committed for one topic, by partition index. */
export interface TopicOffsets {
  readonly topicId: string
  readonly topic: string
  readonly partitions: ReadonlyMap<number, CommittedOffset>
}

interface StoredGroup {
  readonly name: string
  sizeBytes: number
  usedAt: number
  isStandalone: boolean
  ownership: Ownership | undefined
  generation: GenerationRecord | undefined
  /** Absent unless the group has members under the consumer protocol. */
  members?: Map<string, ConsumerMember> | undefined
  readonly topics: Map<string, TopicOffsets & { readonly partitions: Map<number, CommittedOffset> }>
}

/** The state that the records of one partition of the group log add up to. */
export class StoredGroups {
  readonly #groups = new Map<string, StoredGroup>()
  /** By topic id. */
  readonly #readers = new Map<string, TopicReaders>()
  readonly #pending = new StoredPending()
  #sizeBytes = 0

  get pending(): Omit<StoredPending, 'apply'> {
    return this.#pending
  }

  /** The approximate size of the records that would recreate this state. */
  get sizeBytes(): number {
    return this.#sizeBytes + this.#pending.sizeBytes
  }

  /** Includes groups that only a transaction names. */
  names(): string[] {
    return [...new Set([...this.#groups.keys(), ...this.#pending.names()])]
  }

  exists(group: string): boolean {
    return this.#groups.has(group)
  }

  sizeBytesOf(group: string): number {
    const pendingBytes = this.#pending.recordBytesOf(group) + this.#pending.offsetBytesOf(group)
    return (this.#groups.get(group)?.sizeBytes ?? 0) + pendingBytes
  }

  /** Returns the time of a group's last commit or generation, in milliseconds since the epoch. */
  usedAt(group: string): number | undefined {
    const [transaction] = this.#pending.all(group)
    return this.#groups.get(group)?.usedAt ?? transaction?.at
  }

  /** Returns true if a group's last commit has the mark `isStandalone`, and no generation has followed it. */
  isStandalone(group: string): boolean {
    return this.#groups.get(group)?.isStandalone ?? false
  }

  /** The groups with offsets for each topic, by topic id. */
  get readers(): ReadonlyMap<string, Pick<TopicReaders, 'names' | 'lowest'>> {
    return this.#readers
  }

  ownership(group: string): Ownership | undefined {
    return this.#groups.get(group)?.ownership
  }

  generation(group: string): GenerationRecord | undefined {
    return this.#groups.get(group)?.generation
  }

  /** Returns the members under the consumer protocol, by id. */
  members(group: string): ReadonlyMap<string, ConsumerMember> {
    return this.#groups.get(group)?.members ?? new Map()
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

  /** Counts pending offsets too. */
  hasOffsets(group: string): boolean {
    return (this.#groups.get(group)?.topics.size ?? 0) > 0 || this.#pending.hasOffsets(group)
  }

  /** Returns records that recreate a group. Once they are in the log, the group's earlier records are not needed. */
  recordsOf(group: string): GroupRecord[] {
    const generation = this.generation(group)
    const offsets = offsetRecords(group, this.offsets(group), this.isStandalone(group))
    const records = generation === undefined ? offsets : [generation, ...offsets]
    for (const [memberId, member] of this.members(group))
      records.push({ kind: 'consumer-member', group, memberId, member })
    for (const { record, offsets } of this.#pending.all(group))
      records.push(record, ...pendingRecords(record, [...offsets.values()]))
    return records.map((record) => withOwnership(record, this.ownership(group)))
  }

  /** @param at the record's timestamp */
  apply(record: GroupRecord, at: number): void {
    const stored: StoredGroup = this.#groups.get(record.group) ?? {
      name: record.group,
      sizeBytes: 0,
      usedAt: at,
      isStandalone: false,
      ownership: undefined,
      generation: undefined,
      topics: new Map(),
    }
    const bytesBefore = stored.sizeBytes
    switch (record.kind) {
      case 'generation':
        this.#setGeneration(stored, record)
        stored.usedAt = at
        stored.isStandalone = false
        stored.ownership = record.ownership
        break
      case 'consumer-member':
        this.#setMember(stored, record)
        stored.usedAt = at
        break
      case 'offsets':
        for (const offset of record.offsets) this.#setOffset(stored, offset)
        stored.usedAt = at
        stored.isStandalone = record.isStandalone === true
        stored.ownership = record.ownership
        break
      case 'pending-offsets':
        this.#pending.apply(record, at)
        stored.usedAt = at
        stored.ownership = record.ownership
        break
      case 'participation':
      case 'delete-pending':
        this.#pending.apply(record, at)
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
    this.#sizeBytes += stored.sizeBytes - bytesBefore
    if (
      stored.generation === undefined &&
      stored.members === undefined &&
      stored.topics.size === 0 &&
      !this.#pending.hasOffsets(record.group)
    )
      this.#groups.delete(record.group)
    else this.#groups.set(record.group, stored)
  }

  /** Compares the counters and indexes with those that a load after a rewrite would compute. */
  checkConsistency(): void {
    const copy = new StoredGroups()
    for (const name of this.names()) for (const record of this.recordsOf(name)) copy.apply(record, 0)
    checkDerived("the stored groups' counters and indexes", this.#derived(), copy.#derived())
  }

  #derived(): unknown {
    const sizes = new Map(Array.from(this.#groups, ([name, { sizeBytes }]) => [name, sizeBytes]))
    const readers = new Map(Array.from(this.#readers, ([topicId, one]) => [topicId, one.derived()]))
    return [this.#sizeBytes, sizes, readers, this.#pending.derived()]
  }

  #setGeneration(stored: StoredGroup, generation: GenerationRecord | undefined): void {
    if (stored.generation !== undefined) stored.sizeBytes -= generationBytes(stored.generation)
    if (generation !== undefined) stored.sizeBytes += generationBytes(generation)
    stored.generation = generation
  }

  #setMember(stored: StoredGroup, { memberId, member }: ConsumerMemberRecord): void {
    const members = stored.members ?? new Map<string, ConsumerMember>()
    const previous = members.get(memberId)
    if (previous !== undefined) stored.sizeBytes -= consumerMemberBytes(previous)
    if (member === null) members.delete(memberId)
    else {
      members.set(memberId, member)
      stored.sizeBytes += consumerMemberBytes(member)
    }
    stored.members = members.size > 0 ? members : undefined
  }

  #setOffset(stored: StoredGroup, offset: CommittedOffset): void {
    const { name, topics } = stored
    const { topicId, topic, partition } = offset
    if (!topics.has(topicId)) topics.set(topicId, { topicId, topic, partitions: new Map() })
    const { partitions } = topics.get(topicId)!
    const previous = partitions.get(partition)
    stored.sizeBytes += offsetBytes(offset) - (previous === undefined ? 0 : offsetBytes(previous))
    partitions.set(partition, offset)
    if (!this.#readers.has(topicId)) this.#readers.set(topicId, new TopicReaders())
    this.#readers.get(topicId)!.update(name, partition, partitions)
  }

  #deleteOffset(stored: StoredGroup, { topicId, partition }: PartitionKey): void {
    const { name, topics } = stored
    const partitions = topics.get(topicId)?.partitions
    const previous = partitions?.get(partition)
    if (partitions === undefined || previous === undefined) return
    stored.sizeBytes -= offsetBytes(previous)
    partitions.delete(partition)
    if (partitions.size === 0) topics.delete(topicId)
    const readers = this.#readers.get(topicId)!
    readers.update(name, partition, partitions)
    if (readers.isEmpty) this.#readers.delete(topicId)
  }
}

export function offsetRecords(
  group: string,
  offsets: readonly CommittedOffset[],
  isStandalone: boolean,
): GroupRecord[] {
  return inChunks(offsets).map((chunk) => ({
    kind: 'offsets',
    group,
    offsets: chunk,
    ...(isStandalone && { isStandalone }),
  }))
}

export function deletionRecords(group: string, keys: readonly PartitionKey[]): GroupRecord[] {
  const partitions = keys.map(({ topicId, partition }) => ({ topicId, partition }))
  return inChunks(partitions).map((chunk) => ({ kind: 'delete-offsets', group, partitions: chunk }))
}

export function pendingRecords(
  { group, producerId }: ParticipationRecord,
  offsets: readonly PendingOffset[],
): GroupRecord[] {
  return inChunks(offsets).map((chunk) => ({ kind: 'pending-offsets', group, producerId, offsets: chunk }))
}

export function inChunks<T>(items: readonly T[]): T[][] {
  return Array.from({ length: Math.ceil(items.length / OFFSETS_PER_RECORD) }, (_, i) =>
    items.slice(i * OFFSETS_PER_RECORD, (i + 1) * OFFSETS_PER_RECORD),
  )
}
