import type { TopicName } from './ids.js'

/** What holds for the messages of a consumer that acknowledges each one. Times are milliseconds. */
export interface LeaseTerms {
  /** How long a reader has for a message. */
  readonly leaseMs: number
  /** A message that was delivered so often goes to the dead-letter topic. */
  readonly deliveriesMax: number
  readonly deadLetterTopic: TopicName
  readonly retry: RetryTerms
  /** Default `any`. */
  readonly order?: LeaseOrder
  /** With `time`: messages that arrive within this time are delivered in the order of their times. */
  readonly windowMs?: number
  /** With `key` or `partition`: a dead letter blocks its key or partition until it is redriven or discarded. */
  readonly parksDead?: true
}

/**
 * Which messages wait for others that are not done. `any`: none does. `key`: those with the same key. `partition`: all of a
 * partition, so that it has one reader at a time. `time`: those of all partitions, until earlier ones may have arrived.
 */
export const LEASE_ORDERS = ['any', 'key', 'partition', 'time'] as const
export type LeaseOrder = (typeof LEASE_ORDERS)[number]

/**
 * True for a message that failed before and is not delivered again after this time. Its reader gets no others with it: if the
 * message makes its reader fail, it uses up the last delivery of none.
 * @param deliveries this one included
 */
export function isLastDelivery(deliveries: number, deliveriesMax: number): boolean {
  return deliveries > 1 && deliveries === deliveriesMax
}

/** How long a message rests that a reader gave back without saying for how long. */
export interface RetryTerms {
  readonly delayMs: number
  /** `exponential`: twice as long after each delivery. */
  readonly growth: 'fixed' | 'exponential'
  readonly delayMsMax: number
  /** At random between half of it and all of it. */
  readonly jitter: boolean
}

/** The rest after so many deliveries. */
export function retryDelayMs(
  { delayMs, growth, delayMsMax, jitter }: RetryTerms,
  deliveries: number,
  random: { next(): number },
): number {
  const grown = growth === 'fixed' ? delayMs : delayMs * 2 ** Math.min(Math.max(deliveries - 1, 0), 40)
  const whole = Math.min(grown, Math.max(delayMsMax, delayMs))
  return Math.round(jitter ? whole * (0.5 + random.next() / 2) : whole)
}
