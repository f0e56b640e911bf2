import { endedWithin, Task } from '@sluice/foundation'
import { abortedTailOf } from '../../replica/aborted-batches.js'
import type { PartitionReplica } from '../../replica/partition-replica.js'
import type { FilteredReader } from '../reading/filtered-reader.js'
import { offsetsOf } from '../reading/gaps.js'

/** The number of matches per partition up to which the lag and the job counts of a group with a filter are exact. */
export const COUNTED_MATCHES_MAX = 2000
/** The limits of one request's scan, which ends at either. */
const SCAN = { stepsMax: 32, waitMs: 500 } as const

/** The offsets after a consumer's cursor that count as unread, although it will receive nothing for them. */
export interface SkippedAhead {
  readonly count: number
  /** False if there may be more. */
  readonly isComplete: boolean
}

/** Finds a filter's matches after the committed cursor. Each scan continues the previous one. */
export class FilteredBacklog {
  readonly #replica: PartitionReplica
  readonly #reader: FilteredReader
  readonly #consumerId: number
  #from = 0
  #to = 0
  /** The matching offsets in [from, to). */
  #matches: readonly number[] = []
  #scanning: Promise<void> | undefined

  constructor(replica: PartitionReplica, reader: FilteredReader, consumerId: number) {
    this.#replica = replica
    this.#reader = reader
    this.#consumerId = consumerId
  }

  /** Continues the scan for a limited time. It never rejects, because the lag must stay available without the database. */
  scan(): Promise<void> {
    this.#scanning ??= this.#scan().finally(() => (this.#scanning = undefined))
    return endedWithin([this.#scanning], SCAN.waitMs)
  }

  /** Scans as far as one read from memory allows. Returns the offset that must be loaded first, if any. */
  step(): number | undefined {
    this.#followCursor()
    if (!this.#mayContinue) return undefined
    const messagesMax = COUNTED_MATCHES_MAX + 1 - this.#matches.length
    const bounds = { messagesMax, bytesMax: Infinity, isWhole: true }
    const { range, missing } = this.#reader.peek(this.#replica, this.#to, bounds)
    if (range === undefined) return missing
    this.#matches = [...this.#matches, ...offsetsOf(range)]
    this.#to = range.to
    return undefined
  }

  skipped(): SkippedAhead {
    this.#followCursor()
    const end = abortedTailOf(this.#replica).from
    const to = Math.max(Math.min(this.#to, end), this.#from)
    const leases = this.#replica.consumers.leases(this.#consumerId)
    // Cancelled offsets are subtracted, because they do not count as unread. They can include offsets that the filter
    // rejects, if the group has taken them over from another.
    const cancelled = leases.cancelledAheadCount > 0 ? leases.outcomeLog?.cancelled : undefined
    const cancelledCount =
      cancelled === undefined ? 0 : cancelled.countFrom(this.#from) - cancelled.countFrom(to)
    const jobCount = this.#matches.filter((offset) => cancelled?.next(offset) !== offset).length
    return { count: to - this.#from - cancelledCount - jobCount, isComplete: to >= end }
  }

  get #mayContinue(): boolean {
    return this.#to < this.#replica.stableOffset && this.#matches.length <= COUNTED_MATCHES_MAX
  }

  async #scan(): Promise<void> {
    const task = new Task('scan of a filtered backlog', { owner: this.#replica.info.topic })
    for (let steps = 0; steps < SCAN.stepsMax; steps++) {
      if (task.isDue(COUNTED_MATCHES_MAX)) await task.yield()
      const missing = this.step()
      if (!this.#mayContinue) return
      if (missing !== undefined) await this.#reader.load(this.#replica, missing)
    }
  }

  #followCursor(): void {
    const { cursor } = this.#replica.consumers.leases(this.#consumerId)
    if (cursor === this.#from) return
    if (cursor < this.#from || cursor > this.#to) this.#to = cursor
    this.#from = cursor
    this.#matches = this.#matches.filter((offset) => cursor <= offset && offset < this.#to)
  }
}
