import {
  encodeSparseBatch,
  type FilterMatcher,
  readBatchHeader,
  sliceBatch,
  stampBatch,
  toOffset,
} from '@sluice/domain'
import type { PartitionReplica } from '../../replica/partition-replica.js'
import { addGap, type Gap, gapsIn, type MessageRange } from './gaps.js'
import {
  type BoundsTo,
  type Found,
  isWorthSlicing,
  type PartitionReader,
  type ScatteredStore,
} from './partition-reader.js'

export type MessageReader = Pick<PartitionReader, 'peek' | 'load' | 'scattered' | 'visiblePartOf'>

/** The total size of the messages that one read may skip. Each message counts as at least `messageBytesMin`. */
const SKIPPED = { bytesMax: 8 * 1024 * 1024, messageBytesMin: 2048 } as const
/** The limits of the stored ranges that a read examines. They start at the requested number of messages, and double. */
const STORED = { messagesMax: 1024, bytesMax: 1024 * 1024 } as const
/** The most offsets that one empty batch covers, because a batch's offset count is a 32-bit integer. */
const EMPTY_BATCH_OFFSETS_MAX = 2 ** 30

/** Reads a partition as a consumer with a filter sees it: the other messages are gaps, and never leave the broker. */
export class FilteredReader implements MessageReader {
  readonly #reader: PartitionReader
  readonly #matcher: FilterMatcher

  constructor(reader: PartitionReader, matcher: FilterMatcher) {
    this.#reader = reader
    this.#matcher = matcher
  }

  /**
   * Reads the filter's matches from memory. The bounds count only matches, and a range that has all requested messages
   * ends with the last one. With `isWhole`, the batches are the stored ones, so the caller must ignore the messages in
   * the range's gaps.
   */
  peek(replica: PartitionReplica, from: number, bounds: BoundsTo): Found {
    const selection = new Selection(this.#matcher, from, bounds)
    let messagesMax = Math.min(bounds.messagesMax, STORED.messagesMax)
    while (!selection.isComplete) {
      const stored = { ...bounds, messagesMax, bytesMax: STORED.bytesMax, isWhole: true }
      const { range, missing } = this.#reader.peek(replica, selection.to, stored)
      if (range === undefined && selection.to === from) return { range, missing }
      if (range === undefined) return { range: selection.toRange(missing !== undefined), missing: undefined }
      selection.add(range)
      messagesMax = Math.min(2 * messagesMax, STORED.messagesMax)
    }
    return { range: selection.toRange(true), missing: undefined }
  }

  load(replica: PartitionReplica, offset: number): Promise<void> {
    return this.#reader.load(replica, offset)
  }

  get scattered(): ScatteredStore | undefined {
    return this.#reader.scattered
  }

  visiblePartOf(replica: PartitionReplica, stored: Uint8Array): Uint8Array {
    const batch = this.#reader.visiblePartOf(replica, stored)
    const { baseOffset, lastOffsetDelta, recordCount } = readBatchHeader(batch)
    const matches: number[] = []
    this.#matcher.scan(batch, 0, Infinity, (offset, mismatch) => {
      if (mismatch === undefined) matches.push(offset)
      return true
    })
    return matches.length === recordCount
      ? batch
      : sliceBatch(batch, baseOffset, lastOffsetDelta + 1, matches)
  }
}

/** Collects the matches of consecutive stored ranges. */
class Selection {
  to: number
  isComplete = false
  readonly #matcher: FilterMatcher
  readonly #from: number
  readonly #bounds: BoundsTo
  readonly #batches: Uint8Array[] = []
  readonly #gaps: Gap[] = []
  /** The offset after the last of `#batches`. */
  #coveredTo: number
  #count = 0
  #bytes = 0
  #skippedBytes = 0

  constructor(matcher: FilterMatcher, from: number, bounds: BoundsTo) {
    this.#matcher = matcher
    this.#from = this.to = this.#coveredTo = from
    this.#bounds = bounds
  }

