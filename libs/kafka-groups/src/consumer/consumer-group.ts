import { checkDerived, invariant } from '@sluice/foundation'
import { ErrorCode } from '@sluice/kafka-protocol'
import type { GroupHost } from '../group-host.js'
import type { PartitionKey } from '../group-record.js'
import type { MemberClaim, MemberName } from '../group-requests.js'
import {
  type ConsumerHeartbeat,
  type HeartbeatResult,
  isLeave,
  JOIN_EPOCH,
  profileAfter,
  STATIC_LEAVE_EPOCH,
} from './consumer-heartbeat.js'
import {
  type ConsumerMember,
  type ConsumerProfile,
  type MemberPartitions,
  ownedBy,
  profileBytes,
  topicsOf,
} from './consumer-member.js'
import { PartitionSet, type TopicPartitions } from './partition-set.js'
import { TargetAssignment } from './target-assignment.js'

export interface ConsumerGroupDescription {
  readonly type: 'consumer'
  readonly state: 'Empty' | TargetAssignment['state']
  /** The group epoch. */
  readonly generation: number
  readonly protocolType: string
  /** The assignor. It is empty if there are no members. */
  readonly protocol: string
  readonly members: readonly (ConsumerProfile & {
    readonly epoch: number
    /** A topic can have several entries, here and in `target`. */
    readonly owned: readonly TopicPartitions[]
    readonly target: readonly TopicPartitions[]
  })[]
}

interface Session {
  member: ConsumerMember
  seenAt: number
  /** When the member received its epoch, and so when its revocation began. */
  advancedAt: number
  /** True if the member's latest report has none of the partitions that it must revoke. */
  hasRevoked: boolean
}

const HEARTBEATS_PER_SESSION = 9
const INTERVAL_MS_MAX = 5000
/** A member that waits for partitions learns of their release only from a heartbeat. */
const RECONCILING_INTERVAL_MS_MAX = 500

const FAILURES = {
  // Unknown members get it too, because `@platformatic/kafka` does not give up its partitions after UNKNOWN_MEMBER_ID.
  FENCED_MEMBER_EPOCH: 'The member has expired or its epoch is outdated. Give up all partitions and rejoin.',
  FENCED_INSTANCE_ID: 'The group.instance.id does not belong to this member.',
  UNRELEASED_INSTANCE_ID:
    'Another member has this group.instance.id. Close it, or wait until its session expires.',
  GROUP_MAX_SIZE_REACHED:
    "The group or the key's share of the coordinator is full. Use fewer members, topics or groups.",
  COORDINATOR_NOT_AVAILABLE: 'The coordinator cannot store changes at the moment. Retry the request.',
} as const

/**
 * The membership of one group under Kafka's consumer protocol (KIP-848). A heartbeat moves its member one step towards
 * the target assignment: it first revokes partitions, and then receives those that no other member owns.
 *
 * Each step has a new epoch, and only a heartbeat with that epoch starts the next. A confirmation therefore proves that
 * the member has seen the revocation, and a member that lost a response is only one epoch behind.
 */
export class ConsumerGroup {
  readonly protocolType = 'consumer'
  /** The monotonic time at which the group was created or loaded. */
  readonly knownSince: number
  readonly #name: string
  readonly #host: GroupHost
  readonly #sessions = new Map<string, Session>()
  /** The sessions of static members, by instance id. */
  readonly #instances = new Map<string | null, Session>()
  readonly #owned = new PartitionSet()
  readonly #target: TargetAssignment
  /** The highest epoch that any member has received. */
  #epoch: number
  #lastLeaveAt: number
  #sizeBytes = 0

  /** Restores the stored members, which start new sessions. */
  constructor(name: string, host: GroupHost) {
    this.knownSince = host.now()
    this.#name = name
    this.#host = host
    this.#target = new TargetAssignment(host, () => this.#members())
    this.#epoch = host.storedGeneration(name)?.generation ?? 0
    this.#lastLeaveAt = host.now()
    for (const member of host.storedMembers(name)) this.#open(member)
  }

  get memberCount(): number {
    return this.#sessions.size
  }

  get isEmpty(): boolean {
    return this.memberCount === 0
  }

  get isIdle(): boolean {
    return this.isEmpty
  }

  get isStable(): boolean {
    return !this.isEmpty && this.#target.state === 'Stable'
  }

