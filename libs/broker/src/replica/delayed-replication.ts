import { systemClock } from '@sluice/foundation'
import type { RaftGroup } from '@sluice/raft'

/**
 * How long a batch with `acks: leader` or a deferred ack may wait. A longer delay lets followers write several
 * entries with one append and one fsync. A shorter delay loses fewer messages if the leader fails.
 */
const DELAY_MS = 20

/** Replicates the entries that were proposed with `mayWait` after a short delay. */
export class DelayedReplication {
  #timer: NodeJS.Timeout | undefined

  soon(group: Pick<RaftGroup, 'replicate'>): void {
    this.#timer ??= systemClock.setTimeout(() => {
      this.#timer = undefined
      group.replicate()
    }, DELAY_MS)
  }

  cancel(): void {
    if (this.#timer === undefined) return
    systemClock.clearTimeout(this.#timer)
    this.#timer = undefined
  }
}
