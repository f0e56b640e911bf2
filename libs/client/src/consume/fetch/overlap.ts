import type { Fetched } from './fetcher.js'

/**
 * The number of consecutive responses that must arrive quickly before long polls overlap, so that a single burst causes
 * no second request.
 */
const RESPONSE_COUNT = 10
/**
 * The longest mean wait of a long poll at which overlapping helps. The wait includes the commit that ends the long
 * poll. With longer waits, few messages arrive during that commit.
 */
const MEAN_WAIT_MS_MAX = 12

/**
 * Decides whether a consumer should keep two long polls in flight. It should if messages arrive so often that many
 * would find no long poll waiting at the leader (ADR 86). Overlapping begins after `RESPONSE_COUNT` quick responses
 * that are not full, and ends as soon as the waits of such a series add up to too much.
 *
 * - Both requests have `has_others`, so neither receives an isolated attempt. The worker fetches that after both have
 *   ended.
 * - Their responses can arrive in either order. A worker therefore keeps one request if it has a single handler, or an
 *   order other than `any`.
 * - It also keeps one with a rate limit, fragile jobs or several topics, whose rules count on a single fetch, and during a
 *   backlog, when a fetch finds messages without waiting.
 */
export class Overlap {
  #isWanted = false
  #count = 0
  #waitedMs = 0

  get isWanted(): boolean {
    return this.#isWanted
  }

  /**
   * Counts a response and its wait, and starts or ends the overlapping.
   * @param hasBacklog the response was full, so its messages would have waited even with a second long poll
   */
  fetched({ waited_ms = Infinity, last_attempt_waits }: Fetched, hasBacklog: boolean): void {
    this.#waitedMs += last_attempt_waits === true ? Infinity : waited_ms
    // The limit doubles while two long polls overlap, because they take turns, and so each waits twice as long.
    const isSlow = this.#waitedMs > RESPONSE_COUNT * MEAN_WAIT_MS_MAX * (this.#isWanted ? 2 : 1)
    if (isSlow) this.#isWanted = false
    else if (!hasBacklog) {
      if (++this.#count < RESPONSE_COUNT) return
      this.#isWanted = true
    }
    this.#count = 0
    this.#waitedMs = 0
  }
}