  get isAbandoned(): boolean {
    return this.isEmpty && this.#host.now() - this.#lastLeaveAt >= this.#host.limits.emptyRetentionMs
  }

  /** The size of the members' profiles. */
  get sizeBytes(): number {
    return this.#sizeBytes
  }

  get targetBytes(): number {
    return this.#target.sizeBytes
  }

  get topics(): ReadonlySet<string | null> {
    return this.#target.topics
  }

  describe(): ConsumerGroupDescription {
    return {
      type: 'consumer',
      state: this.isEmpty ? 'Empty' : this.#target.state,
      generation: this.#epoch,
      protocolType: this.protocolType,
      protocol: this.isEmpty ? '' : this.#target.assignor,
      members: this.#members().map((member) => ({
        ...member.profile,
        epoch: member.epoch,
        owned: ownedBy(member),
        target: this.#target.of(member),
      })),
    }
  }

  heartbeat(request: ConsumerHeartbeat): HeartbeatResult {
    const { memberId, epoch, isReadOnly = false } = request
    if (isReadOnly && epoch <= JOIN_EPOCH) return failure('COORDINATOR_NOT_AVAILABLE')
    if (epoch === JOIN_EPOCH) return this.#join(request)
    if (this.#isFencedInstance(request)) return failure('FENCED_INSTANCE_ID')
    const session = this.#sessions.get(memberId)
    if (isLeave(epoch)) {
      if (session !== undefined) this.#leave(session, epoch)
      return { errorCode: ErrorCode.NONE, memberId, memberEpoch: epoch }
    }
    if (session === undefined || (epoch !== session.member.epoch && epoch !== session.member.previousEpoch))
      return failure('FENCED_MEMBER_EPOCH')
    session.seenAt = this.#host.now()
    const profile = profileAfter(request, session.member.profile)
    if (profile !== session.member.profile) {
      if (isReadOnly) return failure('COORDINATOR_NOT_AVAILABLE')
      if (!this.#admit(profile, session, request)) return failure('GROUP_MAX_SIZE_REACHED')
      this.#store(session, { ...session.member, profile })
    }
    if (epoch === session.member.epoch) this.#reconcile(session, request)
    return this.#result(session.member, request)
  }

  /**
   * Returns whether a client may commit offsets. A commit can race with a heartbeat, so an older epoch is valid for the
   * partitions that the member has owned ever since. A client without membership may commit only while the group is empty.
   */
  checkCommit(claim: MemberClaim, partitions: readonly PartitionKey[]): ErrorCode {
    const epoch = claim.generation
    if (epoch < 0 && this.isEmpty) return ErrorCode.NONE
    const member = this.#sessions.get(claim.memberId)?.member
    if (member === undefined) return ErrorCode.UNKNOWN_MEMBER_ID
    if (epoch <= JOIN_EPOCH || epoch > member.epoch) return ErrorCode.STALE_MEMBER_EPOCH
    if (epoch === member.epoch) return ErrorCode.NONE
    const kept = new PartitionSet(ownedBy(member).filter(({ sinceEpoch }) => sinceEpoch <= epoch))
    return partitions.every(({ topicId, partition }) => kept.has(topicId, partition))
      ? ErrorCode.NONE
      : ErrorCode.STALE_MEMBER_EPOCH
  }

  /** Removes a member for an administrator, who may name a static member by its instance id alone. */
  leave(name: MemberName): number {
    const { memberId, instanceId } = name
    if (memberId !== '' && this.#isFencedInstance(name)) return ErrorCode.FENCED_INSTANCE_ID
    const session = this.#sessions.get(memberId) ?? this.#instances.get(instanceId)
    if (session === undefined) return ErrorCode.UNKNOWN_MEMBER_ID
    this.#remove(session)
    return ErrorCode.NONE
  }

  /** Removes the members whose session has expired, or whose revocation is overdue. */
  tick(): void {
    const now = this.#host.now()
    for (const session of this.#sessions.values()) {
      const { member, seenAt, advancedAt, hasRevoked } = session
      const isOverdue =
        member.revoking.length > 0 && !hasRevoked && now - advancedAt >= member.profile.rebalanceTimeoutMs
      if (isOverdue || now - seenAt >= this.#host.limits.consumerSessionTimeoutMs) this.#remove(session)
    }
  }

  followTopics(): void {
    this.#target.followTopics()
  }

  checkConsistency(): void {
    const members = this.#members()
    const owned = new PartitionSet()
    const instances = new Map<string | null, Session>()
    let sizeBytes = 0
    for (const session of this.#sessions.values()) {
      const { member } = session
      invariant(owned.split(ownedBy(member)).inside.length === 0, 'a partition has one owner')
      invariant(member.epoch <= this.#epoch, "no member is ahead of its group's epoch")
      owned.add(ownedBy(member))
      sizeBytes += profileBytes(member.profile)
      if (member.profile.instanceId !== null) instances.set(member.profile.instanceId, session)
    }
    checkDerived("a group's members", new Set(members), new Set(this.#host.storedMembers(this.#name)))
    checkDerived('the owned partitions', new Set(this.#owned.toList()), new Set(owned.toList()))
    checkDerived("a group's instances and size", [this.#instances, this.#sizeBytes], [instances, sizeBytes])
    this.#target.checkConsistency()
  }

  /** A member that rejoins, or that replaces a static member, consumes nothing yet. It inherits the assignment. */
  #join(request: ConsumerHeartbeat): HeartbeatResult {
    const known = this.#sessions.get(request.memberId)
    if (known !== undefined && known.member.profile.instanceId !== request.instanceId)
      return failure('FENCED_INSTANCE_ID')
    const replaced = known ?? this.#instances.get(request.instanceId)
    if (replaced !== known && replaced?.member.epoch !== STATIC_LEAVE_EPOCH)
      return failure('UNRELEASED_INSTANCE_ID')
    const profile = profileAfter({ ...request, memberId: request.memberId || this.#host.uniqueId() })
    if (!this.#admit(profile, replaced, request)) return failure('GROUP_MAX_SIZE_REACHED')
    if (replaced !== undefined) this.#remove(replaced)
    const subscribed = new Set(topicsOf(profile).map(this.#host.topicIdOf))
    const session = this.#open({
      profile,
      epoch: JOIN_EPOCH,
      previousEpoch: JOIN_EPOCH,
      assigned: (replaced?.member.assigned ?? [])
        .filter(({ topicId }) => subscribed.has(topicId))
        .map((entry) => ({ ...entry, sinceEpoch: this.#epoch + 1 })),
      revoking: [],
    })
    this.#target.updateIfDue()
    const { assigned } = this.#nextStep(session.member) ?? session.member
    this.#advance(session, { assigned, revoking: [] })
    return this.#result(session.member, request)
  }

  #leave(session: Session, epoch: number): void {
    if (epoch === STATIC_LEAVE_EPOCH && session.member.profile.instanceId !== null) {
      session.seenAt = this.#host.now()
      this.#store(session, { ...session.member, epoch, previousEpoch: epoch, revoking: [] })
    } else this.#remove(session)
  }

  #admit(profile: ConsumerProfile, replaced: Session | undefined, { principal }: ConsumerHeartbeat): boolean {
    const { limits, admit } = this.#host
    const topics = topicsOf(profile)
    const growthBytes =
      profileBytes(profile) - (replaced === undefined ? 0 : profileBytes(replaced.member.profile))
    if (replaced === undefined && this.memberCount >= limits.membersMax) return false
    if (topics.length > limits.memberTopicsMax || this.#sizeBytes + growthBytes > limits.groupBytesMax)
      return false
    // A profile counts both in the group and in its stored record.
    const totalBytes = 2 * growthBytes + this.#target.growthBytes(topics)
    return admit(this.#name, totalBytes, { member: { topics }, protocolType: this.protocolType, principal })
  }

  #reconcile(session: Session, { owned, isReadOnly }: ConsumerHeartbeat): void {
    const { member } = session
    const confirms = ({ revoking }: MemberPartitions): boolean =>
      owned !== null && revoking.length > 0 && new PartitionSet(revoking).split(owned).inside.length === 0
    if (owned !== null) session.hasRevoked = confirms(member)
    this.#target.updateIfDue()
    if (isReadOnly === true || this.#target.isReachedBy(member.profile.memberId)) return
    if (member.revoking.length > 0 && !session.hasRevoked) return
    const step = this.#nextStep(member)
    if (step === undefined) return
    this.#advance(session, step)
    // A client that never started these partitions sees no change, and may not report again.
    session.hasRevoked = confirms(step)
  }

  /** Returns the next partitions of a member that has confirmed its revocations, or `undefined` if they stay the same. */
  #nextStep(member: ConsumerMember): MemberPartitions | undefined {
    const target = this.#target.of(member)
    const { inside: kept, outside: lost } = new PartitionSet(target).split(member.assigned)
    // A deleted topic has no next owner, and a client that could not look up its id would never confirm.
    const revoking = lost.filter(({ topicId }) => !this.#host.isDeleted(topicId))
    if (revoking.length > 0) return { assigned: kept, revoking }
    const free = this.#owned.split(target).outside.map((entry) => ({ ...entry, sinceEpoch: this.#epoch + 1 }))
    return free.length + lost.length + member.revoking.length > 0
      ? { assigned: [...kept, ...free], revoking }
      : undefined
  }

  #advance(session: Session, partitions: MemberPartitions): void {
    const { profile, epoch } = session.member
    session.advancedAt = this.#host.now()
    this.#store(session, { profile, epoch: ++this.#epoch, previousEpoch: epoch, ...partitions })
  }

  #result(
    { profile: { memberId }, epoch, assigned }: ConsumerMember,
    request: ConsumerHeartbeat,
  ): HeartbeatResult {
    return {
      errorCode: ErrorCode.NONE,
      memberId,
      memberEpoch: epoch,
      heartbeatIntervalMs: Math.min(
        Math.floor(this.#host.limits.consumerSessionTimeoutMs / HEARTBEATS_PER_SESSION),
        this.#target.isReachedBy(memberId) ? INTERVAL_MS_MAX : RECONCILING_INTERVAL_MS_MAX,
      ),
      ...((request.epoch !== epoch || request.owned !== null) && {
        assignment: new PartitionSet(assigned).toList(),
      }),
    }
  }

  #isFencedInstance({ memberId, instanceId }: MemberName): boolean {
    return instanceId !== null && this.#instances.get(instanceId) !== this.#sessions.get(memberId)
  }

  #open(member: ConsumerMember): Session {
    const { memberId, instanceId } = member.profile
    const now = this.#host.now()
    const session = { member, seenAt: now, advancedAt: now, hasRevoked: false }
    invariant(!this.#sessions.has(memberId), 'a member has one session')
    this.#sessions.set(memberId, session)
    if (instanceId !== null) this.#instances.set(instanceId, session)
    this.#index(undefined, member)
    return session
  }

  /** The group's record comes first, so that no prefix of the log has a member whose epoch could be issued again. */
  #store(session: Session, member: ConsumerMember): void {
    const group = this.#name
    this.#index(session.member, member)
    session.member = member
    this.#host.store({
      kind: 'generation',
      type: 'consumer',
      group,
      generation: this.#epoch,
      protocolType: this.protocolType,
      protocol: '',
      leader: '',
      members: [],
    })
    this.#host.store({ kind: 'consumer-member', group, memberId: member.profile.memberId, member })
  }

  #remove({ member }: Session): void {
    const { memberId, instanceId } = member.profile
    this.#sessions.delete(memberId)
    this.#instances.delete(instanceId)
    this.#index(member, undefined)
    this.#lastLeaveAt = this.#host.now()
    this.#host.store({ kind: 'consumer-member', group: this.#name, memberId, member: null })
  }

  /** Updates what is derived from the members when one is added, changed or removed. */
  #index(before: ConsumerMember | undefined, after: ConsumerMember | undefined): void {
    const isSameProfile = before?.profile === after?.profile
    if (before !== undefined) {
      this.#owned.delete(ownedBy(before))
      this.#sizeBytes -= profileBytes(before.profile)
      if (!isSameProfile) this.#target.unsubscribe(before.profile)
    }
    if (after !== undefined) {
      this.#owned.add(ownedBy(after))
      this.#sizeBytes += profileBytes(after.profile)
      if (!isSameProfile) this.#target.subscribe(after.profile)
      this.#target.noteProgress(after)
    }
  }

  #members(): ConsumerMember[] {
    return Array.from(this.#sessions.values(), ({ member }) => member)
  }
}

function failure(code: keyof typeof FAILURES): HeartbeatResult {
  return { errorCode: ErrorCode[code], errorMessage: FAILURES[code] }
}
