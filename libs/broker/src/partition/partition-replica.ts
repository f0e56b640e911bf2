import {
  BrokerError,
  type DedupEntry,
  type Durability,
  isSparse,
  readDedupEntries,
  stampAppendTime,
  stampBatch,
  toOffset,
  verifyRecordBatch,
  type KeyOutcome,
} from '@sluice/domain'
import { type Clock, invariant } from '@sluice/foundation'
import type { PartitionInfo } from '@sluice/metadata'
import {
  type AppliedBatch,
  batchOf,
  type ConsumerLeases,
  type CursorOperation,
  type DedupKeys,
  type DuplicateBudget,
  encodeAppend,
  encodeClose,
  encodeCompacted,
  encodeTrim,
  encodeFence,
  LeaderProjection,
  LEASE_TABLE_LEVEL,
  type MoveOutcome,
  type PartitionDelta,
  type PartitionSnapshot,
  PartitionState,
  RecentBatches,
  type RecentBudget,
  type ResidentBatch,
  RETURN_LEVEL,
  type StoredBatch,
  type Unread,
} from '@sluice/partition'
import {
  type Entry,
  EntryKind,
  type GroupState,
  type RaftGroup,
  Role,
  type SnapshotMeta,
  type SnapshotSource,
  type StateMachine,
  WalCorruptError,
} from '@sluice/raft'
import { AppendClock } from './append-clock.js'
import { DelayedReplication } from './delayed-replication.js'
import type { DedupKeyPolicy } from './dedup-key-policy.js'
import type { EarlyAnswers } from './early-answers.js'
import { EndWaiters } from './end-waiters.js'
import type { LeaderCounts, TopicTraffic } from './leader-counts.js'
import { withBytes } from './logged-batches.js'
import { type PageCache, PartitionPages } from './page-cache.js'
import { PartitionProposals } from './partition-proposals.js'

export interface ReplicaLimits {
  /** Bytes of batches that wait for the database, over all replicas of the broker. */
  readonly unflushedBytesMax: number
  /** For the recent batches of all replicas, which are kept for readers. */
  readonly recent: RecentBudget
  /** For the ids that the partitions of all replicas remember. */
  readonly duplicates: DuplicateBudget
  readonly dedupKeyPolicy: DedupKeyPolicy
  /** For older batches of all replicas, which were read back for readers. */
  readonly pages: PageCache
  /** For batches of all replicas that are answered before a majority has them. */
  readonly earlyAnswers: EarlyAnswers
  /** What all replicas count while they lead. */
  readonly counts: LeaderCounts
  readonly clock: Clock
  /** Up to which entries may be written; it only ever rises. */
  readonly featureLevel: () => number
  /** Why there is no room on the disk for more messages; `undefined` while there is. */
  readonly diskShortage: () => string | undefined
}

/** What a replica tells its broker. */
export interface ReplicaOwner {
  /** Something waits for the database; `bytes` is the size of the batches among it. */
  dirty(replica: PartitionReplica, bytes: number): void
  /** The bytes waiting for the database that count against this replica's limit. */
  backlogBytes(replica: PartitionReplica): number
  /** Runs while nothing of the replica is on its way to the database; what waits for it is dropped. */
  exclusively<T>(replica: PartitionReplica, run: () => Promise<T>): Promise<T>
}

/** Whole partitions out of the database and into it. */
export interface ReplicaSnapshots {
  /** @param configurationAt of the Raft group, encoded */
  open(info: PartitionInfo, configurationAt: (index: number) => Uint8Array): Promise<SnapshotSource>
  /** Puts the partition in place of what the database has of it; returns its state. */
  restore(info: PartitionInfo, source: SnapshotSource): Promise<PartitionSnapshot>
}

export interface ProduceResult {
  readonly baseOffset: number
  readonly endOffset: number
  readonly duplicate: boolean
  readonly durability: Durability
}

/** Nothing of a batch was stored: its idempotency keys at these places are known. */
export interface RepeatedKeys {
  readonly repeated: ReadonlyMap<number, KeyOutcome>
}

