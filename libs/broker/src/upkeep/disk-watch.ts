import type { BrokerStats } from '@sluice/contracts'
import { nearlyFullBytes } from '@sluice/raft'
import type { Logger } from 'pino'
import { type DiskSpace, usableBytes } from './disk-space.js'

export interface DiskWatchParts {
  /** Measures the disk of the write-ahead log or of the database, whichever has less free space. */
  readonly fullestDisk: () => Promise<DiskSpace>
  readonly segmentBytes: number
  /** Returns the free disk space of each other broker in bytes, or `undefined` for a broker that does not respond. */
  readonly freeElsewhere: () => Promise<readonly (number | undefined)[]>
  /** Called when the broker starts or stops rejecting messages for lack of disk space. */
  readonly changed: () => void
  readonly logger: Logger
}

const MIB = 1024 * 1024

/**
 * Monitors the free space on the disks of the write-ahead log and the database. When either is nearly full, the broker
 * rejects new messages and the log gives up the space that it had preallocated for its next segment. This leaves room
 * to flush acknowledged messages to the database. Publishing resumes only when the free space reaches twice the
 * nearly-full threshold. The margin is needed because other brokers on the same disk also give up their preallocated
 * space, which raises the free space only temporarily.
 *
 * There is one exception: if a majority of brokers still have space, this broker keeps accepting messages until the
 * disk is full. If that is the log's disk, it then exits, and the other brokers take over. If it is the database's
 * disk, its flushes stall.
 */
export class DiskWatch {
  readonly #parts: DiskWatchParts
  #disk: DiskSpace | undefined
  #isNearlyFull = false
  #shortage: string | undefined

  constructor(parts: DiskWatchParts) {
    this.#parts = parts
  }

  /** The reason why there is no space for more messages, or `undefined` while there is. */
  get shortage(): string | undefined {
    return this.#shortage
  }

  /** The last measurement, or `undefined` if the file system does not report its size. */
  get stats(): BrokerStats['disk'] {
    if (this.#disk === undefined || this.#disk.totalBytes === 0) return undefined
    const shortage = this.#shortage
    const freeBytesMin = nearlyFullBytes(this.#parts.segmentBytes)
    return { ...this.#disk, freeBytesMin, ...(shortage !== undefined && { shortage }) }
  }

  /** Checks the free disk space once, and updates whether the broker rejects new messages. */
  async look(): Promise<void> {
    const { fullestDisk, segmentBytes, changed, logger } = this.#parts
    const fullBytes = nearlyFullBytes(segmentBytes)
    const before = this.#shortage
    try {
      const disk = await fullestDisk()
      this.#disk = disk
      const free = usableBytes(disk)
      this.#isNearlyFull = free < (this.#isNearlyFull ? 2 * fullBytes : fullBytes)
      if (!this.#isNearlyFull || (await this.#mostHaveRoom(2 * fullBytes))) this.#shortage = undefined
      else
        this.#shortage ??= `the disk of the ${disk.user} is nearly full (${Math.floor(free / MIB)} MiB free): publishing resumes when ${Math.ceil((2 * fullBytes) / MIB)} MiB are free`
    } catch (err) {
      logger.debug({ err }, 'could not read the free disk space')
    }
    if (this.#shortage === before) return
    if (this.#shortage === undefined) logger.info('disk space is available again; publishing has resumed')
    else logger.error({ reason: this.#shortage }, 'this broker is rejecting produce requests')
    changed()
  }

  /** Returns true if a majority of all brokers have this much free space. This broker counts as having none. */
  async #mostHaveRoom(bytes: number): Promise<boolean> {
    const others = await this.#parts.freeElsewhere()
    const withRoom = others.filter((free) => free !== undefined && free >= bytes).length
    return 2 * withRoom > others.length + 1
  }
}
