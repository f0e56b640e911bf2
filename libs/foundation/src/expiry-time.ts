import type { Clock } from './clock.js'

/**
 * Returns the time by which to delete or release something, or `undefined` while the time is unknown. While a jump is
 * in doubt, it is the earlier time.
 * @param lifetimeMs how long it is kept after its timestamp, unless it has a deadline instead
 */
export function expiryTime(clock: Clock, lifetimeMs = 0): number | undefined {
  const lagMs = lagMsOf(clock, lifetimeMs)
  return lagMs === undefined ? undefined : clock.now() - lagMs
}

/**
 * Like `expiryTime`, for ages in a partition's append time. Returns the age at which something expires.
 * @param ignoresJumpBack true if the age is the same whether or not a jump back is accepted
 */
export function expiryAgeMs(clock: Clock, lifetimeMs: number, ignoresJumpBack = false): number | undefined {
  const lagMs = lagMsOf(clock, lifetimeMs, ignoresJumpBack)
  return lagMs === undefined ? undefined : lifetimeMs + lagMs
}

/** Returns the time from which to compute a deadline: the later one, while a jump is in doubt. */
export function laterTime(clock: Clock): number {
  return clock.now() + Math.max(clock.jump?.sizeMs ?? 0, 0)
}

function lagMsOf(clock: Clock, lifetimeMs: number, ignoresJumpBack = false): number | undefined {
  return clock.expiryLagMs === undefined ? 0 : clock.expiryLagMs(lifetimeMs, ignoresJumpBack)
}
