/** An injectable source of time, so that tests can control it. */
export interface Clock {
  /** Returns the wall-clock time in milliseconds since the epoch. It may jump. */
  now(): number
  /** Returns milliseconds since an arbitrary origin. It never decreases. */
  monotonic(): number
}

export const systemClock: Clock = {
  now: () => Date.now(),
  monotonic: () => performance.now(),
}
