import { join } from 'node:path'
import { type Clock, invariant, secureRandomBytes } from '@sluice/foundation'
import { WalClosedError } from './errors.js'
import { type WalFile, type WalFiles, writeWhole } from './files.js'
import { encodeSegmentHeader, segmentFileName } from './format.js'
import type { SegmentSizes } from './segment-sizes.js'
import { fillWithZeros } from './zero-fill.js'

export type SegmentKind = 'preallocated' | 'bulk'

export interface Segment {
  readonly seq: number
  readonly path: string
  readonly file: WalFile
  /** The seed for the CRC of each batch in this segment. */
  readonly salt: number
  /** Size of the file. A batch that is larger than the segment extends it. */
  sizeBytes: number
}

/** A segment's file under its temporary name. */
interface Draft {
  readonly path: string
  readonly file: WalFile
  readonly sizeBytes: number
}

interface HeldSegment extends Segment {
  users: number
  isRemoved: boolean
}

export interface SegmentStoreOptions {
  readonly directory: string
  readonly nodeUuid: Uint8Array
  readonly sizes: SegmentSizes
  readonly files: WalFiles
  readonly clock: Clock
  /** Called whether or not the preallocation succeeded. */
  readonly onSparePrepared: () => void
}

const SPARE_FILE = 'wal-spare.tmp'
const BULK_FILE = 'wal-bulk.tmp'

/**
 * Manages the segment files of one directory, and keeps them all open. A segment gets its final name once its header
 * and checkpoint are durable, so a named segment without a valid start is corrupt.
 *
 * The next segment's file, the spare, is filled with zeros in advance. Appends then neither change the file size nor
 * allocate blocks, so an fsync only has to write the data. A bulk segment starts empty instead, and leaves the spare
 * for later.
 */
export class SegmentStore {
  readonly #options: SegmentStoreOptions
  readonly #segments = new Map<number, HeldSegment>()
  #spare: Promise<Draft | undefined> | undefined
  /** Capacity of the newest preallocated segment, which determines the size of the spare. 0 in a new log. */
  #newestBytes = 0
  #throttle: AbortController | undefined
  #isClosed = false

  constructor(options: SegmentStoreOptions) {
    this.#options = options
  }

  get count(): number {
    return this.#segments.size
  }

