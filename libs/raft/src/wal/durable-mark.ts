import { join } from 'node:path'
import { crc32 } from 'node:zlib'
import { type WalFile, type WalFiles, writeWhole } from './files.js'
import { viewOf } from './format.js'

/*
 * File format, little endian: magic u32 | crc32 u32 of the rest | lsn f64 | node uuid 16 bytes.
 */
const FILE_NAME = 'wal-durable'
const MAGIC = 0x4b_52_4d_57
const MARK_BYTES = 32
const HEAD_BYTES = 8
const UUID_BYTES = 16

/**
 * A side file that records the log sequence number (LSN) up to which the write-ahead log is durable. It is written
 * after every fsync, but never fsynced itself, so its LSN may be too low but never too high. A log that ends before
 * that LSN has lost data, which would otherwise look like a torn write.
 */
export class DurableMark {
  readonly #directory: string
  readonly #files: WalFiles
  readonly #mark = Buffer.alloc(MARK_BYTES)
  readonly #view = viewOf(this.#mark)
  readonly #body = this.#mark.subarray(HEAD_BYTES)
  #file: WalFile | undefined
  #lsn = 0
  #writing: Promise<void> | undefined
  #isClosed = false

  constructor(parts: {
    readonly directory: string
    readonly files: WalFiles
    readonly nodeUuid: Uint8Array
  }) {
    this.#directory = parts.directory
    this.#files = parts.files
    this.#mark.writeUInt32LE(MAGIC, 0)
    this.#mark.set(parts.nodeUuid, MARK_BYTES - UUID_BYTES)
  }

  /** Returns 0 if the file is missing or invalid. */
  async read(): Promise<number> {
    const names = await this.#files.list(this.#directory)
    const path = join(this.#directory, FILE_NAME)
    if (!names.includes(FILE_NAME)) {
      // Continue without the file if it cannot be created, because the disk may still have room for the log.
      this.#file = await this.#files.open(path, 'create').catch(() => undefined)
      return 0
    }
    this.#file = await this.#files.open(path, 'existing')
    const bytes = Buffer.alloc(MARK_BYTES)
    const length = await this.#file.read(bytes, 0)
    const isWhole = length === MARK_BYTES && bytes.readUInt32LE(0) === MAGIC
    if (!isWhole || bytes.readUInt32LE(4) !== crc32(bytes.subarray(HEAD_BYTES))) return 0
    const isOurs = bytes
      .subarray(MARK_BYTES - UUID_BYTES)
      .equals(this.#mark.subarray(MARK_BYTES - UUID_BYTES))
    return isOurs ? bytes.readDoubleLE(HEAD_BYTES) : 0
  }

  /** A failure to write the mark is harmless. */
  durable(lsn: number): void {
    this.#lsn = lsn
    if (this.#file === undefined || this.#isClosed) return
    if (this.#file.writeAtOnce === undefined) {
      this.#writing ??= this.#write(this.#file)
      return
    }
    try {
      this.#file.writeAtOnce(this.#encoded(), 0)
    } catch {
      // The file keeps an older LSN, which is still correct.
    }
  }

  async close(): Promise<void> {
    this.#isClosed = true
    await this.#writing
    await this.#file?.close()
  }

  #encoded(): Buffer {
    this.#view.setFloat64(HEAD_BYTES, this.#lsn, true)
    this.#view.setUint32(4, crc32(this.#body), true)
    return this.#mark
  }

  async #write(file: WalFile): Promise<void> {
    try {
      for (let written = -1; written !== this.#lsn;) {
        written = this.#lsn
        await writeWhole(file, this.#encoded(), 0)
      }
    } catch {
      // The file keeps an older LSN, which is still correct.
    } finally {
      this.#writing = undefined
    }
  }
}
