import { readBatchHeader, recordStartFrom, sliceBatch } from '@sluice/domain'
import { binarySearch, processLocal, systemClock } from '@sluice/foundation'
import type { HeldBatch } from '../replica/page-cache.js'
import type { PartitionLeader, PartitionReplica } from '../replica/partition-replica.js'
import type { MessageReader } from './filtered-reader.js'
import type { BoundsTo, Found } from './partition-reader.js'

/** Per broker. */
export const PRIORITY_READ_AHEAD_BYTES_MAX = 32 * 1024 * 1024
/** Ranking this many jobs takes a few milliseconds. */
const JOBS_MAX = 16_384
/** What a copy takes beside its message. */
const OVERHEAD_BYTES = 300
/** A page of which a larger share is due soon is read before the cache evicts it. */
const DENSITY_MAX = 0.3
const WINDOW = { ageMsMin: 100, idleMsMax: 10_000 } as const
/** A longer run of consecutive jobs is worth a batch of its own, and a smaller batch is sent whole. */
const UNCUT = { messagesMax: 16, batchBytesMin: 8 * 1024 } as const
/** For the header of a cut batch. */
const CUT_BYTES = 128
const WHOLE_PAGE = { messagesMax: Infinity, bytesMax: Infinity }

/** One consumer's next jobs in a partition. The copies are stale once the partition has replaced its `pages` or its `info`. */
interface Window extends Pick<PartitionReplica, 'pages' | 'info'> {
  readonly openedMs: number
  /** In ascending order. */
  readonly offsets: Float64Array
  /** A batch of one message for each. */
  readonly copies: Map<number, Uint8Array>
  sizeBytes: number
  expiry?: NodeJS.Timeout
}

/** By Raft group id and consumer id. */
const windows = processLocal(() => new Map<string, Window>())

/**
 * Reads the jobs of priority lists. If their order jumps through a backlog that exceeds the page cache, each job would load a
 * page. From every page that it loads, this therefore copies the other jobs that are due soon.
 */
export class PriorityReadAhead implements MessageReader {
  readonly #leader: PartitionLeader
  readonly #reader: MessageReader
  readonly #consumerId: number
  readonly #key: string

  constructor(leader: PartitionLeader, reader: MessageReader, consumerId: number) {
    this.#leader = leader
    this.#reader = reader
    this.#consumerId = consumerId
    this.#key = `${leader.replica.info.groupId}/${consumerId}`
  }

  /** The bounds must have an `end`, and `messagesMax` must reach it. */
  peek(replica: PartitionReplica, from: number, bounds: BoundsTo): Found {
    const copies = this.#window?.copies
    const to = bounds.end!
    const batches: Uint8Array[] = []
    for (let offset = from; offset < to; offset++) {
      const copy = copies?.get(offset)
      if (copy === undefined) return this.#peekUncut(replica, from, bounds)
      batches.push(copy)
    }
    return { range: { from, to, batches, count: to - from }, missing: undefined }
  }

  async load(replica: PartitionReplica, offset: number): Promise<void> {
    await this.#reader.load(replica, offset)
    const page = replica.pages.read(offset, WHOLE_PAGE)
    if (page === undefined) return
    const window = this.#windowWith(offset, page[0]!)
    const key = this.#key
    if (window.expiry !== undefined) systemClock.clearTimeout(window.expiry)
    window.expiry = systemClock.setTimeout(() => windows().delete(key), WINDOW.idleMsMax).unref()
    this.#copy(window, page[0]!.baseOffset, page.at(-1)!.lastOffset + 1)
  }

  #peekUncut(replica: PartitionReplica, from: number, bounds: BoundsTo): Found {
    const { messagesMax: count, bytesMax } = bounds
    const to = from + count
    const whole = { messagesMax: count, bytesMax, end: to, isWhole: true }
    const range = count > UNCUT.messagesMax ? undefined : this.#reader.peek(replica, from, whole).range
    const batch = range?.count === count && range.batches.length === 1 ? range.batches[0]! : undefined
    if (batch === undefined || batch.length < UNCUT.batchBytesMin)
      return this.#reader.peek(replica, from, bounds)
    const header = readBatchHeader(batch)
    const uncutBytes = CUT_BYTES + recordStartFrom(batch, header, to) - recordStartFrom(batch, header, from)
    return { range: { from, to, batches: [batch], count, uncutBytes }, missing: undefined }
  }

  get #window(): Window | undefined {
    const { pages, info } = this.#leader.replica
    const window = windows().get(this.#key)
    return window?.pages === pages && window.info === info ? window : undefined
  }

  /** Opens a new window once the delivery has left the current one. */
  #windowWith(offset: number, { baseOffset, lastOffset, bytes }: HeldBatch): Window {
    const openedMs = systemClock.monotonic()
    const current = this.#window
    if (
      current !== undefined &&
      (current.offsets[placeOf(current, offset)] === offset || openedMs - current.openedMs < WINDOW.ageMsMin)
    )
      return current
    const { priorities } = this.#leader.proposedLeases(this.#consumerId)
    const previous = windows().get(this.#key)
    const shareBytes = PRIORITY_READ_AHEAD_BYTES_MAX / (windows().size + Number(previous === undefined))
    const jobBytes = OVERHEAD_BYTES + bytes.length / (lastOffset + 1 - baseOffset)
    const jobs = priorities?.listed(Math.min(Math.floor(shareBytes / jobBytes), JOBS_MAX)) ?? []
    const offsets = new Float64Array(jobs.map((job) => job.offset)).sort()
    const { pages, info } = this.#leader.replica
    const window = {
      ...previous,
      pages,
      info,
      openedMs,
      offsets,
      copies: new Map<number, Uint8Array>(),
      sizeBytes: 0,
    }
    windows().set(this.#key, window)
    return window
  }

  #copy(window: Window, from: number, to: number): void {
    const due = window.offsets.subarray(placeOf(window, from), placeOf(window, to))
    if (due.length > DENSITY_MAX * (to - from)) return
    let bytesMax = PRIORITY_READ_AHEAD_BYTES_MAX
    for (const other of windows().values()) if (other !== window) bytesMax -= other.sizeBytes
    for (const offset of due) {
      if (window.sizeBytes >= bytesMax) return
      if (window.copies.has(offset)) continue
      const bounds = { messagesMax: 1, bytesMax: 1, end: offset + 1, isWhole: true }
      const { range } = this.#reader.peek(this.#leader.replica, offset, bounds)
      if (range?.count !== 1) continue
      const copy = sliceBatch(range.batches[0]!, offset, 1)
      window.copies.set(offset, copy)
      window.sizeBytes += copy.length + OVERHEAD_BYTES
    }
  }
}

function placeOf({ offsets }: Window, offset: number): number {
  return binarySearch(offsets, (other) => other < offset)
}
