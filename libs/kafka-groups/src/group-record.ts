import type { ConsumerMember } from './consumer/consumer-member.js'

/**
 * A record of the group log, which is stored as JSON. Every record overwrites or deletes state regardless of what came
 * before it, so appending a copy of the current state changes nothing.
 */
export type GroupRecord =
  | GenerationRecord
  | ConsumerMemberRecord
  | OffsetsRecord
  | PendingRecord
  | { readonly kind: 'delete-offsets'; readonly group: string; readonly partitions: readonly PartitionKey[] }
  | { readonly kind: 'delete-group'; readonly group: string }

export type PendingRecord =
  | ParticipationRecord
  | (ProducerKey & {
      readonly kind: 'pending-offsets'
      readonly offsets: readonly PendingOffset[]
      readonly ownership?: Ownership
    })
  | (ProducerKey & { readonly kind: 'delete-pending'; readonly partitions: readonly PartitionKey[] })

interface ProducerKey {
  readonly group: string
  /** In decimal. */
  readonly producerId: string
}

/** A producer's latest transaction in a group. Ending or replacing it deletes its pending offsets. */
export interface ParticipationRecord extends ProducerKey {
  readonly kind: 'participation'
  readonly epoch: number
  readonly number: number
  /** Absent once the transaction has ended. */
  readonly open:
    | {
        readonly transactionalId: string
        readonly startedAt: number
        readonly timeoutMs: number
        readonly principal?: string | undefined
      }
    | undefined
  /** The principal of an ended transaction. A stored record may lack it. */
  readonly principal?: string | undefined
}

export interface PendingOffset {
  readonly offset: CommittedOffset
  /** Increases with each request, and decides between the offsets of concurrent transactions. */
  readonly order: number
}

/** Who uses a group. It is absent without access control, and a stored record may lack it. */
export interface Ownership {
  /** The ids of the principals that have joined or committed, the most recent last. */
  readonly owners: readonly string[]
  /**
   * A topic of the last join or commit that had one. It guards a group that has neither subscriptions nor offsets. Until
   * the group's first topic, it can list the first key's topic names and prefixes instead, each after a space. `null` stands for the group's name.
   */
  readonly topic: string | null
}

interface OffsetsRecord {
  readonly kind: 'offsets'
  readonly group: string
  readonly offsets: readonly CommittedOffset[]
  /** Present if a client without membership committed to a group that already had offsets, as one that uses `assign()` does. */
  readonly isStandalone?: true
  readonly ownership?: Ownership
}

/** A completed generation: either every member has its assignment, or the group is empty. */
export interface GenerationRecord {
  readonly kind: 'generation'
  /** Present under the consumer protocol, where `generation` is the group epoch and each member has its own record. */
  readonly type?: 'consumer'
  readonly group: string
  readonly generation: number
  readonly protocolType: string
  /** The selected protocol, which for consumers names the assignor. It is empty if there are no members. */
  readonly protocol: string
  readonly leader: string
  readonly members: readonly MemberRecord[]
  readonly ownership?: Ownership
}

export interface ConsumerMemberRecord {
  readonly kind: 'consumer-member'
  readonly group: string
  readonly memberId: string
  /** `null` removes the member. */
  readonly member: ConsumerMember | null
}

export interface MemberRecord {
  readonly memberId: string
  /** The `group.instance.id` of a static member. */
  readonly instanceId: string | null
  readonly clientId: string
  readonly clientHost: string
  readonly sessionTimeoutMs: number
  readonly rebalanceTimeoutMs: number
  /** The subscribed topics, or `null` if the member's metadata is not a consumer's subscription. */
  readonly topics: readonly string[] | null
  /** The supported protocols in order of preference, with their metadata in base64. */
  readonly protocols: readonly { readonly name: string; readonly metadata: string }[]
  /** The member's assignment in base64. */
  readonly assignment: string
}

/** Identifies a partition by topic id, so that a topic that is deleted and created again starts without offsets. */
export interface PartitionKey {
  readonly topicId: string
  readonly partition: number
}

export interface CommittedOffset extends PartitionKey {
  readonly topic: string
  readonly offset: number
  readonly leaderEpoch: number
  readonly metadata: string
  /** Present if no client committed this offset. It makes a subscription to a work queue outlast the group's members. */
  readonly isPlaceholder?: true
  /** Since when the group's members have not subscribed to the topic, in milliseconds since the epoch. */
  readonly unsubscribedAt?: number | undefined
}

export const NO_OFFSET = -1

export function isCommitted(offset: CommittedOffset | undefined): boolean {
  return offset !== undefined && offset.isPlaceholder !== true
}

export function withOwnership(record: GroupRecord, ownership: Ownership | undefined): GroupRecord {
  const isOwned =
    ownership !== undefined &&
    (record.kind === 'generation' || record.kind === 'offsets' || record.kind === 'pending-offsets')
  return isOwned ? { ...record, ownership } : record
}

/** The approximate size of the field names and numbers of one member or offset in JSON. */
const FIELDS_BYTES = 128

/** Estimates the size of a member in a record, without its assignment. */
export function memberBytes(member: Omit<MemberRecord, 'memberId' | 'assignment'>): number {
  const { instanceId, clientId, clientHost, topics, protocols } = member
  return 2 * FIELDS_BYTES + JSON.stringify([instanceId, clientId, clientHost, topics, protocols]).length
}

const USUAL_NAME_BYTES = 128
/** Low enough that `groupsMax` groups with the longest ASCII names fit in `stateBytesMax`. */
const LONG_NAME_WEIGHT = 6

/** Returns the extra size that a long name or protocol type counts as, so that a narrow key cannot fill ListGroups. */
export function longNameBytes(group: string, protocolType = ''): number {
  const sizeBytes = Buffer.byteLength(group) + Buffer.byteLength(protocolType)
  return LONG_NAME_WEIGHT * Math.max(sizeBytes - USUAL_NAME_BYTES, 0)
}

export function offsetBytes({ topic, metadata }: CommittedOffset): number {
  return FIELDS_BYTES + topic.length + metadata.length
}

export function generationBytes({ group, members }: Pick<GenerationRecord, 'group' | 'members'>): number {
  return members.reduce(
    (sum, member) => sum + memberBytes(member) + member.assignment.length,
    FIELDS_BYTES + group.length,
  )
}
