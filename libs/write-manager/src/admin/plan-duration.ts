import { type BalancePlan, byteLimitOf, type MoveOrder, type PlannedMove } from '@sluice/metadata'

/** One broker's approximate copy rate, measured with the whole cluster on two cores. */
const BYTES_PER_MS = 20_000
/** The duration of a move, apart from copying. */
const MOVE_MS = 1000
/** The time that the brokers work on a move apart from copying, on the same cores. It limits a plan that runs hundreds at once. */
const MOVE_WORK_MS = 50
/** A plan's pace is measured over at least this long, because a plan starts with few moves. */
const MEASURED_MS_MIN = 8000
/** The pace is known once the finished work is this share of the running work, whose progress the metadata lacks. */
const DONE_SHARE_MIN = 0.5
/** The pace applies only if copying has about the same share in the remaining work as in the finished work. */
const COPY_SHARE_DIFFERENCE_MAX = 0.25
/** A plan has stalled if no move finishes in this multiple of the time that its running moves should take. */
const STALL_FACTOR = 2
/** A running move counts as at most this complete. */
const RUNNING_SHARE_MAX = 0.9

type Pace = Pick<BalancePlan, 'reason' | 'movesAtOnce' | 'bytesAtOnce'>

/** The time that moves take at the assumed rates, and the part of it that is copying. */
interface Work {
  readonly ms: number
  readonly copyMs: number
}

/** Estimates from the assumed rates how long a plan takes that has not started. */
export function expectedMs(pace: Pace, moves: readonly MoveOrder[]): number {
  const { ms } = workOf(pace, moves)
  return ms === 0 ? 0 : Math.round(Math.max(ms, MOVE_MS))
}

/**
 * Estimates the time until a plan ends. The real rates depend on the machines and the throttle, so the pace of the
 * finished moves applies once it is known. Until then, and during a stall, the assumed rates apply, or the slower ones
 * that the elapsed time already proves.
 */
export function remainingMs(plan: BalancePlan, now: number): number {
  if (plan.endedAt !== undefined) return 0
  const movesIn = (...states: readonly PlannedMove['state'][]): readonly PlannedMove[] =>
    plan.moves.filter(({ state }) => states.includes(state))
  const finished = movesIn('done')
  const done = workOf(plan, finished)
  const running = workOf(plan, movesIn('moving'))
  const left = plan.state === 'running' ? workOf(plan, movesIn('moving', 'waiting')) : running
  const lastDoneAt = finished.reduce((latest, { since }) => Math.max(latest, since), plan.startedAt)
  const measuredMs = lastDoneAt - plan.startedAt
  const quietMs = Math.max(now - lastDoneAt, 0)
  if (measuredMs >= MEASURED_MS_MIN && isRepresentative(done, running, left)) {
    const slowness = measuredMs / done.ms
    const runningMs = running.ms * slowness
    if (quietMs <= STALL_FACTOR * runningMs + MOVE_MS)
      return Math.ceil(left.ms * slowness - Math.min(quietMs, RUNNING_SHARE_MAX * runningMs))
  }
  const provenSlowness = (measuredMs + quietMs) / Math.max(done.ms + running.ms, MEASURED_MS_MIN)
  return Math.ceil(left.ms * Math.max(provenSlowness, 1))
}

/** Returns true if the finished work is large enough, and similar enough to the remaining work, to predict its pace. */
function isRepresentative(done: Work, running: Work, left: Work): boolean {
  if (done.ms === 0 || left.ms === 0 || done.ms < DONE_SHARE_MIN * running.ms) return false
  return Math.abs(done.copyMs / done.ms - left.copyMs / left.ms) <= COPY_SHARE_DIFFERENCE_MAX
}

/** A move that only changes the preferred leader counts as instant. */
function workOf(pace: Pace, moves: readonly MoveOrder[]): Work {
  const moveMs = byteLimitOf(pace) === undefined ? MOVE_MS / pace.movesAtOnce : MOVE_WORK_MS
  const changes = moves.filter(
    ({ from, to }) => from.length !== to.length || to.some((id) => !from.includes(id)),
  )
  const copyMs = changes.reduce((sum, { bytes }) => sum + bytes, 0) / BYTES_PER_MS
  return { ms: changes.length * moveMs + copyMs, copyMs }
}
