import type { TopicName } from './ids.js'

export const RESULT_RETENTION_MS_DEFAULT = 24 * 3_600_000

/** Limits that apply to each key, across all workers. */
export interface KeyLimits {
  /** With order `fair`: the maximum number of unexpired leases. */
  readonly keyConcurrency?: number
  /** With order `fair` or `key`: the maximum number of deliveries per second. */
  readonly keyRateLimit?: number
}

/** The delivery settings of a consumer with per-message acknowledgement. */
export interface LeaseTerms extends KeyLimits {
  readonly leaseMs: number
  /** Maximum number of deliveries, after which an unacknowledged message goes to the dead-letter topic. */
  readonly deliveriesMax: number
  readonly deadLetterTopic: TopicName
  readonly retry: RetryTerms
  /** Defaults to `any`. */
  readonly order?: LeaseOrder
  /** The reordering window of order `time`. */
  readonly windowMs?: number
  /** With order `key` or `partition`: a dead letter blocks its key or partition until it is redriven or discarded. */
  readonly parksDead?: true
  /** The maximum number of deliveries per second to all workers together. */
  readonly rateLimit?: number
  /** How long the outcome of a job is kept. Defaults to `RESULT_RETENTION_MS_DEFAULT`. */
  readonly resultRetentionMs?: number
}

/**
 * The ordering guarantees for leased messages.
 * - `any`: messages never wait for each other.
 * - `key`: a message waits until earlier messages with the same key are finished.
 * - `partition`: a message waits for earlier messages of its partition, so a partition has one worker at a time.
 * - `time`: messages of all partitions wait until those with earlier timestamps have had time to arrive.
 * - `fair`: the keys of a partition take turns, starting with the one that has the fewest leased messages.
 */
export const LEASE_ORDERS = ['any', 'key', 'partition', 'time', 'fair'] as const
export type LeaseOrder = (typeof LEASE_ORDERS)[number]

/**
 * Returns true if this is the final attempt of a message that has failed before. Such a message is delivered alone, so
 * that a message that crashes its worker cannot use up the final attempt of another message.
 * @param deliveries the delivery count, including this delivery
 */
export function isLastDelivery(deliveries: number, deliveriesMax: number): boolean {
  return deliveries > 1 && deliveries === deliveriesMax
}

/** The backoff before a nacked message is redelivered, unless the nack specifies its own delay. */
export interface RetryTerms {
  readonly delayMs: number
  /** With `exponential`, the delay doubles after each delivery. */
  readonly growth: 'fixed' | 'exponential'
  readonly delayMsMax: number
  /** Randomises each delay to between 50% and 100% of its value. */
  readonly jitter: boolean
}

export function retryDelayMs(
  { delayMs, growth, delayMsMax, jitter }: RetryTerms,
  deliveries: number,
  random: { next(): number },
): number {
  const grown = growth === 'fixed' ? delayMs : delayMs * 2 ** Math.min(Math.max(deliveries - 1, 0), 40)
  const whole = Math.min(grown, Math.max(delayMsMax, delayMs))
  return Math.round(jitter ? whole * (0.5 + random.next() / 2) : whole)
}
