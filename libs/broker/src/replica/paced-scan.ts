import { type Clock, Task, type WorkKind } from '@sluice/foundation'

const PARTITION_SCAN: WorkKind = { name: 'partition scan', percent: 2 }

/**
 * Runs a scan of all partitions on demand. This is slow with thousands of partitions and consumers, so the scan runs
 * in slices and its result is cached.
 */
export class PacedScan<Result> {
  readonly #clock: Clock
  readonly #scan: () => Generator<undefined, Result>
  #newest: Promise<Result> | undefined
  /** Monotonic time at which the cached result expires. */
  #expiresAt = 0

  /** @param scan yields wherever it may be interrupted */
  constructor(clock: Clock, scan: () => Generator<undefined, Result>) {
    this.#clock = clock
    this.#scan = scan
  }

  read(): Promise<Result> {
    if (this.#newest === undefined || this.#clock.monotonic() > this.#expiresAt) {
      this.#expiresAt = Number.POSITIVE_INFINITY
      this.#newest = this.#run()
    }
    return this.#newest
  }

  async #run(): Promise<Result> {
    const task = new Task(PARTITION_SCAN, { clock: this.#clock })
    try {
      return await task.run(this.#scan())
    } finally {
      this.#expiresAt = this.#clock.monotonic() + task.pauseMs
    }
  }
}
