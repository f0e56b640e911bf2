import { BrokerError } from '@sluice/domain'
import { invariant } from '@sluice/foundation'
import {
  type Applied,
  type ConsumerLeases,
  type ConsumerOutcome,
  type CursorOperation,
  encodeClose,
  encodeCompacted,
  encodeRemoveAborts,
  encodeTransactionStep,
  encodeTrim,
  LeaderProjection,
  type OffsetSpan,
  type PartitionState,
  type TransactionStep,
} from '@sluice/partition'
import type { Entry, ReadOutcome } from '@sluice/raft'
import { BatchOutlines } from './batch-outlines.js'
import { CountIndex } from './count-index.js'
import { DoubtedLeases } from './doubted-leases.js'
import { EndWaiters } from './end-waiters.js'
import { JobWatchers } from './job-watchers.js'
import { KeyHolds } from './key-holds.js'
import type { LedReplica } from './led-replica.js'
import { PartitionAppends } from './partition-appends.js'
import { PartitionProposals } from './partition-proposals.js'
import { PendingDeliveries } from './pending-deliveries.js'
import type { ReplicaLimits } from './replica-limits.js'
import { TransactionRejected } from './transaction-rejected.js'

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
  'expire',
  'requeue',
  'set',
])

/**
 * A partition's leader in one Raft term, from when it has applied all entries of earlier terms. After that term, every
 * call fails with NOT_LEADER, even if the replica leads again. `Replica` is a parameter only to avoid an import cycle.
 */
export class Leader<Replica extends LedReplica> {
  readonly replica: Replica
  readonly appends: PartitionAppends
  readonly #limits: ReplicaLimits
  readonly #state: PartitionState
  readonly #projection: LeaderProjection
  readonly #proposals: PartitionProposals = new PartitionProposals(this)
  readonly #waiters = new EndWaiters()
  readonly #doubted: DoubtedLeases
  /** The cluster time at which the term began, in milliseconds since the epoch. */
  readonly startedAt: number
  #jobWatchers: JobWatchers | undefined
  #pending: PendingDeliveries | undefined
  #holds: KeyHolds | undefined
  #outlines: BatchOutlines | undefined
  #countIndex: CountIndex | undefined
  #filteredCounts: Map<number, number> | undefined
  #isCurrent = true

