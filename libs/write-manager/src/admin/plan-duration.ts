import { type BalancePlan, byteLimitOf, type MoveOrder, type PlannedMove } from '@sluice/metadata'

/** One broker's approximate copy rate, measured with the whole cluster on two cores. */
const BYTES_PER_MS = 20_000
/** The duration of a move, apart from copying. */
const MOVE_MS = 1000
/** The time that the brokers work on a move, apart from copying, which limits a plan that runs hundreds at once. */
const MOVE_WORK_MS = 15
/** The expected pace counts as much as this much time at the observed pace. */
const PRIOR_MS = 5000
/** A running move counts as at most this complete. */
const RUNNING_SHARE_MAX = 0.9

type Pace = Pick<BalancePlan, 'reason' | 'movesAtOnce' | 'bytesAtOnce'>

/** Estimates how long a plan takes that has not started. */
export function expectedMs(pace: Pace, moves: readonly MoveOrder[]): number {
  const ms = workMs(pace, moves)
  return ms === 0 ? 0 : Math.round(Math.max(ms, MOVE_MS))
}

/** Estimates the time until a plan ends, from its remaining work and its pace so far. */
export function remainingMs(plan: BalancePlan, now: number): number {
  if (plan.endedAt !== undefined) return 0
  const msOf = (wanted: PlannedMove['state']): number =>
    workMs(
      plan,
      plan.moves.filter(({ state }) => state === wanted),
    )
  const [doneMs, movingMs] = [msOf('done'), msOf('moving')]
  const elapsedMs = Math.max(now - plan.startedAt, 0)
  // The metadata does not say how far the running moves are, so they count as on schedule for as long as they can.
  const progressMs = Math.min(Math.max(elapsedMs - doneMs, 0), RUNNING_SHARE_MAX * movingMs)
  const slowness = (elapsedMs + PRIOR_MS) / (doneMs + progressMs + PRIOR_MS)
  const waitingMs = plan.state === 'running' ? msOf('waiting') : 0
  return Math.ceil((movingMs - progressMs + waitingMs) * slowness)
}

/** A move that only changes the preferred leader counts as instant. */
function workMs(pace: Pace, moves: readonly MoveOrder[]): number {
  const moveMs = byteLimitOf(pace) === undefined ? MOVE_MS / pace.movesAtOnce : MOVE_WORK_MS
  let ms = 0
  for (const { from, to, bytes } of moves)
    if (from.length !== to.length || to.some((id) => !from.includes(id))) ms += moveMs + bytes / BYTES_PER_MS
  return ms
}