  /** Excludes the spare. */
  get totalBytes(): number {
    let total = 0
    for (const { sizeBytes } of this.#segments.values()) total += sizeBytes
    return total
  }

  /** Covers the segments [first, end). */
  bytesBetween(first: number, end: number): number {
    let total = 0
    for (let seq = first; seq < end; seq++) total += this.#segments.get(seq)?.sizeBytes ?? 0
    return total
  }

  get spareBytes(): number {
    return this.#options.sizes.after(this.#newestBytes)
  }

  /** Aborts when preallocation becomes urgent. Undefined if it already is, as on a disk with little free space. */
  get throttle(): AbortSignal | undefined {
    return this.#options.sizes.hasAmpleSpace ? this.#throttle?.signal : undefined
  }

  /** Lets the current preallocation finish at full speed. */
  endThrottle(): void {
    this.#throttle?.abort()
    this.#throttle = undefined
  }

  /** Segment numbers have no gaps. */
  get firstSeq(): number | undefined {
    return this.#segments.keys().next().value
  }

  /** Takes ownership of an existing segment. Segments must be added oldest first. */
  adopt(segment: Segment): void {
    this.#segments.set(segment.seq, { ...segment, users: 0, isRemoved: false })
  }

  get(seq: number): Segment {
    const segment = this.#segments.get(seq)
    invariant(segment !== undefined, `segment ${seq} must exist`)
    return segment
  }

  /**
   * Keeps a segment's file readable until it is released, even if the segment is deleted.
   * @throws WalClosedError
   */
  retain(seq: number): Segment {
    if (this.#isClosed) throw new WalClosedError()
    const segment = this.#segments.get(seq)
    invariant(segment !== undefined, `segment ${seq} must exist`)
    segment.users += 1
    return segment
  }

  async release(segment: Segment): Promise<void> {
    const held = segment as HeldSegment
    held.users -= 1
    if (held.isRemoved && held.users === 0) await held.file.close()
  }

  /**
   * Starts preallocating the next segment's file in the background. A failure surfaces when the file is needed.
   * @param newestBytes capacity of the segment that is being written
   */
  prepareSpare(newestBytes: number): void {
    if (this.#spare !== undefined) return
    this.#newestBytes = newestBytes
    this.#throttle = new AbortController()
    this.#spare = this.#fill()
      .catch(() => undefined)
      .finally(this.#options.onSparePrepared)
  }

  /**
   * Creates the next segment. Its contents and name are durable when the promise resolves.
   * @param firstBatch encodes the segment's first batch with the given salt
   */
  async create(
    kind: SegmentKind,
    start: { readonly seq: number; readonly prevSegmentLastLsn: number },
    firstBatch: (salt: number) => Uint8Array,
  ): Promise<Segment> {
    const draft = await (kind === 'bulk' ? this.#createEmpty() : this.#takeSpare())
    try {
      return await this.#make(draft, start, firstBatch)
    } catch (error) {
      await draft.file.close()
      throw error
    }
  }

  async #takeSpare(): Promise<Draft> {
    this.endThrottle()
    // If preparing the spare failed, retry now, because disk space may have been freed.
    const spare = (await this.#spare) ?? (await this.#fill())
    this.#spare = undefined
    invariant(spare !== undefined, 'the segment store must be open')
    return spare
  }

  async #createEmpty(): Promise<Draft> {
    const { directory, files, sizes } = this.#options
    await sizes.measureFreeSpace()
    const path = join(directory, BULK_FILE)
    return { path, file: await files.open(path, 'create'), sizeBytes: 0 }
  }

  async #make(
    { path: draftPath, file, sizeBytes }: Draft,
    start: { readonly seq: number; readonly prevSegmentLastLsn: number },
    firstBatch: (salt: number) => Uint8Array,
  ): Promise<Segment> {
    const { directory, files, nodeUuid, clock } = this.#options
    const header = encodeSegmentHeader({
      ...start,
      nodeUuid,
      createdMs: clock.now(),
      nonce: secureRandomBytes(8),
    })
    const head = Buffer.concat([header.bytes, firstBatch(header.salt)])
    await writeWhole(file, head, 0)
    await file.sync()
    const path = join(directory, segmentFileName(start.seq))
    await files.rename(draftPath, path)
    await files.syncDirectory(directory)
    this.adopt({ seq: start.seq, path, file, salt: header.salt, sizeBytes: Math.max(sizeBytes, head.length) })
    return this.get(start.seq)
  }

  /** Durably deletes the oldest segment. Segments are deleted one at a time, so that a crash leaves no gap. */
  async removeFirst(): Promise<void> {
    const seq = this.firstSeq
    const segment = seq === undefined ? undefined : this.#segments.get(seq)
    invariant(segment !== undefined, 'there must be a segment to delete')
    this.#segments.delete(segment.seq)
    segment.isRemoved = true
    await this.#options.files.remove(segment.path)
    await this.#options.files.syncDirectory(this.#options.directory)
    if (segment.users === 0) await segment.file.close()
  }

  /** Closes all files. A file that is being read is closed when it is released. */
  async close(): Promise<void> {
    this.#isClosed = true
    this.endThrottle()
    const spare = await this.#spare
    await spare?.file.close()
    for (const segment of this.#segments.values()) {
      segment.isRemoved = true
      if (segment.users === 0) await segment.file.close()
    }
  }

  /** Preallocates the spare. Returns `undefined` if the store is closed in the meantime. */
  async #fill(): Promise<Draft | undefined> {
    const { directory, files, sizes, clock } = this.#options
    const path = join(directory, SPARE_FILE)
    const file = await files.open(path, 'create')
    try {
      // Measure free space only now, because opening the file has emptied any spare that an earlier process left.
      await sizes.measureFreeSpace()
      const sizeBytes = this.spareBytes
      const options = { clock, isUnwanted: (): boolean => this.#isClosed, throttle: this.throttle }
      if (await fillWithZeros(file, sizeBytes, options)) return { path, file, sizeBytes }
    } catch (error) {
      await file.close()
      await files.remove(path).catch(() => undefined) // frees the space on a full disk
      throw error
    }
    await file.close()
    return undefined
  }
}
