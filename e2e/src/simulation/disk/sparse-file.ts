import type { Random } from '@sluice/foundation'

/** The unit that a disk writes atomically. */
export const SECTOR_BYTES = 512
const ZEROS = Buffer.alloc(64 * 1024)

/** The whole sectors that one write has produced. They share it, because an object for each would slow garbage collection. */
interface Extent {
  readonly position: number
  readonly bytes: Buffer
}

/** A file's content in the page cache and on the disk. Preallocated zeros are not stored. */
export class SparseFile {
  /** By sector number. An extent never changes, so both maps can share it. */
  #cached = new Map<number, Extent>()
  #durable = new Map<number, Extent>()
  readonly #dirty = new Set<number>()
  #sizeBytes = 0
  #durableSizeBytes = 0
  /** Only zeros follow this offset. */
  #dataEnd = 0

  get sizeBytes(): number {
    return this.#sizeBytes
  }

  /** Returns the number of bytes read. */
  read(target: Uint8Array, position: number): number {
    const count = Math.max(0, Math.min(target.length, this.#sizeBytes - position))
    target.fill(0, 0, count)
    const end = Math.min(position + count, this.#dataEnd)
    for (let at = position; at < end; at += SECTOR_BYTES - (at % SECTOR_BYTES)) {
      const content = this.#contentOf(sectorOf(at))
      const skipped = at % SECTOR_BYTES
      content?.copy(target, at - position, skipped, skipped + end - at)
    }
    return count
  }

  write(bytes: Uint8Array, position: number): void {
    if (bytes.length === 0) return
    const end = position + bytes.length
    this.#sizeBytes = Math.max(this.#sizeBytes, end)
    if (position >= this.#dataEnd && isAllZeros(bytes)) return
    this.#dataEnd = Math.max(this.#dataEnd, end)
    const [first, last] = [sectorOf(position), sectorOf(end - 1)]
    const extent = { position: first * SECTOR_BYTES, bytes: Buffer.alloc((last - first + 1) * SECTOR_BYTES) }
    for (const sector of [first, last])
      this.#contentOf(sector)?.copy(extent.bytes, (sector - first) * SECTOR_BYTES)
    extent.bytes.set(bytes, position - extent.position)
    for (let sector = first; sector <= last; sector++) {
      this.#cached.set(sector, extent)
      this.#dirty.add(sector)
    }
  }

  empty(): void {
    for (const sector of this.#cached.keys()) this.#dirty.add(sector)
    this.#cached.clear()
    this.#sizeBytes = 0
    this.#dataEnd = 0
  }

  /**
   * Starts an fsync of the file, or of the range that an O_DSYNC write covers, and returns the function that ends it.
   * Sectors that become dirty in between stay dirty. As on Linux, the sectors of a failed fsync count as clean.
   */
  beginSync(from = 0, to = Number.POSITIVE_INFINITY): (hasSucceeded: boolean) => void {
    const sectors = [...this.#dirty].filter(
      (sector) => sector >= sectorOf(from) && sector * SECTOR_BYTES < to,
    )
    const end = Math.min(to, this.#sizeBytes)
    return (hasSucceeded) => {
      for (const sector of sectors)
        if (this.#dirty.delete(sector) && hasSucceeded) this.#copy(sector, this.#durable)
      if (hasSucceeded)
        this.#durableSizeBytes = Math.min(this.#sizeBytes, Math.max(this.#durableSizeBytes, end))
    }
  }

  /** Returns the file after a power loss, which each unsynced sector and an unsynced size may or may not survive. */
  afterPowerLoss(random: Random): SparseFile {
    const file = new SparseFile()
    file.#sizeBytes = random.below(2) === 0 ? this.#durableSizeBytes : this.#sizeBytes
    file.#cached = new Map(this.#durable)
    for (const sector of this.#dirty) {
      if (random.below(2) === 0) continue
      this.#copy(sector, file.#cached)
      file.#sizeBytes = Math.max(file.#sizeBytes, Math.min((sector + 1) * SECTOR_BYTES, this.#sizeBytes))
    }
    file.#dropBeyondSize()
    file.#durable = new Map(file.#cached)
    file.#durableSizeBytes = file.#sizeBytes
    return file
  }

  #contentOf(sector: number): Buffer | undefined {
    const extent = this.#cached.get(sector)
    const start = sector * SECTOR_BYTES - (extent?.position ?? 0)
    return extent?.bytes.subarray(start, start + SECTOR_BYTES)
  }

  #copy(sector: number, target: Map<number, Extent>): void {
    const content = this.#cached.get(sector)
    if (content === undefined) target.delete(sector)
    else target.set(sector, content)
  }

  #dropBeyondSize(): void {
    for (const sector of this.#cached.keys()) {
      const keptBytes = Math.min(SECTOR_BYTES, this.#sizeBytes - sector * SECTOR_BYTES)
      if (keptBytes <= 0) this.#cached.delete(sector)
      else if (keptBytes < SECTOR_BYTES)
        this.#cached.set(sector, {
          position: sector * SECTOR_BYTES,
          bytes: Buffer.from(this.#contentOf(sector)!).fill(0, keptBytes),
        })
      this.#dataEnd = Math.max(this.#dataEnd, sector * SECTOR_BYTES + keptBytes)
    }
  }
}

function sectorOf(position: number): number {
  return Math.floor(position / SECTOR_BYTES)
}

function isAllZeros(bytes: Uint8Array): boolean {
  for (let at = 0; at < bytes.length; at += ZEROS.length) {
    const count = Math.min(ZEROS.length, bytes.length - at)
    if (ZEROS.compare(bytes, at, at + count, 0, count) !== 0) return false
  }
  return true
}