  constructor(replica: Replica, state: PartitionState, limits: ReplicaLimits) {
    this.replica = replica
    this.startedAt = limits.clock.now()
    this.#limits = limits
    this.#state = state
    this.#projection = new LeaderProjection(state)
    this.#doubted = new DoubtedLeases(this, limits.clock)
    this.appends = new PartitionAppends(this, this.#proposals, limits)
    if (state.pendingConsumers.size > 0) this.pending.watch()
  }

  get isCurrent(): boolean {
    return this.#isCurrent
  }

  /** @throws BrokerError NOT_LEADER */
  checkCurrent(): void {
    if (!this.#isCurrent) throw this.replica.notLeader()
  }

  /** The partition's state including uncommitted proposals. Do not keep it across `await`. */
  get projection(): LeaderProjection {
    this.checkCurrent()
    return this.#projection
  }

  get holds(): KeyHolds {
    this.checkCurrent()
    return (this.#holds ??= new KeyHolds(this, this.#proposals, this.#limits))
  }

  get pending(): PendingDeliveries {
    this.checkCurrent()
    return (this.#pending ??= new PendingDeliveries(this))
  }

  get outlines(): BatchOutlines {
    this.checkCurrent()
    return (this.#outlines ??= new BatchOutlines())
  }

  /** Frees the outlines of the batches that end before an offset. */
  dropOutlines(before = Infinity): void {
    this.#outlines?.removeBefore(before)
  }

  get countIndex(): CountIndex {
    this.checkCurrent()
    return (this.#countIndex ??= new CountIndex(this.#state, () => (this.#countIndex = undefined)))
  }

  /** Records that the database has new batches for these offsets, which may lack messages. */
  replaced(spans: readonly OffsetSpan[]): void {
    this.#countIndex?.replaced(spans)
  }

  get jobWatchers(): JobWatchers {
    this.checkCurrent()
    return (this.#jobWatchers ??= new JobWatchers())
  }

  proposedLeases(consumerId: number): ConsumerLeases {
    return this.projection.leases(consumerId, this.replica.appendTime)
  }

  countFiltered(consumerId: number, count: number): void {
    const counts = (this.#filteredCounts ??= new Map<number, number>())
    counts.set(consumerId, (counts.get(consumerId) ?? 0) + count)
  }

  /** Returns how many messages each consumer's filter has skipped since the last call. */
  takeFilteredCounts(): Iterable<readonly [consumerId: number, count: number]> {
    const counts = this.#filteredCounts ?? []
    this.#filteredCounts = undefined
    return counts
  }

  /** Proposes a cursor or lease operation, and resolves with its outcome once it is committed. */
  async updateConsumer(wanted: CursorOperation, mayWait = false): Promise<ConsumerOutcome> {
    const { projection } = this
    const operation = this.#doubted.stamp(wanted)
    const { kind, consumerId } = operation
    const passesMessages =
      kind === 'lease' ||
      kind === 'block' ||
      kind === 'set-aside' ||
      kind === 'prioritise' ||
      kind === 'expire'
    if (passesMessages || kind === 'cancel' || kind === 'track') this.openOutcomeLog(consumerId)
    // If this fails, the consumer's acks store outcomes until it succeeds.
    if (passesMessages && !projection.keepsOutcomes(consumerId))
      this.updateConsumer({ kind: 'track', consumerId, knownFrom: 0 }).catch(() => undefined)
    const { index, place, decided } = this.#proposals.move(operation, mayWait)
    projection.moved(index, [operation])
    // A subscription can lease the freed messages in the same log entry. An operation that may wait frees none.
    if (!mayWait && FREES_MESSAGES.has(kind)) this.#waiters.settled(consumerId)
    const applied = await decided
    invariant(
      applied.kind === 'cursors',
      'the log entry of a cursor operation is applied as cursor operations',
    )
    return applied.outcomes[place]!
  }

  /**
   * Proposes an `OutcomeLog` for a consumer that has none.
   * @throws BrokerError NOT_LEADER, OVERLOADED
   */
  openOutcomeLog(consumerId: number): void {
    if (this.projection.hasOutcomeLog(consumerId)) return
    const operation = { kind: 'open-outcome-log', consumerId } as const
    const { index, decided } = this.#proposals.move(operation)
    decided.catch(() => undefined)
    this.#projection.moved(index, [operation])
  }

  /**
   * Deletes all messages before offset `logStart` on every replica, and resolves once that is committed.
   * @throws BrokerError OVERLOADED, OFFSET_OUT_OF_RANGE
   */
  async trim(logStart: number): Promise<void> {
    const { projection } = this
    // Such an entry would stop every replica that applies it.
    if (logStart > projection.nextOffset)
      throw new BrokerError(
        'OFFSET_OUT_OF_RANGE',
        `offset ${logStart} is after the end of ${this.replica.info.name}, which is ${projection.nextOffset}`,
      )
    if (logStart > projection.stableOffset)
      throw new BrokerError(
        'OFFSET_OUT_OF_RANGE',
        `offset ${logStart} is after an open transaction in ${this.replica.info.name}, which starts at ${projection.stableOffset}`,
      )
    if (logStart <= projection.logStart) return
    const { index, decided } = this.#proposals.propose(encodeTrim(logStart))
    projection.trimmed(index, logStart)
    await decided
  }

  /** Permanently closes the partition to new messages, and resolves once that is committed. */
  async closePermanently(): Promise<void> {
    const { projection } = this
    if (projection.isClosed) return this.barrier()
    const { decided } = this.#proposals.propose(encodeClose())
    projection.closed()
    await decided
  }

  /**
   * Replaces batches with their compacted form, and resolves once that is committed. They must have been read in this
   * term, because another leader may have compacted them.
   */
  async compact(batch: Uint8Array): Promise<void> {
    const { index, decided } = this.#proposals.propose(encodeCompacted(batch))
    this.replica.compactedIndex = index
    await decided
  }

  /** Removes the aborted ranges that end before `end`. The replacements of all aborted batches before it must be committed. */
  async removeAborts(end: number): Promise<void> {
    invariant(end <= this.projection.stableOffset, 'aborted ranges are removed only before open transactions')
    await this.#proposals.propose(encodeRemoveAborts(end)).decided
  }

  /**
   * Begins or ends a Kafka transaction unless that has happened already, and resolves once it is applied. It ignores a
   * shortage of disk space, because retention cannot pass an open transaction.
   * @throws TransactionRejected if the transaction to begin has ended, or the partition has reached a limit
   */
  async stepTransaction(step: TransactionStep): Promise<void> {
    const { transactions, nextOffset } = this.projection
    const fault = step.kind === 'begin' ? transactions.faultOfBegin(step.transaction) : undefined
    if (fault !== undefined) {
      await this.barrier()
      throw new TransactionRejected(fault, this.replica.info.name)
    }
    const { index, decided } = this.#proposals.propose(
      encodeTransactionStep(step.kind === 'begin' ? step : { ...step, isShared: true }),
    )
    transactions.stepped(index, step, nextOffset)
    await decided
  }

  /** Confirms with a majority that the term continues, and waits until every entry committed so far is applied. */
  async barrier(): Promise<void> {
    this.checkCurrent()
    const { kind } = await new Promise<ReadOutcome>((resolve) => this.replica.group.readIndex(resolve))
    // Raft steps down before it tells the replica, and meanwhile forwards the read to the new leader.
    if (kind !== 'ready' || !this.#isCurrent) throw this.replica.notLeader()
  }

  /** Resolves once the Raft log entry that this leader proposed at `index` is applied. */
  async appliedTo(index: number): Promise<void> {
    this.checkCurrent()
    while (index > this.replica.appliedIndex) await this.barrier()
  }

  /** Resolves with the partition's last stable offset once it exceeds `offset`, or after `waitMs`. */
  async awaitEnd(offset: number, waitMs: number): Promise<number> {
    this.checkCurrent()
    if (this.replica.stableOffset <= offset && waitMs > 0) await this.#waiters.wait({ offset }, waitMs)
    this.checkCurrent()
    return this.replica.stableOffset
  }

  /**
   * Resolves after `waitMs`, or when new messages or changes to the consumer's leases are proposed, and again when they
   * are applied.
   */
  async awaitNews(consumerId: number, waitMs: number): Promise<void> {
    this.checkCurrent()
    await this.#waiters.wait({ offset: this.replica.stableOffset, consumerId }, waitMs)
  }

  /** True while a long poll or a subscription waits for messages. */
  get isAwaited(): boolean {
    return !this.#waiters.isEmpty
  }

  /** Calls `listener` whenever the end offset or the LSO advances, and when the term ends, until the result is called. */
  onAdvance(listener: () => void): () => void {
    this.checkCurrent()
    return this.#waiters.listen(listener)
  }

  // Only the replica and `appends` call the methods below.

  /** Wakes the subscriptions of this partition, so that they lease the batch that was just proposed. */
  batchProposed(): void {
    this.#waiters.proposed()
  }

  applied(entry: Entry, applied: Applied): void {
    if (applied.kind === 'trimmed') {
      this.#jobWatchers?.wake(0, applied.logStart)
      // A deleted message no longer blocks its key or partition.
      for (const consumerId of this.replica.consumers.ids()) this.#waiters.settled(consumerId)
    } else if (applied.kind === 'transaction' && applied.aborted !== undefined)
      this.#jobWatchers?.wake(applied.aborted.firstOffset, applied.aborted.lastOffset + 1)
    else if (applied.kind === 'cursors')
      for (const operation of applied.operations) {
        if (FREES_MESSAGES.has(operation.kind)) this.#waiters.settled(operation.consumerId)
        if (operation.kind === 'deliver' && operation.isPending === true) this.pending.watch()
        this.#jobWatchers?.applied(operation)
      }
    this.#proposals.applied(entry, applied)
  }

  /** @param hasAdvanced whether the entries have moved the end offset or the LSO */
  appliedAll(hasAdvanced: boolean): void {
    this.#projection.appliedTo(this.replica.appliedIndex)
    this.#countIndex?.follow()
    if (hasAdvanced) this.#waiters.advanced(this.replica.stableOffset)
  }

  /** @param successor the new leader, or 0 if none is known */
  end(successor: number): void {
    this.#isCurrent = false
    this.#proposals.leadershipLost(successor)
    this.dropOutlines()
    this.#countIndex?.close()
    this.#pending?.close()
    this.#jobWatchers?.wake(0, Infinity)
    this.#waiters.reject(this.replica.notLeader())
  }
}
