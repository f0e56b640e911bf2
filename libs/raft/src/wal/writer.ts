import { type Clock, invariant, systemClock } from '@sluice/foundation'
import { Batch, checkpointBatch, endBatch } from './batch.js'
import { WalDiskFullError } from './errors.js'
import { toFailure } from './failure.js'
import { writeDurably, writeWhole } from './files.js'
import { BATCH_HEADER_BYTES, BatchFlag, type Crc32, padded, SEGMENT_HEADER_BYTES } from './format.js'
import type { GroupSummary } from './group-definition.js'
import type { LogPosition } from './recovery.js'
import type { SegmentSizes } from './segment-sizes.js'
import type { Segment, SegmentKind, SegmentStore } from './segment-store.js'
import { SlabPool } from './slab.js'
import { WriteLoad } from './write-load.js'

export interface WriterOptions {
  readonly store: SegmentStore
  readonly sizes: SegmentSizes
  readonly segmentBytes: number
  readonly clock: Clock
  readonly crc32: Crc32 | undefined
  readonly sealAfterMs: number
  /** Returns every group's state for a checkpoint, including all writes added so far. */
  readonly summaries: () => readonly GroupSummary[]
  /** Called when a batch is durable, before the batch's own callbacks. */
  readonly onDurable: (lsn: number) => void
  readonly onWriting: ((write: { readonly isEmpty: boolean }) => void) | undefined
  readonly onWritten: ((tookMs: number) => void) | undefined
  /** Never rejects. */
  readonly freeReserve: () => Promise<void>
  /**
   * Called once when the write-ahead log fails. If the disk is full, the reserved disk space is released first, because
   * this callback may exit the process.
   */
  readonly onFatal: (error: Error) => void
}

export interface WriterStats {
  readonly syncs: number
  readonly batches: number
  /** Bytes written, including headers and padding. */
  readonly bytes: number
}

/** A queued switch to a new segment. */
interface Rollover {
  readonly kind: SegmentKind
  readonly checkpoint: Batch
  /** The position of the old segment's END batch. */
  readonly oldEnd: number
  readonly capacityBytes: number
}

/** Room at the end of each segment for a seal and the END batch. */
const SEGMENT_RESERVE_BYTES = 2 * BATCH_HEADER_BYTES

/**
 * Writes the write-ahead log's batches with group commit: while one batch is written and fsynced, new writes are
 * encoded into the next. A batch's position in its segment is known as soon as it is opened, because the sizes of all
 * earlier batches are known, including any checkpoint.
 */
export class LogWriter {
  readonly #options: WriterOptions
  readonly #slabs: SlabPool
  readonly #load: WriteLoad

  // The position of the next batch. The batches before it may not be written yet.
  #seq: number
  #offset: number
  #kind: SegmentKind = 'preallocated'
  #capacityBytes: number
  /** Capacity of the newest preallocated segment. */
  #preallocatedBytes: number
  #nextLsn: number
  #isSegmentFresh: boolean
  #open: Batch | undefined
  /** True if a caller is waiting for the open batch, so that it must be flushed. */
  #isWanted = false
  readonly #queue: (Batch | Rollover)[] = []

  // The state of the disk.
  #segment: Segment | undefined
  #lastCrc: number
  #durableLsn: number
  #isSealed: boolean
  readonly #stats = { syncs: 0, batches: 0, bytes: 0 }

  #isBusy = false
  /** Monotonic time at which the in-flight write started. */
  #writingSinceMs: number | undefined
  #loop: Promise<void> = Promise.resolve()
  #isClosing = false
  #failure: Error | undefined
  #telling: Promise<void> = Promise.resolve()
  #idle: NodeJS.Timeout | undefined

  constructor(options: WriterOptions, position: LogPosition | undefined) {
    this.#options = options
    this.#slabs = new SlabPool(options.segmentBytes)
    this.#load = new WriteLoad(options.clock)
    this.#seq = position?.segmentSeq ?? 0
    this.#offset = position?.offset ?? 0
    this.#nextLsn = (position?.lastLsn ?? 0) + 1
    this.#isSegmentFresh = position?.isSegmentFresh ?? false
    this.#segment = position === undefined ? undefined : options.store.get(position.segmentSeq)
    this.#capacityBytes = this.#segment === undefined ? 0 : options.sizes.capacityOf(this.#segment.sizeBytes)
    this.#preallocatedBytes = this.#capacityBytes
    this.#lastCrc = position?.lastCrc ?? 0
    this.#durableLsn = position?.lastLsn ?? 0
    this.#isSealed = position?.isSealed ?? false
  }

  get failure(): Error | undefined {
    return this.#failure
  }

  get stalledMs(): number {
    return this.#writingSinceMs === undefined ? 0 : this.#options.clock.monotonic() - this.#writingSinceMs
  }

