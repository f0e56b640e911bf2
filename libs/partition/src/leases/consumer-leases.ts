import type { LeaseIndex } from './lease-index.js'
import type { LeasedMessages } from './lease-operation.js'
import { LeaseTable } from './lease-table.js'
import { countOf, type DeliveryHistory, historyOf, isExpired, type Lease, type LeaseRange } from './lease.js'

/** Messages that the workers of one consumer may hold in one partition. Below feature level 5 it bounds all unfinished messages. */
export const LEASED_MESSAGES_MAX = 10_000
/** At this size of its leases a consumer receives no new messages: about 250,000 that back off, or 6 million that are blocked. */
export const CONSUMER_LEASE_BYTES_MAX = 64 * 1024 * 1024
/** Above this size of a partition's leases, each of its consumers is limited to `LEASED_MESSAGES_MAX` unfinished messages. */
const PARTITION_LEASE_BYTES_MAX = 160 * 1024 * 1024

const EMPTY = new LeaseTable()

/** Consecutive messages that can be leased together. */
export interface Available {
  /** Lies at or after the end of the partition when there is none. */
  readonly from: number
  readonly to: number
  /** `undefined` for messages at the cursor. */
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
  /** The size of all leases of the partition; infinite while its replicas cannot store many. */
  readonly partitionBytes: () => number
}

/** Answers a leader's questions about one consumer. It is valid until the next operation. */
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

  /** The first message that the consumer has not reached. */
  get cursor(): number {
    return Math.max(this.#parts.cursor, this.#parts.logStart)
  }

  /** Messages that retention deleted before the consumer finished them, and that it was not told of. */
  get skipped(): number {
    return this.#table.skipped + this.cursor - this.#parts.cursor
  }

  get counts(): LeaseIndex['counts'] {
    return this.#index.counts
  }

  /** How many more messages at the cursor may be leased or set aside. */
  get room(): number {
    const { ready, leased, blocked, parked, bytes, 'backing-off': backingOff } = this.counts
    const room = LEASED_MESSAGES_MAX - (ready + leased + backingOff + blocked + parked)
    // The size of the partition's leases is a sum over its consumers, so it is left out while this one has few.
    if (room > LEASED_MESSAGES_MAX / 2) return room
    if (bytes >= CONSUMER_LEASE_BYTES_MAX || this.#parts.partitionBytes() >= PARTITION_LEASE_BYTES_MAX)
      return Math.max(room, 0)
    return Math.max(LEASED_MESSAGES_MAX - leased, 0)
  }

  /** Returns the oldest messages from `offset` on that can be leased: redeliveries first, then those at the cursor. */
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

  /** Returns messages that belong in the dead-letter topic and that nothing is moving there. */
  nextDead(deliveriesMax: number): Available | undefined {
    for (const lease of this.#index.failed()) {
      if (!isDead(lease, deliveriesMax)) break
      if (lease.from >= this.#parts.logStart) return { from: lease.from, to: lease.to, earlier: lease }
    }
    return undefined
  }

  /** Returns the parked messages. It looks at every lease when there are any. */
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

  /** Returns the state of a message, or `undefined` when it is finished. @param key its hash, for a consumer with key order */
  find(offset: number, key: number | undefined): Lease | undefined {
    const [lease] = this.#index.within(offset, offset + 1)
    if (lease !== undefined || key === undefined) return lease
    const earlier = this.#index.lastOfKey(key, offset)
    return earlier?.state === 'blocked' && earlier.offsets.includes(offset) ? earlier : undefined
  }

  /** Whether a message of the key is unfinished, so that later ones wait. */
  hasKey(key: number): boolean {
    return this.#index.firstOfKey(key) !== undefined
  }

  /** Whether a message is parked, backs off, or is leased to another request. With partition order, all others wait for it. */
  isBusy(requestId?: string): boolean {
    for (const lease of this.#index.waiting()) if (lease.requestId !== requestId) return true
    return this.counts.parked > 0
  }

  /** Whether the request has received anything that is undone when its response turns out to be lost. */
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

  /** Returns when the next lease or backoff ends. */
  nextExpiry(): number | undefined {
    for (const { until } of this.#index.waiting()) return until
    return undefined
  }
}

/** Whether the attempts of a message are used up. */
export function isDead(history: DeliveryHistory | undefined, deliveriesMax: number): boolean {
  return history !== undefined && (history.isDead === true || history.deliveries >= deliveriesMax)
}

function endOf(lease: Lease): number {
  return lease.state === 'blocked' ? lease.from + 1 : lease.to
}
