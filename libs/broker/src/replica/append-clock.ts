import type { Clock } from '@sluice/foundation'
import { CLOCK_TOLERANCE_MS } from '@sluice/service'

/** The speed of the append clock while it is ahead by no more than the clocks of two leaders may differ. */
const SKEW_PACE = 0.5
/** Its speed while it is further ahead, which can last for months. Durations are then 1% longer. */
const LEAD_PACE = 0.99

/** Relates a partition's append time to the cluster time, after that was set back. */
export interface AppendLead {
  /** The cluster time at which this replica noticed the lead. Append times up to it count as cluster times. */
  readonly since: number
  /** How far the cluster time has been set back after `since`. Add it to compare the current time with one up to `since`. */
  readonly setBackMs: number
  /** Both times at one instant. */
  readonly appendTime: number
  readonly clusterTime: number
}

/** Converts an append time, to show it or to compare it with a timestamp. */
export function toClusterTime(ms: number, lead: AppendLead | undefined): number {
  if (lead === undefined) return ms
  if (ms <= lead.since) return ms - lead.setBackMs
  const afterMs = ms - lead.appendTime
  return Math.min(ms, lead.clusterTime + Math.max(afterMs, Math.floor(afterMs / LEAD_PACE)))
}

/**
 * Provides a partition's append time, which never decreases. If the cluster time is set back, or is behind a previous
 * leader's, this clock follows the monotonic clock, but more slowly, until the cluster time has caught up (ADR 44).
 */
export class AppendClock {
  readonly #clock: Clock
  /** Includes fractions of a millisecond, so that frequent reads lose no time. */
  #newestMs = 0
  /** This time and the next are from the monotonic clock. */
  #readAt: number
  #loggedAt: number
  #lead: AppendLead | undefined
  /** The cluster time minus the monotonic time, when the lead was noticed. */
  #leadOriginMs = 0

  constructor(clock: Clock) {
    this.#clock = clock
    this.#readAt = this.#loggedAt = clock.monotonic()
  }

  /**
   * Returns the next append time, in milliseconds since the epoch.
   * @param appendedAt the newest append time in the partition's log
   */
  read(appendedAt: number): number {
    const readAt = this.#clock.monotonic()
    const now = this.#clock.now()
    const elapsedMs = readAt - this.#readAt
    const aheadMs = Math.max(this.#newestMs + elapsedMs * LEAD_PACE, appendedAt)
    this.#readAt = readAt
    if (aheadMs - now > CLOCK_TOLERANCE_MS) {
      this.#newestMs = aheadMs
      this.#noteLead(Math.floor(aheadMs), now)
    } else {
      this.#newestMs = Math.max(this.#newestMs + elapsedMs * SKEW_PACE, appendedAt, now)
      this.#lead = undefined
    }
    return Math.floor(this.#newestMs)
  }

  /** Unlike `read`, it does not make an idle partition follow a cluster time that may be wrong. */
  lead(appendedAt: number): AppendLead | undefined {
    if (this.#lead !== undefined || Math.max(this.#newestMs, appendedAt) > this.#clock.now())
      this.read(appendedAt)
    return this.#lead
  }

  /**
   * Call it when the replica applies a command or a snapshot, either of which may start a lease or a window.
   * @returns the current monotonic time
   */
  noteLogged(): number {
    return (this.#loggedAt = this.#clock.monotonic())
  }

  /**
   * Continues from the log, because earlier reads may be ahead of the clock that another leader has used since. The time
   * after the last command has certainly passed for everything in the log, so it counts.
   */
  resume(appendedAt: number): void {
    this.#newestMs = appendedAt - this.#clock.now() > CLOCK_TOLERANCE_MS ? appendedAt : 0
    this.#readAt = this.#loggedAt
  }

  #noteLead(appendTime: number, clusterTime: number): void {
    const known = this.#lead
    if (Math.abs(toClusterTime(appendTime, known) - clusterTime) <= CLOCK_TOLERANCE_MS / 2) return
    const originMs = clusterTime - this.#readAt
    if (known === undefined) this.#leadOriginMs = originMs
    const setBackMs = Math.max(0, Math.floor(this.#leadOriginMs - originMs))
    this.#lead = { since: known?.since ?? clusterTime, setBackMs, appendTime, clusterTime }
  }
}
