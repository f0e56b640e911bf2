/**
 * Schedules the work of a `RaftHost`: its turns, which each process the pending output of all Raft groups, and its
 * periodic timer ticks. Tests and simulations provide their own implementation.
 */
export interface TurnScheduler {
  /** Runs the callback once, asynchronously and as soon as possible. */
  soon(run: () => void): void
  /** Runs the callback periodically, and returns a function that cancels it. */
  every(intervalMs: number, run: () => void): () => void
}

/**
 * The default scheduler of a `RaftHost`. It uses `setImmediate`, so that all input of one event loop iteration is
 * processed as a batch.
 */
export const eventLoop: TurnScheduler = {
  soon: (run) => void setImmediate(run),
  every: (intervalMs, run) => {
    const timer = setInterval(run, intervalMs)
    return () => clearInterval(timer)
  },
}
