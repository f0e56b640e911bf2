import { checkDerived, invariant } from '@sluice/foundation'
import { ErrorCode } from '@sluice/kafka-protocol'
import type { GroupHost } from './group-host.js'
import { generationBytes, memberBytes, type MemberRecord } from './group-record.js'
import {
  failedJoin,
  failedSync,
  type GroupDescription,
  type GroupState,
  type JoinRequest,
  type JoinResult,
  type MemberClaim,
  type MemberName,
  type SyncRequest,
  type SyncResult,
} from './group-requests.js'
import { Member } from './member.js'
import { PartitionWatch } from './partition-watch.js'
import { selectProtocol } from './protocol-selection.js'

/** A member id begins with at most this many characters of the instance id or client id. */
const ID_PREFIX_LENGTH_MAX = 128

/** The membership of one group under Kafka's classic protocol. `GroupState` shows its transitions. */
export class ClassicGroup {
  /** The monotonic time at which the group was created or loaded. */
  readonly knownSince: number
  readonly #name: string
  readonly #host: GroupHost
  readonly #members = new Map<string, Member>()
  /** The ids that were returned with MEMBER_ID_REQUIRED, and when each expires. */
  readonly #offeredIds = new Map<string, number>()
  #state: GroupState
  #stateSince: number
  #generation: number
  #protocolType: string
  #protocol: string
  #leader: string
  /** The first rebalance of an empty group does not complete before this time. */
  #delayedUntil = -Infinity
  #topics: ReadonlySet<string | null> | undefined
  /** Present while the group is stable and its static leader may have restarted. */
  #watch: PartitionWatch | undefined

