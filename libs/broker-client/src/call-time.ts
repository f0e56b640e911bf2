export interface CallTime {
  /** The timeout for all attempts together, in milliseconds. */
  readonly timeoutMs: number
}

export interface FetchTime extends CallTime {
  /**
   * Whether the client is still waiting for the response to its fetch request. Checked before each attempt, so that a
   * retry of an abandoned fetch cannot take messages ahead of the client's next fetch.
   */
  readonly isWanted?: () => Promise<boolean>
}

/** The time that is added to a long poll's wait time to get the request's timeout, in milliseconds. */
export const AWAIT_SLACK_MS = 2000
