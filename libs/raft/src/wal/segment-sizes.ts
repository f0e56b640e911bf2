import { nearlyFullBytes } from './disk-reserve.js'
import type { WalDisk } from './files.js'

export interface SegmentSizesOptions {
  readonly directory: string
  readonly files: Pick<WalDisk, 'freeBytes'>
  /** Size of a new log's first segment, and the smallest size. At most `maxBytes`. */
  readonly firstBytes: number
  readonly maxBytes: number
}

/**
 * Chooses the size of each segment: twice the previous one, up to the maximum. The size is not stored anywhere. After a
 * restart it follows from the size of the newest segment's file.
 *
 * The writer places batches ahead of the disk and cannot wait, so the choice uses the free space that was last measured.
 */
export class SegmentSizes {
  readonly #options: SegmentSizesOptions
  #freeBytes = 0
  /** The most free space that was measured since the log was opened. */
  #peakFreeBytes = 0

  constructor(options: SegmentSizesOptions) {
    this.#options = options
  }

  async measureFreeSpace(): Promise<void> {
    const { files, directory } = this.#options
    // If the file system cannot tell, a write still reports a full disk.
    this.#freeBytes = await files.freeBytes(directory).catch(() => Number.POSITIVE_INFINITY)
    this.#peakFreeBytes = Math.max(this.#peakFreeBytes, this.#freeBytes)
  }

  /**
   * Returns the capacity of a recovered segment. A large batch or different settings may have determined its file size.
   */
  capacityOf(fileBytes: number): number {
    const { firstBytes, maxBytes } = this.#options
    return Math.min(Math.max(fileBytes, firstBytes), maxBytes)
  }

  /**
   * Size of the segment that follows one of `previousBytes`, which is 0 in a new log. It does not grow on a nearly full
   * disk. It shrinks only after a start with too little space for it: the reserve that the full disk released may
   * date from smaller segments.
   */
  after(previousBytes: number): number {
    const grown = this.capacityOf(2 * previousBytes)
    if (this.#freeBytes >= nearlyFullBytes(grown)) return grown
    const peak = this.#peakFreeBytes
    return this.capacityOf(peak >= previousBytes ? previousBytes : Math.floor(peak / 2))
  }
}
