import { closeSync, fstatSync, openSync, readSync, renameSync, statSync } from 'node:fs'

/** A log file that exceeds this size at startup is rotated to `<name>.1`. */
const LOG_BYTES_MAX = 16 * 1024 * 1024
const TAIL_BYTES = 4000

/** The PostgreSQL log file. The server writes to it directly, so logging never depends on this process. */
export class ServerLog {
  readonly path: string
  readonly descriptor: number
  readonly #start: number
  #closed = false

  constructor(path: string) {
    const size = statSync(path, { throwIfNoEntry: false })?.size ?? 0
    if (size > LOG_BYTES_MAX) renameSync(path, `${path}.1`)
    this.path = path
    this.descriptor = openSync(path, 'a+', 0o640)
    this.#start = fstatSync(this.descriptor).size
  }

  /** The current size of the log file in bytes, which grows whenever PostgreSQL logs. */
  get size(): number {
    return fstatSync(this.descriptor).size
  }

  /** Returns the last part of what PostgreSQL has logged since this process opened the log file. */
  tail(): string {
    const { size } = this
    const from = Math.max(this.#start, size - TAIL_BYTES)
    const bytes = Buffer.alloc(Math.max(0, size - from))
    const count = readSync(this.descriptor, bytes, 0, bytes.length, from)
    return bytes.toString('utf8', 0, count).trim()
  }

  close(): void {
    if (!this.#closed) closeSync(this.descriptor)
    this.#closed = true
  }
}
