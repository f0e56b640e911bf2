import { quantile } from '@sluice/foundation'
import type { Measurement, Phase } from './measure.js'
import { PROFILED_TURN_MS } from './probe-report.js'

const SCHEDULE_LATE_MS_MAX = 1000
/** Another topic's publish p99 over all cases, against the usual one. */
const LATENCY_RATIO_MAX = { once: 10, burst: 40 } as const
/** A full queue may reject a part of a burst. */
const BACKPRESSURE = 'OVERLOADED'

export const HEADING = `${'case'.padEnd(57)}phase     turn  ${'process'.padEnd(16)}     CPU   per item    p99`

/** Returns what a measurement violates, except the latency, for which one case has too few samples. */
export function faultsOf(one: Measurement, turnMsMax: number): string[] {
  const counted = (count: number, what: string): string[] => (count > 0 ? [`${count} ${what}`] : [])
  const { scheduleLateMs = 0 } = one
  return [
    ...longTurnsOf(one, turnMsMax).map(
      ({ name, longestTurnMs }) => `a turn of ${Math.round(longestTurnMs)} ms in ${name}`,
    ),
    ...Object.entries(one.failures)
      .filter(([code]) => code !== BACKPRESSURE || one.phase !== 'burst' || one.itemCount === 0)
      .map(([code, { count, example }]) => `${count} × ${code} (${example.slice(0, 200)})`),
    ...(one.phase === 'once' && one.abandonedCount > 0 ? ['the request did not end in time'] : []),
    ...one.stuck.map((name) => `${name} stayed busy without requests`),
    ...(scheduleLateMs > SCHEDULE_LATE_MS_MAX
      ? [`the schedule was ${Math.round(scheduleLateMs)} ms late`]
      : []),
    ...counted(one.managerDownCount, 'managers declared down'),
    ...(one.isDisruptive
      ? []
      : [
          ...counted(
            one.leaderChangeCount,
            `leader changes${one.impairments.map((cause) => ` (impaired: ${cause})`).join('')}`,
          ),
          ...counted(one.restartCount, 'crashes'),
        ]),
  ]
}

/** @param smaller the same phase with a tenth of the data */
export function linesOf(
  one: Measurement,
  usualP99Ms: number,
  turnMsMax: number,
  smaller?: Measurement,
): string[] {
  const { name, longestTurnMs } = slowestOf(one)
  const faults = faultsOf(one, turnMsMax)
  const rejectedCount = one.failures[BACKPRESSURE]?.count ?? 0
  const growth = smaller && growthOf(one, smaller)
  const notes = [
    growth && `10 × the data: turn × ${growth.turn.toFixed(1)}, per item × ${growth.cpuPerItem.toFixed(1)}`,
    one.abandonedCount > 0 && `${one.abandonedCount} abandoned`,
    rejectedCount > 0 && `${rejectedCount} rejected`,
    one.scheduleLateMs !== undefined && `schedule +${Math.round(one.scheduleLateMs)} ms`,
  ].filter((note) => typeof note === 'string')
  const cells = [
    `${faults.length > 0 ? 'FAIL' : 'ok  '} ${one.name}`.padEnd(56),
    (one.phase === 'burst' ? `× ${one.requestCount}` : one.phase).padEnd(6),
    `${Math.round(longestTurnMs)} ms `.padStart(8),
    name.padEnd(15),
    `${Math.round(one.cpuMs)} ms`.padStart(8),
    (one.phase === 'setup' || one.itemCount === 0 ? '' : `${Math.round(1000 * cpuPerItem(one))} µs`).padStart(
      10,
    ),
    `× ${(quantile(one.publishesMs, 0.99) / usualP99Ms).toFixed(1)}`.padStart(7),
    notes.join('; '),
  ]
  const stacks = longTurnsOf(one, PROFILED_TURN_MS)
    .slice(0, 2)
    .flatMap((process) => process.hottest.map((stack) => `${process.name}: ${stack}`))
  const details = [...(faults.length > 0 ? [faults.join('; ')] : []), ...stacks]
  return [cells.join(' ').trimEnd(), ...details.map((line) => `       ${line}`)]
}

export function growthOf(one: Measurement, smaller: Measurement): Record<'turn' | 'cpuPerItem', number> {
  // Smaller figures are below the resolution of the clock.
  const turnOf = (measurement: Measurement): number => Math.max(slowestOf(measurement).longestTurnMs, 4)
  const costOf = ({ cpuMs, itemCount }: Measurement): number => Math.max(cpuMs, 10) / Math.max(itemCount, 1)
  return { turn: turnOf(one) / turnOf(smaller), cpuPerItem: costOf(one) / costOf(smaller) }
}

export function verdictOf(
  all: readonly Measurement[],
  usualP99Ms: number,
  turnMsMax: number,
): { readonly isPassed: boolean; readonly lines: readonly string[] } {
  const failed = all.filter((one) => faultsOf(one, turnMsMax).length > 0)
  const ratioOf = (phase: Phase): number => {
    const chosen = all.filter((one) => one.phase === phase && !one.isDisruptive)
    return (
      quantile(
        chosen.flatMap((one) => one.publishesMs),
        0.99,
      ) / usualP99Ms
    )
  }
  const ratios = { once: ratioOf('once'), burst: ratioOf('burst') }
  const isFastEnough = ratios.once <= LATENCY_RATIO_MAX.once && ratios.burst <= LATENCY_RATIO_MAX.burst
  const isPassed = all.length > 0 && failed.length === 0 && isFastEnough
  const caseCount = (some: readonly Measurement[]): number => new Set(some.map(({ name }) => name)).size
  const lines = [
    ...failed
      .sort((a, b) => slowestOf(b).longestTurnMs - slowestOf(a).longestTurnMs)
      .map((one) => `${one.name} (${one.phase}, size ${one.size}): ${faultsOf(one, turnMsMax).join('; ')}`),
    `${caseCount(failed)} of ${caseCount(all)} cases failed. The longest turn took ${Math.round(Math.max(0, ...all.map((one) => slowestOf(one).longestTurnMs)))} ms, and the limit is ${turnMsMax}.`,
    `Another topic's publish p99 was ${ratios.once.toFixed(1)} × the usual ${usualP99Ms.toFixed(1)} ms during single requests, and ${ratios.burst.toFixed(1)} × during bursts. The limits are ${LATENCY_RATIO_MAX.once} and ${LATENCY_RATIO_MAX.burst}.`,
    isPassed ? 'Passed.' : 'Failed.',
  ]
  return { isPassed, lines }
}

function cpuPerItem({ cpuMs, itemCount }: Measurement): number {
  return cpuMs / itemCount
}

function slowestOf({ processes }: Measurement): { readonly name: string; readonly longestTurnMs: number } {
  return processes.reduce<ReturnType<typeof slowestOf>>(
    (slowest, one) => (one.longestTurnMs > slowest.longestTurnMs ? one : slowest),
    { name: '', longestTurnMs: 0 },
  )
}

function longTurnsOf({ processes }: Measurement, turnMsMax: number): Measurement['processes'] {
  return processes
    .filter(({ longestTurnMs }) => longestTurnMs > turnMsMax)
    .sort((a, b) => b.longestTurnMs - a.longestTurnMs)
}
