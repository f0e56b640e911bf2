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
import { CommittedConsumers } from './committed-consumers.js'
import { DelayedReplication } from './delayed-replication.js'
import type { DedupKeyPolicy } from './dedup-key-policy.js'
import type { EarlyResponses } from './early-responses.js'
import { EndWaiters } from './end-waiters.js'
import type { LeaderCounts, TopicTraffic } from './leader-counts.js'
import { withBytes } from './logged-batches.js'
import { type PageCache, PartitionPages } from './page-cache.js'
import { PartitionProposals } from './partition-proposals.js'

export interface ReplicaLimits {
  /** Limit on the bytes waiting to be flushed to the database, across all replicas of the broker. */
  readonly unflushedBytesMax: number
  /** Memory budget for the cache of recent record batches, shared by all replicas. */
  readonly recent: RecentBudget
  /** Memory budget for the idempotency keys of all replicas. */
  readonly duplicates: DuplicateBudget
  readonly dedupKeyPolicy: DedupKeyPolicy
  /** Cache of older batches that were read from storage, shared by all replicas. */
  readonly pages: PageCache
  /** Budget for batches that are acknowledged with `acks: leader` but not yet committed. */
  readonly earlyResponses: EarlyResponses
  /** Metrics counters that replicas update while they are leaders. */
  readonly counts: LeaderCounts
  readonly clock: Clock
  /** Returns the highest cluster feature level whose Raft entry formats this broker may write. It never decreases. */
  readonly featureLevel: () => number
  /** Describes the lack of disk space that blocks publishing, or returns `undefined` if there is enough. */
  readonly diskShortage: () => string | undefined
}

/** The methods that a partition replica calls on the component that flushes its changes to the database. */
export interface ReplicaOwner {
  /** Schedules a database flush of the replica. `bytes` is the size of the newly applied record batches. */
  dirty(replica: PartitionReplica, bytes: number): void
  /** Returns the bytes waiting for the database that count against this replica's limit for accepting messages. */
  backlogBytes(replica: PartitionReplica): number
  /**
   * Runs `run` while no database flush writes to the replica: waits for the replica's flush in flight, and discards its
   * unflushed changes first.
   */
  exclusively<T>(replica: PartitionReplica, run: () => Promise<T>): Promise<T>
}

/** Creates and restores partition snapshots in the database. */
export interface ReplicaSnapshots {
  /**
   * Opens a snapshot of a partition as it is stored in the database.
   * @param configurationAt returns the Raft group's encoded configuration at a log index
   */
  open(info: PartitionInfo, configurationAt: (index: number) => Uint8Array): Promise<SnapshotSource>
  /** Replaces the stored partition with the snapshot, and returns the restored state. */
  restore(info: PartitionInfo, source: SnapshotSource): Promise<PartitionSnapshot>
}

export interface ProduceResult {
  readonly baseOffset: number
  readonly endOffset: number
  readonly duplicate: boolean
  readonly durability: Durability
}

/**
 * The result for a produced batch that was not stored because the partition already knows some of its idempotency or
 * dedup keys. It maps each known key's position in the batch to that key's earlier outcome.
 */
export interface RepeatedKeys {
  readonly repeated: ReadonlyMap<number, KeyOutcome>
}

/**
 * The kinds of cursor and lease operation that can make messages available to a consumer with per-message
 * acknowledgement.
 */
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

