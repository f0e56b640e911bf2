import { delay, systemClock } from '@sluice/foundation'

/** The pause after a scan is this multiple of its duration, up to the maximum. */
const PAUSE_FACTOR = 10
const PAUSE_MS_MAX = 1000

/**
 * Limits the CPU time of scans that find too few keys to evict. The next scan is delayed and never omitted, because its
 * caller would conclude that no completed job has a key left.
 */
export class EvictionPace {
  /** When the next scan may start, on the monotonic clock. */
  #nextAt = 0

  /** Runs a scan once the pause has ended. @param isWorthwhile returns true if the next scan needs no pause */
  async run<Result>(scan: () => Promise<Result>, isWorthwhile: (result: Result) => boolean): Promise<Result> {
    const waitMs = Math.floor(this.#nextAt - systemClock.monotonic())
    if (waitMs > 0) await delay(waitMs)
    const startedMs = systemClock.monotonic()
    const result = await scan()
    const endedMs = systemClock.monotonic()
    if (!isWorthwhile(result))
      this.#nextAt = endedMs + Math.min(PAUSE_FACTOR * (endedMs - startedMs), PAUSE_MS_MAX)
    return result
  }
}
