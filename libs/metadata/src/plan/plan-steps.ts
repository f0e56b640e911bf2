import type { BalancePlan, PlannedMove } from './plan.js'

/** The number of large moves that run at a time, which keeps copying from crowding out client traffic. */
const LARGE_MOVES_AT_ONCE = 4
/** The number of empty moves that run at a time. It also limits the rollbacks and abandoned moves of one command. */
export const MOVES_AT_ONCE_MAX = 256
/** One second of copying at the default throttle. */
const BYTES_AT_ONCE = 32 * 1024 * 1024
/** Each move that has completed within `RECENT_MS` allows this many more to run. */
const GROWTH = 2
const RECENT_MS = 3000
/** Time for copying the partition's data is added. */
const MOVE_TIMEOUT_MS = 120_000
/**
 * The copy rate assumed for a replica move's timeout, so that the move of a large partition is not rolled back while it
 * makes progress.
 */
const BYTES_PER_MS = 1000
/**
 * A replica move whose start time is more than this far in the future was stamped by a wrong clock, and counts as timed
 * out.
 */
const CLOCK_SKEW_MS = 60_000

export type PlanLimits = Pick<BalancePlan, 'movesAtOnce' | 'bytesAtOnce' | 'moveTimeoutMs'>

/** The Raft groups whose moves start, are rolled back or are abandoned next. */
export interface PlanStep {
  readonly start: readonly number[]
  readonly undo: readonly number[]
  readonly giveUp: readonly number[]
}

/** The part of a plan that decides its next step. Its size does not grow with the plan. */
export interface PlanFront {
  readonly moving: readonly PlannedMove[]
  readonly undoing: readonly PlannedMove[]
  /** The waiting moves that could start next, in order. */
  readonly next: readonly PlannedMove[]
  /** The number of moves that have completed within `RECENT_MS`. */
  readonly recentCount: number
}

/** Returns the limits of a new plan. It limits the bytes in flight, unless an operator has chosen the number of moves. */
export function planLimits(chosen: {
  readonly movesAtOnce?: number | undefined
  readonly moveTimeoutMs?: number | undefined
}): PlanLimits {
  const { movesAtOnce, moveTimeoutMs = MOVE_TIMEOUT_MS } = chosen
  if (movesAtOnce !== undefined) return { movesAtOnce, moveTimeoutMs }
  return { movesAtOnce: LARGE_MOVES_AT_ONCE, bytesAtOnce: BYTES_AT_ONCE, moveTimeoutMs }
}

/**
 * Returns `undefined` if the plan limits the number of its moves instead. No operator has chosen that number for an
 * automatic plan, so it limits bytes even if an earlier version stored it without that limit.
 */
export function byteLimitOf(plan: Pick<BalancePlan, 'reason' | 'bytesAtOnce'>): number | undefined {
  return plan.bytesAtOnce ?? (plan.reason === 'asked-for' ? undefined : BYTES_AT_ONCE)
}

export function frontOf(plan: BalancePlan, now: number): PlanFront {
  const moving: PlannedMove[] = []
  const undoing: PlannedMove[] = []
  const next: PlannedMove[] = []
  const nextMax = plan.state === 'running' ? MOVES_AT_ONCE_MAX : 0
  let recentCount = 0
  for (const move of plan.moves)
    if (move.state === 'moving') moving.push(move)
    else if (move.state === 'undoing') undoing.push(move)
    else if (move.state === 'waiting' && next.length < nextMax) next.push(move)
    else if (move.state === 'done' && Math.abs(now - move.since) < RECENT_MS) recentCount++
  return { moving, undoing, next, recentCount }
}

/** Returns `undefined` if nothing is due. */
export function duePlanStep(plan: BalancePlan, front: PlanFront, now: number): PlanStep | undefined {
  const late = (move: PlannedMove): boolean => {
    const tookMs = now - move.since
    return tookMs > plan.moveTimeoutMs + move.bytes / BYTES_PER_MS || tookMs < -CLOCK_SKEW_MS
  }
  const groups = (moves: readonly PlannedMove[]): readonly number[] =>
    moves.slice(0, MOVES_AT_ONCE_MAX).map(({ groupId }) => groupId)
  const { moving, undoing } = front
  const step = {
    start: groups(startable(plan, front)),
    undo: groups(plan.state === 'cancelling' ? moving : moving.filter(late)),
    giveUp: groups(undoing.filter(late)),
  }
  return step.start.length + step.undo.length + step.giveUp.length > 0 ? step : undefined
}

/**
 * Sizes are only estimates, and a broker may be slow. The number of moves therefore also follows the rate at which they
 * complete, as in TCP's slow start, so that none waits for long behind the others and times out.
 *
 * A plan starts with four moves, and allows two more for each that has completed in the last three seconds.
 */
function startable(
  plan: BalancePlan,
  { moving, undoing, next, recentCount }: PlanFront,
): readonly PlannedMove[] {
  const inFlight = [...moving, ...undoing]
  const bytesMax = byteLimitOf(plan)
  const countMax = plan.movesAtOnce + (bytesMax === undefined ? 0 : GROWTH * recentCount)
  const candidates = next.slice(0, Math.max(countMax - inFlight.length, 0))
  if (bytesMax === undefined) return candidates
  const shareOf = ({ bytes }: PlannedMove): number =>
    Math.min(Math.max(bytes, bytesMax / MOVES_AT_ONCE_MAX), bytesMax / plan.movesAtOnce)
  let freeBytes = inFlight.reduce((free, move) => free - shareOf(move), bytesMax)
  return candidates.filter((move) => (freeBytes -= shareOf(move)) >= 0)
}
