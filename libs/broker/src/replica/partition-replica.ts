import { BrokerError, GROUP_LOG } from '@sluice/domain'
import { type Clock, invariant } from '@sluice/foundation'
import { type PartitionInfo, RUNNING_LEVELS, type TopicRules } from '@sluice/metadata'
import {
  type AppliedBatch,
  type DedupKeys,
  type HeldKeys,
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
  Role,
  type SnapshotSource,
  type StateMachine,
  WalCorruptError,
} from '@sluice/raft'
import { backlogBytesMax, type EssentialWrite } from '../disk-budget.js'
import { abortedTailOf } from './aborted-batches.js'
import { AckTimes } from './ack-times.js'
import { AppendClock, type AppendLead } from './append-clock.js'
import { CommittedConsumers } from './committed-consumers.js'
import { FlushedState } from './flushed-state.js'
import { InSyncReplicas } from './in-sync-replicas.js'
import { IndexWatch } from './index-watch.js'
import type { TopicTraffic } from './leader-counts.js'
import { withBytes } from './logged-batches.js'
import { MissingKeys } from './missing-keys.js'
import { type OutcomeMemory, RECENT_OUTCOME_BYTES_MAX } from './outcome-memory.js'
import { PartitionPages } from './page-cache.js'
import { Leader } from './partition-leader.js'
import type { ReplicaLimits } from './replica-limits.js'

const EXPIRED_AT_ONCE = 10_000

/** Implemented and documented by `PartitionFlusher`. */
export interface ReplicaOwner {
  dirty(replica: PartitionReplica, bytes: number, deferrableBytes: number): void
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

export type PartitionLeader = Leader<PartitionReplica>

/**
 * The Raft state machine of one partition replica: it applies log entries, caches batches, and restores snapshots.
 * Whatever only a leader may do goes through `leader()`.
 */
export class PartitionReplica implements StateMachine {
  readonly consumers = new CommittedConsumers({
    state: () => this.#state,
    now: () => this.appendTime,
    abortedFrom: (): number => abortedTailOf(this).from,
  })
  /** Raft log index of the newest entry that contains a batch rewritten by key compaction. */
  compactedIndex = 0
  missingKeys: MissingKeys | undefined
  #info: PartitionInfo
  #state: PartitionState
  #recent: RecentBatches
  #pages: PartitionPages
  #ackTimes: AckTimes
  readonly #snapshots: ReplicaSnapshots
  readonly #limits: ReplicaLimits
  readonly #owner: ReplicaOwner
  readonly #appendClock: AppendClock
  #restoring: Promise<void> = Promise.resolve()
  #restoreCount = 0
  #inSync: InSyncReplicas | undefined
  #indexWatch: IndexWatch | undefined
  #group: RaftGroup | undefined
  #leaderId = 0
  #role: Role = Role.FOLLOWER
  #term = 0
  #leader: PartitionLeader | undefined
  /** True if this replica has won its term and applied the term's first entry, but has no `#leader` yet. */
  #isElected = false
  /** Set when this replica first becomes the leader. */
  #traffic: TopicTraffic | undefined
  /** All messages before this offset are in the database. */
  #flushedOffset: number
  #flushedIndex: number
  #flushedState: FlushedState | undefined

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
    this.#appendClock = new AppendClock(parts.limits.clock)
    this.#recent = new RecentBatches(parts.limits.recent)
    this.#pages = new PartitionPages(parts.limits.pages)
    this.#ackTimes = new AckTimes(parts.limits.clock)
    this.#owner = parts.owner
    this.#snapshots = parts.snapshots
    this.#flushedOffset = this.#state.nextOffset
    this.#flushedIndex = this.#state.appliedIndex
    const missingAt = parts.snapshot?.keysMissingAt
    if (missingAt !== undefined)
      this.missingKeys = new MissingKeys(missingAt < Infinity ? missingAt : parts.limits.clock.now())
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

  /** Defined while the append time is ahead of the cluster time. */
  get appendLead(): AppendLead | undefined {
    return this.#appendClock.lead(this.#state.appendedAt)
  }

