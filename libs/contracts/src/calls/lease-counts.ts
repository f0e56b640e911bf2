/**
 * The number of a consumer's unacknowledged messages in one partition, by state. The LEASE_COUNTS RPC returns it as
 * JSON.
 */
export interface LeaseCounts {
  /**
   * The number of messages that no worker has attempted: those that the consumer has not reached, that were only
   * released, or that are blocked by an earlier message.
   */
  readonly undelivered: number
  /**
   * The number of messages that are leased to workers, including those whose lease has expired and that were not
   * redelivered yet.
   */
  readonly leased: number
  /** The number of messages that were nacked and have not been redelivered yet. */
  readonly backingOff: number
  /** The number of messages that are waiting for an earlier message with the same key. */
  readonly blocked: number
  /** The number of dead letters that block their key or partition until they are redriven or discarded. */
  readonly parked: number
  /** The message that was most recently acknowledged with its log epoch, since the last seek. */
  readonly lastAcked?: { readonly offset: number; readonly logEpoch: number }
}
