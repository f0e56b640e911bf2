import { messageOf } from '../errors.js'

const PAUSE_MS_MIN = 15
const PAUSE_MS_MAX = 200
/** A long wait polls less often, and so ends at most this much later. In virtual time, no probe looks expensive. */
const PAUSE_SHARE_OF_WAIT = 0.02

/** A probe throws this to stop `eventually` or `until` immediately, because the condition can no longer come true. */
export class WaitAbortedError extends Error {
  override readonly name = 'WaitAbortedError'
}

/** Calls `probe` until it returns without throwing, and returns its result. Throws after `limitMs`. */
export async function eventually<T>(probe: () => T | Promise<T>, limitMs = 10_000): Promise<T> {
  const startedAt = performance.now()
  for (;;) {
    const probedAt = performance.now()
    try {
      return await probe()
    } catch (error) {
      if (error instanceof WaitAbortedError) throw error
      if (performance.now() - startedAt > limitMs)
        throw new Error(`still failing after ${limitMs} ms: ${messageOf(error)}`, { cause: error })
    }
    // An expensive probe runs less often, to leave CPU time to the work that it is waiting for.
    const wantedMs = Math.max(
      3 * (performance.now() - probedAt),
      PAUSE_SHARE_OF_WAIT * (probedAt - startedAt),
    )
    const pauseMs = Math.min(Math.max(PAUSE_MS_MIN, wantedMs), PAUSE_MS_MAX)
    await new Promise((resolve) => setTimeout(resolve, pauseMs))
  }
}

/**
 * Calls `probe` until it returns true. A probe that throws counts as false.
 * @param explain returns the error message for a timeout
 */
export async function until(
  probe: () => boolean | Promise<boolean>,
  limitMs: number,
  explain = (): string => `the condition is still false after ${limitMs} ms`,
): Promise<void> {
  try {
    await eventually(async () => {
      if (!(await probe())) throw new Error('the condition is false')
    }, limitMs)
  } catch (error) {
    throw error instanceof WaitAbortedError ? error : new Error(explain(), { cause: error })
  }
}
