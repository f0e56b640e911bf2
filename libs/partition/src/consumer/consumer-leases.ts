import type { LeaseIndex } from './lease-index.js'
import type { LeasedMessages } from './lease-operation.js'
import { LeaseTable } from './lease-table.js'
import { countOf, type DeliveryHistory, historyOf, isExpired, type Lease, type LeaseRange } from './lease.js'

/**
 * Maximum number of messages leased to one consumer's workers in one partition. Below cluster feature level 5, the
 * limit also counts the consumer's other unacknowledged messages, such as those waiting for a retry.
 */
export const LEASED_MESSAGES_MAX = 10_000
/**
 * When the state of its unacknowledged messages in a partition reaches this size, a consumer receives no new messages.
 * That is about 250,000 messages in backoff, or 6 million that wait for an earlier message with the same key.
 */
export const CONSUMER_LEASE_BYTES_MAX = 64 * 1024 * 1024
/**
 * When the lease state of all consumers of a partition reaches this size, each consumer is limited to
 * `LEASED_MESSAGES_MAX` unacknowledged messages.
 */
export const PARTITION_LEASE_BYTES_MAX = 160 * 1024 * 1024

const EMPTY = new LeaseTable()

/** Consecutive messages that can be leased together. */
export interface Available {
  /** The first offset that can be leased. It is at or after the end of the partition if no message is available. */
  readonly from: number
  readonly to: number
  /** The messages' earlier delivery attempts, or `undefined` for messages that the consumer has not reached before. */
  readonly earlier: DeliveryHistory | undefined
}

export interface HeldMessages extends LeasedMessages {
  /** Milliseconds until the lease expires; 0 when it has. */
  readonly leftMs: number
}

