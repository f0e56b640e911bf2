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
    this.#until.set(groupId, this.#clock.monotonic() + SUSPECT_MS)
  }

  cleared(groupId: number): void {
    this.#until.delete(groupId)
  }

  has(groupId: number): boolean {
    const until = this.#until.get(groupId)
    return until !== undefined && this.#clock.monotonic() < until
  }
}