  /**
   * The time by which dedup keys expire. It is the append time, unless a key from before a wrong jump is still within its
   * window, in which case all later keys are too.
   */
  get dedupTime(): number {
    const { appendTime, appendLead } = this
    if (appendLead === undefined) return appendTime
    const now = this.clock.now() + appendLead.setBackMs
    const start = this.#limits.dedupKeyPolicy.windowStart(this.info, now)
    return this.dedupKeys.firstAppendedAfter(start) <= appendLead.since ? now : appendTime
  }

  /** The reason why this replica cannot accept more messages, or `undefined` if it can. */
  get shortage(): string | undefined {
    return this.shortageFor(this.info.topic === GROUP_LOG ? 'group-log' : undefined)
  }

  /** Like `shortage`, for a write that may continue on a nearly full disk. */
  shortageFor(write: EssentialWrite | undefined, sizeBytes?: number): string | undefined {
    const unflushedBytes = this.#owner.backlogBytes(this)
    if (unflushedBytes > backlogBytesMax(this.#limits.unflushedBytesMax, write))
      return `${unflushedBytes} bytes are waiting to be flushed to the database, which is slow, down, or rejecting them`
    return this.#limits.diskShortage(write, sizeBytes)
  }

  /** True if background work can add to the flush backlog without causing a shortage. */
  get hasSpareCapacity(): boolean {
    return this.#owner.backlogBytes(this) < this.#limits.unflushedBytesMax / 4 && this.shortage === undefined
  }

  get clock(): Clock {
    return this.#limits.clock
  }

  get rules(): TopicRules {
    return this.#limits.rulesOf(this.info.topic)
  }

  get inSync(): InSyncReplicas {
    return (this.#inSync ??= new InSyncReplicas(this, this.#limits.clock))
  }

  get indexWatch(): IndexWatch {
    return (this.#indexWatch ??= new IndexWatch(() => this.appliedIndex))
  }

  get recent(): RecentBatches {
    return this.#recent
  }

  get pages(): PartitionPages {
    return this.#pages
  }

  get outcomeMemory(): OutcomeMemory {
    return this.#limits.outcomes
  }

  /**
   * A follower waits for room for outcomes, whereas a leader rejects requests. Entries also wait until a clock jump is
   * on disk, because their times would look too old after a crash.
   */
  backpressure(): Promise<void> | undefined {
    const { outcomes, clock } = this.#limits
    return outcomes.isFullFor('apply') && !this.isLeading ? outcomes.roomToApply(this) : clock.jumpsSaved?.()
  }

  apply(entries: readonly Entry[]): void {
    const { nextOffset } = this.#state
    const bytesBefore = this.#state.pendingBytes
    const outcomesBefore = this.#state.recentOutcomes?.pendingBytes ?? 0
    const heldAt = this.#state.transactions?.firstOpenOffset
    for (const entry of entries) {
      this.#applyEntry(entry)
      this.#indexWatch?.advance()
    }
    const bytes = this.#state.pendingBytes - bytesBefore
    if (bytes > 0) this.#limits.recent.enforce()
    this.#reportOutcomes()
    const hasBatches = this.#state.nextOffset > nextOffset
    this.#leader?.appliedAll(hasBatches || (heldAt !== undefined && this.#state.stableOffset > heldAt))
    const outcomeBytes = (this.#state.recentOutcomes?.pendingBytes ?? 0) - outcomesBefore
    this.#owner.dirty(this, bytes, this.#limits.outcomes.isFullFor('lease') ? 0 : outcomeBytes)
  }

  stateChanged({ role, term, leader }: GroupState): void {
    this.#leaderId = leader
    if (role === this.#role && term === this.#term) return
    this.#role = role
    this.#term = term
    this.#isElected = false
    this.#leader?.end(leader)
    this.#leader = undefined
    if (role !== Role.LEADER) return
    this.#limits.counts.elections++
    this.#traffic = this.#limits.counts.of(this.info.topic)
  }

  /**
   * Returns the leader of the current term. Keep it across `await`: a second call may return a later term's.
   * @throws BrokerError NOT_LEADER unless `isLeading`
   */
  leader(): PartitionLeader {
    if (this.#leader === undefined) throw this.notLeader()
    return this.#leader
  }

  /**
   * Lets an elected replica begin to lead, unless its broker is held (`LevelHold`). Without a leader, the partition has no
   * proposals, reads, retention or schedules.
   */
  leadIfAllowed(): void {
    if (!this.#isElected || this.featureLevel < RUNNING_LEVELS.min) return
    this.#isElected = false
    this.#appendClock.resume(this.#state.appendedAt)
    this.#leader = new Leader<PartitionReplica>(this, this.#state, this.#limits)
  }

  /** Like `leader()` and then `barrier()`, but waits while a new leader applies the entries of earlier terms. */
  async confirmedLeader(): Promise<PartitionLeader> {
    if (!this.isLeading) await new Promise((resolve) => this.group.readIndex(resolve))
    const leader = this.leader()
    await leader.barrier()
    return leader
  }

  /** The state without uncommitted proposals. */
  get committed(): Pick<
    PartitionState,
    | 'capture'
    | 'checkCanonical'
    | 'checkConsistency'
    | 'consumerSnapshot'
    | 'sequenceRows'
    | 'producerSnapshot'
    | 'sources'
    | 'nextPrioritySpan'
    | 'lost'
    | 'leasingConsumers'
    | 'jobConsumers'
    | 'recentOutcomes'
    | 'discardedResults'
    | 'discardCalls'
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

  /** Expires old idempotency keys. Call it once a minute. */
  growOlder(): void {
    this.#state.growOlder()
  }

  /** Expires dedup keys, held keys and recent tickets. */
  *expireKeys(): Generator<number, void> {
    const { dedupKeyPolicy, clock } = this.#limits
    for (;;) {
      if (!this.isLeading) this.#appendClock.resume(this.#state.appendedAt)
      const dedupTime = this.appendLead && this.dedupTime
      if (dedupKeyPolicy.removeExpired(this, clock.now(), EXPIRED_AT_ONCE, dedupTime)) break
      yield EXPIRED_AT_ONCE
    }
    const leader = this.#leader
    for (const size of leader === undefined || this.heldKeys.size === 0 ? [] : leader.holds.sweep()) {
      yield size
      if (this.#leader !== leader) return
    }
  }

  /** True while this replica is a leader that has applied all entries of earlier terms. */
  get isLeading(): boolean {
    return this.#leader !== undefined
  }

  get featureLevel(): number {
    return this.#limits.featureLevel()
  }

  get hasFlushedCompaction(): boolean {
    return this.#flushedIndex >= this.compactedIndex
  }

  wasRead(count: number): void {
    if (this.#traffic !== undefined) this.#traffic.readMessages += count
  }

  drain(): PartitionDelta | undefined {
    const changes = this.#state.drain({
      groupId: this.info.groupId,
      topic: this.info.topic,
      number: this.info.number,
    })
    const delta = changes && { ...changes, rowCounts: this.#state.rowCounts(changes) }
    this.#flushedState?.capture(this.#state)
    return delta
  }

  /** Resolves with the resident state at the flushed index, at the latest after the next flush. */
  flushedState(): Promise<PartitionSnapshot> {
    const { promise } = (this.#flushedState ??= new FlushedState())
    this.#flushedTo(this.#flushedIndex)
    return promise
  }

  #flushedTo(index: number): void {
    this.#flushedIndex = index
    if (this.#flushedState?.flushed(index, this.#state) === true) this.#flushedState = undefined
  }

  flushed(delta: PartitionDelta): void {
    this.#flushedTo(delta.appliedIndex)
    this.#flushedOffset = delta.nextOffset
    this.#recent.release(this.#flushedOffset)
    if (delta.storedTickets !== undefined) this.heldKeys.tickets.flushedTo(delta.nextOffset)
    if (this.#role !== Role.LEADER) this.#evictFlushed()
    if (delta.compacted !== undefined) this.#evictReplaced(delta.compacted)
    if (delta.transactions !== undefined) this.#state.transactions?.flushed(delta.transactions)
    this.#limits.recent.enforce()
    const { recentOutcomes, jobConsumers } = this.#state
    recentOutcomes?.flushed()
    recentOutcomes?.freeFlushed(this.isLeading && jobConsumers.size > 0 ? RECENT_OUTCOME_BYTES_MAX : 0)
    this.#reportOutcomes()
  }

  /**
   * Only leaders serve reads, so they get the caches. A buffer that is dropped this early also dies in V8's young
   * generation, and needs no full garbage collection.
   */
  #evictFlushed(): void {
    this.#recent.evictBefore(this.#flushedOffset)
    this.#group?.evictTo(this.#flushedIndex)
  }

  #reportOutcomes(): void {
    const { recentOutcomes } = this.#state
    if (recentOutcomes !== undefined) this.#limits.outcomes.report(this, recentOutcomes.unflushedBytes)
  }

  /** Evicts batches that compaction has replaced. A cached value could otherwise outlive the tombstone that deletes it. */
  #evictReplaced(compacted: readonly AppliedBatch[]): void {
    this.#leader?.replaced(
      compacted.map(({ baseOffset, lastOffset }) => ({ from: baseOffset, to: lastOffset + 1 })),
    )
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

  get ackTimes(): Pick<AckTimes, 'ackedBy'> {
    return this.#ackTimes
  }

  get restoreCount(): number {
    return this.#restoreCount
  }

  /** Resolves once no snapshot is being written to the database. */
  restored(): Promise<void> {
    return this.#restoring
  }

  async #restore(source: SnapshotSource): Promise<void> {
    const { meta } = source
    const state = await this.#owner.exclusively(this, () => this.#snapshots.restore(this.info, source))
    invariant(state.appliedIndex === meta.index, 'a snapshot restores the index that it declares')
    this.#restoreCount++
    this.#appendClock.noteLogged()
    this.missingKeys = undefined
    this.#limits.outcomes.report(this, 0)
    this.#state.close()
    this.#state = new PartitionState(state, this.#limits.duplicates)
    this.#recent.close()
    this.#recent = new RecentBatches(this.#limits.recent)
    this.#pages.close()
    this.#pages = new PartitionPages(this.#limits.pages)
    this.#ackTimes = new AckTimes(this.#limits.clock)
    this.#flushedOffset = state.nextOffset
    this.#flushedIndex = state.appliedIndex
  }

  close(): void {
    this.#isElected = false
    this.#leader?.end(0)
    this.#leader = undefined
    this.#limits.outcomes.forget(this)
    this.#state.close()
    this.#recent.close()
    this.#pages.close()
  }

  #applyEntry(entry: Entry): void {
    if (entry.kind === EntryKind.COMMAND) {
      const applied = this.#state.apply(entry.index, entry.term, entry.data)
      const nowMs = this.#appendClock.noteLogged()
      if (applied.kind === 'appended') this.#appended(applied.batch)
      else if (applied.kind === 'compacted') this.compactedIndex = entry.index
      else if (applied.kind === 'trimmed') this.#recent.trim(applied.logStart)
      else if (applied.kind === 'cursors')
        for (const operation of applied.operations) {
          const { consumerId } = operation
          if (operation.kind === 'acknowledge') this.#ackTimes.record(consumerId, operation.messages, nowMs)
          else if (operation.kind === 'forget') this.#ackTimes.forget(consumerId)
        }
      this.#leader?.applied(entry, applied)
      return
    }
    const configuration = entry.kind === EntryKind.CONFIGURATION ? entry.data : undefined
    this.#state.skip(entry.index, entry.term, configuration)
    // Once a leader has applied the first entry of its term, it has applied everything that earlier leaders committed.
    if (this.#role !== Role.LEADER || entry.term !== this.#term || this.isLeading) return
    this.#isElected = true
    this.leadIfAllowed()
  }

  #appended(batch: ResidentBatch): void {
    this.#recent.add(batch)
    if (this.#role !== Role.LEADER || this.#traffic === undefined) return
    this.#traffic.publishedMessages += batch.lastOffset - batch.baseOffset + 1
    this.#traffic.publishedBytes += batch.sizeBytes
  }

  notLeader(): BrokerError {
    const known = this.#leaderId > 0 ? { leaderId: this.#leaderId } : {}
    return new BrokerError('NOT_LEADER', `this broker is not the leader of ${this.info.name}`, {
      component: 'broker',
      outcome: 'no',
      ...known,
    })
  }
}
