import { systemClock } from './clock.js'
import { onAbort } from './on-abort.js'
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
const SECOND_MS = 1000
const EXTENSION_MS_MAX = 100
/** Shorter intervals have a random phase, because Raft ticks that coincide would split the votes of elections. */
const ALIGNED_MS_MIN = 500

interface SharedTimer {
  /** By length in milliseconds. */
  readonly intervals: Map<number, Interval>
  /** A full second of the wall clock, on the monotonic clock. */
  originMs: number
  /** The phase of the intervals below `ALIGNED_MS_MIN`. */
  offsetMs: number
  /** When the timer fires, in milliseconds since the origin. */
  wakeMs: number
  /** The ticks up to this time since the origin have run. It is ahead of the clock after the timer has fired early. */
  firedMs: number
  timer?: NodeJS.Timeout
}

const shared = processLocal((): SharedTimer => ({
  intervals: new Map(),
  originMs: 0,
  offsetMs: 0,
  wakeMs: Infinity,
  firedMs: -Infinity,
}))

/**
 * Like `setInterval`, but all intervals of a process share one timer, and fire at multiples of their length from a
 * common origin. Waking an idle process costs more CPU time than most periodic checks do. From 500 ms, intervals follow
 * the seconds of the wall clock, so that an idle process receives its peers' periodic frames while it is awake anyway.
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
  if (intervals.size === 0) chooseOrigin()
  const lengthMs = Math.max(1, intervalMs)
  const interval = intervals.get(lengthMs) ?? addInterval(lengthMs)
  const { runs } = interval
  runs.set(run, isDeferrable)
  if (interval.dueMs < shared().wakeMs) {
    // A deferred interval may be overdue, and the new callback must not run between two multiples.
    interval.dueMs = Math.max(interval.dueMs, nextTickMs(lengthMs))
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
      stopListening()
      resolve()
    }
    const cancel = sharedInterval(intervalMs, end)
    const stopListening = onAbort(signal, end)
    if (signal?.aborted === true) end()
  })
}

/** Shortens a wait so that it ends on a full second, when idle processes wake anyway. A wait that ends just before one is extended. */
export function toFullSecond(waitMs: number): number {
  const nowMs = systemClock.now()
  return Math.floor((nowMs + waitMs + EXTENSION_MS_MAX) / SECOND_MS) * SECOND_MS - nowMs
}

function chooseOrigin(): void {
  const state = shared()
  const sinceFiredMs = elapsedMs() + EARLY_MS - state.firedMs
  // Consecutive calls of `nextSharedTick` keep their pace, although no interval exists between them.
  if (sinceFiredMs >= 0 && sinceFiredMs < SECOND_MS) return
  state.originMs = performance.now() - (systemClock.now() % SECOND_MS)
  state.offsetMs = systemRandom().below(SECOND_MS)
  state.firedMs = -Infinity
}

function addInterval(lengthMs: number): Interval {
  const interval: Interval = { runs: new Map(), dueMs: nextTickMs(lengthMs) }
  shared().intervals.set(lengthMs, interval)
  return interval
}

function fire(): void {
  const state = shared()
  const nowMs = elapsedMs() + EARLY_MS
  state.firedMs = nowMs
  try {
    state.intervals.forEach((interval, lengthMs) => {
      if (interval.dueMs > nowMs) return
      const nextMs = nextMultiple(lengthMs, nowMs)
      // The delay covers every run that is skipped, including one that is about to be due.
      const lateMs = Math.max(nowMs - EARLY_MS, nextMs - lengthMs, interval.dueMs) - interval.dueMs
      interval.dueMs = nextMs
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
  if (lengthMs >= SECOND_MS) return dueMs
  for (const isDeferrable of runs.values()) if (isDeferrable?.() !== true) return dueMs
  return Math.ceil(dueMs / SECOND_MS) * SECOND_MS
}

function elapsedMs(): number {
  return performance.now() - shared().originMs
}

function nextTickMs(lengthMs: number): number {
  return nextMultiple(lengthMs, Math.max(elapsedMs(), shared().firedMs))
}

function nextMultiple(lengthMs: number, afterMs: number): number {
  const offsetMs = lengthMs < ALIGNED_MS_MIN ? shared().offsetMs : 0
  return (Math.floor((afterMs - offsetMs) / lengthMs) + 1) * lengthMs + offsetMs
}
