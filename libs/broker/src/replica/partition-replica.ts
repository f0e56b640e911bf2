import { BrokerError, GROUP_LOG, hasFeature } from '@sluice/domain'
import { invariant } from '@sluice/foundation'
import type { PartitionInfo, TopicRules } from '@sluice/metadata'
import {
  type AppliedBatch,
  type CursorOperation,
  type DedupKeys,
  encodeClose,
  encodeCompacted,
  encodeTrim,
  type HeldKeys,
  LeaderProjection,
  type ConsumerOutcome,
  type PartitionDelta,
  type PartitionSnapshot,
  PartitionState,
  RecentBatches,
  type ResidentBatch,
  type StoredBatch,
} from '@sluice/partition'
import {
  type Entry,
  EntryKind,
  type GroupState,
  type RaftGroup,
  type ReadOutcome,
  Role,
  type SnapshotMeta,
  type SnapshotSource,
  type StateMachine,
  WalCorruptError,
} from '@sluice/raft'
import type { EssentialWrite } from '../disk-budget.js'
import { abortedTailOf } from './aborted-batches.js'
import { AppendClock } from './append-clock.js'
import { CommittedConsumers } from './committed-consumers.js'
import { EndWaiters } from './end-waiters.js'
import { InSyncReplicas } from './in-sync-replicas.js'
import { KeyHolds } from './key-holds.js'
import { JobWatchers } from './job-watchers.js'
import type { TopicTraffic } from './leader-counts.js'
import { withBytes } from './logged-batches.js'
import { PartitionPages } from './page-cache.js'
import { PartitionAppends } from './partition-appends.js'
import { PartitionProposals } from './partition-proposals.js'
import type { ReplicaLimits } from './replica-limits.js'
import { ReplicaTransactions } from './replica-transactions.js'

/** Implemented and documented by `PartitionFlusher`. */
export interface ReplicaOwner {
  dirty(replica: PartitionReplica, bytes: number): void
  backlogBytes(replica: PartitionReplica): number
  exclusively<T>(replica: PartitionReplica, run: () => Promise<T>): Promise<T>
}

export interface ReplicaSnapshots {
  /**
   * Opens a snapshot of a partition as it is stored in the database.
   * @param configurationAt returns the Raft group's encoded configuration at a log index
   */
  open(info: PartitionInfo, configurationAt: (index: number) => Uint8Array): Promise<SnapshotSource>
  /** Replaces the stored partition with the snapshot, and returns the restored state. */
  restore(info: PartitionInfo, source: SnapshotSource): Promise<PartitionSnapshot>
}

/** The operations that can make messages available for leasing. */
const FREES_MESSAGES: ReadonlySet<CursorOperation['kind']> = new Set([
  'acknowledge',
  'extend',
  'nack',
  'release',
  'postpone',
  'reject',
  'park',
  'redrive',
  'cancel',
  'end-backoff',
  'requeue',
  'set',
])

/**
 * The Raft state machine of one partition replica: it applies log entries, tracks leadership, and restores snapshots.
 * `appends` serves produce requests, and the classes in `delivery/` serve consume requests.
 */
