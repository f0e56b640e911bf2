import type { Violation } from '../workload/history.js'
import type { Series, Wait } from '../workload/waits.js'

export interface Period {
  readonly fromMs: number
  readonly toMs: number
}

/** How long a fault, or its end, may interrupt the service. */
export const RESUME_MS = 10_000
/** Once the service has resumed, a longer wait is another interruption. */
export const STALL_MS = 2000
const SLOWDOWN_MAX = 3
/** A median of fewer waits is noise. */
const WAITS_MIN = 3
/** The error of a broker's estimate of the cluster's time. */
const EARLY_MS = 100

/** Checks that the service resumes within `RESUME_MS` of the period's start, and then has nearly its usual latency. */
export function checkService(series: Series, period: Period, usual: Period): readonly Violation[] {
  const { name, waits, isTimer } = series
  const resumedMs = period.fromMs + RESUME_MS
  const at = (ms: number): string => `${((ms - period.fromMs) / 1000).toFixed(2)} s`
  const early = waits.find(({ fromMs, doneMs = Infinity }) => doneMs < fromMs - EARLY_MS)
  if (early !== undefined)
    return [{ check: 'early', detail: `${name}: due at ${at(early.fromMs)}, done at ${at(early.doneMs!)}` }]
  const stalled = waits.find(
    ({ fromMs, latestMs = fromMs, doneMs = period.toMs }) =>
      doneMs > Math.max(resumedMs, latestMs + STALL_MS),
  )
  if (stalled !== undefined) {
    const end = stalled.doneMs === undefined ? `beyond ${at(period.toMs)}` : `until ${at(stalled.doneMs)}`
    return [{ check: 'service-stalled', detail: `${name}: waited from ${at(stalled.fromMs)} ${end}` }]
  }
  if (isTimer) return []
  const medianMs = medianLatency(waits, { fromMs: resumedMs, toMs: period.toMs })
  const usualMs = medianLatency(waits, usual)
  if (medianMs === undefined || usualMs === undefined || medianMs <= SLOWDOWN_MAX * usualMs) return []
  const detail = `${name}: the median latency is ${medianMs.toFixed(1)} ms instead of ${usualMs.toFixed(1)} ms`
  return [{ check: 'service-slow', detail }]
}

function medianLatency(waits: readonly Wait[], period: Period): number | undefined {
  const latencies = waits
    .filter(({ fromMs }) => period.fromMs <= fromMs && fromMs < period.toMs)
    .map(({ fromMs, doneMs = period.toMs }) => doneMs - fromMs)
    .sort((a, b) => a - b)
  return latencies.length < WAITS_MIN ? undefined : latencies[latencies.length >> 1]
}
