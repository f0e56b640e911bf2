import { Task } from '@sluice/foundation'
import { BatchCompactor } from '@sluice/partition'
import type { PartitionLeader } from '../replica/partition-replica.js'
import { canRewrite, type ReadBatches, rewrite, stablePages } from './batch-rewrites.js'
import { stableEndOf } from './stable-batches.js'

/** Pages of about 1 MiB per partition and round. */
const PAGES_MAX = 256
const NO_KEYS = { offsetOf: () => undefined }

/** Deletes the finished messages between those that must be kept, as compaction does, during one leader's term. */
export class SparseDeletion {
  /** The limit of the latest run, unless that has left work. */
  doneBefore = 0
  readonly #leader: PartitionLeader
  readonly #readBatches: ReadBatches
  /** Before this offset, only the `#kept` messages are left. */
  #to = 0
  #kept: ReadonlySet<number> = new Set()

  constructor(leader: PartitionLeader, readBatches: ReadBatches) {
    this.#leader = leader
    this.#readBatches = readBatches
  }

  /**
   * @param dueBefore returns the offset before which messages may be deleted. It is asked again before each proposal.
   * @throws BrokerError NOT_LEADER, OVERLOADED; any error of the database
   */
  async run(kept: ReadonlySet<number>, dueBefore: () => number, signal: AbortSignal): Promise<void> {
    const { replica } = this.#leader
    for (const offset of this.#kept) if (!kept.has(offset)) this.#to = Math.min(this.#to, offset)
    this.#kept = kept
    this.doneBefore = 0
    if (canRewrite(replica)) await rewrite(replica, () => this.#replace(dueBefore, signal))
  }

  async #replace(dueBefore: () => number, signal: AbortSignal): Promise<void> {
    const { replica } = this.#leader
    const limit = Math.min(dueBefore(), stableEndOf(replica))
    const compactor = new BatchCompactor(NO_KEYS)
    // The previous batch is read again, so that successive rounds do not leave a small batch each.
    let to = Math.max(this.#to - 1, replica.logStart)
    const put = async (made: Uint8Array | undefined): Promise<boolean> => {
      if (made === undefined) return true
      if (to > dueBefore() || replica.shortageFor('compaction') !== undefined) return false
      await this.#leader.compact(made)
      return true
    }
    const task = new Task('deletion of finished messages', { signal })
    let isDone = false
    let pageCount = 0
    for await (const page of stablePages(replica, this.#readBatches, to)) {
      for (const { bytes, end, isAborted } of page) {
        isDone = end >= limit
        if (end > limit) break
        if (!(await put(await task.run(compactor.add(bytes, { isAborted, only: this.#kept }))))) return
        to = end
      }
      if (isDone || ++pageCount === PAGES_MAX) break
    }
    if (!(await put(compactor.finish()))) return
    this.#to = Math.max(this.#to, to)
    if (isDone) this.doneBefore = limit
  }
}
