import { baseOffsetOfBatch, type BatchOutline, endOffsetOfBatch, offsetsIn, readSpans } from '@sluice/domain'
import { binarySearch, processLocal, systemClock, Task } from '@sluice/foundation'
import type { Rank } from '@sluice/partition'
import { SMALL_BATCH_BYTES } from '../../replica/batch-outlines.js'
import type { PartitionLeader, PartitionReplica } from '../../replica/partition-replica.js'
import type { MessageReader } from '../reading/filtered-reader.js'

/** The memory that all of a broker's `JobWindow`s share for the jobs that they read ahead. */
export const PRIORITY_READ_AHEAD_BYTES_MAX = 32 * 1024 * 1024
/** The most jobs in one window. Ranking them takes a few milliseconds. */
const JOBS_MAX = 20_000
/** How far a window looks ahead, as a multiple of the jobs that it has delivered, so that little is read in vain. */
const GROWTH = 2
/** The share of a window that is delivered before the next jobs are read in the background. */
const REFILL_AT = 0.75
/**
 * The share of its memory that a window plans to fill. The rest is headroom, because the jobs that were read from one
 * batch stay in memory until the last of them is delivered.
 */
const PLANNED_SHARE = 0.55
const OVERHEAD_BYTES = { job: 50, excerpt: 300 } as const
/** The limits of one query, whose result is verified in one turn of the event loop. */
const QUERY = { jobsMax: 1024, bytesMax: 2 * 1024 * 1024 } as const
/** The longest run of consecutive jobs that a window reads. A longer run is read in pages, like jobs without priorities. */
export const SCATTERED_RUN_MAX = 16
const IDLE_MS_MAX = 10_000
const ONE_BATCH = { messagesMax: 1, bytesMax: 1 } as const

/** A verified batch that has only jobs of the window. */
interface Excerpt {
  readonly bytes: Uint8Array
  /** How many of its jobs are not delivered yet. */
  count: number
}

/** The state of one job in a window. A job is `wanted` until it has been read, and `paged` if the page cache serves it. */
type Slot = Excerpt | 'wanted' | 'paged'

/** The wanted jobs of one batch, in offset order. */
interface BatchJobs {
  readonly outline: BatchOutline
  readonly offsets: number[]
}

/** The broker's windows, by Raft group id and consumer id. */
const windows = processLocal(() => new Map<string, JobWindow>())

/**
 * The next prioritised jobs of one consumer, read ahead from the database without the rest of their batches (ADR 83).
 * A job that it cannot read or verify stays `wanted`. The page cache then loads its batch, and reports any damage.
 */
export class JobWindow {
  readonly #leader: PartitionLeader
  readonly #reader: MessageReader
  readonly #consumerId: number
  readonly #key: string
  /**
   * The partition's page cache and metadata when the window opened. The excerpts are stale once the partition has
   * replaced either.
   */
  readonly #version: Pick<PartitionReplica, 'pages' | 'info'>
  #slots = new Map<number, Slot>()
  /** Ascending offsets that include those of all `wanted` jobs. */
  #wanted = new Float64Array()
  #filling: Promise<void> | undefined
  #sizeBytes = 0
  /** The estimated size of a job whose batch has no `BatchOutline`, which would give the exact size. */
  #jobBytes = SMALL_BATCH_BYTES
  #deliveredCount = 0
  #refillAt = Infinity

  /** Returns a consumer's window, or `undefined` if it has none or its window is stale. */
  static find(leader: PartitionLeader, consumerId: number): JobWindow | undefined {
    const window = windows().get(keyOf(leader, consumerId))
    return window !== undefined && window.#leader === leader && window.isOpen ? window : undefined
  }

