import { closeSync, fstatSync, mkdirSync, openSync, renameSync, writeFileSync } from 'node:fs'
import { dirname } from 'node:path'
import { LOG_FILE_BYTES_MAX } from '@sluice/foundation'

/** A log file. At its size limit it is rotated to `<path>.1`, replacing the previous rotated file. */
export class LogFile {
  readonly path: string
  readonly #sizeBytesMax: number
  #file: number | undefined
  #sizeBytes = 0
  /** Whether the last line may have been written only in part, for example on a full disk. */
  #isTorn = false

  constructor(path: string, sizeBytesMax = LOG_FILE_BYTES_MAX.service) {
    this.path = path
    this.#sizeBytesMax = sizeBytesMax
  }

  append(line: string): void {
    const bytes = Buffer.from(`${this.#isTorn ? '\n' : ''}${line}\n`)
    if (this.#file !== undefined && this.#sizeBytes + bytes.length > this.#sizeBytesMax) this.#setAside()
    this.#file ??= this.#open()
    this.#isTorn = true
    // `writeFileSync` writes the whole buffer, whereas `writeSync` may write only part of it.
    writeFileSync(this.#file, bytes)
    this.#isTorn = false
    this.#sizeBytes += bytes.length
  }

  close(): void {
    if (this.#file !== undefined) closeSync(this.#file)
    this.#file = undefined
  }

  #open(): number {
    mkdirSync(dirname(this.path), { recursive: true })
    const file = openSync(this.path, 'a')
    this.#sizeBytes = fstatSync(file).size
    return file
  }

  #setAside(): void {
    this.close()
    renameSync(this.path, `${this.path}.1`)
  }
}
