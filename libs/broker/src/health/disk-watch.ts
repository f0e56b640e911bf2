import type { BrokerStats } from '@sluice/contracts'
import type { Clock } from '@sluice/foundation'
import type { Logger } from 'pino'
import { allowanceBytes, diskBudget, type EssentialWrite, floorBytes } from '../disk-budget.js'
import { type DiskSpace, usableBytes } from './disk-space.js'

export interface DiskWatchParts {
  readonly fullestDisk: () => Promise<DiskSpace>
  readonly segmentBytes: number
  /** The free disk bytes of each other broker, or `undefined` for one that does not respond. */
  readonly freeElsewhere: () => Promise<readonly (number | undefined)[]>
  /** Called when the broker starts or stops rejecting messages for lack of disk space. */
  readonly changed: () => void
  readonly clock: Clock
  readonly logger: Logger
}

const MIB = 1024 * 1024
const AMPLE_BYTES = 4096 * MIB
/** Interval between checks while the log is being written. Producers can use up the margin between two periodic checks. */
const BUSY_CHECK_MS = 50
/** The same with ample space, which no disk can fill in this time. */
const AMPLE_CHECK_MS = 500

/**
 * Monitors the disks of the WAL and the database. When either is nearly full, the broker rejects new messages and the
 * WAL frees its preallocated segment, which leaves room to flush acknowledged messages. Publishing resumes only well
 * above the threshold, because other brokers on the same disk also free their segments, but only temporarily.
 *
 * If a majority of brokers still have space, this one accepts messages until its disk is full. It then exits if that is
 * the WAL's disk, and otherwise its flushes stall.
 */
export class DiskWatch {
  readonly #parts: DiskWatchParts
  #disk: DiskSpace | undefined
  #checking: Promise<void> | undefined
  #checkedAtMs = 0
  #isNearlyFull = false
  #shortage: string | undefined
  /** The part of the allowance that cancellations have used. */
  #allowedBytes = 0

  constructor(parts: DiskWatchParts) {
    this.#parts = parts
  }

  get shortage(): string | undefined {
    return this.#shortage
  }

  /** True if the disk is too far from full to need frequent periodic checks. */
  get hasAmpleSpace(): boolean {
    return !this.#isNearlyFull && this.#disk !== undefined && usableBytes(this.#disk) > AMPLE_BYTES
  }

  /**
   * Like `shortage`, but a write that is given may use part of the remaining space.
   * @param sizeBytes counts against the write's allowance, if it is admitted
   */
  shortageFor(write?: EssentialWrite, sizeBytes = 0): string | undefined {
    const disk = this.#disk
    if (this.#shortage === undefined || write === undefined || disk === undefined) return this.#shortage
    const budget = diskBudget(disk, this.#parts.segmentBytes)
    if (disk.freeBytes < floorBytes(budget, write)) return this.#shortage
    if (write !== 'cancellations' || disk.freeBytes >= floorBytes(budget, 'dead-letters')) return undefined
    if (this.#allowedBytes >= allowanceBytes(budget)) return this.#shortage
    this.#allowedBytes += sizeBytes
    return undefined
  }

  /** The last measurement, or `undefined` if the file system does not report its size. */
  get stats(): BrokerStats['disk'] {
    if (this.#disk === undefined || this.#disk.totalBytes === 0) return undefined
    const shortage = this.#shortage
    const freeBytesMin = diskBudget(this.#disk, this.#parts.segmentBytes).stopBytes
    return { ...this.#disk, freeBytesMin, ...(shortage !== undefined && { shortage }) }
  }

  /** Call it after each write to the log. */
  written(): void {
    const intervalMs = this.hasAmpleSpace ? AMPLE_CHECK_MS : BUSY_CHECK_MS
    if (this.#parts.clock.monotonic() - this.#checkedAtMs < intervalMs) return
    // A check of a nearly full disk also queries the other brokers.
    if (this.#isNearlyFull) this.#measure().catch(() => undefined)
    else void this.check()
  }

  check(): Promise<void> {
    this.#checking ??= this.#check().finally(() => (this.#checking = undefined))
    return this.#checking
  }

  async #check(): Promise<void> {
    const { segmentBytes, changed, logger } = this.#parts
    const hadRoom = this.#shortage === undefined
    try {
      const disk = await this.#measure()
      const free = usableBytes(disk)
      const { stopBytes, resumeBytes } = diskBudget(disk, segmentBytes)
      this.#isNearlyFull = free < (this.#isNearlyFull ? resumeBytes : stopBytes)
      if (!this.#isNearlyFull || (await this.#mostHaveRoom(2 * stopBytes))) this.#shortage = undefined
      else
        this.#shortage = `the disk of the ${disk.user} is nearly full (${Math.floor(free / MIB)} MiB free): publishing resumes when ${Math.ceil(resumeBytes / MIB)} MiB are free`
    } catch (err) {
      logger.debug({ err }, 'could not read the free disk space')
    }
    if ((this.#shortage === undefined) === hadRoom) return
    if (this.#shortage === undefined) logger.info('disk space is available again; publishing has resumed')
    else logger.error({ reason: this.#shortage }, 'this broker is rejecting produce requests')
    changed()
  }

  async #measure(): Promise<DiskSpace> {
    const { fullestDisk, segmentBytes, clock } = this.#parts
    this.#checkedAtMs = clock.monotonic()
    const disk = (this.#disk = await fullestDisk())
    if (disk.freeBytes >= floorBytes(diskBudget(disk, segmentBytes), 'dead-letters')) this.#allowedBytes = 0
    return disk
  }

  /** Returns true if a majority of all brokers have this much free space. This broker counts as having none. */
  async #mostHaveRoom(bytes: number): Promise<boolean> {
    const others = await this.#parts.freeElsewhere()
    const withRoom = others.filter((free) => free !== undefined && free >= bytes).length
    return 2 * withRoom > others.length + 1
  }
}