export interface ConsumerLeasesParts {
  readonly cursor: number
  readonly table: LeaseTable | undefined
  readonly logStart: number
  /** The leader's time, in milliseconds since the epoch. */
  readonly now: number
  /**
   * Returns the size in bytes of all consumers' leases in the partition. If the cluster's feature level does not allow
   * large numbers of leases, returns infinity, so that the partition counts as over its size limit and each consumer is
   * limited to `LEASED_MESSAGES_MAX` unacknowledged messages.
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

  /** The offset of the first message that the consumer has not reached. */
  get cursor(): number {
    return Math.max(this.#parts.cursor, this.#parts.logStart)
  }

  /**
   * Number of messages that retention deleted before the consumer finished them, and that have not been reported to it.
   */
  get skipped(): number {
    return this.#table.skipped + this.cursor - this.#parts.cursor
  }

  get counts(): LeaseIndex['counts'] {
    return this.#index.counts
  }

  /** How many more new messages the consumer may lease, or queue for later delivery, before it reaches its limits. */
  get room(): number {
    const { ready, leased, blocked, parked, bytes, 'backing-off': backingOff } = this.counts
    const room = LEASED_MESSAGES_MAX - (ready + leased + backingOff + blocked + parked)
    // Computing the partition's total means summing over its consumers, so it is skipped while this one has few leases.
    if (room > LEASED_MESSAGES_MAX / 2) return room
    if (bytes >= CONSUMER_LEASE_BYTES_MAX || this.#parts.partitionBytes() >= PARTITION_LEASE_BYTES_MAX)
      return Math.max(room, 0)
    return Math.max(LEASED_MESSAGES_MAX - leased, 0)
  }

  /** Returns the oldest messages at or after `offset` that can be leased: redeliveries first, then new messages. */
  next(offset = 0): Available {
    const start = Math.max(offset, this.#parts.logStart)
    const [around] = offset > 0 ? this.#index.within(start, start + 1) : []
    const lease =
      around !== undefined && this.#index.isAvailable(around) ? around : this.#index.nextAvailable(start)
    if (lease !== undefined)
      return { from: Math.max(lease.from, start), to: endOf(lease), earlier: historyOf(lease) }
    const from = Math.max(this.cursor, start)
    const to = this.cursor + this.room
    return from < to ? { from, to, earlier: undefined } : { from: Infinity, to: Infinity, earlier: undefined }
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

  /**
   * Returns the dead-lettered messages that still block their key or partition (state `parked`). If there are any, this
   * scans every lease.
   */
  parked(): readonly LeaseRange[] {
    if (this.counts.parked === 0) return []
    return this.#index.within(0, Infinity).flatMap((lease) => (lease.state === 'parked' ? [lease] : []))
  }

  /** Returns the expired leases of messages that retention has deleted. */
  abandoned(): readonly LeaseRange[] {
    const { logStart, now } = this.#parts
    if ((this.#index.firstOffset ?? logStart) >= logStart) return []
    return this.#index
      .within(0, logStart)
      .flatMap((lease) => (lease.state === 'leased' && isExpired(lease.until, now) ? [lease] : []))
  }

  /**
   * Returns a message's lease state, or `undefined` if the consumer has finished the message or has not reached it.
   * @param key the hash of the message's key, for a consumer that is ordered by key
   */
  find(offset: number, key: number | undefined): Lease | undefined {
    const [lease] = this.#index.within(offset, offset + 1)
    if (lease !== undefined || key === undefined) return lease
    const earlier = this.#index.lastOfKey(key, offset)
    return earlier?.state === 'blocked' && earlier.offsets.includes(offset) ? earlier : undefined
  }

  /** Returns true if a message with this key hash is unacknowledged, so that later ones with the key must wait. */
  hasKey(key: number): boolean {
    return this.#index.holderOfKey(key) !== undefined
  }

  /** Returns true if a worker holds a message with this key hash, and received it within the last `ms` milliseconds. */
  wasKeyLeasedWithin(key: number, ms: number): boolean {
    const first = this.#index.holderOfKey(key)
    return first?.state === 'leased' && this.#parts.now - (first.deliveredAt.at(-1) ?? 0) < ms
  }

  /**
   * Returns true if any of the consumer's messages is in backoff, is leased to a consume request other than
   * `requestId`, or is a dead letter that blocks later messages. A consumer that is ordered by partition then receives
   * nothing from this partition.
   */
  isBusy(requestId?: string): boolean {
    for (const lease of this.#index.waiting()) if (lease.requestId !== requestId) return true
    return this.counts.parked > 0
  }

  /**
   * Returns true if a consume request holds leases, or was told how many unread messages retention had deleted. If its
   * response is lost, the leased messages must be requeued, and that number must be reported again.
   */
  hasReceived(requestId: string): boolean {
    return this.#table.reportOf(requestId) !== undefined || this.countHeldBy(requestId) > 0
  }

  countHeldBy(requestId: string): number {
    return this.#index.heldBy(requestId).reduce((sum, lease) => sum + countOf(lease), 0)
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

  /** Returns how long ago the oldest message with an unexpired lease was delivered to a worker, or 0 if there is none. */
  longestInFlightMs(): number {
    const { now } = this.#parts
    let oldestAt = now
    for (const { until, isDead, deliveredAt } of this.#index.held())
      if (isDead !== true && !isExpired(until, now)) oldestAt = Math.min(oldestAt, deliveredAt.at(-1) ?? now)
    return Math.round(now - oldestAt)
  }

  /** Returns when the consumer's next lease or backoff ends, in milliseconds since the epoch. */
  nextExpiry(): number | undefined {
    for (const { until } of this.#index.waiting()) return until
    return undefined
  }
}

/** Returns true if a message is due for the dead-letter topic: it has used up its attempts, or a worker rejected it. */
export function isDead(history: DeliveryHistory | undefined, deliveriesMax: number): boolean {
  return history !== undefined && (history.isDead === true || history.deliveries >= deliveriesMax)
}

function endOf(lease: Lease): number {
  return lease.state === 'blocked' ? lease.from + 1 : lease.to
}
