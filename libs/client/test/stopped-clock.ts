import { jest } from '@jest/globals'

/** The shortest of the client's fixed timeouts for a response or a handler, in milliseconds. */
const TIMEOUT_MS_MIN = 1000
const NEVER_MS = 2 ** 31 - 1

/**
 * Stops the client's monotonic clock and disables its timeouts, so that no lease or request expires on a slow machine.
 * Short timers and intervals still run. `jest.restoreAllMocks()` undoes it.
 */
export function stopClock(): { readonly advance: (ms: number) => void } {
  let now = performance.now()
  jest.spyOn(performance, 'now').mockImplementation(() => now)
  jest.spyOn(AbortSignal, 'timeout').mockImplementation(() => new AbortController().signal)
  const realSetTimeout = setTimeout
  const withoutTimeouts = (callback: (...given: unknown[]) => void, ms = 0, ...given: unknown[]) =>
    ms < TIMEOUT_MS_MIN ? realSetTimeout(callback, ms, ...given) : realSetTimeout(callback, NEVER_MS).unref()
  jest.spyOn(globalThis, 'setTimeout').mockImplementation(withoutTimeouts as typeof setTimeout)
  return { advance: (ms) => void (now += ms) }
}
