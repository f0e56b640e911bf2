import { systemClock } from '@sluice/foundation'

/** Schedules a `RaftHost`'s turns and ticks. Tests and simulations provide their own implementation. */
export interface TurnScheduler {
  /** Runs the callback once, asynchronously and as soon as possible. */
  soon(run: () => void): void
  /** Runs the callback periodically, with its delay if that is known, and returns a function that cancels it. */
  every(intervalMs: number, run: (lateMs?: number) => void): () => void
  /** The time in milliseconds. With it, a host whose groups are all quiesced wakes only to send heartbeats. */
  monotonic?(): number
}

/** Uses `setImmediate`, so that all input of one event loop iteration is processed as a batch. */
export const eventLoop: TurnScheduler = {
  soon: (run) => void systemClock.setImmediate(run),
  every: (intervalMs, run) => {
    let ranAt = systemClock.monotonic()
    const timer = systemClock.setInterval(() => {
      const dueAt = ranAt + intervalMs
      ranAt = systemClock.monotonic()
      run(Math.max(ranAt - dueAt, 0))
    }, intervalMs)
    return () => systemClock.clearInterval(timer)
  },
}
