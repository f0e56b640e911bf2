/** Takes permits to deliver messages to a rate-limited consumer, or returns unused ones if `count` is negative. */
export interface PermitsCall {
  readonly consumerId: number
  readonly count: number
  /** The consumer's rate limit, in deliveries per second. */
  readonly perSecond: number
}

export interface Permits {
  readonly granted: number
  /** How long it takes until the next permit is available, in milliseconds. */
  readonly retryAfterMs: number
}
