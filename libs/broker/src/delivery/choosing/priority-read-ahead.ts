import { baseOffsetOfBatch, endOffsetOfBatch, recordBytesIn, sliceBatch } from '@sluice/domain'
import type { Available } from '@sluice/partition'
import type { PartitionReplica } from '../../replica/partition-replica.js'
import type { MessageRange } from '../reading/gaps.js'
import { JobWindow, SCATTERED_RUN_MAX } from './job-window.js'
import type { PassParts } from './lease-step.js'
import type { BoundsTo, Found } from '../reading/partition-reader.js'
import { rankedRanges } from './ranked-jobs.js'

/** The size from which a batch is cut down to its leased jobs. A smaller batch is sent whole. */
const UNCUT_BYTES_MIN = 8 * 1024
/** The bytes that are counted for the header of a batch that is cut down to its leased jobs. */
const CUT_BYTES = 128
const WHOLE_PAGE = { messagesMax: Infinity, bytesMax: Infinity }

/**
 * Reads prioritised jobs for one lease request. If their order jumps through a backlog that exceeds the page
 * cache, each job would load a page, so the first miss opens a `JobWindow`.
 */
export class PriorityReadAhead {
  readonly #parts: PassParts
  #found: JobWindow | undefined

  constructor(parts: PassParts) {
    this.#parts = parts
    this.#found = JobWindow.find(parts.leader, parts.request.consumerId)
  }

  /**
   * Reads consecutive jobs from the window or the page cache. The bounds must have an `end`, and `messagesMax` must reach
   * it.
   */
  peek(replica: PartitionReplica, from: number, bounds: BoundsTo): Found {
    const window = this.#window
    if (window === undefined) return this.#peekUncut(replica, from, bounds)
    const to = bounds.end!
    let at = from
    while (at < to && window.excerptWith(at) !== undefined) at++
    if (at === to) return { range: rangeIn(window, from, to), missing: undefined }
    const found = this.#peekUncut(replica, from, bounds)
    // If the window lacks the job at `at`, that offset is reported as missing, because reading it into the window is
    // cheaper than loading the page of an earlier job that the window already has.
    return found.missing === undefined || window.has(at) ? found : { range: found.range, missing: at }
  }

  async load(replica: PartitionReplica, offset: number): Promise<void> {
    const window = this.#open()
    // The window has only a part of the job's run, so the whole run comes from a page.
    const isPartial = window.excerptWith(offset) !== undefined
    await window.read(offset, this.#parts.request.messagesMax)
    if (isPartial || window.excerptWith(offset) === undefined) await this.#loadPage(replica, window, offset)
  }

  /**
   * Returns those jobs at the start of a short range, such as redeliveries, that are in memory. The returned batches
   * can be sent as they are.
   */
  peekPrefix(from: number, bounds: BoundsTo): Found {
    const { leader, reader } = this.#parts
    const window = this.#window
    const excerpt = window?.excerptWith(from)
    if (excerpt === undefined) {
      const found = reader.peek(leader.replica, from, bounds)
      return found.range === undefined ? found : { range: found.range, missing: undefined }
    }
    const end = Math.min(bounds.end!, from + bounds.messagesMax)
    let to = from + 1
    while (
      to < end &&
      window!.excerptWith(to) === excerpt &&
      recordBytesIn(excerpt, from, to + 1) <= bounds.bytesMax
    )
      to++
    const range = { from, to, batches: [sliceBatch(excerpt, from, to - from)], count: to - from }
    return { range, missing: undefined }
  }

  /** Loads what `peekPrefix` lacks at the offset `from`, together with the request's further redeliveries. */
  async loadPrefix(from: number, missing: number): Promise<void> {
    const window = this.#open()
    if (missing === from) await window.readUnlisted([from, ...this.#nextRedeliveries()])
    if (window.excerptWith(from) === undefined)
      await this.#loadPage(this.#parts.leader.replica, window, missing)
  }

  /** Frees the jobs that `peekPrefix` has returned. */
  leased({ from, to }: MessageRange): void {
    for (let offset = from; offset < to; offset++) this.#found?.remove(offset)
  }

  delivered(offset: number): void {
    this.#found?.delivered(offset)
  }

  #open(): JobWindow {
    const { leader, reader, request } = this.#parts
    return (this.#found =
      JobWindow.find(leader, request.consumerId) ?? new JobWindow(leader, reader, request.consumerId))
  }

  async #loadPage(replica: PartitionReplica, window: JobWindow, offset: number): Promise<void> {
    await this.#parts.reader.load(replica, offset)
    for (const batch of replica.pages.read(offset, WHOLE_PAGE) ?? []) window.copyFrom(batch)
  }

  /**
   * Returns the offsets of the most urgent available jobs in short ranges, such as redeliveries, up to the number of
   * messages that the request can still receive.
   */
  #nextRedeliveries(): readonly number[] {
    const { leader, request, leased } = this.#parts
    const countMax = request.messagesMax - leased.liveCount
    const offsets: number[] = []
    for (const range of rankedRanges(leader, leader.proposedLeases(request.consumerId), countMax))
      if (isScattered(range))
        for (let offset = range.from; offset < range.to && offsets.length < countMax; offset++)
          offsets.push(offset)
    return offsets
  }

  get #window(): JobWindow | undefined {
    return this.#found?.isOpen === true ? this.#found : undefined
  }

  #peekUncut(replica: PartitionReplica, from: number, bounds: BoundsTo): Found {
    const { reader } = this.#parts
    const { messagesMax: count, bytesMax } = bounds
    const to = from + count
    const whole = { messagesMax: count, bytesMax, end: to, isWhole: true }
    const range = count > SCATTERED_RUN_MAX ? undefined : reader.peek(replica, from, whole).range
    const batch = range?.count === count && range.batches.length === 1 ? range.batches[0]! : undefined
    if (batch === undefined || batch.length < UNCUT_BYTES_MIN) return reader.peek(replica, from, bounds)
    return { range: uncutRange(batch, from, to), missing: undefined }
  }
}

/** True if the cursor has passed the jobs, and they are too few to be read in pages. */
export function isScattered({ from, to, earlier }: Available): boolean {
  return earlier !== undefined && to - from <= SCATTERED_RUN_MAX
}

/** Returns the jobs in [from, to), all of which the window must have. */
function rangeIn(window: JobWindow, from: number, to: number): MessageRange {
  const batches: Uint8Array[] = []
  for (let start = from, end = from + 1; start < to; start = end++) {
    const excerpt = window.excerptWith(start)!
    while (end < to && window.excerptWith(end) === excerpt) end++
    // An excerpt has gaps where the response may have other jobs, so it is cut unless the run is all of it.
    const isWhole = baseOffsetOfBatch(excerpt) === start && endOffsetOfBatch(excerpt) === end
    if (!isWhole && end - start === to - from) return uncutRange(excerpt, from, to)
    batches.push(isWhole ? excerpt : sliceBatch(excerpt, start, end - start))
  }
  return { from, to, batches, count: to - from }
}

function uncutRange(batch: Uint8Array, from: number, to: number): MessageRange {
  const uncutBytes = CUT_BYTES + recordBytesIn(batch, from, to)
  return { from, to, batches: [batch], count: to - from, uncutBytes }
}
