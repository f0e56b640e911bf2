import type { ResidentOutcomes } from '../stored/job-outcomes.js'
import type { FailureMark } from '../outcomes/failure-marks.js'
import type { OutcomeLog } from '../outcomes/outcome-log.js'
import { fairKeyOf } from './fair-keys.js'
import type { KeyedLeases, LeaseIndex } from './lease-index.js'
import type { LeasedMessages } from './lease-operation.js'
import { LeaseTable } from './lease-table.js'
import {
  countOf,
  type DeliveryHistory,
  historyOf,
  isExpired,
  isFailed,
  type Lease,
  type LeaseRange,
} from './lease.js'
import type { PriorityIndex } from './priority-index.js'

/**
 * The most messages that one consumer may have leased in one partition. While the leases share one row, the limit
 * counts all unacknowledged messages.
 */
export const LEASED_MESSAGES_MAX = 10_000
/**
 * The size of one consumer's leases in one partition at which it receives no new messages. That is about 250,000
 * messages in backoff, or 6 million that are blocked by their key.
 */
export const CONSUMER_LEASE_BYTES_MAX = 64 * 1024 * 1024
/**
 * The size of all leases in one partition at which each consumer is limited to `LEASED_MESSAGES_MAX` unacknowledged
 * messages.
 */
export const PARTITION_LEASE_BYTES_MAX = 160 * 1024 * 1024

const EMPTY = new LeaseTable()

/** Consecutive messages that can be leased together. */
export interface Available {
  /** The first offset. It is at or after the end of the partition if no message is available. */
  readonly from: number
  readonly to: number
  /** The messages' earlier attempts, or `undefined` if the consumer has not reached them before. */
  readonly earlier: DeliveryHistory | undefined
}

export interface HeldMessages extends LeasedMessages {
  /** Time until the lease expires, or 0 once it has. */
  readonly leftMs: number
}

export interface ConsumerLeasesParts {
  readonly cursor: number
  readonly table: LeaseTable | undefined
  readonly logStart: number
  /** The leader's time, in milliseconds since the epoch. */
  readonly now: number
  /**
   * The size of all consumers' leases. Infinite while a consumer's leases share one row, so that
   * `LEASED_MESSAGES_MAX` applies.
   */
  readonly partitionBytes: () => number
}

/** A read-only view of one consumer's leases, for the partition's leader. It is valid until the leases next change. */
export class ConsumerLeases {
  readonly #parts: ConsumerLeasesParts
  readonly #table: LeaseTable
  readonly #index: LeaseIndex

  constructor(parts: ConsumerLeasesParts) {
    this.#parts = parts
    this.#table = parts.table ?? EMPTY
    this.#index = this.#table.index
    this.#index.advance(parts.now)
  }

  get lastAcked(): LeaseTable['lastAcked'] {
    return this.#table.lastAcked
  }

  get now(): number {
    return this.#parts.now
  }

  get logStart(): number {
    return this.#parts.logStart
  }

  /** The outcomes of feature level 6, unless there is an `outcomeLog`. */
  get residentOutcomes(): ResidentOutcomes | undefined {
    return this.#table.residentOutcomes
  }

  get outcomeLog():
    | Pick<OutcomeLog, 'summary' | 'knownFrom' | 'unmarkedTo' | 'cancelled' | 'marks' | 'mayHave'>
    | undefined {
    return this.#table.outcomeLog
  }

  /**
   * The offset from which on a finished job without an outcome is known to have completed, unless it is marked as
   * `discarded` or `dropped`.
   */
  get knownFrom(): number {
    const { outcomes, outcomeLog } = this.#table
    return Math.max(outcomes?.knownFrom ?? Infinity, outcomeLog?.summary.skipped.at(-1)?.[1] ?? 0)
  }

  /**
   * Returns whether the lack of an outcome proves that the job at this offset has completed. The caller must check that
   * the job is finished and has no outcome, and that its message is still stored.
   */
  isKnown(offset: number): boolean {
    return this.#table.outcomes?.isKnown(offset) === true
  }

  isCancelled(offset: number): boolean {
    const [found] = this.#table.outcomes?.cancelledIn(offset, offset + 1) ?? []
    return found !== undefined
  }

  hasMark(offset: number, mark: FailureMark): boolean {
    return this.#table.outcomeLog?.marks?.has(offset, mark) === true
  }

  /** The first cancelled offset after the cursor, or infinity. A lease of new messages must end there. */
  get nextCancelled(): number {
    return this.#cancelledFrom(0)
  }