  /** Opens a window for the consumer, and closes its previous one. */
  constructor(leader: PartitionLeader, reader: MessageReader, consumerId: number) {
    this.#leader = leader
    this.#reader = reader
    this.#consumerId = consumerId
    this.#key = keyOf(leader, consumerId)
    this.#version = { pages: leader.replica.pages, info: leader.replica.info }
    const previous = windows().get(this.#key)
    if (previous !== undefined) previous.#close()
    windows().set(this.#key, this)
    this.#closeWhenIdle()
  }

  get isOpen(): boolean {
    const { pages, info } = this.#leader.replica
    return (
      this.#leader.isCurrent &&
      this.#version.pages === pages &&
      this.#version.info === info &&
      windows().get(this.#key) === this
    )
  }

  has(offset: number): boolean {
    return this.#slots.has(offset)
  }

  excerptWith(offset: number): Uint8Array | undefined {
    const slot = this.#slots.get(offset)
    return typeof slot === 'object' ? slot.bytes : undefined
  }

  /**
   * Tries to read the job at an offset into the window, together with the `countMin` or more most urgent jobs, as far
   * as they fit.
   */
  async read(offset: number, countMin: number): Promise<void> {
    while (this.#filling !== undefined && this.excerptWith(offset) === undefined) await this.#filling
    if (!this.has(offset) && this.isOpen) await this.#fill(countMin, offset)
  }

  /**
   * Tries to read jobs that no priority list has, such as redeliveries, without ranking the lists again. The next fill
   * frees them.
   * @param offsets the most urgent first
   */
  async readUnlisted(offsets: readonly number[]): Promise<void> {
    while (this.#filling !== undefined) await this.#filling
    if (!this.isOpen || this.has(offsets[0]!)) return
    const lacking = [...new Set(offsets)].filter((offset) => !this.has(offset))
    const added = lacking.slice(0, this.#countFitting(lacking))
    const earlier = this.#wanted.filter((offset) => this.#slots.get(offset) === 'wanted')
    for (const offset of added) this.#slots.set(offset, 'wanted')
    this.#wanted = new Float64Array([...earlier, ...added]).sort()
    const reading = this.#readWanted(new Float64Array(added).sort()).then(() => undefined)
    await (this.#filling = reading.finally(() => (this.#filling = undefined)))
  }

  /** Copies the wanted jobs of a batch that the page cache has loaded. */
  copyFrom(batch: {
    readonly baseOffset: number
    readonly lastOffset: number
    readonly bytes: Uint8Array
  }): void {
    const placeOf = (offset: number): number => binarySearch(this.#wanted, (other) => other < offset)
    const offsets = Array.from(
      this.#wanted.subarray(placeOf(batch.baseOffset), placeOf(batch.lastOffset + 1)),
    )
    if (this.isOpen) this.#copy(batch.bytes, offsets)
  }

  remove(offset: number): void {
    this.#free(this.#slots.get(offset))
    this.#slots.delete(offset)
  }

  /** Removes a job that was delivered from a priority list, and reads further ahead if the window runs low. */
  delivered(offset: number): void {
    this.remove(offset)
    if (++this.#deliveredCount < this.#refillAt || this.#filling !== undefined) return
    // A failed read-ahead is ignored here. A request that needs one of its jobs reports the failure.
    this.#fill(0).catch(() => undefined)
  }

  #fill(countMin: number, offset?: number): Promise<void> {
    this.#refillAt = Infinity
    // The fill starts after the calling step, which may still be leasing jobs.
    const filling = Promise.resolve().then(async () => {
      if (!this.isOpen) return
      const count = Math.min(Math.max(countMin, GROWTH * this.#deliveredCount), JOBS_MAX)
      this.#plan(this.#nextJobs(count), offset)
      const refillAt = this.#deliveredCount + REFILL_AT * this.#slots.size
      if (await this.#readWanted(this.#wanted)) this.#refillAt = refillAt
    })
    return (this.#filling = filling.finally(() => (this.#filling = undefined)))
  }

  /** Returns the most urgent jobs, as far as they fit into this window's share of the memory. */
  #nextJobs(countMax: number): readonly Rank[] {
    const jobs = this.#leader.proposedLeases(this.#consumerId).priorities?.listed(countMax) ?? []
    return jobs.slice(0, this.#countFitting(jobs.map(({ offset }) => offset)))
  }

  #countFitting(offsets: readonly number[]): number {
    const { outlines } = this.#leader
    let bytesLeft = (PLANNED_SHARE * PRIORITY_READ_AHEAD_BYTES_MAX) / windows().size
    const count = offsets.findIndex((offset) => {
      bytesLeft -= OVERHEAD_BYTES.job + (outlines.at(offset)?.recordBytesAt(offset) ?? this.#jobBytes)
      return bytesLeft < 0
    })
    return count === -1 ? offsets.length : count
  }

  /** Makes these jobs the window, and frees all others. */
  #plan(jobs: readonly Rank[], extraOffset: number | undefined): void {
    const previous = this.#slots
    const wanted: number[] = []
    this.#slots = new Map()
    for (let from = 0, to = 1; from < jobs.length; from = to++) {
      while (jobs[to]?.offset === jobs[to - 1]!.offset + 1) to++
      for (let i = from; i < to; i++) {
        const { offset } = jobs[i]!
        const known = previous.get(offset)
        const slot = typeof known === 'object' ? known : to - from > SCATTERED_RUN_MAX ? 'paged' : 'wanted'
        this.#slots.set(offset, slot)
        if (slot === 'wanted') wanted.push(offset)
      }
    }
    for (const [offset, slot] of previous) if (!this.has(offset)) this.#free(slot)
    if (extraOffset !== undefined && !this.has(extraOffset)) {
      this.#slots.set(extraOffset, 'wanted')
      wanted.push(extraOffset)
    }
    this.#wanted = new Float64Array(wanted).sort()
  }

  /** Reads the wanted jobs. Returns true if it has queried the database. */
  async #readWanted(wanted: Float64Array): Promise<boolean> {
    const task = new Task('read-ahead of prioritised jobs', { owner: this.#leader.replica.info.topic })
    let hasQueried = false
    for (let place = 0; place < wanted.length && this.isOpen;) {
      const { outlined, others, end } = this.#nextQuery(wanted, place)
      place = end
      hasQueried ||= outlined.length + others.length > 0
      if (outlined.length > 0) await this.#readOutlined(outlined)
      if (others.length > 0) await this.#readSmall(others)
      if (task.isDue()) await task.yield()
    }
    return hasQueried
  }

  /**
   * Plans one query for the jobs in `wanted` from the index `from` on, and returns the index after them as `end`. The
   * jobs of batches that have a `BatchOutline` are `outlined`, and the rest are `others`. Jobs that are in memory are
   * copied instead.
   */
  #nextQuery(
    wanted: Float64Array,
    from: number,
  ): { outlined: readonly BatchJobs[]; others: readonly number[]; end: number } {
    const { replica, outlines } = this.#leader
    const outlined: BatchJobs[] = []
    const others: number[] = []
    let [end, sizeBytes] = [from, 0]
    while (end < wanted.length && end - from < QUERY.jobsMax && sizeBytes < QUERY.bytesMax) {
      const first = wanted[end]!
      const [held] = replica.recent.read(first, 1, 1) ?? replica.pages.read(first, ONE_BATCH) ?? []
      const outline = outlines.at(first)
      const lastOffset = (held ?? outline)?.lastOffset ?? first
      const offsets: number[] = []
      while (wanted[end]! <= lastOffset) offsets.push(wanted[end++]!)
      if (held !== undefined) this.#copy(held.bytes, offsets)
      else if (first < replica.logStart || first >= replica.flushedOffset) continue
      else if (outline === undefined) others.push(first)
      else outlined.push({ outline, offsets })
      for (const offset of offsets) sizeBytes += outline?.recordBytesAt(offset) ?? 0
    }
    return { outlined, others, end }
  }

  async #readOutlined(batches: readonly BatchJobs[]): Promise<void> {
    const spans = batches.map(({ outline, offsets }) => ({
      baseOffset: outline.baseOffset,
      ...outline.spansOf(offsets),
    }))
    const found = await this.#reader.scattered?.readSpans(this.#version.info.groupId, spans)
    for (const jobs of batches) {
      const read = found?.get(jobs.outline.baseOffset)
      if (read !== undefined && this.isOpen) this.#keep(jobs, read)
    }
  }

  async #readSmall(offsets: readonly number[]): Promise<void> {
    const { groupId } = this.#version.info
    const batches = await this.#reader.scattered?.readSmallBatches(groupId, offsets, SMALL_BATCH_BYTES)
    for (const bytes of batches ?? [])
      this.copyFrom({ baseOffset: baseOffsetOfBatch(bytes), lastOffset: endOffsetOfBatch(bytes) - 1, bytes })
  }

  #copy(batch: Uint8Array, candidates: readonly number[]): void {
    const offsets = candidates.filter((offset) => this.#slots.get(offset) === 'wanted')
    if (offsets.length === 0 && batch.length <= SMALL_BATCH_BYTES) return
    const outline = this.#leader.outlines.add(batch)
    if (outline === undefined || offsets.length === 0) return
    const sizeBytes = this.#keep({ outline, offsets }, readSpans(batch, outline.spansOf(offsets)))
    if (sizeBytes > 0) this.#jobBytes += (sizeBytes / offsets.length - this.#jobBytes) / 8
  }

  /**
   * Verifies the jobs that were read, and keeps them as an excerpt. Returns the excerpt's size in memory, or 0 if the
   * verification fails or there is no room.
   */
  #keep({ outline, offsets }: BatchJobs, read: Uint8Array): number {
    const stored = outline.excerptOf(offsets, read)
    if (stored === undefined) return 0
    const bytes = this.#reader.visiblePartOf(this.#leader.replica, stored)
    const sizeBytes = bytes.length + OVERHEAD_BYTES.excerpt
    if (!this.#makeRoom(sizeBytes)) return 0
    const excerpt = { bytes, count: 0 }
    for (const offset of offsetsIn(bytes, offsets[0]!, offsets.at(-1)! + 1))
      if (this.#slots.get(offset) === 'wanted') {
        this.#slots.set(offset, excerpt)
        excerpt.count++
      }
    if (excerpt.count > 0) this.#sizeBytes += sizeBytes
    return sizeBytes
  }

  /**
   * Frees memory for `sizeBytes`, if necessary, by closing other windows that exceed their share. Returns false if
   * there is still no room.
   */
  #makeRoom(sizeBytes: number): boolean {
    const all = windows()
    let missingBytes = sizeBytes - PRIORITY_READ_AHEAD_BYTES_MAX
    for (const window of all.values()) missingBytes += window.#usedBytes
    if (missingBytes <= 0) return true
    const shareBytes = PRIORITY_READ_AHEAD_BYTES_MAX / all.size
    for (const other of all.values())
      if (other !== this && other.#usedBytes > shareBytes && missingBytes > 0) {
        missingBytes -= other.#usedBytes
        other.#close()
      }
    return missingBytes <= 0
  }

  get #usedBytes(): number {
    return this.#sizeBytes + this.#slots.size * OVERHEAD_BYTES.job
  }

  #free(slot: Slot | undefined): void {
    if (typeof slot === 'object' && --slot.count === 0)
      this.#sizeBytes -= slot.bytes.length + OVERHEAD_BYTES.excerpt
  }

  #closeWhenIdle(): void {
    const countBefore = this.#deliveredCount
    const check = (): void => {
      if (this.isOpen && this.#deliveredCount > countBefore) this.#closeWhenIdle()
      else this.#close()
    }
    systemClock.setTimeout(check, IDLE_MS_MAX).unref()
  }

  #close(): void {
    if (windows().get(this.#key) === this) windows().delete(this.#key)
    this.#slots = new Map()
    this.#wanted = new Float64Array()
    this.#sizeBytes = 0
  }
}

function keyOf({ replica }: PartitionLeader, consumerId: number): string {
  return `${replica.info.groupId}/${consumerId}`
}
