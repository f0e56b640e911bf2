import { statfs } from 'node:fs/promises'
import { nearlyFullBytes } from '@sluice/raft'
import type { Logger } from 'pino'

export interface DiskWatchParts {
  /** Bytes that may still be written to the disk of the log. */
  readonly freeBytes: () => Promise<number>
  readonly segmentBytes: number
  /** Free bytes on the disks of the other brokers; `undefined` for one that does not answer. */
  readonly freeElsewhere: () => Promise<readonly (number | undefined)[]>
  /** `shortage` is another one now. */
  readonly changed: () => void
  readonly logger: Logger
}

const MIB = 1024 * 1024

/**
 * Watches the room on the disk of the log. On a disk that is nearly full the rest is for what is acknowledged already, and
 * for the databases that are to store it: the broker takes no more messages, and the log gives up its reserve. It goes on
 * when there is twice as much room, since the reserves of other brokers on the same disk are room for a moment too.
 *
 * While most of the brokers have room, only this one's disk is full. The broker then goes on until the log meets the end of
 * the disk, and the others take over.
 */
export class DiskWatch {
  readonly #parts: DiskWatchParts
  #isNearlyFull = false
  #shortage: string | undefined

  constructor(parts: DiskWatchParts) {
    this.#parts = parts
  }

  /** Why there is no room for more messages; `undefined` while there is. */
  get shortage(): string | undefined {
    return this.#shortage
  }

  /** Looks once. What it finds is told by `shortage`. */
  async look(): Promise<void> {
    const { freeBytes, segmentBytes, changed, logger } = this.#parts
    const fullBytes = nearlyFullBytes(segmentBytes)
    const before = this.#shortage
    try {
      const free = await freeBytes()
      this.#isNearlyFull = free < (this.#isNearlyFull ? 2 * fullBytes : fullBytes)
      if (!this.#isNearlyFull || (await this.#mostHaveRoom(2 * fullBytes))) this.#shortage = undefined
      else
        this.#shortage ??= `the disk of the broker is nearly full (${Math.floor(free / MIB)} MiB free): it takes messages again when ${Math.ceil((2 * fullBytes) / MIB)} MiB are free`
    } catch (err) {
      logger.debug({ err }, 'the room on the disk is not known')
    }
    if (this.#shortage === before) return
    if (this.#shortage === undefined) logger.info('there is room on the disk again')
    else logger.error({ reason: this.#shortage }, 'this broker takes no more messages')
    changed()
  }

  /** This broker has none. */
  async #mostHaveRoom(bytes: number): Promise<boolean> {
    const others = await this.#parts.freeElsewhere()
    const withRoom = others.filter((free) => free !== undefined && free >= bytes).length
    return 2 * withRoom > others.length + 1
  }
}

/** What may still be written to a directory's disk, bytes. A file system that does not tell its size has no end. */
export async function freeBytesOf(directory: string): Promise<number> {
  const { bavail, blocks, bsize } = await statfs(directory)
  return blocks === 0 ? Number.POSITIVE_INFINITY : bavail * bsize
}
