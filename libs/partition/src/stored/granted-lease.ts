/**
 * A lease in the storage format of feature level 4: a field of a requeued range, which is not redelivered until the lease
 * expires.
 */
export interface GrantedLease {
  /** When the lease or backoff expires on the leader's clock, in milliseconds since the epoch. */
  readonly until: number
  readonly deliveries: number
  /** The newest deliveries, oldest first, in milliseconds since the epoch. */
  readonly deliveredAt: readonly number[]
  readonly error?: string
  /** The key's hash, if the consumer is ordered by key and the messages have one. */
  readonly key?: number
}
