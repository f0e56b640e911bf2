import type { Clock } from '@sluice/foundation'

interface Pauses {
  pause(ms: number): Promise<unknown>
}

/**
 * The rate to which the lookups of one topic's awaited delayed jobs are slowed while those jobs are not due. More
 * lookups would keep the topic's schedule log, which holds its delayed messages, from serving reschedules and
 * cancellations.
 */
const CHECKS_PER_SECOND = 500
/** A long pause is recomputed at this interval, because other requests come and go. */
const STEP_MS = 1000

/**
 * Paces the status checks of the delayed jobs that requests wait for. No leader can watch a delayed job, so each check
 * is a lookup in the schedule log.
 */
export class DelayedChecks {
  readonly #clock: Pick<Clock, 'now' | 'monotonic'>
  readonly #pauses: Pauses
  /** The number of awaited jobs in each topic. */
  readonly #counts = new Map<string, number>()

  constructor(clock: Pick<Clock, 'now' | 'monotonic'>, pauses: Pauses) {
    this.#clock = clock
    this.#pauses = pauses
  }

  /**
   * Waits for a request's next check: for `minMs`, or longer while many jobs of its topic are awaited and none of the
   * request's own jobs is due.
   * @param leftMs returns how long the request may still wait
   */
  async pause(
    topic: string,
    dueTimes: readonly number[],
    minMs: number,
    leftMs: () => number,
  ): Promise<void> {
    const startedMs = this.#clock.monotonic()
    const dueInMs = dueTimes.length === 0 ? 0 : Math.min(...dueTimes) - this.#clock.now()
    this.#add(topic, dueTimes.length)
    try {
      for (let restMs = minMs; restMs >= 1 && leftMs() > 0;) {
        await this.#pauses.pause(Math.min(restMs, STEP_MS, leftMs()))
        const sharedMs = (1000 * (this.#counts.get(topic) ?? 0)) / CHECKS_PER_SECOND
        restMs = Math.min(sharedMs, dueInMs) - (this.#clock.monotonic() - startedMs)
      }
    } finally {
      this.#add(topic, -dueTimes.length)
    }
  }

  #add(topic: string, count: number): void {
    const total = (this.#counts.get(topic) ?? 0) + count
    if (total === 0) this.#counts.delete(topic)
    else this.#counts.set(topic, total)
  }
}
