/** The unfinished messages of a consumer in one partition, by state. The response of LEASE_COUNTS, as JSON. */
export interface LeaseCounts {
  /** Never delivered: blocked messages, and those that the consumer has not reached or has only released. */
  readonly undelivered: number
  /** Held by workers, including leases that have expired and were not redelivered yet. */
  readonly leased: number
  /** Nacked and not redelivered yet. */
  readonly backingOff: number
  /** Waiting for an earlier message with the same key. */
  readonly blocked: number
  /** Dead letters that block their key or partition until they are redriven or discarded. */
  readonly parked: number
}
