/** Restricts the fetches of a consumer that shares its handlers with other topics. `PooledTopic` implements it. */
export interface FetchGate {
  readonly mayFetch: boolean
  /** The maximum number of free handlers to fetch for. */
  readonly offeredCount: number
  /** The number of messages that a consumer without a prefetch fetches even if no handler is free. */
  readonly countMin: number
  /** Whether a long poll that begins now may be interrupted. */
  readonly isInterruptible: boolean
  /** Keeps this many handlers free for the response of a fetch that begins now. Returns false if it cannot. */
  reserve(handlerCount: number, isAlone: boolean): boolean
  /**
   * Returns whether a fetch that begins now may wait for messages.
   * @param isAlone the fetch may receive a last attempt that must run alone
   */
  mayLongPoll(isAlone: boolean): boolean
  /**
   * Reports that a fetch has returned. This method and the next two are called after `FetchPolicy` has adapted to the
   * same event.
   */
  fetched(): void
  expectBacklog(): void
  resize(): void
}

/** The gate of a consumer that has its handlers to itself. */
export const OPEN_GATE: FetchGate = {
  mayFetch: true,
  offeredCount: Infinity,
  countMin: 0,
  isInterruptible: false,
  reserve: () => true,
  mayLongPoll: () => true,
  fetched: () => undefined,
  expectBacklog: () => undefined,
  resize: () => undefined,
}