/** The Raft state machine of one partition replica: its state, its recent batches, and the leader's proposals. */
export class PartitionReplica implements StateMachine {
  readonly consumers = new CommittedConsumers({ state: () => this.#state, now: () => this.appendTime })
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
  /**
   * The partition's state including uncommitted proposals. Set while this replica is the leader and has applied the
   * first entry of its term.
   */
  #projection: LeaderProjection | undefined
  /** The topic's metrics counters. Set when this replica first becomes the leader. */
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

  /** Updates the partition's metadata. */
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

  /**
   * The partition's current time, in milliseconds since the epoch, which timestamps appended batches and times leases.
   * It never decreases.
   */
  get appendTime(): number {
    return this.#appendClock.read(this.#state.appendedAt)
  }

  /** The reason why this replica cannot accept more messages, or `undefined` if it can. */
  get shortage(): string | undefined {
    const unflushedBytes = this.#owner.backlogBytes(this)
    if (unflushedBytes > this.#limits.unflushedBytesMax)
      return `${unflushedBytes} bytes are waiting to be flushed to the database, which is slow, down, or rejecting them`
    return this.#limits.diskShortage()
  }

  get recent(): RecentBatches {
    return this.#recent
  }

  /** Cached older batches that were read from storage for consumers. */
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
      // The append clock from an earlier term may be ahead of the clock that another leader has since used for leases.
      this.#appendClock = new AppendClock(this.#limits.clock)
      this.#limits.counts.elections++
      this.#traffic = this.#limits.counts.of(this.info.topic)
    }
    this.#projection = undefined
    this.#proposals.leadershipLost(leader)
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

  /**
   * Appends a batch, and resolves once it is committed and applied. The batch is copied before this returns. If any of
   * its idempotency or dedup keys are already known, nothing is stored and the result lists them.
   * @param acks with `leader`, a new batch may be acknowledged as soon as it is on this broker's disk; a duplicate is
   * always acknowledged only after the original is committed
   * @throws BrokerError CORRUPT_BATCH, OVERLOADED, NOT_LEADER, STALE_SEQUENCE
   */
  async produce(batch: Uint8Array, acks: Durability = 'quorum'): Promise<ProduceResult | RepeatedKeys> {
    const header = verifyRecordBatch(batch)
    if (isSparse(header))
      throw new BrokerError('CORRUPT_BATCH', 'a produced batch must have a message at every offset', {
        component: 'broker',
        outcome: 'no',
      })
    const projection = this.projection()
    const { shortage } = this
    if (shortage !== undefined) throw new BrokerError('OVERLOADED', shortage, { component: 'broker' })
    const plan = projection.planAppend(header)
    if (plan.kind === 'stale')
      throw new BrokerError(
        'STALE_SEQUENCE',
        'the batch is out of sequence: a newer batch from this producer is already stored',
        {
          component: 'broker',
        },
      )
    if (plan.kind === 'closed')
      throw new BrokerError(
        'PARTITION_CLOSED',
        `partition ${this.info.name} is closed and no longer accepts messages`,
        {
          component: 'broker',
          outcome: 'no',
        },
      )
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
    const isEarly = acks === 'leader' && this.#limits.earlyResponses.hasRoomFor(command.length)
    const { index, decided } = this.#proposals.propose(command, { mayWait: isEarly })
    projection.appended(index, header, plan.baseOffset, entries)
    if (isEarly) {
      this.#replication.soon(this.group)
      const onPersisted = (done: () => void): void => this.group.onPersisted(index, done)
      const durability = await this.#limits.earlyResponses.wait(command.length, decided, onPersisted)
      return this.#produced(plan.baseOffset, header.recordCount, { duplicate: false, durability })
    }
    const applied = await decided
    invariant(applied.kind === 'appended', 'the log entry of a produced batch is applied as an append')
    return this.#produced(applied.batch.baseOffset, header.recordCount, { duplicate: false })
  }

  /**
   * Returns the outcome of the messages that an earlier produce attempt may have sent with these idempotency keys.
   * Unknown keys are blocked (fenced), so that a delayed attempt can never store their messages. Resolves once the
   * outcome is committed.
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
   * Looks up the messages that were stored with these dedup key hashes, and changes nothing. A key that the partition
   * does not have gets the outcome `fenced`, which here means only that it was not found.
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

  /** Expires old idempotency keys and dedup keys. Call it once a minute. */
  growOlder(): void {
    this.#state.growOlder()
    this.#limits.dedupKeyPolicy.removeExpired(this, this.#limits.clock.now())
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
    return this.#limits.featureLevel() >= RETURN_LEVEL
  }

  /**
   * True if the cluster's feature level is at least 5, which adds lease operations such as redrive and separate
   * dead-letter leases.
   */
  get hasLeaseTable(): boolean {
    return this.#limits.featureLevel() >= LEASE_TABLE_LEVEL
  }

  /** Proposes a cursor or lease operation, and resolves with its outcome once it is committed. */
  async moveCursor(operation: CursorOperation): Promise<MoveOutcome> {
    const projection = this.projection()
    const { index, place, decided } = this.#proposals.move(operation)
    projection.moved(index, [operation])
    const applied = await decided
    invariant(
      applied.kind === 'cursors',
      'the log entry of a cursor operation is applied as cursor operations',
    )
    return applied.outcomes[place]!
  }

  /**
   * Deletes all messages before offset `logStart` on every replica, and resolves once that is committed.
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
   * Replaces record batches with their key-compacted form on every replica, and resolves once that is committed.
   * @param projection the leader's view of the partition from when the batches were read; the call fails if leadership
   * has changed since, because another leader may have compacted them
   * @throws BrokerError NOT_LEADER, OVERLOADED
   */
  async compact(batch: Uint8Array, projection: LeaderProjection): Promise<void> {
    if (this.projection() !== projection) throw this.notLeader()
    const { index, decided } = this.#proposals.propose(encodeCompacted(batch))
    this.#compactedIndex = index
    await decided
  }

  /** True if all compacted batches have been flushed to the database. */
  get hasFlushedCompaction(): boolean {
    return this.#flushedIndex >= this.#compactedIndex
  }

  /** Counts messages that were sent to a read manager, for the metrics. */
  wasRead(count: number): void {
    if (this.#traffic !== undefined) this.#traffic.readMessages += count
  }

  /**
   * Confirms that this replica is still the leader, and waits until it has applied every entry committed before this
   * call.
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

  /**
   * Resolves once the Raft log entry at `index` is applied. This leader must have proposed the entry in the current
   * term.
   */
  async appliedTo(index: number): Promise<void> {
    while (index > this.#state.appliedIndex) await this.barrier()
  }

  /** Resolves with the partition's end offset once it exceeds `offset`, or after `waitMs`. */
  async awaitEnd(offset: number, waitMs: number): Promise<number> {
    this.projection()
    if (this.#state.nextOffset <= offset && waitMs > 0) await this.#waiters.wait({ offset }, waitMs)
    this.projection()
    return this.#state.nextOffset
  }

  /** Resolves when new messages arrive, when the consumer's leases change, or after `waitMs`. */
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

  /** Number of times that a snapshot has replaced this replica's state. */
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
    this.#waiters.advanced(state.nextOffset)
  }

  close(): void {
    this.#projection = undefined
    this.#replication.cancel()
    this.#state.close()
    this.#recent.close()
    this.#pages.close()
    this.#proposals.leadershipLost(0)
    this.#waiters.reject(this.notLeader())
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
    // Once a leader has applied the first entry of its term, it has applied everything that earlier leaders committed.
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

  /** Creates the error for a request that only the partition's leader can serve. */
  notLeader(): BrokerError {
    const known = this.#leader > 0 ? { leaderId: this.#leader } : {}
    return new BrokerError('NOT_LEADER', `this broker is not the leader of ${this.info.name}`, {
      component: 'broker',
      outcome: 'no',
      ...known,
    })
  }
}
