import { SluiceError } from '@sluice/client'
import { messageOf } from '@sluice/foundation'
import type { Violation } from '../../../workload/history.js'
import { describeRound, type Round, type Traffic } from './round.js'

export const OVERLOAD_FACTOR = 10
/** The duration of a worker's long poll, within which all periodic traffic occurs. */
export const IDLE_PERIOD_MS = 20_000
/** A load fits if no request fails, and the median latency is at most this. Users notice a longer wait. */
const FITTING_MS = 1000
const THROUGHPUT_SHARE_MIN = 0.5
/** With more work per request, a saturated resource could not keep that share of its throughput. */
const WORK_FACTOR_MAX = 1 / THROUGHPUT_SHARE_MIN
/** A lost leader needs one election, and one more if the two survivors split the vote. */
const ELECTIONS_PER_LOST_LEADER = 2
/** Two rounds of one load differ a little, because they are short. */
const RECOVERED_SHARE_MIN = 0.75

export interface Measurement extends Round {
  readonly clientCount: number
  /** The successful requests, and the workers that have started and stopped. */
  readonly requestCount: number
  readonly traffic: Readonly<Traffic>
}

export interface Overload {
  readonly fitting: Measurement
  readonly peakThroughput: number
  readonly measured: Measurement
  /** The small publishes to another topic. Undefined if they share the load's queue for a core. */
  readonly bystander: Round | undefined
  /** What the cluster and its waiting workers send in `IDLE_PERIOD_MS` without any load. */
  readonly idle: Readonly<Traffic>
  readonly electionCount: number
  /** The partitions that a killed broker has led. */
  readonly lostLeaderCount: number
}

export function fits({ errors, stuckCount, medianMs }: Round): boolean {
  return errors.length + stuckCount === 0 && medianMs <= FITTING_MS
}

export function checkOverload(overload: Overload): Violation[] {
  const { fitting, peakThroughput, measured, bystander, idle, electionCount, lostLeaderCount } = overload
  const violations: Violation[] = []
  if (measured.throughput <= THROUGHPUT_SHARE_MIN * peakThroughput)
    violations.push({
      check: 'throughput-collapsed',
      detail: `${describeRound(measured)}; the peak is ${peakThroughput.toFixed(1)} per second`,
    })
  for (const unit of ['frames', 'bytes'] as const) {
    // Periodic traffic comes in bursts, of which a short round may have all or none.
    const periodic = idle[unit] * Math.ceil(measured.durationMs / IDLE_PERIOD_MS)
    const now = (measured.traffic[unit] - periodic) / measured.requestCount
    const usual = fitting.traffic[unit] / fitting.requestCount
    if (now > WORK_FACTOR_MAX * usual)
      violations.push({
        check: 'work-multiplied',
        detail: `a request took ${now.toFixed(0)} ${unit}, and ${usual.toFixed(0)} at the load that fits`,
      })
  }
  if (electionCount > ELECTIONS_PER_LOST_LEADER * lostLeaderCount)
    violations.push({
      check: 'needless-elections',
      detail: `${electionCount} elections for ${lostLeaderCount} lost leaders`,
    })
  if (bystander !== undefined && (!fits(bystander) || bystander.slowestMs > FITTING_MS))
    violations.push({ check: 'bystander-delayed', detail: `another topic had ${describeRound(bystander)}` })
  const failures = measured.errors.filter((error) => !isRejection(error))
  if (failures.length > 0)
    violations.push({
      check: 'request-failed',
      detail: `${failures.length} requests failed: ${messageOf(failures[0])}`,
    })
  if (measured.stuckCount > 0)
    violations.push({
      check: 'request-stuck',
      detail: `${measured.stuckCount} of ${measured.clientCount} clients still wait after ${measured.durationMs.toFixed(0)} ms`,
    })
  return violations
}

export function checkRecovery(before: Round, after: Round): Violation[] {
  if (
    after.errors.length + after.stuckCount === 0 &&
    after.throughput >= RECOVERED_SHARE_MIN * before.throughput
  )
    return []
  const detail = `the load that fitted has ${describeRound(after)}; it had ${before.throughput.toFixed(1)} per second`
  return [{ check: 'no-recovery', detail }]
}

/** An overloaded cluster may reject a request. Any other error blames a part that works. */
function isRejection(error: unknown): boolean {
  return error instanceof SluiceError
    ? error.code === 'OVERLOADED'
    : messageOf(error).includes('"code":"OVERLOADED"')
}