  get stats(): WriterStats {
    return { ...this.#stats }
  }

  get durableLsn(): number {
    return this.#durableLsn
  }

  /** Includes batches that are not durable yet. */
  get lastLsn(): number {
    return this.#nextLsn - 1
  }

  /** The number of the segment that is being written, or 0 if there is none yet. */
  get segmentSeq(): number {
    return this.#segment?.seq ?? 0
  }

  /** Capacity of the segment that the next batch goes into. */
  get capacityBytes(): number {
    return this.#capacityBytes
  }

  async start(): Promise<void> {
    if (this.#segment === undefined) {
      this.#rollOver()
      this.#pump()
      await this.#drain()
      await this.#telling
      if (this.#failure !== undefined) throw this.#failure
    }
    this.#options.store.prepareSpare(this.#capacityBytes)
    this.#waitForIdle()
  }

  /** Returns a batch with room for records of this total size. The caller must add the records synchronously. */
  reserve(sizeBytes: number): Batch {
    const open = this.#open
    if (open !== undefined && open.fits(sizeBytes) && this.#segmentFits(open.sizeBytes + sizeBytes))
      return open
    this.#closeOpen()
    const isFull = !this.#segmentFits(BATCH_HEADER_BYTES + sizeBytes) && !this.#isSegmentFresh
    if (isFull || (this.#kind === 'bulk' && !this.#wantsBulk())) this.#rollOver()
    return this.#openBatch(BATCH_HEADER_BYTES + sizeBytes, BatchFlag.NONE)
  }

  /** Flushes the added records, and calls `done` once they are durable. Callbacks run in call order. */
  commit(done: () => void): void {
    const batch = this.#open ?? this.reserve(0)
    batch.callbacks.push(done)
    this.#isWanted = true
    this.#pump()
  }

  /**
   * Leaves the added records buffered. They are flushed with the next `commit` call, or when the write-ahead log is
   * idle.
   */
  commitLater(): void {
    if (!this.#isBusy) this.#waitForIdle()
  }

  /** Stops the log after a fatal error. Nothing is acknowledged afterwards. */
  fail(error: unknown): void {
    if (this.#failure !== undefined) return
    this.#failure = toFailure(error)
    systemClock.clearTimeout(this.#idle)
    this.#queue.length = 0
    this.#open = undefined
    if (this.#failure instanceof WalDiskFullError) this.#telling = this.#tellDiskFull(this.#failure)
    else this.#options.onFatal(this.#failure)
  }

  async #tellDiskFull(failure: WalDiskFullError): Promise<void> {
    await this.#options.freeReserve()
    this.#options.onFatal(failure)
  }

  /** Flushes and seals the log. Also resolves on a failure, which is reported through `onFatal`. */
  async close(): Promise<void> {
    this.#isClosing = true
    systemClock.clearTimeout(this.#idle)
    this.#isWanted = this.#open !== undefined
    this.#pump()
    await this.#drain()
    if (this.#failure === undefined && !this.#isSealed) {
      this.#seal()
      await this.#drain()
    }
    await this.#telling
  }

  #wantsBulk(): boolean {
    return this.#load.isBulk && this.#options.sizes.hasAmpleSpace
  }

  #segmentFits(sizeBytes: number): boolean {
    return this.#offset + padded(sizeBytes) + SEGMENT_RESERVE_BYTES <= this.#capacityBytes
  }

  #openBatch(sizeBytes: number, flags: BatchFlag): Batch {
    const place = { segmentSeq: this.#seq, offset: this.#offset, lsn: this.#nextLsn++ }
    this.#open = new Batch(place, this.#slabs.take(sizeBytes), flags)
    this.#isSegmentFresh = false
    return this.#open
  }

  #closeOpen(): void {
    const batch = this.#open
    if (batch === undefined) return
    this.#open = undefined
    this.#isWanted = false
    this.#offset = batch.offset + batch.sizeBytes
    this.#load.addBatch(batch.sizeBytes)
    // The spare must be ready before this segment is full.
    if (2 * this.#offset > this.#capacityBytes) this.#options.store.endThrottle()
    this.#queue.push(batch)
  }

  #rollOver(): void {
    this.#seq += 1
    const place = { segmentSeq: this.#seq, offset: SEGMENT_HEADER_BYTES, lsn: this.#nextLsn++ }
    const checkpoint = checkpointBatch(this.#options.summaries(), place)
    const { sizes } = this.#options
    const kind = this.#wantsBulk() ? 'bulk' : 'preallocated'
    this.#kind = kind
    this.#capacityBytes = sizes.after(kind === 'bulk' ? this.#capacityBytes : this.#preallocatedBytes)
    if (kind === 'preallocated') this.#preallocatedBytes = this.#capacityBytes
    this.#queue.push({ kind, checkpoint, oldEnd: this.#offset, capacityBytes: this.#capacityBytes })
    this.#offset = SEGMENT_HEADER_BYTES + checkpoint.sizeBytes
    this.#isSegmentFresh = true
  }

  #pump(): void {
    if (this.#isBusy || this.#failure !== undefined) return
    this.#isBusy = true
    this.#loop = this.#run()
  }

  async #drain(): Promise<void> {
    while (this.#isBusy) await this.#loop
  }

  /**
   * The write loop. It starts the next write before it runs the callbacks of the previous one, to keep the disk busy.
   */
  async #run(): Promise<void> {
    let written: Batch | undefined
    let writing: Promise<void> | undefined
    try {
      while (this.#failure === undefined) {
        const next = this.#take()
        writing = next === undefined ? undefined : this.#carryOut(next)
        if (written !== undefined) this.#complete(written)
        written = next instanceof Batch ? next : undefined
        if (next === undefined && this.#isEmpty()) break
        await writing
      }
    } catch (error) {
      this.fail(error)
      await writing?.catch(() => undefined)
    } finally {
      this.#isBusy = false
    }
    this.#waitForIdle()
  }

  #isEmpty(): boolean {
    return this.#queue.length === 0 && !this.#isWanted
  }

  #take(): Batch | Rollover | undefined {
    if (this.#queue.length === 0 && this.#isWanted) this.#closeOpen()
    return this.#queue.shift()
  }

  async #carryOut(work: Batch | Rollover): Promise<void> {
    const { clock, onWriting, onWritten } = this.#options
    const startedMs = clock.monotonic()
    this.#writingSinceMs = startedMs
    try {
      onWriting?.({ isEmpty: work instanceof Batch && work.isEmpty })
      if (work instanceof Batch) {
        const segment = this.#segment
        invariant(
          segment?.seq === work.segmentSeq,
          'a batch must be written to the segment that it was opened for',
        )
        const { bytes, crc } = work.finish(this.#lastCrc, segment.salt, this.#options.crc32)
        this.#lastCrc = crc
        await writeDurably(segment.file, bytes, work.offset)
        segment.sizeBytes = Math.max(segment.sizeBytes, work.offset + bytes.length)
        this.#count(bytes.length)
      } else await this.#switchSegment(work)
      onWritten?.(clock.monotonic() - startedMs)
    } finally {
      this.#writingSinceMs = undefined
    }
  }

  /**
   * Switches to a new segment. The new segment is durable before the old one gets its END batch, which records that a
   * next segment exists. That END batch is durable before anything in the new segment is acknowledged. The loss of the
   * new segment is therefore always detected.
   */
  async #switchSegment({ kind, checkpoint, oldEnd, capacityBytes }: Rollover): Promise<void> {
    const { store } = this.#options
    const old = this.#segment
    const prevCrc = this.#lastCrc
    const { segmentSeq: seq, lsn } = checkpoint
    this.#segment = await store.create(kind, { seq, prevSegmentLastLsn: lsn - 1 }, (salt) => {
      const { bytes, crc } = checkpoint.finish(prevCrc, salt)
      this.#lastCrc = crc
      return bytes
    })
    this.#count(checkpoint.sizeBytes)
    if (old !== undefined) {
      const end = endBatch({ segmentSeq: old.seq, offset: oldEnd, lsn }, { prevCrc, salt: old.salt })
      await writeWhole(old.file, end, oldEnd)
      await old.file.sync()
      old.sizeBytes = Math.max(old.sizeBytes, oldEnd + end.length)
      this.#count(end.length)
    }
    this.#durableLsn = lsn
    this.#isSealed = false
    if (kind === 'preallocated') store.prepareSpare(capacityBytes)
  }

  #count(bytes: number): void {
    this.#stats.syncs += 1
    this.#stats.batches += 1
    this.#stats.bytes += bytes
  }

  #complete(batch: Batch): void {
    this.#durableLsn = batch.lsn
    this.#isSealed = batch.flags === BatchFlag.SEAL
    this.#slabs.release(batch.slab)
    this.#options.onDurable(batch.lsn)
    for (const done of batch.callbacks) {
      if (this.#failure !== undefined) return
      done()
    }
  }

  /**
   * Writes an empty batch after the last one, because corruption of the very last batch would look like a torn write.
   */
  #seal(): void {
    this.#openBatch(BATCH_HEADER_BYTES, BatchFlag.SEAL)
    this.#isWanted = true
    this.#pump()
  }

  #waitForIdle(): void {
    if (this.#isClosing || this.#failure !== undefined) return
    if (this.#open === undefined && this.#isSealed) return
    if (this.#options.sealAfterMs === Number.POSITIVE_INFINITY) return
    if (this.#idle === undefined)
      this.#idle = systemClock.setTimeout(this.#onIdle, this.#options.sealAfterMs).unref()
    else this.#idle.refresh()
  }

  readonly #onIdle = (): void => {
    if (this.#isBusy || this.#isClosing || this.#failure !== undefined) return
    if (this.#open === undefined) {
      this.#seal()
    } else {
      this.#isWanted = true
      this.#pump()
    }
  }
}
