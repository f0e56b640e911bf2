import { nearlyFullBytes } from './disk-reserve.js'
import type { WalDisk } from './files.js'

export interface SegmentSizesOptions {
  readonly directory: string
  readonly files: Pick<WalDisk, 'freeBytes'>
  /** Size of a new write-ahead log's first segment, which is also the minimum segment size. At most `maxBytes`. */
  readonly firstBytes: number
  readonly maxBytes: number
}

/** Allows for other logs and databases on the disk, which also grow between two measurements. */
const AMPLE_SEGMENTS = 64

/**
 * Chooses the size of each segment: twice the previous one, up to the maximum. The size is not stored anywhere. After a
 * restart it follows from the size of the newest segment's file.
 *
 * The writer assigns batches to segments before they are written, and cannot wait for I/O then. So the choice uses the
 * free disk space that was last measured.
 */
export class SegmentSizes {
  readonly #options: SegmentSizesOptions
  #freeBytes = 0
  /** The most free disk space that was measured since the write-ahead log was opened. */
  #peakFreeBytes = 0

  constructor(options: SegmentSizesOptions) {
    this.#options = options
  }

  /** True if the disk is so far from full that a segment does not need to claim its space in advance. */
  get hasAmpleSpace(): boolean {
    return this.#freeBytes >= AMPLE_SEGMENTS * this.#options.maxBytes
  }

  async measureFreeSpace(): Promise<void> {
    const { files, directory } = this.#options
    // If the file system cannot tell, a write still reports a full disk.
    this.#freeBytes = await files.freeBytes(directory).catch(() => Number.POSITIVE_INFINITY)
    this.#peakFreeBytes = Math.max(this.#peakFreeBytes, this.#freeBytes)
  }

  /**
   * Returns the capacity of an existing segment: its file size, clamped to the configured minimum and maximum. A large
   * batch or different settings may have put the file size outside these limits.
   */
  capacityOf(fileBytes: number): number {
    const { firstBytes, maxBytes } = this.#options
    return Math.min(Math.max(fileBytes, firstBytes), maxBytes)
  }

  /**
   * Doubles the size within the limits, or keeps it if the disk is nearly full. It shrinks only if the disk has never
   * had `previousBytes` free since the log was opened, as on a restart with a full disk and a reserve smaller than the
   * previous segment.
   * @param previousBytes 0 in a new log
   */
  after(previousBytes: number): number {
    const grown = this.capacityOf(2 * previousBytes)
    if (this.#freeBytes >= nearlyFullBytes(grown)) return grown
    const peak = this.#peakFreeBytes
    return this.capacityOf(peak >= previousBytes ? previousBytes : Math.floor(peak / 2))
  }
}