/** Operations after which a consumer that acknowledges each message may be given some that it was not before. */
const FREES_MESSAGES: ReadonlySet<CursorOperation['kind']> = new Set([
  'acknowledge',
  'extend',
  'nack',
  'unlease',
  'reject',
  'park',
  'redrive',
  'release',
  'set',
])

/** One replica of a partition: its state, its newest batches, and what its leader has promised. */
export class PartitionReplica implements StateMachine {
  #info: PartitionInfo
  #state: PartitionState
  #recent: RecentBatches
  #pages: PartitionPages
  readonly #snapshots: ReplicaSnapshots
  readonly #limits: ReplicaLimits
  readonly #owner: ReplicaOwner
  readonly #proposals: PartitionProposals
  readonly #waiters = new EndWaiters()
  #appendClock: AppendClock
  readonly #replication = new DelayedReplication()
  #restoring: Promise<void> = Promise.resolve()
  #restoreCount = 0
  #group: RaftGroup | undefined
  #leader = 0
  #role: Role = Role.FOLLOWER
  #term = 0
  /** Set while this replica leads and has applied its own first entry. */
  #projection: LeaderProjection | undefined
  /** Where this replica counts messages; set once it has led. */
  #traffic: TopicTraffic | undefined
  /** Everything below is in the database. */
  #flushedOffset: number
  #flushedIndex: number
  /** Of the newest entry with a compacted batch. */
  #compactedIndex = 0

  constructor(parts: {
    readonly info: PartitionInfo
    readonly snapshot: PartitionSnapshot | undefined
    readonly limits: ReplicaLimits
    readonly owner: ReplicaOwner
    readonly snapshots: ReplicaSnapshots
  }) {
    this.#info = parts.info
    this.#state = new PartitionState(parts.snapshot, parts.limits.duplicates)
    this.#limits = parts.limits
    this.#proposals = new PartitionProposals(this, parts.limits.featureLevel)
    this.#appendClock = new AppendClock(parts.limits.clock)
    this.#recent = new RecentBatches(parts.limits.recent)
    this.#pages = new PartitionPages(parts.limits.pages)
    this.#owner = parts.owner
    this.#snapshots = parts.snapshots
    this.#flushedOffset = this.#state.nextOffset
    this.#flushedIndex = this.#state.appliedIndex
  }