  get cancelledAheadCount(): number {
    return this.#table.outcomes?.aheadCount ?? 0
  }

  /** The number of cancelled jobs after the cursor whose handlers have been running since before a seek. */
  get cancellingAheadCount(): number {
    return this.#index.within(this.cursor, Infinity).length
  }

  /** Returns the first cancelled offset after the cursor that another consumer has not finished, or infinity. */
  firstCancelledNotIn(other: ConsumerLeases): number {
    const [log, otherLog] = [this.#table.outcomeLog, other.#table.outcomeLog]
    const nextFrom = (from: number): number =>
      log === undefined || otherLog === undefined
        ? this.#cancelledFrom(from)
        : log.nextAheadNotIn(otherLog, from)
    let offset = nextFrom(0)
    while (offset < Infinity && other.isFinished(offset, undefined)) offset = nextFrom(offset + 1)
    return offset
  }

  get hasDead(): boolean {
    return this.#index.hasDead
  }

  get unmovedCount(): number {
    return this.#index.unmovedCount
  }

  get cursor(): number {
    return Math.max(this.#parts.cursor, this.#parts.logStart)
  }

  /** Unfinished messages that retention deleted, and that have not been reported yet. */
  get skipped(): number {
    return this.#table.skipped + this.cursor - this.#parts.cursor
  }

  get counts(): LeaseIndex['counts'] {
    return this.#index.counts
  }

  get byOffset(): LeaseIndex['byOffset'] {
    return this.#index.byOffset
  }

  get keyed(): KeyedLeases {
    return this.#index
  }

  /** How many more new messages the consumer may lease, or add to its lease table without a delivery. */
  get room(): number {
    const { ready, leased, blocked, parked, bytes, 'backing-off': backingOff } = this.counts
    const room = LEASED_MESSAGES_MAX - (ready + leased + backingOff + blocked + parked)
    // Computing the partition's total means summing over its consumers, so it is skipped while this one has few leases.
    if (room > LEASED_MESSAGES_MAX / 2) return room
    if (bytes >= CONSUMER_LEASE_BYTES_MAX || this.#parts.partitionBytes() >= PARTITION_LEASE_BYTES_MAX)
      return Math.max(room, 0)
    return Math.max(LEASED_MESSAGES_MAX - leased, 0)
  }

  /**
   * The available jobs that have a priority, among those that the cursor has passed. It is `undefined` if there are
   * none.
   */
  get priorities(): PriorityIndex | undefined {
    const { priorities } = this.#index
    return priorities?.isEmpty === false ? priorities : undefined
  }

  /**
   * How many jobs that wait by priority the consumer may lease for the first time. Unlike `room`, it does not count the
   * waiting jobs, or a full table would never drain.
   */
  get roomForPrioritised(): number {
    const { leased, bytes, 'backing-off': backingOff } = this.counts
    const isFull =
      backingOff > 0 &&
      (bytes >= CONSUMER_LEASE_BYTES_MAX || this.#parts.partitionBytes() >= PARTITION_LEASE_BYTES_MAX)
    return Math.max(LEASED_MESSAGES_MAX - leased - (isFull ? backingOff : 0), 0)
  }

  /** Yields the available ranges without a priority, in offset order. */
  *unprioritised(): Generator<LeaseRange> {
    for (
      let lease = this.#index.nextAvailable(0);
      lease !== undefined;
      lease = this.#index.nextAvailable(lease.from + 1)
    )
      if (lease.state !== 'blocked') yield lease
  }

  /**
   * Returns the oldest messages at or after `offset` that can be leased: redeliveries first, then new messages. While
   * jobs wait by priority, the result only shows whether any can be leased, and need not be the most urgent.
   */
  next(offset = 0): Available {
    const start = Math.max(offset, this.#parts.logStart)
    const [around] = offset > 0 ? this.#index.within(start, start + 1) : []
    const lease =
      around !== undefined && this.#index.isAvailable(around) ? around : this.#index.nextAvailable(start)
    if (lease !== undefined)
      return { from: Math.max(lease.from, start), to: endOf(lease), earlier: historyOf(lease) }
    const prioritised =
      offset === 0 ? this.priorities?.any({ onlyRedeliveries: this.roomForPrioritised === 0 }) : undefined
    if (prioritised !== undefined) return availableOf(prioritised)
    let from = Math.max(this.cursor, start)
    while (from < Infinity && this.#cancelledFrom(from) === from) from++
    const to = Math.min(this.cursor + this.room, this.#cancelledFrom(from))
    return from < to ? { from, to, earlier: undefined } : { from: Infinity, to: Infinity, earlier: undefined }
  }

  /** Returns a due redelivery that belongs to no key, because it was first delivered before its group had a limit per key. */
  nextUnkeyed(): Lease | undefined {
    return this.#index.nextUnkeyed(this.#parts.logStart)
  }

  /** Returns the next messages that are due for the dead-letter topic and are not being moved there yet. */
  nextDead(deliveriesMax: number): Available | undefined {
    for (const lease of this.#index.failed()) {
      const earlier = historyOf(lease)
      if (!isDead(earlier, deliveriesMax)) break
      if (lease.from >= this.#parts.logStart) return { from: lease.from, to: lease.to, earlier }
    }
    return undefined
  }

  /** True if an expired job still needs its dead letter. */
  get hasExpiredJobs(): boolean {
    return this.#index.nextExpiredJobs(this.logStart) !== undefined
  }

  /**
   * Returns the first expired jobs from `offset` on, unless they are being moved to the dead-letter topic. Later jobs
   * wait for that move: their dead letters would push its idempotency keys out of the deduplication window before it is
   * retried.
   */
  nextExpiredJobs(offset = 0): Available | undefined {
    const lease = this.#index.nextExpiredJobs(Math.max(offset, this.logStart))
    return lease !== undefined && isExpired(lease.until, this.now) ? availableOf(lease) : undefined
  }

  /**
   * Returns the leases of dead-lettered messages that still block their key or partition. If there are any, it scans
   * every lease.
   */
  parked(): readonly LeaseRange[] {
    if (this.counts.parked === 0) return []
    return this.#index.within(0, Infinity).flatMap((lease) => (lease.state === 'parked' ? [lease] : []))
  }

  /** Returns the expired leases of messages that were cancelled, or that retention has deleted. */
  abandoned(): readonly LeaseRange[] {
    const { logStart, now } = this.#parts
    if ((this.#index.firstOffset ?? logStart) >= logStart) return this.#index.lapsed()
    return this.#index
      .within(0, logStart)
      .flatMap((lease) => (lease.state === 'leased' && isExpired(lease.until, now) ? [lease] : []))
      .concat(this.#index.lapsed())
  }

  within(from: number, to: number): readonly Lease[] {
    return this.#index.within(from, to)
  }

  startingAt(from: number): Iterable<Lease> {
    return this.#index.startingAt(from)
  }

  /**
   * True if the message was acknowledged, dead-lettered, cancelled, skipped or deleted.
   * @param key the hash of the message's key, if it has one
   */
  isFinished(offset: number, key: number | undefined): boolean {
    if (offset >= this.cursor)
      return this.#cancelledFrom(offset) === offset && !this.#table.isCancelling(offset)
    const lease = this.find(offset, key)
    return lease === undefined || isFailed(lease)
  }

  #cancelledFrom(offset: number): number {
    return this.#table.outcomes?.nextAhead(offset) ?? Infinity
  }

  /**
   * Returns `undefined` if the message is finished or not reached yet.
   * @param key the hash of the message's key, which a consumer in key or fair order needs
   */
  find(offset: number, key: number | undefined): Lease | undefined {
    const [lease] = this.#index.within(offset, offset + 1)
    if (lease !== undefined) return lease
    return (
      this.#index.priorities?.listOf(offset) ??
      this.#blockedAt(offset, fairKeyOf(key)) ??
      (key === undefined ? undefined : this.#blockedAt(offset, key))
    )
  }

  #blockedAt(offset: number, key: number): Lease | undefined {
    const earlier = this.#index.lastOfKey(key, offset)
    return earlier?.state === 'blocked' && earlier.offsets.includes(offset) ? earlier : undefined
  }

  /** Returns true if a message with this key hash is unacknowledged, so that later ones with the key must wait. */
  hasKey(key: number): boolean {
    return this.#index.holderOfKey(key) !== undefined
  }

  wasKeyLeasedWithin(key: number, ms: number): boolean {
    const first = this.#index.holderOfKey(key)
    return first?.state === 'leased' && this.#parts.now - (first.deliveredAt.at(-1) ?? 0) < ms
  }

  /**
   * True if a message is parked, or is leased or in backoff after its delivery to a request other than `requestId`.
   * Such a message blocks a consumer in partition order.
   */
  isBusy(requestId?: string): boolean {
    for (const lease of this.#index.waiting()) if (lease.requestId !== requestId) return true
    return this.counts.parked > 0
  }

  heldBy(requestIds: Iterable<string>): readonly HeldMessages[] {
    const { now } = this.#parts
    return [...new Set(requestIds)]
      .flatMap((requestId) => this.#index.heldBy(requestId))
      .map(({ requestId, from, to, until }) => ({
        requestId,
        from,
        to,
        leftMs: isExpired(until, now) ? 0 : until - now,
      }))
  }

  /** Counts the messages whose leases have not expired. */
  countInFlight(): number {
    let count = 0
    for (const lease of this.#index.held())
      if (!isExpired(lease.until, this.#parts.now)) count += countOf(lease)
    return count
  }

  /** True if a handler may still be running under a lease that a seek has ended. */
  get hasLiveRevoked(): boolean {
    return this.#table.outcomeLog?.revoked?.some(({ until }) => !isExpired(until, this.now)) === true
  }

  get hasExpiredRevoked(): boolean {
    return this.#table.outcomeLog?.revoked?.some(({ until }) => isExpired(until, this.now)) === true
  }

  /** Returns the parts of `messages` whose leases have expired, and have not been given to another request. */
  expiredAmong(messages: readonly LeasedMessages[]): readonly LeasedMessages[] {
    return this.#among(
      messages,
      (lease) => lease.state === 'leased' && lease.isDead !== true && isExpired(lease.until, this.now),
    )
  }

  /** Returns the parts of `messages` that are due for the dead-letter topic, and are not leased for that move. */
  awaitingMoveAmong(messages: readonly LeasedMessages[]): readonly LeasedMessages[] {
    if (!this.hasDead) return []
    return this.#among(
      messages,
      (lease) => lease.isDead === true && lease.state !== 'leased' && lease.state !== 'parked',
    )
  }

  #among(
    messages: readonly LeasedMessages[],
    matches: (lease: LeaseRange) => boolean,
  ): readonly LeasedMessages[] {
    return messages.flatMap(({ requestId, from, to }) =>
      this.#index
        .within(from, to)
        .flatMap((lease) =>
          lease.state !== 'blocked' && lease.requestId === requestId && matches(lease)
            ? { requestId, from: Math.max(from, lease.from), to: Math.min(to, lease.to) }
            : [],
        ),
    )
  }

  /**
   * Counts the jobs that are `active` or `cancelling`: those that a worker holds, and those that await a dead letter
   * that is not late yet.
   */
  countActive(): number {
    let count = 0
    for (const lease of this.#index.held())
      if (
        !isFailed(lease) &&
        (lease.isDead === true ||
          lease.cancellation !== undefined ||
          !isExpired(lease.until, this.#parts.now))
      )
        count += countOf(lease)
    for (const lease of this.#index.failed()) {
      if (lease.isDead !== true) break
      if (lease.state !== 'leased' && !isFailed(lease)) count += countOf(lease)
    }
    return count
  }

  /** The lowest offset in the lease table, or the cursor if the table has none before it. */
  get firstReached(): number {
    return Math.min(this.#index.firstOffset ?? Infinity, this.cursor)
  }

  /** The age of the oldest unexpired lease, or 0. */
  longestInFlightMs(): number {
    const { now } = this.#parts
    let oldestAt = now
    for (const { until, isDead, deliveredAt } of this.#index.held())
      if (isDead !== true && !isExpired(until, now)) oldestAt = Math.min(oldestAt, deliveredAt.at(-1) ?? now)
    return Math.round(now - oldestAt)
  }

  /** When the next lease or backoff ends, in milliseconds since the epoch. */
  nextExpiry(): number | undefined {
    return this.#index.nextExpiry
  }
}

/**
 * True if the message gets no further attempt: it has used up its attempts or stalls, has missed its deadline, or was
 * rejected by a worker.
 */
export function isDead(history: DeliveryHistory | undefined, deliveriesMax: number): boolean {
  return (
    history !== undefined &&
    (history.isDead === true || history.deliveries >= (history.deliveriesMax ?? deliveriesMax))
  )
}

export function availableOf(lease: Lease): Available {
  return { from: lease.from, to: endOf(lease), earlier: historyOf(lease) }
}

function endOf(lease: Lease): number {
  return lease.state === 'blocked' ? lease.from + 1 : lease.to
}
