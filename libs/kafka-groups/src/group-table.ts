import { checkDerived, invariant } from '@sluice/foundation'
import { ErrorCode } from '@sluice/kafka-protocol'
import { ClassicGroup } from './classic-group.js'
import { ConsumerGroup, type ConsumerGroupDescription } from './consumer/consumer-group.js'
import { type ConsumerHeartbeat, type HeartbeatResult, isLeave } from './consumer/consumer-heartbeat.js'
import { GroupCapacity } from './group-capacity.js'
import { guardAfterEmptyJoin } from './group-guard.js'
import type { Admission, GroupHost } from './group-host.js'
import type { GroupLimits } from './group-limits.js'
import { GroupOffsets } from './group-offsets.js'
import {
  type GroupRecord,
  longNameBytes,
  offsetBytes,
  type PartitionKey,
  withOwnership,
} from './group-record.js'
import {
  failedJoin,
  failedSync,
  type GroupDescription,
  type JoinRequest,
  type JoinResult,
  type MemberClaim,
  type MemberName,
  type SyncRequest,
  type SyncResult,
} from './group-requests.js'
import { ANONYMOUS, GroupShares } from './group-shares.js'
import { GroupTransactions } from './group-transactions.js'
import { IdleGroups } from './idle-groups.js'
import type { StoredGroups } from './stored-groups.js'
import type { RemovalCause, TableEnvironment } from './table-environment.js'
import type { LowestOffset } from './topic-readers.js'

/** Only a group without members can change its protocol. It keeps its offsets. */
type AnyGroup = ClassicGroup | ConsumerGroup

/** Bounds the work of one tick. */
const EXPIRIES_PER_TICK = 500
/** The minimum number of checks for unsubscribed topics within `offsetsRetentionMs`. */
const SWEEPS_PER_RETENTION = 10

/**
 * The groups of one partition of the group log, for the duration of one leadership. Results are Kafka's error codes.
 *
 * A change takes effect in the table at once, before its record is committed. The caller must therefore hold back every
 * result, except that of `heartbeat`, until all records that were appended before the result are committed. If an append
 * fails, the caller must append nothing more, and must replace the table with one that is loaded from the log.
 */
export class GroupTable {
  readonly stored: Omit<StoredGroups, 'apply'>
  readonly offsets: GroupOffsets
  readonly transactions: GroupTransactions
  readonly #limits: GroupLimits
  readonly #host: GroupHost
  readonly #write: (record: GroupRecord) => void
  readonly #groups = new Map<string, AnyGroup>()
  /** Each group is either active or idle. Only active ones cost time in a tick. */
  readonly #active = new Map<string, AnyGroup>()
  readonly #idle: IdleGroups
  readonly #shares: GroupShares
  readonly #capacity: GroupCapacity
  readonly #environment: TableEnvironment
  #sweptAt = -Infinity

