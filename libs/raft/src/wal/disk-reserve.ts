import { rm, stat } from 'node:fs/promises'
import { join } from 'node:path'
import { nodeFiles, type WalDisk } from './files.js'
import { fillWithZeros } from './zero-fill.js'

export interface DiskReserveOptions {
  readonly directory: string
  readonly files: WalDisk
  /** Size of the log's next segment. */
  readonly sizeBytes: () => number
  /** False while the room is needed for something else. */
  readonly isWanted: () => boolean
}

const RESERVE_FILE = 'wal-reserve'
/** Until the file is whole. */
const DRAFT_FILE = 'wal-reserve.tmp'

/**
 * A disk with less room is nearly full, bytes: there must be some for the log's next segments, and for the reserves of other
 * logs on the same disk, which are given up one after the other.
 */
export function nearlyFullBytes(segmentBytes: number): number {
  return 4 * segmentBytes
}

/**
 * Removes the reserve of a log that nobody has open, if its disk is nearly full: what must start before the log is opened,
 * such as a database on the same disk, may need the room.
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
 * A file that only takes up room. A log that met a full disk gives it up as it ends, so that the next
 * start has room for one more segment: enough to recover, to compact and so to let old segments go.
 */
export class DiskReserve {
  readonly #options: DiskReserveOptions
  #isThere = false
  #isClosed = false
  #work: Promise<void> = Promise.resolve()

  constructor(options: DiskReserveOptions) {
    this.#options = options
  }

  get isThere(): boolean {
    return this.#isThere
  }

  /**
   * Creates or enlarges the file in the background, unless the disk lacks room for it. Removes it while it is not wanted.
   */
  prepare(): void {
    this.#work = this.#work.then(() => this.#prepare()).catch(() => undefined)
  }

  /** Lets go of the room for good; what cannot be removed stays. */
  async free(): Promise<void> {
    this.#isClosed = true
    await this.#work
    // The log is about to say that the disk is full, which is what matters.
    await this.#remove().catch(() => undefined)
  }

  /** Ends what is under way. */
  async close(): Promise<void> {
    this.#isClosed = true
    await this.#work
  }

  /**
   * With room for one segment only, that is for the log's next one: a reserve in its place would make
   * the disk full. A reserve that is too small stays until the larger one replaces it.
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
    const { files, isWanted } = this.#options
    const file = await files.open(draft, 'create')
    try {
      return await fillWithZeros(file, sizeBytes, () => this.#isClosed || !isWanted())
    } catch {
      return false
    } finally {
      await file.close()
    }
  }
}
