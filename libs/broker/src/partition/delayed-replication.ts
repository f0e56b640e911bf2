import type { RaftGroup } from '@sluice/raft'

/**
 * How long batches may wait that were answered before other replicas have them, milliseconds. More saves the others work,
 * as they get several batches with one append and one sync. Less loses fewer messages when the leader dies.
 */
const DELAY_MS = 20

/** Sends the other replicas of a partition, after a moment and together, what its leader holds back. */
export class DelayedReplication {
  #timer: NodeJS.Timeout | undefined

  soon(group: Pick<RaftGroup, 'replicate'>): void {
    this.#timer ??= setTimeout(() => {
      this.#timer = undefined
      group.replicate()
    }, DELAY_MS)
  }

  cancel(): void {
    clearTimeout(this.#timer)
    this.#timer = undefined
  }
}