  add(stored: MessageRange): void {
    const storedGaps = gapsIn(stored)
    let passedCount = 0
    const passStoredGaps = (): void => {
      for (let gap = storedGaps[passedCount]; gap?.from === this.to; gap = storedGaps[++passedCount]) {
        addGap(this.#gaps, gap)
        this.to = gap.to
      }
    }
    for (const batch of stored.batches) {
      const matches: number[] = []
      this.#matcher.scan(batch, this.to, stored.to, (offset, mismatch, sizeBytes) => {
        passStoredGaps()
        if (mismatch !== undefined) this.#skip(offset, sizeBytes)
        else if (this.#take(sizeBytes)) matches.push(offset)
        return !this.isComplete
      })
      if (matches.length > 0) this.#addBatch(batch, matches)
      if (this.isComplete) return
    }
    passStoredGaps()
    // The read ends at an aborted gap. `PartitionReader` limits the work of skipping aborted batches per call, and
    // further calls would multiply that limit.
    this.isComplete = stored.count === 0 || storedGaps.some(({ cause }) => cause === 'aborted')
  }

  toRange(isLimited: boolean): MessageRange {
    if (this.#count > 0) this.#coverTo(this.to)
    const range = { from: this.#from, to: this.to, batches: this.#batches, count: this.#count }
    return { ...range, gaps: this.#gaps, isLongGap: isLimited && this.#count === 0 }
  }

  #skip(offset: number, sizeBytes: number): void {
    addGap(this.#gaps, { from: offset, to: ++this.to, cause: 'filtered' })
    this.#skippedBytes += Math.max(sizeBytes, SKIPPED.messageBytesMin)
    this.isComplete = this.#skippedBytes >= SKIPPED.bytesMax
  }

  /** Adds the next message to the selection. Returns false if it does not fit. */
  #take(sizeBytes: number): boolean {
    const { messagesMax, bytesMax } = this.#bounds
    const fits = this.#count === 0 || this.#bytes + sizeBytes <= bytesMax
    if (fits) {
      this.to++
      this.#count++
      this.#bytes += sizeBytes
    }
    this.isComplete = !fits || this.#count === messagesMax
    return fits
  }

  #addBatch(batch: Uint8Array, matches: readonly number[]): void {
    if (this.#bounds.isWhole === true) {
      if (this.#batches.at(-1) !== batch) this.#batches.push(batch)
      return
    }
    // An earlier stored range has added the whole batch.
    if (matches[0]! < this.#coveredTo) return
    const [from, to] = [matches[0]!, matches.at(-1)! + 1]
    const { baseOffset, lastOffsetDelta, recordCount } = readBatchHeader(batch)
    const isWhole =
      !isWorthSlicing(batch, lastOffsetDelta + 1, matches.length) &&
      (matches.length === recordCount || !this.#hasMismatch(batch))
    this.#coverTo(isWhole ? baseOffset : from)
    this.#batches.push(isWhole ? batch : sliceBatch(batch, from, to - from, matches))
    this.#coveredTo = isWhole ? baseOffset + lastOffsetDelta + 1 : to
  }

  #hasMismatch(batch: Uint8Array): boolean {
    let hasMismatch = false
    this.#matcher.scan(batch, 0, Infinity, (_offset, mismatch) => !(hasMismatch = mismatch !== undefined))
    return hasMismatch
  }

  /** Adds empty batches up to an offset, because a read manager checks that a response has a batch for every offset. */
  #coverTo(to: number): void {
    while (this.#bounds.isWhole !== true && this.#coveredTo < to) {
      const offsetCount = Math.min(to - this.#coveredTo, EMPTY_BATCH_OFFSETS_MAX)
      const empty = encodeSparseBatch({ records: [], offsetCount, maxTimestamp: 0 })
      stampBatch(empty, toOffset(this.#coveredTo), 0)
      this.#batches.push(empty)
      this.#coveredTo += offsetCount
    }
  }
}
