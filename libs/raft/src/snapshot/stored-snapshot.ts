import { join } from 'node:path'
import { type SerialQueue, toError } from '@sluice/foundation'
import type { RaftGroupId, SnapshotMeta } from '../core/types.js'
import { SnapshotClosedError, SnapshotCorruptError, SnapshotMissingError } from './errors.js'
import type { SnapshotFiles } from './files.js'
import { snapshotFileName } from './format.js'
import type { Gate } from './gate.js'
import type { ContentSource, SnapshotContent } from './snapshot-content.js'
import { readContent, readInfo, type SnapshotFileInfo } from './snapshot-file.js'

const READ_BYTES_MAX = 1024 * 1024

/** Shared state for reading a snapshot store's files. Concurrency is limited, and a file is open only during a read. */
export interface SnapshotReading {
  readonly directory: string
  readonly files: SnapshotFiles
  readonly gate: Gate
  /** Serialises all renames and deletions of each group's snapshot files. */
  readonly fileChanges: SerialQueue<RaftGroupId>
  readonly onDamaged: (error: SnapshotCorruptError) => void
  readonly onNotRemoved: (path: string, error: Error) => void
  /** Called after the attempt to delete a snapshot's file, whether or not it succeeded. */
  readonly onGone: (snapshot: StoredSnapshot) => void
}

/** A complete snapshot file. Its deletion is deferred while it has readers. */
export class StoredSnapshot {
  readonly info: SnapshotFileInfo
  readonly path: string
  readonly #reading: SnapshotReading
  #users = 0
  /** True once the file was deleted, or replaced by another with the same name. */
  #isReplaced = false
  #isUnwanted = false
  #damage: SnapshotCorruptError | undefined

  constructor(info: SnapshotFileInfo, reading: SnapshotReading) {
    this.info = info
    this.path = join(reading.directory, snapshotFileName({ group: info.group, ...info.meta, kind: 'snap' }))
    this.#reading = reading
  }

  /**
   * Loads a snapshot by reading its header and footer.
   * @throws SnapshotCorruptError
   */
  static async load(path: string, reading: SnapshotReading): Promise<StoredSnapshot> {
    const info = await reading.gate.run(async () => {
      const file = await reading.files.open(path, 'existing')
      try {
        return await readInfo(file, path)
      } finally {
        await file.close()
      }
    })
    const snapshot = new StoredSnapshot(info, reading)
    if (snapshot.path !== path)
      throw new SnapshotCorruptError({
        file: path,
        offset: 0,
        reason: 'the header does not match the file name',
      })
    return snapshot
  }

  get group(): RaftGroupId {
    return this.info.group
  }

  get meta(): SnapshotMeta {
    return this.info.meta
  }

  get damage(): SnapshotCorruptError | undefined {
    return this.#damage
  }

  open(): StoredSnapshotSource {
    this.#users++
    return new StoredSnapshotSource(this, () => {
      this.#users--
      if (this.#isUnwanted) void this.#reading.fileChanges.runFor(this.group, () => this.#removeUnused())
    })
  }

  /**
   * Reads a range of the snapshot's data, and verifies its checksums.
   * @throws SnapshotCorruptError, SnapshotMissingError, SnapshotBusyError
   */
  async read(offset: number, lengthBytes: number): Promise<Uint8Array> {
    const { gate, files, onDamaged } = this.#reading
    try {
      return await gate.run(async () => {
        if (this.#isReplaced) throw new SnapshotMissingError(`${this.path} no longer exists`)
        const file = await files.open(this.path, 'existing')
        try {
          return await readContent(file, this.path, this.info, { offset, lengthBytes })
        } finally {
          await file.close()
        }
      })
    } catch (error) {
      if (error instanceof SnapshotCorruptError && !this.#isReplaced) {
        this.#damage ??= error
        onDamaged(error)
      }
      throw error
    }
  }

  /** Records that another snapshot file with the same name has overwritten this one. */
  replace(): void {
    this.#isReplaced = true
  }

  /**
   * Deletes the snapshot file now, or when its last reader closes it. The caller must serialise this with the group's
   * other snapshot operations.
   */
  async discard(): Promise<void> {
    this.#isUnwanted = true
    await this.#removeUnused()
  }

  async #removeUnused(): Promise<void> {
    if (!this.#isUnwanted || this.#isReplaced || this.#users > 0) return
    this.#isReplaced = true
    try {
      await this.#reading.files.remove(this.path)
    } catch (error) {
      // The file is found and deleted again after the next start.
      this.#reading.onNotRemoved(this.path, toError(error))
    }
    this.#reading.onGone(this)
  }
}

/** Reads a stored snapshot. Offsets refer to its data, not to the file. */
export class StoredSnapshotSource implements ContentSource {
  readonly meta: SnapshotMeta
  readonly content: SnapshotContent
  readonly #snapshot: StoredSnapshot
  readonly #release: () => void
  #isClosed = false

  constructor(snapshot: StoredSnapshot, release: () => void) {
    const { meta, contentId, sizeBytes, contentCrc } = snapshot.info
    this.meta = meta
    this.content = { id: contentId, sizeBytes, crc: contentCrc }
    this.#snapshot = snapshot
    this.#release = release
  }

  get sizeBytes(): number {
    return this.content.sizeBytes
  }

  /**
   * Reads up to `lengthMax` bytes of snapshot data, and at most 1 MiB. The result is empty only at the end of the data.
   * @throws SnapshotCorruptError if a checksum does not match
   * @throws SnapshotClosedError, SnapshotBusyError
   */
  async read(offset: number, lengthMax: number): Promise<Uint8Array> {
    if (this.#isClosed) throw new SnapshotClosedError('the snapshot source is closed')
    if (!Number.isSafeInteger(offset) || offset < 0 || !(lengthMax >= 0))
      throw new RangeError(`invalid snapshot range: offset ${offset}, length ${lengthMax}`)
    const lengthBytes = Math.min(lengthMax, READ_BYTES_MAX, this.sizeBytes - offset)
    return lengthBytes > 0 ? this.#snapshot.read(offset, lengthBytes) : new Uint8Array(0)
  }

  close(): Promise<void> {
    if (!this.#isClosed) {
      this.#isClosed = true
      this.#release()
    }
    return Promise.resolve()
  }
}