  attach(group: RaftGroup): void {
    invariant(this.#group === undefined, 'a replica has one group')
    this.#group = group
  }

  get group(): RaftGroup {
    invariant(this.#group !== undefined, 'the replica is attached to its group')
    return this.#group
  }

  get info(): PartitionInfo {
    return this.#info
  }

  /** The metadata has news about the partition. */
  changed(info: PartitionInfo): void {
    this.#info = info
  }

  get appliedIndex(): number {
    return this.#state.appliedIndex
  }

  get flushedIndex(): number {
    return this.#flushedIndex
  }

  get nextOffset(): number {
    return this.#state.nextOffset
  }

  get logStart(): number {
    return this.#state.logStart
  }

  /** Offsets below this one can be read from the database. */
  get flushedOffset(): number {
    return this.#flushedOffset
  }

  get pendingBytes(): number {
    return this.#state.pendingBytes
  }

  /** What a batch or a lease gets that is made now, and none before had a later one. Milliseconds since 1970. */
  get appendTime(): number {
    return this.#appendClock.read(this.#state.appendedAt)
  }

  /** Why the broker has no room for more messages; `undefined` while it has. */
  get shortage(): string | undefined {
    const unflushedBytes = this.#owner.backlogBytes(this)
    if (unflushedBytes > this.#limits.unflushedBytesMax)
      return `${unflushedBytes} bytes wait for the database, which is slow, down, or rejects them`
    return this.#limits.diskShortage()
  }

  get recent(): RecentBatches {
    return this.#recent
  }

  /** Batches that memory had let go and that were read back for consumers. */
  get pages(): PartitionPages {
    return this.#pages
  }

  apply(entries: readonly Entry[]): void {
    const bytesBefore = this.#state.pendingBytes
    for (const entry of entries) this.#applyEntry(entry)
    this.#projection?.appliedTo(this.#state.appliedIndex)
    const bytes = this.#state.pendingBytes - bytesBefore
    if (bytes > 0) {
      this.#limits.recent.enforce()
      this.#waiters.advanced(this.#state.nextOffset)
    }
    this.#owner.dirty(this, bytes)
  }

  stateChanged({ role, term, leader }: GroupState): void {
    this.#leader = leader
    if (role === this.#role && term === this.#term) return
    this.#role = role
    this.#term = term
    if (role === Role.LEADER) {
      // The clock of an earlier term may be ahead of the one by which another leader has granted leases since.
      this.#appendClock = new AppendClock(this.#limits.clock)
      this.#limits.counts.elections++
      this.#traffic = this.#limits.counts.of(this.info.topic)
    }
    this.#projection = undefined
    this.#proposals.leadershipLost(leader)
    if (role !== Role.LEADER) this.#waiters.refuse(this.notLeader())
  }

  /** @throws BrokerError NOT_LEADER unless this replica leads and knows everything its log holds */
  projection(): LeaderProjection {
    if (this.#projection === undefined) throw this.notLeader()
    return this.#projection
  }

  /**
   * Stores a batch; resolves once it is committed and applied. The batch is copied before this returns.
   * When messages of it were sent before under the same ids, nothing is stored and they are named.
   * @param acks `leader`: a new batch may be answered when it is on this broker's disk. What was sent before is always
   * waited for until it is committed.
   * @throws BrokerError CORRUPT_BATCH, OVERLOADED, NOT_LEADER, STALE_SEQUENCE
   */
  async produce(batch: Uint8Array, acks: Durability = 'quorum'): Promise<ProduceResult | RepeatedKeys> {
    const header = verifyRecordBatch(batch)
    if (isSparse(header))
      throw new BrokerError('CORRUPT_BATCH', 'a batch of new messages has one for every offset', {
        component: 'broker',
        outcome: 'no',
      })
    const projection = this.projection()
    const { shortage } = this
    if (shortage !== undefined) throw new BrokerError('OVERLOADED', shortage, { component: 'broker' })
    const plan = projection.planAppend(header)
    if (plan.kind === 'stale')
      throw new BrokerError('STALE_SEQUENCE', 'a newer batch of this producer is stored already', {
        component: 'broker',
      })
    if (plan.kind === 'closed')
      throw new BrokerError('PARTITION_CLOSED', `${this.info.name} takes no messages any more`, {
        component: 'broker',
        outcome: 'no',
      })
    if (plan.kind === 'duplicate') {
      await this.appliedTo(plan.index)
      return this.#produced(plan.baseOffset, header.recordCount, { duplicate: true })
    }
    const entries = readDedupEntries(batch)
    const repeated = this.#repeated(projection, entries)
    if (repeated !== undefined) {
      await this.appliedTo(repeated.index)
      return { repeated: repeated.known }
    }
    if (entries.some(({ keyHash }) => keyHash !== undefined)) {
      const uncommittedCount = plan.baseOffset - this.#state.nextOffset
      this.#limits.dedupKeyPolicy.checkRoom(this, uncommittedCount + entries.length, this.appendTime)
    }
    const command = encodeAppend(batch)
    stampBatch(batchOf(command), toOffset(plan.baseOffset), this.#term)
    stampAppendTime(batchOf(command), this.appendTime)
    const isEarly = acks === 'leader' && this.#limits.earlyAnswers.hasRoomFor(command.length)
    const { index, decided } = this.#proposals.propose(command, { mayWait: isEarly })
    projection.appended(index, header, plan.baseOffset, entries)
    if (isEarly) {
      this.#replication.soon(this.group)
      const onPersisted = (done: () => void): void => this.group.onPersisted(index, done)
      const durability = await this.#limits.earlyAnswers.wait(command.length, decided, onPersisted)
      return this.#produced(plan.baseOffset, header.recordCount, { duplicate: false, durability })
    }
    const applied = await decided
    invariant(applied.kind === 'appended', 'a batch is applied as a batch')
    return this.#produced(applied.batch.baseOffset, header.recordCount, { duplicate: false })
  }

  /**
   * What became of messages that an earlier try may have sent under these ids; what is not stored by now is
   * never stored. Resolves once that is committed.
   * @throws BrokerError NOT_LEADER, OVERLOADED
   */
  async resolveKeys(ids: readonly string[]): Promise<readonly KeyOutcome[]> {
    const projection = this.projection()
    const known = ids.map((id) => projection.keyOutcome(id))
    const unknown = ids.filter((_id, i) => known[i] === undefined)
    const last = known.reduce((max, one) => Math.max(max, one?.index ?? 0), 0)
    if (unknown.length > 0) {
      const { index, decided } = this.#proposals.propose(encodeFence(unknown))
      projection.fenced(index, unknown)
      await decided
    } else await this.appliedTo(last)
    return known.map((one) => one?.known ?? { kind: 'fenced' })
  }

  /**
   * Looks up hashes of dedup keys and changes nothing. A key that the partition does not have is reported as `fenced`.
   * @throws BrokerError NOT_LEADER
   */
  async findDedupKeys(keyHashes: readonly string[]): Promise<readonly KeyOutcome[]> {
    this.projection()
    // A deposed leader may lack the newest keys.
    await this.barrier()
    const projection = this.projection()
    const expiredAt = this.#limits.dedupKeyPolicy.expiredAt(this.info, this.appendTime)
    const found = keyHashes.map((hash) => projection.dedupKeyOutcome(hash, expiredAt))
    await this.appliedTo(found.reduce((max, one) => Math.max(max, one?.index ?? 0), 0))
    return found.map((one) => one?.known ?? { kind: 'fenced' })
  }

  get dedupKeys(): DedupKeys {
    return this.#state.dedupKeys
  }

  /** To be called once a minute. */
  growOlder(): void {
    this.#state.growOlder()
    this.#limits.dedupKeyPolicy.removeExpired(this, this.#limits.clock.now())
  }

  /** True while this replica leads and knows everything its log holds. */
  get isLeading(): boolean {
    return this.#projection !== undefined
  }

  /** Has it take no messages any more, for good; resolves once that is committed. @throws BrokerError NOT_LEADER */
  async closeForGood(): Promise<void> {
    const projection = this.projection()
    if (projection.isClosed) return this.barrier()
    const { decided } = this.#proposals.propose(encodeClose())
    projection.closed()
    await decided
  }

  /** True when messages can be given back whose delivery the partition has forgotten. */
  get takesReturns(): boolean {
    return this.#limits.featureLevel() >= RETURN_LEVEL
  }

  /** True when the feature level allows the lease operations of level 5. */
  get hasLeaseTable(): boolean {
    return this.#limits.featureLevel() >= LEASE_TABLE_LEVEL
  }

  /** Moves a cursor; resolves with what the request was given, once that is committed. */
  async moveCursor(operation: CursorOperation): Promise<MoveOutcome> {
    const projection = this.projection()
    const { index, place, decided } = this.#proposals.move(operation)
    projection.moved(index, [operation])
    const applied = await decided
    invariant(applied.kind === 'cursors', 'a cursor operation is applied as one')
    return applied.outcomes[place]!
  }

  /**
   * Deletes everything before `logStart`, on every replica; resolves once that is committed.
   * @throws BrokerError NOT_LEADER, OVERLOADED
   */
  async trim(logStart: number): Promise<void> {
    const projection = this.projection()
    if (logStart <= projection.logStart) return
    const { index, decided } = this.#proposals.propose(encodeTrim(logStart))
    projection.trimmed(index, logStart)
    await decided
  }

  /**
   * Puts what compaction leaves of batches in their place, on every replica; resolves once that is committed.
   * @param projection with which the leader began to read them: another leader may have compacted them since
   * @throws BrokerError NOT_LEADER, OVERLOADED
   */
  async compact(batch: Uint8Array, projection: LeaderProjection): Promise<void> {
    if (this.projection() !== projection) throw this.notLeader()
    const { index, decided } = this.#proposals.propose(encodeCompacted(batch))
    this.#compactedIndex = index
    await decided
  }

  /** True when the database has everything that compaction has made so far. */
  get hasFlushedCompaction(): boolean {
    return this.#flushedIndex >= this.#compactedIndex
  }

  /** What a consumer has not read, as far as it is committed. */
  committedUnread(consumerId: number): Unread {
    return this.#state.unread(consumerId)
  }

  /** The committed leases of a consumer that acknowledges each message. */
  committedLeases(consumerId: number): ConsumerLeases {
    return this.#state.leases(consumerId, this.appendTime)
  }

  /** The consumers that have committed leases. */
  leasingConsumerIds(): Iterable<number> {
    return this.#state.leasingConsumers.keys()
  }

  /** Every consumer that has a position, as far as it is committed. */
  consumerIds(): Iterable<number> {
    return this.#state.consumerIds()
  }

  /** How many messages a consumer has not been given, as far as it is committed. */
  countUnread(consumerId: number): number {
    return this.#state.countUnread(consumerId)
  }

  /** How many messages readers of a consumer have and have not acknowledged, as far as it is committed. */
  countLeased(consumerId: number): number {
    return this.committedLeases(consumerId).countInFlight()
  }

  /** Messages were given to a read manager. */
  wasRead(count: number): void {
    if (this.#traffic !== undefined) this.#traffic.readMessages += count
  }

  /**
   * Resolves once this replica is known to lead still and has applied what was committed before the call.
   * @throws BrokerError NOT_LEADER
   */
  barrier(): Promise<void> {
    return new Promise((resolve, reject) => {
      this.group.readIndex((outcome) => {
        if (outcome.kind === 'ready') resolve()
        else reject(this.notLeader())
      })
    })
  }

  /** Resolves once the entry at `index` is applied; it was proposed by this leader in this term. */
  async appliedTo(index: number): Promise<void> {
    while (index > this.#state.appliedIndex) await this.barrier()
  }

  /** Resolves with the end once it is past `offset`, or after `waitMs`. */
  async awaitEnd(offset: number, waitMs: number): Promise<number> {
    this.projection()
    if (this.#state.nextOffset <= offset && waitMs > 0) await this.#waiters.wait({ offset }, waitMs)
    this.projection()
    return this.#state.nextOffset
  }

  /** Resolves when there are new messages, or leases of the consumer were settled, or after `waitMs`. */
  async awaitNews(consumerId: number, waitMs: number): Promise<void> {
    this.projection()
    await this.#waiters.wait({ offset: this.#state.nextOffset, consumerId }, waitMs)
  }

  drain(): PartitionDelta | undefined {
    return this.#state.drain({ groupId: this.info.groupId, topic: this.info.topic, number: this.info.number })
  }

  flushed(delta: PartitionDelta): void {
    this.#flushedIndex = delta.appliedIndex
    this.#flushedOffset = delta.nextOffset
    this.#recent.release(this.#flushedOffset)
    this.#limits.recent.enforce()
  }

  /**
   * The batches, which were applied here, with their bytes: out of the log where memory has let them go.
   * @throws WalRangeError the log was freed up to there, since the database has them by now
   * @throws WalCorruptError the disk does not give back what was written: the broker ends, and repairs its log
   * from the others when it starts
   */
  async withBytes(batches: readonly AppliedBatch[]): Promise<readonly StoredBatch[]> {
    try {
      return await withBytes(this.group.log, batches)
    } catch (error) {
      if (error instanceof WalCorruptError) this.group.failed(error)
      throw error
    }
  }

  openSnapshot(): Promise<SnapshotSource> {
    return this.#snapshots.open(this.info, (index) => this.group.configurationAt(index))
  }

  /** Takes a peer's snapshot: the database first, so that memory never is ahead of what a restart finds. */
  restore(source: SnapshotSource): Promise<void> {
    const restoring = this.#restore(source)
    this.#restoring = restoring.catch(() => undefined)
    return restoring
  }

  /** How often a snapshot has taken the place of this replica's state. */
  get restoreCount(): number {
    return this.#restoreCount
  }

  /** Resolves when no snapshot is being put into the database. */
  restored(): Promise<void> {
    return this.#restoring
  }

  async #restore(source: SnapshotSource): Promise<void> {
    const { meta }: { readonly meta: SnapshotMeta } = source
    const state = await this.#owner.exclusively(this, () => this.#snapshots.restore(this.info, source))
    invariant(state.appliedIndex === meta.index, 'a snapshot is of the index that it says')
    this.#restoreCount++
    this.#state.close()
    this.#state = new PartitionState(state, this.#limits.duplicates)
    this.#recent.close()
    this.#recent = new RecentBatches(this.#limits.recent)
    this.#pages.close()
    this.#pages = new PartitionPages(this.#limits.pages)
    this.#flushedOffset = state.nextOffset
    this.#flushedIndex = state.appliedIndex
    this.#waiters.advanced(state.nextOffset)
  }

  close(): void {
    this.#projection = undefined
    this.#replication.cancel()
    this.#state.close()
    this.#recent.close()
    this.#pages.close()
    this.#proposals.leadershipLost(0)
    this.#waiters.refuse(this.notLeader())
  }

  #applyEntry(entry: Entry): void {
    if (entry.kind === EntryKind.COMMAND) {
      const applied = this.#state.apply(entry.index, entry.term, entry.data)
      if (applied.kind === 'appended') this.#appended(applied.batch)
      else if (applied.kind === 'compacted') this.#compactedIndex = entry.index
      else if (applied.kind === 'trimmed') this.#trimmed(applied.logStart)
      else if (applied.kind === 'cursors')
        for (const { kind, consumerId } of applied.operations)
          if (FREES_MESSAGES.has(kind)) this.#waiters.settled(consumerId)
      this.#proposals.applied(entry, applied)
      return
    }
    const configuration = entry.kind === EntryKind.CONFIGURATION ? entry.data : undefined
    this.#state.skip(entry.index, entry.term, configuration)
    // The leader's own first entry, which is no command: from here on it knows everything that earlier
    // leaders committed.
    if (this.#role === Role.LEADER && entry.term === this.#term)
      this.#projection ??= new LeaderProjection(this.#state)
  }

  #trimmed(logStart: number): void {
    this.#recent.trim(logStart)
    // A deleted message no longer blocks its key or partition.
    for (const consumerId of this.#state.consumerIds()) this.#waiters.settled(consumerId)
  }

  #appended(batch: ResidentBatch): void {
    this.#recent.add(batch)
    if (this.#role !== Role.LEADER || this.#traffic === undefined) return
    this.#traffic.publishedMessages += batch.lastOffset - batch.baseOffset + 1
    this.#traffic.publishedBytes += batch.sizeBytes
  }

  #repeated(
    projection: LeaderProjection,
    entries: readonly DedupEntry[],
  ): { readonly known: ReadonlyMap<number, KeyOutcome>; readonly index: number } | undefined {
    let repeated: Map<number, KeyOutcome> | undefined
    let last = 0
    let expiredAt: number | undefined
    for (const [i, { id, keyHash }] of entries.entries()) {
      let found = projection.keyOutcome(id)
      if (found === undefined && keyHash !== undefined) {
        expiredAt ??= this.#limits.dedupKeyPolicy.expiredAt(this.info, this.appendTime)
        found = projection.dedupKeyOutcome(keyHash, expiredAt)
      }
      if (found === undefined) continue
      repeated ??= new Map()
      repeated.set(i, found.known)
      last = Math.max(last, found.index)
    }
    return repeated === undefined ? undefined : { known: repeated, index: last }
  }

  #produced(
    baseOffset: number,
    count: number,
    { duplicate, durability = 'quorum' }: { readonly duplicate: boolean; readonly durability?: Durability },
  ): ProduceResult {
    const endOffset = Math.max(this.#state.nextOffset, baseOffset + count)
    return { baseOffset, endOffset, duplicate, durability }
  }

  /** What a call is refused with that only the leader can serve. */
  notLeader(): BrokerError {
    const known = this.#leader > 0 ? { leaderId: this.#leader } : {}
    return new BrokerError('NOT_LEADER', `this broker does not lead ${this.info.name}`, {
      component: 'broker',
      outcome: 'no',
      ...known,
    })
  }
}
