/*
 * The states of a message that a consumer with per-message acknowledgement has reached and not finished. A message after the
 * consumer's cursor, and one that is finished, has no state.
 *
 *   after the cursor ── block ──▶ blocked
 *          │                         │ lease, once no earlier message of its key is unfinished
 *          │ lease                   ▼
 *          └───────────────────▶  leased ── acknowledge ──▶ finished
 *                                 │ ▲  │ ╰─ extend, or lease again after it expired
 *                release, reject  │ │  │ nack, postpone                        park
 *                                 ▼ │  ▼                              leased ────────▶ parked ── discard ──▶ finished
 *          redrive ──▶  ready ── lease ── backing-off                                    ╰─ redrive ──▶ ready
 *
 * `prioritise` is like `block`, but its messages wait only for more urgent ones.
 * `expire` makes a message that no worker holds `ready`, but only for the move to the dead-letter topic.
 * `fail` changes no state, but marks a message that is on its way there as failed.
 * A cancellation finishes a message in any state but `parked`. A leased one is finished when its lease ends.
 * A seek drops every state, except a lease that is being cancelled, which can then be after the cursor. The leases that it
 * drops are remembered as revoked, and a cancellation reinstates one that has not expired.
 * Retention drops every state but `leased`, and counts the messages as skipped.
 */

/**
 * The longest lease or backoff. An expiry further in the future than this was set by a leader whose clock was ahead,
 * and counts as expired.
 */
export const LEASE_MS_MAX = 24 * 3_600_000
/** The longest stack trace that a lease stores, in characters. */
export const LEASE_STACK_MAX = 4000
/** The placeholder request id of messages that no request may settle: undelivered, redriven or expired ones. */
export const NO_REQUEST = '0'.repeat(32)
const STALLED_ERROR =
  "The job's lease expired more often than max_stalls allows. Its worker crashed, disconnected or took too long."

/**
 * How a crash of the worker affects a message's last attempt.
 * - `required`: a lease expired and no nack has followed, so the message may have caused a crash. Its last attempt runs alone.
 * - `waived`: the last attempt is running beside other messages. It does not count if its lease expires.
 *
 * `required` is also the source of `previous_lease_expired`. A nack or a postponement clears it. A worker's release without
 * a delay keeps it, because it undoes a delivery that may have reached no handler.
 */
export type Isolation = 'required' | 'waived'

/**
 * The limits that decide whether a job gets another attempt. A lease records them, because replicas read neither
 * messages nor settings.
 */
export interface AttemptLimits {
  /** The job's own limit of attempts, which overrides the group's. */
  readonly deliveriesMax?: number
  /** The group's `maxStalls` at the latest delivery. */
  readonly stallsMax?: number
}

export interface DeliveryHistory extends AttemptLimits {
  /** The number of attempts. A delivery that the worker has released does not count. */
  readonly deliveries: number
  /** The delivery times of the newest attempts, oldest first, in milliseconds since the epoch. */
  readonly deliveredAt: readonly number[]
  /**
   * The error of the last nack or rejection, or else a fixed text if the job has exceeded `maxStalls` or its deadline.
   */
  readonly error?: string
  readonly stack?: string
  /**
   * The `error` that a job had before it missed its deadline, which replaced `error`. `stack` belongs to this error.
   */
  readonly lastError?: string
  /** The message gets no further attempt. It is leased only for the move to the dead-letter topic. */
  readonly isDead?: true
  /** The dead job is `failed`, although its dead letter may not be stored yet. Parking clears it. */
  readonly hasFailed?: true
  /**
   * The job is dead because it has missed its deadline. It has no `key`, blocks nothing, and is not moved to the
   * dead-letter topic before `until`. If it had no attempt, `deliveredAt` holds the time of the expiry, which
   * distinguishes this failure from the job's others.
   */
  readonly hasExpired?: true
  /** The job's deadline no longer applies, because the job was retried manually. */
  readonly ignoresDeadline?: true
  readonly isolation?: Isolation
  /** The number of leases that have expired while the group had a `stallsMax`. */
  readonly stalls?: number
  /** The worker of the latest attempt, and the progress that it reported as JSON. Either can be empty. */
  readonly worker?: string
  readonly progress?: string
}

export interface Cancellation {
  /**
   * When the job was cancelled, or its lease was last extended since, in milliseconds since the epoch on the leader's
   * clock.
   */
  readonly at: number
  /** The message's timestamp. */
  readonly timestamp: number
  /** Set if the cancellation has reinstated a lease that a seek had revoked. It then also cancels the job's replay. */
  readonly followsSeek?: true
}

