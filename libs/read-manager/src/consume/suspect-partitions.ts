import type { Clock } from '@sluice/foundation'

/**
 * For this many milliseconds after a partition has failed to respond, consume requests query it after all other
 * partitions.
 */
const SUSPECT_MS = 2000

/** The partitions whose leaders have recently failed to respond. */
export class SuspectPartitions {
  readonly #clock: Clock
  readonly #until = new Map<number, number>()

  constructor(clock: Clock) {
    this.#clock = clock
  }

  failed(groupId: number): void {
    const now = this.#clock.monotonic()
    // A deleted partition is never cleared. The entries are in order of expiry.
    for (const [id, until] of this.#until) {
      if (until > now) break
      this.#until.delete(id)
    }
    this.#until.delete(groupId)
    this.#until.set(groupId, now + SUSPECT_MS)
  }

  cleared(groupId: number): void {
    this.#until.delete(groupId)
  }

  has(groupId: number): boolean {
    const until = this.#until.get(groupId)
    return until !== undefined && this.#clock.monotonic() < until
  }
}
