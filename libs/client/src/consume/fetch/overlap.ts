import type { Fetched } from './fetcher.js'

/** This many responses in a row decide, so that a single burst causes no second request. */
const RESPONSE_COUNT = 10
/** With longer waits, few messages arrive during the commit that ends a long poll. It includes that commit. */
const MEAN_WAIT_MS_MAX = 12

/** Detects that messages arrive so often that many would find no long poll waiting at the leader (ADR 86). */
export class Overlap {
  #isWanted = false
  #count = 0
  #waitedMs = 0

  get isWanted(): boolean {
    return this.#isWanted
  }

  /** @param hasBacklog the response was full, so its messages would have waited anyway */
  fetched({ waited_ms = Infinity, last_attempt_waits }: Fetched, hasBacklog: boolean): void {
    this.#waitedMs += last_attempt_waits === true ? Infinity : waited_ms
    // Two long polls take turns, so each waits twice as long.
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