export const NO_HISTORY: DeliveryHistory = { deliveries: 0, deliveredAt: [] }

/** Unacknowledged messages [from, to) that share a state and a history. */
export interface LeaseRange extends DeliveryHistory {
  readonly state: 'ready' | 'leased' | 'backing-off' | 'parked'
  readonly from: number
  readonly to: number
  /** The request that last received the messages. Only its ack ids can settle them. */
  readonly requestId: string
  /** The number of the request's attempt that holds the lease. Only in state `leased`. */
  readonly attempt?: number
  /**
   * When the lease or backoff expires on the leader's clock, in milliseconds since the epoch. In other states it is 0,
   * unless `hasExpired` is set.
   */
  readonly until: number
  /** The hash of the message's key, in key order, or its fair key. Such a range has exactly one message. */
  readonly key?: number
  /**
   * In place of `key`, for new messages that were leased together: the hash of each one's key. The hashes are all
   * different, and no other unacknowledged message has one of them, so the range needs no entries in the index by key.
   * It is split into single messages before that could change, and before any update other than an ack.
   */
  readonly keys?: readonly number[]
  /** The jobs' priority, only in the order `any`. It can be absent if it is 0. */
  readonly priority?: number
  /**
   * Set if the job was cancelled while leased. Such a range has one message, which is cancelled when its lease ends
   * without an ack.
   */
  readonly cancellation?: Cancellation
}

/**
 * Undelivered messages that wait for an earlier message with the same key, for their key's turn, or for more urgent
 * jobs. Only the offset and any priority of each are stored, so even a long backlog takes little memory.
 */
export interface BlockedMessages {
  readonly state: 'blocked'
  /** Equals `offsets[0]`. */
  readonly from: number
  readonly key: number
  /** In ascending order, never empty. */
  readonly offsets: readonly number[]
  /** The priority of each offset, if the key is `PRIORITY_KEY`. */
  readonly priorities?: readonly number[]
}

export type Lease = LeaseRange | BlockedMessages

export function isFailed(lease: Lease): boolean {
  return lease.state === 'parked' || (lease.state !== 'blocked' && lease.hasFailed === true)
}

/** True if a job is marked as dead and awaits its dead letter, but is not `failed` yet. */
export function isFailing(lease: Lease): boolean {
  return lease.state !== 'blocked' && lease.isDead === true && !isFailed(lease)
}

export function countOf(lease: Lease): number {
  return lease.state === 'blocked' ? lease.offsets.length : lease.to - lease.from
}

/** Returns the attempts that count for the next delivery. A lease that a worker holds is assumed to have expired. */
export function historyOf(lease: Lease): DeliveryHistory {
  if (lease.state === 'blocked') return NO_HISTORY
  return lease.state === 'leased' ? { ...afterExpiry(lease), isolation: 'required' } : lease
}

export function afterExpiry(range: LeaseRange): LeaseRange {
  if (range.stallsMax !== undefined && range.state === 'leased' && range.isDead !== true) {
    const stalls = (range.stalls ?? 0) + 1
    if (stalls <= range.stallsMax) return { ...withoutLastDelivery(range), stalls }
    return { ...range, stalls, deliveriesMax: range.deliveries, error: STALLED_ERROR, stack: '' }
  }
  return range.isolation === 'waived' ? { ...withoutLastDelivery(range), isolation: 'required' } : range
}

export function withoutLastDelivery(range: LeaseRange): LeaseRange {
  return { ...range, deliveries: range.deliveries - 1, deliveredAt: range.deliveredAt.slice(0, -1) }
}

export function isExpired(until: number, now: number): boolean {
  return until <= now || until > now + LEASE_MS_MAX
}

/** Estimates the size of a lease as JSON, which is also about what it takes in memory. */
export function sizeOf(lease: Lease): number {
  if (lease.state === 'blocked') return 100 + 10 * lease.offsets.length
  return (
    200 +
    14 * lease.deliveredAt.length +
    11 * (lease.keys?.length ?? 0) +
    (lease.error?.length ?? 0) +
    (lease.lastError?.length ?? 0) +
    (lease.worker?.length ?? 0) +
    (lease.progress?.length ?? 0) +
    (lease.stack?.length ?? 0)
  )
}

/** The last message of the latest ack that named a log epoch, which the acks of an inbox do. A seek clears it. */
export interface LastAck {
  readonly offset: number
  readonly logEpoch: number
}
