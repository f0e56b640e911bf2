import { median, quantile } from '@sluice/foundation'
import { type Period, SLOW_WRITE, type Span } from './span.js'

/** Twice the share beyond the p99, so that these jobs decide it. */
export const SLOW_SHARE = 0.02
/** A task can be blamed only if the jobs beside it are slow at least this many times as often as all jobs. */
const RISK_MIN = 2
export const UNEXPLAINED = 'nothing that is traced'

interface Cause {
  readonly name: string
  /** The share of the slow jobs that it is blamed for. */
  readonly slowShare: number
  /** The share of all jobs during which it ran, and their median latency. */
  readonly jobShare?: number
  readonly p50Ms?: number
}

interface SlowJob extends Period {
  readonly cause: string
}

export interface Attribution {
  /** The most frequent first. */
  readonly causes: readonly Cause[]
  readonly slowJobs: readonly SlowJob[]
}

/**
 * Blames each slow job on the task that ran longest during it, among the tasks that make jobs slow.
 * @param jobs from the publish to the handler, in the order of their starts
 */
export function attribute(jobs: readonly Period[], spans: readonly Span[]): Attribution {
  const slowAboveMs = quantile(jobs.map(lengthOf), 1 - SLOW_SHARE)
  const isSlow = (job: Period): boolean => lengthOf(job) > slowAboveMs
  const overlaps = overlapsOf(jobs, spans)
  const suspects = [...overlaps].filter(
    ([, beside]) => [...beside.keys()].filter(isSlow).length >= RISK_MIN * SLOW_SHARE * beside.size,
  )
  const slowJobs = jobs.filter(isSlow).map((job) => {
    const ran = suspects
      .filter(([, beside]) => beside.has(job))
      .map(([name, beside]) => ({ name, ms: name === SLOW_WRITE ? 0 : beside.get(job)! }))
    return { ...job, cause: ran.toSorted((a, b) => b.ms - a.ms)[0]?.name ?? UNEXPLAINED }
  })
  const causes = [...new Set(slowJobs.map(({ cause }) => cause))].map((name) => {
    const beside = overlaps.get(name)
    return {
      name,
      slowShare: slowJobs.filter(({ cause }) => cause === name).length / slowJobs.length,
      ...(beside && { jobShare: beside.size / jobs.length, p50Ms: median([...beside.keys()].map(lengthOf)) }),
    }
  })
  return { causes: causes.toSorted((a, b) => b.slowShare - a.slowShare), slowJobs }
}

export function lengthOf({ fromMs, toMs }: Period): number {
  return toMs - fromMs
}

/** Returns, for each name, how long it ran during each job. */
function overlapsOf(jobs: readonly Period[], spans: readonly Span[]): Map<string, Map<Period, number>> {
  const overlaps = new Map<string, Map<Period, number>>()
  const longestMs = quantile(jobs.map(lengthOf), 1)
  let first = 0
  for (const span of spans.toSorted((a, b) => a.fromMs - b.fromMs)) {
    while (first < jobs.length && jobs[first]!.fromMs < span.fromMs - longestMs) first++
    for (let at = first; at < jobs.length && jobs[at]!.fromMs < span.toMs; at++) {
      const job = jobs[at]!
      const ms = Math.min(job.toMs, span.toMs) - Math.max(job.fromMs, span.fromMs)
      if (ms <= 0) continue
      const beside = overlaps.get(span.name) ?? new Map<Period, number>()
      overlaps.set(span.name, beside.set(job, (beside.get(job) ?? 0) + ms))
    }
  }
  return overlaps
}
