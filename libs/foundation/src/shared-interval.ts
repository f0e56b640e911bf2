import { processLocal } from './process-local.js'
import { systemRandom } from './random.js'

interface Interval {
  /** Each callback with its `isDeferrable`. */
  readonly runs: Map<(lateMs: number) => void, (() => boolean) | undefined>
  /** In milliseconds since the origin. */
  dueMs: number
}

/** Node rounds to whole milliseconds, so a timer can fire this much early. */
const EARLY_MS = 2
const ORIGIN_SPREAD_MS = 1000
const DEFERRED_MS = 1000

interface SharedTimer {
  /** By length in milliseconds. */
  readonly intervals: Map<number, Interval>
  originMs: number
  /** When the timer fires, in milliseconds since the origin. */
  wakeMs: number
  timer?: NodeJS.Timeout
}

const shared = processLocal((): SharedTimer => ({ intervals: new Map(), originMs: 0, wakeMs: Infinity }))

/**
 * Like `setInterval`, but all intervals of a process share one timer, and fire at multiples of their length from a
 * common origin. Waking an idle process costs more CPU time than most periodic checks do.
 *
 * The first run comes within one interval, and missed runs are skipped. The timer does not keep the process alive.
 * @param isDeferrable while it returns true, an interval below one second does not wake the process. A run then waits
 * for that of any other interval, or for the next full second.
 * @returns a function that cancels the interval
 */
export function sharedInterval(
  intervalMs: number,
  run: (lateMs: number) => void,
  isDeferrable?: () => boolean,
): () => void {
  const { intervals } = shared()
  // Processes that start together must not tick together, which would split the votes of elections.
  if (intervals.size === 0) shared().originMs = performance.now() - systemRandom().below(ORIGIN_SPREAD_MS)
  const lengthMs = Math.max(1, intervalMs)
  const interval = intervals.get(lengthMs) ?? addInterval(lengthMs)
  const { runs } = interval
  runs.set(run, isDeferrable)
  if (interval.dueMs < shared().wakeMs) {
    // A deferred interval may be overdue, and the new callback must not run between two multiples.
    interval.dueMs = Math.max(interval.dueMs, nextMultiple(lengthMs, elapsedMs()))
    setTimer()
  }
  return () => {
    if (!runs.delete(run) || runs.size > 0) return
    intervals.delete(lengthMs)
    setTimer()
  }
}

/** Resolves at the next run of a `sharedInterval` of this length, or as soon as the signal is aborted. */
export function nextSharedTick(intervalMs: number, signal?: AbortSignal): Promise<void> {
  return new Promise((resolve) => {
    const end = (): void => {
      cancel()
      signal?.removeEventListener('abort', end)
      resolve()
    }
    const cancel = sharedInterval(intervalMs, end)
    if (signal?.aborted === true) end()
    else signal?.addEventListener('abort', end)
  })
}

function addInterval(lengthMs: number): Interval {
  const interval: Interval = { runs: new Map(), dueMs: nextMultiple(lengthMs, elapsedMs()) }
  shared().intervals.set(lengthMs, interval)
  return interval
}

function fire(): void {
  const nowMs = elapsedMs() + EARLY_MS
  try {
    shared().intervals.forEach((interval, lengthMs) => {
      if (interval.dueMs > nowMs) return
      const lateMs = Math.max(0, nowMs - EARLY_MS - interval.dueMs)
      interval.dueMs = nextMultiple(lengthMs, nowMs)
      interval.runs.forEach((_isDeferrable, run) => run(lateMs))
    })
  } finally {
    setTimer()
  }
}

function setTimer(): void {
  const state = shared()
  clearTimeout(state.timer)
  let wakeMs = Infinity
  state.intervals.forEach((interval, lengthMs) => {
    if (interval.dueMs < wakeMs) wakeMs = Math.min(wakeMs, latestRunMs(interval, lengthMs))
  })
  state.wakeMs = wakeMs
  if (wakeMs < Infinity) state.timer = setTimeout(fire, Math.max(1, Math.round(wakeMs - elapsedMs()))).unref()
}

function latestRunMs({ runs, dueMs }: Interval, lengthMs: number): number {
  if (lengthMs >= DEFERRED_MS) return dueMs
  for (const isDeferrable of runs.values()) if (isDeferrable?.() !== true) return dueMs
  return Math.ceil(dueMs / DEFERRED_MS) * DEFERRED_MS
}

function elapsedMs(): number {
  return performance.now() - shared().originMs
}

function nextMultiple(lengthMs: number, afterMs: number): number {
  return (Math.floor(afterMs / lengthMs) + 1) * lengthMs
}