  /** @param stored the state of the log, which the table takes over */
  constructor(stored: StoredGroups, environment: TableEnvironment) {
    const { limits, now, date, append, connected, queueIdOf } = environment
    this.#environment = environment
    const holdsQueue = (name: string): boolean =>
      stored.topics(name).some(({ topic }) => queueIdOf(topic) !== undefined)
    this.stored = stored
    this.#limits = limits
    this.#shares = new GroupShares(
      { groupCount: limits.groupsMax, sizeBytes: limits.stateBytesMax },
      environment.isRevoked,
    )
    this.#idle = new IdleGroups({ stored, shares: this.#shares, limits, now, connected, holdsQueue })
    this.#capacity = new GroupCapacity({
      limits,
      stored,
      shares: this.#shares,
      idle: this.#idle,
      groups: this.#groups,
      evict: (names) => this.#remove('evicted', names),
    })
    this.#write = (change) => {
      const at = date()
      const record = withOwnership(change, this.#shares.ownership(change.group))
      stored.apply(record, at)
      append(record, at)
    }
    this.#host = {
      ...environment,
      makeRoom: (...growth) => this.#capacity.makeRoom(...growth),
      admit: (name, growthBytes, request) => this.#admit(name, growthBytes, request),
      storedGeneration: (name) => stored.generation(name),
      storedMembers: (name) => stored.members(name).values(),
      store: this.#write,
    }
    const parts = {
      ...environment,
      stored,
      groups: this.#groups,
      capacity: this.#capacity,
      shares: this.#shares,
      write: this.#write,
      isValidName: (name: string) => this.#isValidName(name),
      checkEmpty: (name: string) => this.checkEmpty(name),
      checkCommit: (name: string, claim: MemberClaim, offsets: readonly PartitionKey[]) =>
        this.#groupOrNew(name).checkCommit(claim, offsets),
      trackDeletion: (name: string) => this.#track(name, this.#groups.get(name)!),
      track: (name: string) => {
        this.#idle.delete(name)
        this.#track(name, this.#groupOrNew(name))
      },
    }
    this.transactions = new GroupTransactions({
      ...parts,
      writeOffsets: (name, offsets) => this.offsets.store(name, offsets, !this.#active.has(name)),
    })
    this.offsets = new GroupOffsets({ ...parts, transactions: this.transactions })
    const names = stored.names().filter((name) => stored.exists(name))
    // Without a date, the retention starts again.
    const loadDate = environment.expiryDate(limits.offsetsRetentionMs) ?? -Infinity
    for (const name of names.sort((a, b) => stored.usedAt(a)! - stored.usedAt(b)!)) {
      this.#shares.set(name, { ownership: stored.ownership(name), sizeBytes: 0 })
      const Protocol = stored.generation(name)?.type === 'consumer' ? ConsumerGroup : ClassicGroup
      this.#track(name, new Protocol(name, this.#host), Math.max(loadDate - stored.usedAt(name)!, 0))
    }
  }

  get groupCount(): number {
    return this.#groups.size
  }

  get shares(): Pick<GroupShares, 'ownership' | 'peakLoad' | 'sizeBytesOf'> {
    return this.#shares
  }

  /** The groups that have or expect members. */
  get active(): ReadonlyMap<string, Pick<ClassicGroup, 'memberCount' | 'sizeBytes'>> {
    return this.#active
  }

  /** Returns how long a group has had no member and no commit, or `undefined` if it has members. */
  idleMs(name: string): number | undefined {
    return this.#idle.idleMs(name)
  }

  /** Returns how long this table has had a group. */
  ageMs(name: string): number {
    return this.#environment.now() - this.#groups.get(name)!.knownSince
  }

  /** Returns the groups that are in use, and the most recently used of the others. */
  recent(unusedMax: number): { readonly inUse: string[]; readonly unused: string[] } {
    const { inUse, unused } = this.#idle.recent(unusedMax)
    return { inUse: [...this.#active.keys(), ...inUse], unused }
  }

  /**
   * Returns the lowest offset in each partition, of the groups that subscribe to its topic or have offsets for it. A
   * group without an offset in the partition counts as 0.
   */
  lowestOffsets(keys: readonly (PartitionKey & { readonly topic: string })[]): (LowestOffset | undefined)[] {
    const subscribers = new Map<string | null, string[]>(keys.map(({ topic }) => [topic, []]))
    for (const [name, { topics }] of this.#active)
      for (const topic of topics) subscribers.get(topic)?.push(name)
    return keys.map((key) => {
      const group = subscribers.get(key.topic)!.find((name) => this.stored.offset(name, key) === undefined)
      return group === undefined
        ? this.stored.readers.get(key.topicId)?.lowest(key.partition)
        : { group, offset: 0 }
    })
  }

  has(name: string): boolean {
    return this.#groups.has(name)
  }

  names(): string[] {
    return [...this.#groups.keys()]
  }

  describe(name: string): GroupDescription | ConsumerGroupDescription | undefined {
    return this.#groups.get(name)?.describe()
  }

  /** Returns the topics that a group's members subscribe to. It includes `null` if a subscription is unknown. */
  subscriptions(name: string): ReadonlySet<string | null> {
    return this.#groups.get(name)?.topics ?? new Set()
  }

  /** Calls `respond` exactly once: at once, or when the rebalance has collected its members. */
  join(name: string, request: JoinRequest, respond: (result: JoinResult) => void): void {
    const errorCode = this.#checkJoin(name, request)
    if (errorCode !== ErrorCode.NONE) {
      respond(failedJoin(errorCode, request.member.memberId))
      return
    }
    const group = this.#classic(name) ?? new ClassicGroup(name, this.#host)
    group.join(request, respond)
    if (!group.isIdle) this.#trackSubscriptions(name, group)
  }

  /** Joins, continues or leaves a membership under the consumer protocol. The caller validates the request's fields. */
  consumerHeartbeat(name: string, request: ConsumerHeartbeat): HeartbeatResult {
    const known = this.#groups.get(name)
    if (known instanceof ClassicGroup && !known.isIdle)
      return {
        errorCode: ErrorCode.INCONSISTENT_GROUP_PROTOCOL,
        errorMessage:
          'The group has members with group.protocol=classic. Stop them before you change the protocol.',
      }
    const group = known instanceof ConsumerGroup ? known : new ConsumerGroup(name, this.#host)
    if (request.isReadOnly === true) return group.heartbeat(request)
    // A topic may have just become a work queue.
    if (isLeave(request.epoch)) this.offsets.holdQueues(name)
    const generation = this.stored.generation(name)
    const result = group.heartbeat(request)
    // Most heartbeats store nothing.
    if (this.stored.generation(name) !== generation) {
      this.#trackSubscriptions(name, group)
      this.offsets.expireUnsubscribed(name, group)
    }
    return result
  }

  /** Calls `respond` exactly once: at once, or when the group's leader has sent the assignments. */
  sync(name: string, request: SyncRequest, respond: (result: SyncResult) => void): void {
    const group = this.#classic(name)
    if (group === undefined) respond(failedSync(ErrorCode.UNKNOWN_MEMBER_ID))
    else {
      group.sync(request, respond)
      this.#measure(name, group)
      // A short-lived member may leave before the next sweep.
      this.offsets.expireUnsubscribed(name, group)
    }
  }

  heartbeat(name: string, claim: MemberClaim): number {
    return this.#classic(name)?.heartbeat(claim) ?? ErrorCode.UNKNOWN_MEMBER_ID
  }

  /** Removes members, and returns an error code for each. */
  leave(name: string, members: readonly MemberName[]): number[] {
    // A topic may have just become a work queue.
    this.offsets.holdQueues(name)
    return members.map((member) => this.#groups.get(name)?.leave(member) ?? ErrorCode.UNKNOWN_MEMBER_ID)
  }

  /** Returns whether a client may fetch offsets. Only the consumer protocol checks a claim to be a member. */
  checkFetch(name: string, claim: MemberClaim): ErrorCode {
    const group = this.#groups.get(name)
    return group instanceof ConsumerGroup && claim.generation > 0
      ? group.checkCommit(claim, [])
      : ErrorCode.NONE
  }

  /** Returns NONE if a group exists and has no members. */
  checkEmpty(name: string): number {
    const group = this.#groups.get(name)
    if (!this.#isValidName(name)) return ErrorCode.INVALID_GROUP_ID
    if (group === undefined) return ErrorCode.GROUP_ID_NOT_FOUND
    // A client may have waited exactly as long as the session timeout.
    group.tick()
    return group.isEmpty ? ErrorCode.NONE : ErrorCode.NON_EMPTY_GROUP
  }

  deleteGroup(name: string): number {
    const errorCode = this.checkEmpty(name)
    if (errorCode !== ErrorCode.NONE) return errorCode
    this.transactions.supersede(name, this.stored.pending.offsets(name))
    this.#drop(name)
    return errorCode
  }

  /** Deletes a group's offsets in a topic that no member subscribes to, and an empty group with its last offset. */
  deleteTopic(name: string, topic: string): number {
    const isEmpty = this.checkEmpty(name) === ErrorCode.NONE
    if (this.subscriptions(name).has(topic)) return ErrorCode.GROUP_SUBSCRIBED_TO_TOPIC
    const all = [...this.stored.offsets(name), ...this.stored.pending.offsets(name)]
    const deleted = all.filter((offset) => offset.topic === topic)
    return isEmpty && deleted.length === all.length
      ? this.deleteGroup(name)
      : this.offsets.delete(name, deleted).errorCode
  }

  /** Stores the subscriptions to new work queues, and has new partitions assigned. Call it when topics change. */
  followTopics(): void {
    for (const [name, group] of this.#active) {
      this.offsets.holdQueues(name)
      group.followTopics()
    }
  }

  /** Applies timeouts, and drops groups that have expired or have neither members nor offsets. Call it several times per second. */
  tick(): void {
    for (const [name, group] of this.#active) {
      group.tick()
      this.#measure(name, group)
      if (group.isIdle) this.#track(name, group)
    }
    for (const name of this.#idle.withoutOffsets) {
      if (!this.#groups.get(name)!.isAbandoned) break
      this.#drop(name)
    }
    this.#remove('expired', this.#idle.expired(EXPIRIES_PER_TICK))
    this.#sweepIfDue()
  }

  /** Ends all parked joins and syncs with NOT_COORDINATOR. The table must not be used afterwards. */
  close(): void {
    for (const group of this.#active.values())
      if (group instanceof ClassicGroup) group.failParked(ErrorCode.NOT_COORDINATOR)
  }

  /** Recomputes all counters and indexes, which takes as long as a load. @throws InvariantError if one differs */
  checkConsistency(): void {
    const { stored } = this
    const names = this.names()
    stored.checkConsistency()
    invariant(
      stored.names().every((name) => this.has(name) || !stored.exists(name)),
      'every stored group is in the table',
    )
    invariant(
      [...this.#active].every(([name, group]) => group === this.#groups.get(name)),
      'every active group is in the table',
    )
    this.#shares.checkConsistency(names)
    this.#idle.checkConsistency(names.filter((name) => !this.#active.has(name)))
    for (const [name, group] of this.#groups) {
      group.checkConsistency()
      // An active group is measured and filed again in the next tick.
      if (this.#active.has(name)) continue
      invariant(group.isIdle, 'a group with members is active')
      checkDerived("an idle group's size", this.#shares.sizeBytesOf(name), this.#sizeBytesOf(name, group))
    }
  }

  #checkJoin(name: string, { protocolType, member: { sessionTimeoutMs } }: JoinRequest): number {
    const { nameLengthMax, sessionTimeoutMsMin, sessionTimeoutMsMax } = this.#limits
    if (!this.#isValidName(name)) return ErrorCode.INVALID_GROUP_ID
    if (protocolType.length > nameLengthMax || this.stored.members(name).size > 0)
      return ErrorCode.INCONSISTENT_GROUP_PROTOCOL
    const isInRange = sessionTimeoutMs >= sessionTimeoutMsMin && sessionTimeoutMs <= sessionTimeoutMsMax
    return isInRange ? ErrorCode.NONE : ErrorCode.INVALID_SESSION_TIMEOUT
  }

  #admit(name: string, growthBytes: number, request: Admission): boolean {
    const { member, protocolType, principal = ANONYMOUS } = request
    const typeBytes =
      longNameBytes(name, protocolType) - longNameBytes(name, this.#groups.get(name)?.protocolType)
    const topics = member.topics ?? []
    const placeholders = this.offsets.missingPlaceholders(name, topics)
    const totalBytes = placeholders.reduce(
      (sum, offset) => sum + offsetBytes(offset),
      growthBytes + typeBytes,
    )
    if (!this.#capacity.makeRoom(name, totalBytes, principal)) return false
    const guard =
      member.topics?.length === 0
        ? guardAfterEmptyJoin(name, this.#shares.ownership(name), principal)
        : (topics.find((topic) => this.#isValidName(topic)) ?? null)
    this.#shares.addOwner(name, principal.id, guard)
    return true
  }

  #trackSubscriptions(name: string, group: AnyGroup): void {
    this.#track(name, group)
    this.offsets.holdQueues(name)
    this.offsets.cancelExpiry(name, group.topics)
  }

  #sweepIfDue(): void {
    const { offsetsRetentionMs, inUseMs } = this.#limits
    const now = this.#environment.now()
    if (now - this.#sweptAt < Math.min(offsetsRetentionMs / SWEEPS_PER_RETENTION, inUseMs)) return
    this.#sweptAt = now
    for (const [name, group] of this.#active) this.offsets.expireUnsubscribed(name, group)
  }

  #measure(name: string, group: AnyGroup): void {
    this.#shares.resize(name, this.#sizeBytesOf(name, group))
  }

  #sizeBytesOf(name: string, group: AnyGroup): number {
    // Any producer can add any group to its transaction, which must not use up the share of the group's owner.
    const storedBytes = this.stored.sizeBytesOf(name) - this.stored.pending.recordBytesOf(name)
    const liveBytes = group.sizeBytes + (group instanceof ConsumerGroup ? group.targetBytes : 0)
    return storedBytes + liveBytes + longNameBytes(name, group.protocolType)
  }

  #classic(name: string): ClassicGroup | undefined {
    const group = this.#groups.get(name)
    return group instanceof ClassicGroup ? group : undefined
  }

  /** Returns a group, or a new one that is not in the table yet. */
  #groupOrNew(name: string): AnyGroup {
    return this.#groups.get(name) ?? new ClassicGroup(name, this.#host)
  }

  /** Files a new or changed group as active or idle, or drops it if nothing is left of it. */
  #track(name: string, group: AnyGroup, idleMs = 0): void {
    this.#groups.set(name, group)
    this.#measure(name, group)
    if (!group.isIdle) {
      this.#idle.delete(name)
      this.#active.set(name, group)
    } else if (group.isAbandoned && !this.stored.hasOffsets(name)) this.#drop(name)
    else {
      this.#active.delete(name)
      this.#idle.add(name, idleMs)
    }
  }

  #remove(cause: RemovalCause, names: readonly string[]): void {
    const withOffsets = names.filter((name) => this.stored.hasOffsets(name))
    for (const name of names) this.#drop(name)
    if (withOffsets.length > 0) this.#environment.onRemoved(cause, withOffsets)
  }

  #drop(name: string): void {
    invariant(!this.stored.pending.hasOffsets(name), 'a group with pending offsets is not dropped')
    this.#groups.delete(name)
    this.#shares.delete(name)
    this.#active.delete(name)
    this.#idle.delete(name)
    if (this.stored.generation(name) !== undefined || this.stored.hasOffsets(name))
      this.#write({ kind: 'delete-group', group: name })
  }

  #isValidName(name: string): boolean {
    return name !== '' && name.length <= this.#limits.nameLengthMax
  }
}
