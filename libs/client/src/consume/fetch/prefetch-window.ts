/** The longest handler call that counts as fast. A slower handler gains little from a prefetch. */
const FAST_MS = 100
/** The length of the periods in which finished messages are counted. */
const PERIOD_MS = 50

export interface PrefetchLimits {
  readonly min: number
  readonly max: number
  /**
   * Whether the handlers' throughput limits the prefetch from the start. If false, it does so after the first
   * `surplusReleased`.
   */
  readonly isPaced: boolean
}

/**
 * The number of messages that a consumer prefetches, which is the lower of two bounds:
 *
 * - The limit doubles while handlers wait for the network although the group has a backlog, so it settles at about what
 *   they process during one fetch.
 * - The pace is twice what fast handlers finished in the current and the previous period. A prefetched message therefore
 *   waits at most about four periods, and a worker with slow handlers prefetches nothing.
 */
export class PrefetchWindow {
  readonly #max: number
  #min: number
  #limit: number
  #isPaced: boolean
  #period = 0
  #currentCount = 0
  #previousCount = 0

  constructor({ min, max, isPaced }: PrefetchLimits) {
    this.#min = min
    this.#max = max
    this.#limit = min
    this.#isPaced = isPaced
  }

  get limit(): number {
    return this.#limit
  }

  get size(): number {
    if (!this.#isPaced) return this.#limit
    this.#advanceTo(performance.now())
    return Math.min(this.#limit, 2 * (this.#currentCount + this.#previousCount))
  }

  finished(count: number, startedAt: number): void {
    // Once this period's count has reached the limit, counting more changes nothing, so fast handlers need not read the
    // clock.
    const isEarned = this.#currentCount >= this.#limit && periodOf(startedAt) === this.#period
    if (!this.#isPaced || isEarned) return
    const now = performance.now()
    this.#advanceTo(now)
    if (now - startedAt <= FAST_MS) this.#currentCount += count
  }

  /**
   * Keeps the latest count of finished messages from expiring. Call it after all handlers have waited for the network,
   * because that wait says nothing about their speed, and would otherwise shrink the prefetch.
   */
  resume(): void {
    this.#period = Math.max(this.#period, periodOf(performance.now()) - 1)
  }

  /** Resets the limit and turns pacing on, because prefetched messages have waited too long for a handler. */
  surplusReleased(): void {
    this.#isPaced = true
    this.#limit = this.#min
  }

  /** Replaces the minimum, and discards the limit's growth. */
  restartAt(min: number): void {
    this.#min = min
    this.#limit = min
  }

  grow(): void {
    this.#limit = Math.max(Math.min(this.#limit * 2, this.#max), this.#min)
  }

  /** Reduces the limit to at most this many messages, but not below its minimum. */
  shrinkTo(size: number): void {
    this.#limit = Math.max(Math.min(this.#limit, Math.floor(size)), this.#min)
  }

  #advanceTo(now: number): void {
    const period = periodOf(now)
    if (period === this.#period) return
    this.#previousCount = period === this.#period + 1 ? this.#currentCount : 0
    this.#currentCount = 0
    this.#period = period
  }
}

function periodOf(time: number): number {
  return Math.floor(time / PERIOD_MS)
}
