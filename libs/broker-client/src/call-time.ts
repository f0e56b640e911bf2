export interface CallTime {
  /** The timeout for all attempts together, in milliseconds. */
  readonly timeoutMs: number
}

export interface FetchTime extends CallTime {
  /**
   * Whether the client still waits for the messages. Checked before each attempt, so that a stale retry cannot overtake
   * a later request.
   */
  readonly isWanted?: () => Promise<boolean>
}

/** The time that is added to a long poll's wait time to get the request's timeout, in milliseconds. */
export const AWAIT_SLACK_MS = 2000