export class PartitionReplica implements StateMachine {
  readonly consumers = new CommittedConsumers({
    state: () => this.#state,
    now: () => this.appendTime,
    abortedFrom: (): number => abortedTailOf(this).from,
  })
  readonly appends: PartitionAppends
  readonly transactions: ReplicaTransactions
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
  #restoring: Promise<void> = Promise.resolve()
  #restoreCount = 0
  #jobWatchers: JobWatchers | undefined
  #inSync: InSyncReplicas | undefined
  #holds: KeyHolds | undefined
  #group: RaftGroup | undefined
  #leader = 0
  #role: Role = Role.FOLLOWER
  #term = 0
  /** Includes uncommitted proposals. Set once the leader has applied the first entry of its term. */
  #projection: LeaderProjection | undefined
  /** Set when this replica first becomes the leader. */
  #traffic: TopicTraffic | undefined
  /** All messages before this offset are in the database. */
  #flushedOffset: number
  #flushedIndex: number
  /** Raft log index of the newest entry that contains a batch rewritten by key compaction. */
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
    this.appends = new PartitionAppends(this, this.#proposals, parts.limits)
    this.transactions = new ReplicaTransactions(this, this.#proposals)
    this.#appendClock = new AppendClock(parts.limits.clock)
    this.#recent = new RecentBatches(parts.limits.recent)
    this.#pages = new PartitionPages(parts.limits.pages)
    this.#owner = parts.owner
    this.#snapshots = parts.snapshots
    this.#flushedOffset = this.#state.nextOffset
    this.#flushedIndex = this.#state.appliedIndex
  }

  attach(group: RaftGroup): void {
    invariant(this.#group === undefined, 'a replica is attached to only one Raft group')
    this.#group = group
  }

  get group(): RaftGroup {
    invariant(this.#group !== undefined, 'the replica is attached to its Raft group')
    return this.#group
  }

  get info(): PartitionInfo {
    return this.#info
  }

  changed(info: PartitionInfo): void {
    this.#info = info
  }

  get term(): number {
    return this.#term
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

  /** The applied last stable offset (LSO). Only `read_uncommitted` consumers read beyond it. */
  get stableOffset(): number {
    return this.#state.stableOffset
  }

  get logStart(): number {
    return this.#state.logStart
  }

  get flushedOffset(): number {
    return this.#flushedOffset
  }

  get pendingBytes(): number {
    return this.#state.pendingBytes
  }

  /**
   * The partition's current time, in milliseconds since the epoch, which timestamps appended batches and times leases.
   * It never decreases.
   */
  get appendTime(): number {
    return this.#appendClock.read(this.#state.appendedAt)
  }

  /** The reason why this replica cannot accept more messages, or `undefined` if it can. */
  get shortage(): string | undefined {
    return this.shortageFor(this.info.topic === GROUP_LOG ? 'group-log' : undefined)
  }

  /** Like `shortage`, for a write that may continue on a nearly full disk. */
  shortageFor(write: EssentialWrite | undefined): string | undefined {
    const unflushedBytes = this.#owner.backlogBytes(this)
    if (unflushedBytes > this.#limits.unflushedBytesMax)
      return `${unflushedBytes} bytes are waiting to be flushed to the database, which is slow, down, or rejecting them`
    return this.#limits.diskShortage(write)
  }

  /** True if background work can add to the flush backlog without causing a shortage. */
  get hasSpareCapacity(): boolean {
    return this.#owner.backlogBytes(this) < this.#limits.unflushedBytesMax / 4 && this.shortage === undefined
  }

  get rules(): TopicRules {
    return this.#limits.rulesOf(this.info.topic)
  }

  get inSync(): InSyncReplicas {
    return (this.#inSync ??= new InSyncReplicas(this, this.#limits.clock))
  }

  get jobWatchers(): JobWatchers {
    return (this.#jobWatchers ??= new JobWatchers())
  }

  get recent(): RecentBatches {
    return this.#recent
  }

  get pages(): PartitionPages {
    return this.#pages
  }

  apply(entries: readonly Entry[]): void {
    const bytesBefore = this.#state.pendingBytes
    const heldAt = this.#state.transactions?.firstOpenOffset
    for (const entry of entries) this.#applyEntry(entry)
    this.#projection?.appliedTo(this.#state.appliedIndex)
    const bytes = this.#state.pendingBytes - bytesBefore
    if (bytes > 0) this.#limits.recent.enforce()
    const { stableOffset } = this.#state
    if (bytes > 0 || (heldAt !== undefined && stableOffset > heldAt)) this.#waiters.advanced(stableOffset)
    this.#owner.dirty(this, bytes)
  }

  stateChanged({ role, term, leader }: GroupState): void {
    this.#leader = leader
    if (role === this.#role && term === this.#term) return
    this.#role = role
    this.#term = term
    if (role === Role.LEADER) {
      // The append clock from an earlier term may be ahead of the clock that another leader has since used for leases.
      this.#appendClock = new AppendClock(this.#limits.clock)
      this.#limits.counts.elections++
      this.#traffic = this.#limits.counts.of(this.info.topic)
    }
    this.#projection = undefined
    this.#proposals.leadershipLost(leader)
    this.#jobWatchers?.wakeBefore(Infinity)
    if (role !== Role.LEADER) this.#waiters.reject(this.notLeader())
  }

  /**
   * Returns the leader's view of the partition, which includes uncommitted proposals.
   * @throws BrokerError NOT_LEADER unless this replica is a leader that has applied all entries of earlier terms
   */
  projection(): LeaderProjection {
    if (this.#projection === undefined) throw this.notLeader()
    return this.#projection
  }

  /** The state without uncommitted proposals. */
  get committed(): Pick<
    PartitionState,
    | 'checkConsistency'
    | 'consumerSnapshot'
    | 'sequenceRows'
    | 'producerSnapshot'
    | 'sources'
    | 'leasingConsumers'
    | 'jobConsumers'
    | 'transactions'
  > {
    return this.#state
  }

  get dedupKeys(): DedupKeys {
    return this.#state.dedupKeys
  }

  get heldKeys(): HeldKeys {
    return this.#state.heldKeys
  }

  get holds(): KeyHolds {
    return (this.#holds ??= new KeyHolds(this, this.#proposals, this.#limits))
  }

  /** Expires old idempotency keys and dedup keys. Call it once a minute. */
  growOlder(): void {
    this.#state.growOlder()
    this.#limits.dedupKeyPolicy.removeExpired(this, this.#limits.clock.now())
    if (this.isLeading && this.heldKeys.size > 0) this.holds.sweep()
  }

  /** True while this replica is a leader that has applied all entries of earlier terms. */
  get isLeading(): boolean {
    return this.#projection !== undefined
  }

  /**
   * Permanently closes the partition to new messages, and resolves once that is committed.
   * @throws BrokerError NOT_LEADER
   */
  async closePermanently(): Promise<void> {
    const projection = this.projection()
    if (projection.isClosed) return this.barrier()
    const { decided } = this.#proposals.propose(encodeClose())
    projection.closed()
    await decided
  }

  /**
   * True if the cluster's feature level allows requeueing a delivery that newer deliveries have evicted from the
   * partition's state.
   */
  get takesReturns(): boolean {
    return hasFeature(this.featureLevel, 'untrackedRequeue')
  }

  /**
   * True if the cluster's feature level is at least 5, which adds lease operations such as redrive and separate
   * dead-letter leases.
   */
  get hasLeaseTable(): boolean {
    return hasFeature(this.featureLevel, 'leaseTable')
  }

  get refundsAttempts(): boolean {
    return hasFeature(this.featureLevel, 'postponing')
  }

  get hasJobs(): boolean {
    return hasFeature(this.featureLevel, 'jobs')
  }

  get featureLevel(): number {
    return this.#limits.featureLevel()
  }

  /** Proposes a cursor or lease operation, and resolves with its outcome once it is committed. */
  async updateConsumer(operation: CursorOperation): Promise<ConsumerOutcome> {
    const projection = this.projection()
    const { kind, consumerId } = operation
    const passesMessages = kind === 'lease' || kind === 'block' || kind === 'set-aside'
    // If this fails, the consumer's acks store outcomes until it succeeds.
    if (passesMessages && !projection.keepsOutcomes(consumerId) && this.hasJobs)
      this.updateConsumer({ kind: 'track', consumerId, knownFrom: 0 }).catch(() => undefined)
    const { index, place, decided } = this.#proposals.move(operation)
    projection.moved(index, [operation])
    // A subscription can lease the freed messages in the same log entry.
    if (FREES_MESSAGES.has(kind)) this.#waiters.settled(consumerId)
    const applied = await decided
    invariant(
      applied.kind === 'cursors',
      'the log entry of a cursor operation is applied as cursor operations',
    )
    return applied.outcomes[place]!
  }

  /**
   * Deletes all messages before offset `logStart` on every replica, and resolves once that is committed.
   * @throws BrokerError NOT_LEADER, OVERLOADED, OFFSET_OUT_OF_RANGE
   */
  async trim(logStart: number): Promise<void> {
    const projection = this.projection()
    // Such an entry would stop every replica that applies it.
    if (logStart > projection.nextOffset)
      throw new BrokerError(
        'OFFSET_OUT_OF_RANGE',
        `offset ${logStart} is after the end of ${this.info.name}, which is ${projection.nextOffset}`,
      )
    if (logStart > projection.stableOffset)
      throw new BrokerError(
        'OFFSET_OUT_OF_RANGE',
        `offset ${logStart} is after an open transaction in ${this.info.name}, which starts at ${projection.stableOffset}`,
      )
    if (logStart <= projection.logStart) return
    const { index, decided } = this.#proposals.propose(encodeTrim(logStart))
    projection.trimmed(index, logStart)
    await decided
  }

  /**
   * Replaces batches with their compacted form, and resolves once that is committed.
   * @param projection from when the batches were read. The call fails if leadership has changed since, because another
   * leader may have compacted them.
   * @throws BrokerError NOT_LEADER, OVERLOADED
   */
  async compact(batch: Uint8Array, projection: LeaderProjection): Promise<void> {
    if (this.projection() !== projection) throw this.notLeader()
    const { index, decided } = this.#proposals.propose(encodeCompacted(batch))
    this.#compactedIndex = index
    await decided
  }

  get compactedIndex(): number {
    return this.#compactedIndex
  }

  get hasFlushedCompaction(): boolean {
    return this.#flushedIndex >= this.#compactedIndex
  }

  wasRead(count: number): void {
    if (this.#traffic !== undefined) this.#traffic.readMessages += count
  }

  /**
   * Confirms that this replica is still the leader, and waits until it has applied every entry committed before this
   * call.
   * @throws BrokerError NOT_LEADER
   */
  async barrier(): Promise<void> {
    const projection = this.#projection
    const { kind } = await new Promise<ReadOutcome>((resolve) => this.group.readIndex(resolve))
    // Raft steps down before it tells the replica, and meanwhile forwards the read to the new leader.
    const wasDeposed = projection !== undefined && projection !== this.#projection
    if (kind !== 'ready' || wasDeposed) throw this.notLeader()
  }

  /**
   * Resolves once the Raft log entry at `index` is applied. This leader must have proposed the entry in the current
   * term.
   */
  async appliedTo(index: number): Promise<void> {
    while (index > this.#state.appliedIndex) await this.barrier()
  }

  /** Resolves with the partition's last stable offset once it exceeds `offset`, or after `waitMs`. */
  async awaitEnd(offset: number, waitMs: number): Promise<number> {
    this.projection()
    if (this.#state.stableOffset <= offset && waitMs > 0) await this.#waiters.wait({ offset }, waitMs)
    this.projection()
    return this.#state.stableOffset
  }

  /** True while a long poll or a subscription waits for messages. */
  get isAwaited(): boolean {
    return !this.#waiters.isEmpty
  }

  /** Calls `listener` whenever the end offset or the LSO advances or leadership is lost, until the result is called. */
  onAdvance(listener: () => void): () => void {
    return this.#waiters.listen(listener)
  }

  /** Wakes the subscriptions of this partition, so that they lease the batch that was just proposed. */
  batchProposed(): void {
    this.#waiters.proposed()
  }

  /**
   * Resolves after `waitMs`, or when new messages or changes to the consumer's leases are proposed, and again when they
   * are applied.
   */
  async awaitNews(consumerId: number, waitMs: number): Promise<void> {
    this.projection()
    await this.#waiters.wait({ offset: this.#state.stableOffset, consumerId }, waitMs)
  }

  drain(): PartitionDelta | undefined {
    return this.#state.drain({ groupId: this.info.groupId, topic: this.info.topic, number: this.info.number })
  }

  flushed(delta: PartitionDelta): void {
    this.#flushedIndex = delta.appliedIndex
    this.#flushedOffset = delta.nextOffset
    this.#recent.release(this.#flushedOffset)
    if (delta.compacted !== undefined) this.#evictReplaced(delta.compacted)
    this.#limits.recent.enforce()
  }

  /** Evicts batches that compaction has replaced. A cached value could otherwise outlive the tombstone that deletes it. */
  #evictReplaced(compacted: readonly { readonly lastOffset: number }[]): void {
    for (const { lastOffset } of compacted) this.#recent.evictBefore(lastOffset + 1)
    this.#pages.close()
    this.#pages = new PartitionPages(this.#limits.pages)
  }

  /**
   * Returns applied batches with their bytes, reading from the Raft log any that were evicted from memory.
   * @throws WalRangeError if the batches have since been flushed to the database and truncated from the log
   * @throws WalCorruptError if the data on disk is corrupt; the broker then exits, and repairs its log from its peers
   * at the next start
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

  /** Installs a peer's snapshot. The database is written first, so that memory is never ahead of the durable state. */
  restore(source: SnapshotSource): Promise<void> {
    const restoring = this.#restore(source)
    this.#restoring = restoring.catch(() => undefined)
    return restoring
  }

  get restoreCount(): number {
    return this.#restoreCount
  }

  /** Resolves once no snapshot is being written to the database. */
  restored(): Promise<void> {
    return this.#restoring
  }

  async #restore(source: SnapshotSource): Promise<void> {
    const { meta }: { readonly meta: SnapshotMeta } = source
    const state = await this.#owner.exclusively(this, () => this.#snapshots.restore(this.info, source))
    invariant(state.appliedIndex === meta.index, 'a snapshot restores the index that it declares')
    this.#restoreCount++
    this.#state.close()
    this.#state = new PartitionState(state, this.#limits.duplicates)
    this.#recent.close()
    this.#recent = new RecentBatches(this.#limits.recent)
    this.#pages.close()
    this.#pages = new PartitionPages(this.#limits.pages)
    this.#flushedOffset = state.nextOffset
    this.#flushedIndex = state.appliedIndex
    this.#waiters.advanced(this.#state.stableOffset)
  }

  close(): void {
    this.#projection = undefined
    this.appends.close()
    this.#state.close()
    this.#recent.close()
    this.#pages.close()
    this.#proposals.leadershipLost(0)
    this.#jobWatchers?.wakeBefore(Infinity)
    this.#waiters.reject(this.notLeader())
  }

  #applyEntry(entry: Entry): void {
    if (entry.kind === EntryKind.COMMAND) {
      const applied = this.#state.apply(entry.index, entry.term, entry.data)
      if (applied.kind === 'appended') this.#appended(applied.batch)
      else if (applied.kind === 'compacted') this.#compactedIndex = entry.index
      else if (applied.kind === 'trimmed') this.#trimmed(applied.logStart)
      else if (applied.kind === 'cursors')
        for (const operation of applied.operations) {
          if (FREES_MESSAGES.has(operation.kind)) this.#waiters.settled(operation.consumerId)
          this.#jobWatchers?.applied(operation)
        }
      this.#proposals.applied(entry, applied)
      return
    }
    const configuration = entry.kind === EntryKind.CONFIGURATION ? entry.data : undefined
    this.#state.skip(entry.index, entry.term, configuration)
    // Once a leader has applied the first entry of its term, it has applied everything that earlier leaders committed.
    if (this.#role === Role.LEADER && entry.term === this.#term)
      this.#projection ??= new LeaderProjection(this.#state)
  }

  #trimmed(logStart: number): void {
    this.#recent.trim(logStart)
    this.#jobWatchers?.wakeBefore(logStart)
    // A deleted message no longer blocks its key or partition.
    for (const consumerId of this.#state.consumerIds()) this.#waiters.settled(consumerId)
  }

  #appended(batch: ResidentBatch): void {
    this.#recent.add(batch)
    if (this.#role !== Role.LEADER || this.#traffic === undefined) return
    this.#traffic.publishedMessages += batch.lastOffset - batch.baseOffset + 1
    this.#traffic.publishedBytes += batch.sizeBytes
  }

  notLeader(): BrokerError {
    const known = this.#leader > 0 ? { leaderId: this.#leader } : {}
    return new BrokerError('NOT_LEADER', `this broker is not the leader of ${this.info.name}`, {
      component: 'broker',
      outcome: 'no',
      ...known,
    })
  }
}
