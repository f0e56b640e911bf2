import { median } from '@sluice/foundation'
import type { Measurement } from './client/measure.js'
import type { SystemDescription, SystemName } from './system.js'
import type { Workload } from './workloads.js'

export interface MeasuredSystem extends SystemDescription {
  readonly serverVersion: string
  readonly libraryVersion: string
}

export interface PeerSample extends Measurement {
  readonly system: SystemName
  readonly work: string
  readonly round: number
  /** Whether the CPUs were mostly idle when the workload started. */
  readonly startedIdle: boolean
}

export interface Failure {
  readonly system: SystemName
  readonly work: string
  readonly error: string
}

export interface ComparisonPlan {
  readonly workloads: readonly Workload[]
  readonly rounds: number
  /** The base duration of the workloads. */
  readonly seconds: number
  readonly warmUpSeconds: number
}

export interface Comparison extends ComparisonPlan {
  readonly systems: readonly MeasuredSystem[]
  readonly samples: readonly PeerSample[]
  readonly failures: readonly Failure[]
  readonly isFinished: boolean
}

export type Metric =
  | 'messagesPerSecond'
  | 'p50Ms'
  | 'p99Ms'
  | 'acknowledgedPerSecond'
  | 'cpuMsPerMessage'
  | 'corePercent'
  | 'brokerPeakMb'

/** Identifies a value that is measured once in each round. */
export interface Series {
  readonly system: SystemName
  /** Without a workload, the series has one value: the highest of the run. */
  readonly work?: string
  readonly metric: Metric
}

export interface Spread {
  readonly median: number
  readonly lowest: number
  readonly highest: number
}

/** Summarizes a series over all rounds, or returns undefined if it was not measured. */
export function valueOf(samples: readonly PeerSample[], series: Series): Spread | undefined {
  return spreadOf([...byRound(samples, series).values()])
}

/** Divides two series within each round, when both had similar background load, and summarizes the ratios. */
export function ratioOf(
  samples: readonly PeerSample[],
  { dividend, divisor }: { readonly dividend: Series; readonly divisor: Series },
): Spread | undefined {
  const divisors = byRound(samples, divisor)
  const ratios = [...byRound(samples, dividend)].flatMap(([round, value]) => {
    const other = divisors.get(round)
    return other === undefined ? [] : [value / other]
  })
  return spreadOf(ratios)
}

function byRound(samples: readonly PeerSample[], { system, work, metric }: Series): Map<number, number> {
  const values = new Map<number, number>()
  for (const sample of samples) {
    const value = sample[metric] ?? null
    if (sample.system !== system || value === null) continue
    if (work === undefined) values.set(0, Math.max(value, values.get(0) ?? 0))
    else if (sample.work === work) values.set(sample.round, value)
  }
  return values
}

export function spreadOf(values: readonly number[]): Spread | undefined {
  if (values.length === 0) return undefined
  return { median: median(values), lowest: Math.min(...values), highest: Math.max(...values) }
}
