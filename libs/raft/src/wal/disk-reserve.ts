import { rm, stat } from 'node:fs/promises'
import { join } from 'node:path'
import { type Clock, SerialQueue } from '@sluice/foundation'
import { nodeFiles, type WalDisk } from './files.js'
import { fillWithZeros } from './zero-fill.js'

export interface DiskReserveOptions {
  readonly directory: string
  readonly files: WalDisk
  readonly clock: Clock
  readonly throttle: () => AbortSignal | undefined
  /** The size of the next segment, and so of the reserve. */
  readonly sizeBytes: () => number
  /** False while something else needs the space. */
  readonly isWanted: () => boolean
}

const RESERVE_FILE = 'wal-reserve'
/** The reserve's name until it is fully allocated. */
const DRAFT_FILE = 'wal-reserve.tmp'

/**
 * Returns the free space below which a disk counts as nearly full: the size of four segments. That leaves room for the
 * write-ahead log's next segments. It also allows for several logs on one full disk, which delete their emergency
 * reserve files one after another: the space that the first ones free should not make the disk look healthy to the
 * others.
 */
export function nearlyFullBytes(segmentBytes: number): number {
  return 4 * segmentBytes
}

/**
 * Deletes the file that reserves disk space for a write-ahead log, if the disk is nearly full. The log must not be
 * open. A service that starts before the log is opened, such as a database on the same disk, may need the space.
 */
export async function freeReserveOfFullDisk(directory: string): Promise<void> {
  const path = join(directory, RESERVE_FILE)
  try {
    await rm(join(directory, DRAFT_FILE), { force: true })
    const { size } = await stat(path)
    if ((await nodeFiles.freeBytes(directory)) < nearlyFullBytes(size)) await rm(path, { force: true })
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== 'ENOENT') throw error
  }
}

/**
 * A file that only reserves disk space. When the disk fills up, the write-ahead log deletes this file before it stops.
 * The next start then has room for one more segment, which is enough to recover, truncate the log and delete old
 * segments.
 */
export class DiskReserve {
  readonly #options: DiskReserveOptions
  readonly #preparations = new SerialQueue()
  #isThere = false
  #isClosed = false

  constructor(options: DiskReserveOptions) {
    this.#options = options
  }

  get isThere(): boolean {
    return this.#isThere
  }

  /** Creates or enlarges the reserve in the background, or deletes it if it is not wanted. */
  prepare(): void {
    this.#preparations.run(() => this.#prepare()).catch(() => undefined)
  }

  /** Deletes the reserve, and stops recreating it. Never rejects. */
  async free(): Promise<void> {
    this.#isClosed = true
    await this.#preparations.pending
    // Ignore the error, because the log is about to report the more important one: that the disk is full.
    await this.#remove().catch(() => undefined)
  }

  async close(): Promise<void> {
    this.#isClosed = true
    await this.#preparations.pending
  }

  /**
   * Needs room for the next segment too, or the reserve itself would fill the disk. A reserve that is too small is kept
   * until the larger one replaces it.
   */
  async #prepare(): Promise<void> {
    const { directory, files, isWanted } = this.#options
    if (this.#isClosed) return
    const names = await files.list(directory)
    const path = join(directory, RESERVE_FILE)
    const draft = join(directory, DRAFT_FILE)
    if (names.includes(DRAFT_FILE)) await files.remove(draft)
    if (!isWanted()) {
      if (names.includes(RESERVE_FILE)) await this.#remove()
      this.#isThere = false
      return
    }
    const sizeBytes = this.#options.sizeBytes()
    if (names.includes(RESERVE_FILE)) {
      this.#isThere = (await this.#sizeOf(path)) >= sizeBytes
      if (this.#isThere) return
    }
    if ((await files.freeBytes(directory)) < 2 * sizeBytes) return
    if (!(await this.#fill(draft, sizeBytes))) {
      await files.remove(draft)
      return
    }
    await files.rename(draft, path)
    await files.syncDirectory(directory)
    this.#isThere = true
  }

  async #remove(): Promise<void> {
    const { directory, files } = this.#options
    await files.remove(join(directory, RESERVE_FILE))
    this.#isThere = false
    await files.syncDirectory(directory)
  }

  async #sizeOf(path: string): Promise<number> {
    const file = await this.#options.files.open(path, 'existing')
    try {
      return await file.size()
    } finally {
      await file.close()
    }
  }

  async #fill(draft: string, sizeBytes: number): Promise<boolean> {
    const { files, clock, isWanted, throttle } = this.#options
    const file = await files.open(draft, 'create')
    try {
      return await fillWithZeros(file, sizeBytes, {
        clock,
        isUnwanted: () => this.#isClosed || !isWanted(),
        throttle: throttle(),
      })
    } catch {
      return false
    } finally {
      await file.close()
    }
  }
}