  /** Restores the stored generation, if there is one. Its members start new sessions and need not rejoin. */
  constructor(name: string, host: GroupHost) {
    const stored = host.storedGeneration(name)
    this.knownSince = host.now()
    this.#name = name
    this.#host = host
    for (const record of stored?.members ?? [])
      this.#members.set(record.memberId, new Member(record, host.now))
    this.#state = this.#members.size > 0 ? 'Stable' : 'Empty'
    this.#stateSince = host.now()
    this.#generation = stored?.generation ?? 0
    this.#protocolType = stored?.protocolType ?? ''
    this.#protocol = stored?.protocol ?? ''
    this.#leader = stored?.leader ?? ''
    if (typeof this.#members.get(this.#leader)?.record.instanceId === 'string')
      this.#watch = new PartitionWatch(this.#records())
  }

  get isEmpty(): boolean {
    return this.#state === 'Empty'
  }

  get protocolType(): string {
    return this.#protocolType
  }

  get isStable(): boolean {
    return this.#state === 'Stable'
  }

  /** True if the group is empty and expects no member, so that it has no timeouts. */
  get isIdle(): boolean {
    return this.memberCount === 0
  }

  /** The number of members, including those that have received an id but have not joined with it. */
  get memberCount(): number {
    return this.#members.size + this.#offeredIds.size
  }

  /** True if the group is idle, and has either never had a member or had none for a while. */
  get isAbandoned(): boolean {
    const { now, limits } = this.#host
    if (!this.isIdle) return false
    return this.#generation === 0 || now() - this.#stateSince >= limits.emptyRetentionMs
  }

  get sizeBytes(): number {
    let sum = this.#offeredIds.size * 2 * ID_PREFIX_LENGTH_MAX
    for (const member of this.#members.values()) sum += member.sizeBytes
    return sum
  }

  /** The topics that members subscribe to. It includes `null` if a member's subscription is unknown. */
  get topics(): ReadonlySet<string | null> {
    return (this.#topics ??= topicsOf(this.#records()))
  }

  describe(): GroupDescription {
    return {
      type: 'classic',
      state: this.#state,
      generation: this.#generation,
      protocolType: this.#protocolType,
      protocol: this.#protocol,
      members: this.#records(),
    }
  }

  join(request: JoinRequest, respond: (result: JoinResult) => void): void {
    const { memberId, instanceId, clientId, sessionTimeoutMs } = request.member
    const known = instanceId === null ? this.#members.get(memberId) : this.#staticMember(instanceId)
    const errorCode = this.#checkJoin(request, known)
    const id =
      memberId || `${(instanceId ?? clientId).slice(0, ID_PREFIX_LENGTH_MAX)}-${this.#host.uniqueId()}`
    if (errorCode !== ErrorCode.NONE) respond(failedJoin(errorCode, memberId))
    else if (memberId !== '' && known !== undefined) this.#rejoin(known, request, respond)
    else if (memberId === '' && instanceId === null && request.canRetryWithId) {
      this.#offeredIds.set(id, this.#host.now() + sessionTimeoutMs)
      respond(failedJoin(ErrorCode.MEMBER_ID_REQUIRED, id))
    } else {
      this.#offeredIds.delete(id)
      const record = { ...request.member, memberId: id, assignment: known?.record.assignment ?? '' }
      this.#admit(new Member(record, this.#host.now), { replaced: known, request }, respond)
    }
  }

  sync(request: SyncRequest, respond: (result: SyncResult) => void): void {
    const errorCode = this.heartbeat(request)
    const isConsistent =
      (request.protocolType ?? this.#protocolType) === this.#protocolType &&
      (request.protocol ?? this.#protocol) === this.#protocol
    if (errorCode !== ErrorCode.NONE || !isConsistent) {
      respond(failedSync(errorCode || ErrorCode.INCONSISTENT_GROUP_PROTOCOL))
      return
    }
    const member = this.#members.get(request.memberId)!
    member.parkSync(respond)
    if (this.#state === 'Stable') member.endSync(this.#syncResult(member))
    else if (member.id === this.#leader) this.#assign(member, request)
  }

  heartbeat(claim: MemberClaim): number {
    return this.#renewSession(claim, 'PreparingRebalance')
  }

  /**
   * Returns whether a client may commit offsets. A member may commit while a rebalance is being prepared, because it
   * still owns its partitions. A client without membership may commit only while the group is empty.
   */
  checkCommit(claim: MemberClaim): number {
    if (claim.generation < 0 && this.isEmpty) return ErrorCode.NONE
    return this.#renewSession(claim, 'CompletingRebalance')
  }

  /** Removes a member. An administrator may name a static member by its instance id alone. */
  leave({ memberId, instanceId }: MemberName): number {
    if (this.#offeredIds.delete(memberId)) return ErrorCode.NONE
    const id = memberId === '' && instanceId !== null ? (this.#staticMember(instanceId)?.id ?? '') : memberId
    const errorCode = this.#checkMember({ memberId: id, instanceId })
    if (errorCode === ErrorCode.NONE) this.#evict([this.#members.get(id)!])
    return errorCode
  }

  /** Expires sessions and offered ids, and ends the phases of a rebalance whose time is up. */
  tick(): void {
    const now = this.#host.now()
    for (const [id, expiresAt] of this.#offeredIds) if (now >= expiresAt) this.#offeredIds.delete(id)
    if (this.isEmpty) return
    const isSyncOverdue = this.#state === 'CompletingRebalance' && this.#isOverdue()
    const gone = this.#all().filter((member) => member.isExpired || (isSyncOverdue && !member.isSyncing))
    if (gone.length > 0) this.#evict(gone)
    else this.#completeJoinIfReady()
  }

  followTopics(): void {
    if (this.#watch?.hasNewPartitions(this.#host.partitionCountOf) === true) this.#rebalance()
  }

  failParked(errorCode: number): void {
    for (const member of this.#members.values()) member.failParked(errorCode)
  }

  checkConsistency(): void {
    invariant(this.isEmpty === (this.#members.size === 0), 'only a group without members is Empty')
    checkDerived("a group's topics", this.topics, topicsOf(this.#records()))
  }

  #checkJoin(request: JoinRequest, known: Member | undefined): number {
    const { member, protocolType } = request
    const { limits, admit } = this.#host
    const isOffered = member.instanceId === null && this.#offeredIds.has(member.memberId)
    const errorCode = member.memberId === '' || isOffered ? ErrorCode.NONE : this.#checkMember(member)
    if (errorCode !== ErrorCode.NONE) return errorCode
    const others = this.#records().filter(({ memberId }) => memberId !== known?.id)
    const isSameType = this.isEmpty ? protocolType !== '' : protocolType === this.#protocolType
    if (!isSameType || selectProtocol([...others, member]) === undefined)
      return ErrorCode.INCONSISTENT_GROUP_PROTOCOL
    const isNew = known === undefined && !isOffered
    const growthBytes = memberBytes(member) - (known?.sizeBytes ?? 0)
    const isFull =
      (isNew && this.memberCount >= limits.membersMax) ||
      growthBytes > Math.max(limits.groupBytesMax - this.sizeBytes, 0) ||
      !admit(this.#name, growthBytes, request)
    return isFull ? ErrorCode.GROUP_MAX_SIZE_REACHED : ErrorCode.NONE
  }

  #checkMember({ memberId, instanceId }: MemberName): number {
    const member = this.#members.get(memberId)
    if (member !== undefined && (instanceId === null || instanceId === member.record.instanceId))
      return ErrorCode.NONE
    // librdkafka commits without its member id after an outage, and would exit permanently if it were fenced.
    const isReplaced = memberId !== '' && instanceId !== null && this.#staticMember(instanceId) !== undefined
    return isReplaced ? ErrorCode.FENCED_INSTANCE_ID : ErrorCode.UNKNOWN_MEMBER_ID
  }

  /** @param busyState the state in which the request fails with REBALANCE_IN_PROGRESS */
  #renewSession(claim: MemberClaim, busyState: GroupState): number {
    const errorCode = this.#checkMember(claim)
    if (errorCode !== ErrorCode.NONE) return errorCode
    if (claim.generation !== this.#generation) return ErrorCode.ILLEGAL_GENERATION
    this.#members.get(claim.memberId)!.renewSession()
    return this.#state === busyState ? ErrorCode.REBALANCE_IN_PROGRESS : ErrorCode.NONE
  }

  /**
   * Handles the join of a current member. With unchanged metadata it is a retry, and receives the current generation.
   * The exception is the leader of a stable group, which rejoins to ask for a rebalance.
   */
  #rejoin(member: Member, request: JoinRequest, respond: (result: JoinResult) => void): void {
    const isUnchanged = isSameJson(member.record.protocols, request.member.protocols)
    const isRetry =
      this.#state === 'CompletingRebalance' || (this.#state === 'Stable' && member.id !== this.#leader)
    member.parkJoin(respond)
    if (isUnchanged && isRetry) {
      member.endJoin(this.#joinResult(member))
      return
    }
    member.update({ ...request.member, instanceId: member.record.instanceId })
    this.#topics = undefined
    this.#rebalance()
  }

  /** Adds a member. A restarted static member fences its predecessor, and takes over its assignment (KIP-345). */
  #admit(
    member: Member,
    { replaced, request }: { readonly replaced: Member | undefined; readonly request: JoinRequest },
    respond: (result: JoinResult) => void,
  ): void {
    const { now, limits, partitionCountOf } = this.#host
    const leader = this.#leader
    if (replaced !== undefined) this.#remove(replaced, ErrorCode.FENCED_INSTANCE_ID)
    if (replaced?.id === leader) this.#leader = member.id
    invariant(!this.#members.has(member.id), 'a new member has a new id')
    this.#members.set(member.id, member)
    this.#topics = undefined
    this.#protocolType = request.protocolType
    member.parkJoin(respond)
    const isLeader = member.id === this.#leader
    if (isLeader && this.isStable) this.#watch ??= new PartitionWatch(this.#records())
    if (
      this.#state === 'Stable' &&
      replaced !== undefined &&
      isSameJson(replaced.record.topics, member.record.topics) &&
      selectProtocol(this.#records()) === this.#protocol &&
      this.#watch?.hasNewPartitions(partitionCountOf) !== true
    ) {
      this.#store()
      const result = this.#joinResult(member)
      // An older client is told the previous leader's id, so that it does not compute an assignment.
      member.endJoin(
        request.canSkipAssignment === true
          ? { ...result, skipAssignment: isLeader }
          : { ...result, leader, members: [] },
      )
      return
    }
    this.#storeInstance(member.record)
    if (this.isEmpty || now() < this.#delayedUntil)
      this.#delayedUntil = now() + limits.initialRebalanceDelayMs
    this.#rebalance()
  }

  /** Gives a static member its new id in the stored generation. Otherwise, the next coordinator would fence it. */
  #storeInstance({ memberId, instanceId }: MemberRecord): void {
    const stored = instanceId === null ? undefined : this.#host.storedGeneration(this.#name)
    const previous = stored?.members.find((member) => member.instanceId === instanceId)
    if (stored === undefined || previous === undefined) return
    this.#host.store({
      ...stored,
      leader: stored.leader === previous.memberId ? memberId : stored.leader,
      members: stored.members.map((member) => (member === previous ? { ...member, memberId } : member)),
    })
  }

  #evict(members: readonly Member[]): void {
    for (const member of members) this.#remove(member, ErrorCode.UNKNOWN_MEMBER_ID)
    this.#rebalance()
  }

  #remove(member: Member, errorCode: number): void {
    this.#members.delete(member.id)
    this.#topics = undefined
    member.failParked(errorCode)
  }

  #rebalance(): void {
    if (this.#state !== 'PreparingRebalance') {
      this.#enter('PreparingRebalance')
      for (const member of this.#members.values()) member.endSync(failedSync(ErrorCode.REBALANCE_IN_PROGRESS))
    }
    this.#completeJoinIfReady()
  }

  /**
   * Starts the next generation once all members have joined or the rebalance timeout has passed. Members that are late
   * are removed, except static members, which stay until their sessions expire.
   */
  #completeJoinIfReady(): void {
    if (this.#state !== 'PreparingRebalance') return
    const late = this.#all().filter(({ isJoining }) => !isJoining)
    const isDelayed = this.#members.size > 0 && this.#host.now() < this.#delayedUntil
    if ((late.length > 0 || isDelayed) && !this.#isOverdue()) return
    for (const member of late)
      if (member.record.instanceId === null) this.#remove(member, ErrorCode.UNKNOWN_MEMBER_ID)
    const joined = this.#all().filter(({ isJoining }) => isJoining)
    if (joined.length === 0 && this.#members.size > 0) return
    this.#generation++
    this.#delayedUntil = -Infinity
    this.#protocol = selectProtocol(this.#records()) ?? ''
    this.#leader = (joined.find(({ id }) => id === this.#leader) ?? joined[0])?.id ?? ''
    this.#enter(joined.length > 0 ? 'CompletingRebalance' : 'Empty')
    if (this.isEmpty) this.#store()
    for (const member of joined) member.endJoin(this.#joinResult(member))
  }

  #assign(leader: Member, { assignments, principal }: SyncRequest): void {
    invariant(this.#state === 'CompletingRebalance', 'a generation is assigned once')
    const { limits, makeRoom, storedGeneration } = this.#host
    const members = this.#all()
    const sizeBytes = members.reduce((sum, { id }) => sum + (assignments.get(id)?.length ?? 0), 0)
    const stored = storedGeneration(this.#name)
    const previousBytes = stored === undefined ? 0 : generationBytes(stored)
    const emptyBytes = generationBytes({ group: this.#name, members: [] })
    const recordBytes = members.reduce((sum, member) => sum + member.sizeBytes, emptyBytes + sizeBytes)
    if (sizeBytes > limits.groupBytesMax || !makeRoom(this.#name, recordBytes - previousBytes, principal)) {
      leader.failParked(ErrorCode.MESSAGE_TOO_LARGE)
      this.#rebalance()
      return
    }
    for (const member of members) member.update({ assignment: assignments.get(member.id) ?? '' })
    this.#enter('Stable')
    this.#store()
    for (const member of members) member.endSync(this.#syncResult(member))
  }

  #store(): void {
    this.#host.store({
      kind: 'generation',
      group: this.#name,
      generation: this.#generation,
      protocolType: this.#protocolType,
      protocol: this.#protocol,
      leader: this.#leader,
      members: this.#records(),
    })
  }

  #joinResult({ id }: Member): JoinResult {
    return {
      errorCode: ErrorCode.NONE,
      memberId: id,
      generation: this.#generation,
      protocolType: this.#protocolType,
      protocol: this.#protocol,
      leader: this.#leader,
      members: (id === this.#leader ? this.#records() : []).map(({ memberId, instanceId, protocols }) => ({
        memberId,
        instanceId,
        metadata: protocols.find(({ name }) => name === this.#protocol)!.metadata,
      })),
    }
  }

  #syncResult({ record: { assignment } }: Member): SyncResult {
    return {
      errorCode: ErrorCode.NONE,
      protocolType: this.#protocolType,
      protocol: this.#protocol,
      assignment,
    }
  }

  #enter(state: GroupState): void {
    this.#state = state
    this.#watch = undefined
    this.#stateSince = this.#host.now()
  }

  /** Returns true if the current state has lasted longer than every member's rebalance timeout. */
  #isOverdue(): boolean {
    const elapsedMs = this.#host.now() - this.#stateSince
    return this.#records().every(({ rebalanceTimeoutMs }) => elapsedMs >= rebalanceTimeoutMs)
  }

  #staticMember(instanceId: string): Member | undefined {
    return this.#all().find(({ record }) => record.instanceId === instanceId)
  }

  #all(): Member[] {
    return [...this.#members.values()]
  }

  #records(): MemberRecord[] {
    return this.#all().map(({ record }) => record)
  }
}

function topicsOf(members: readonly MemberRecord[]): ReadonlySet<string | null> {
  return new Set(members.flatMap<string | null>(({ topics }) => topics ?? [null]))
}

function isSameJson(a: unknown, b: unknown): boolean {
  return JSON.stringify(a) === JSON.stringify(b)
}
