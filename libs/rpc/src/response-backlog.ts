import { type ByteParts, systemClock } from '@sluice/foundation'
import type { Connection } from './connection.js'
import { type Frame, frameSizeBytes } from './frame.js'

/** A larger response waits while more than `WINDOW_BYTES` are in the write buffer, so that smaller ones overtake it. */
const SMALL_BYTES = 64 * 1024
const WINDOW_BYTES = 2 * 1024 * 1024
/** The range of the interval at which the write buffer is checked. It grows while the buffer stays full. */
const RETRY_MS = { min: 1, max: 16 } as const

/** The responses of one connection that wait for room in its write buffer. */
export class ResponseBacklog {
  readonly #connection: Pick<Connection, 'send' | 'bufferedBytes'>
  /** By request id, oldest first. */
  readonly #frames = new Map<number, Frame<ByteParts>>()
  #bytes = 0
  #timer: NodeJS.Timeout | undefined

  constructor(connection: Pick<Connection, 'send' | 'bufferedBytes'>) {
    this.#connection = connection
  }

  get count(): number {
    return this.#frames.size
  }

  /** Includes the write buffer. */
  get unsentBytes(): number {
    return this.#bytes + this.#connection.bufferedBytes
  }

  /** Returns false if the response has to wait. */
  trySend(frame: Frame<ByteParts>, sizeBytes: number): boolean {
    return sizeBytes <= SMALL_BYTES
      ? this.#connection.send(frame)
      : this.#frames.size === 0 && this.#sendInWindow(frame)
  }

  add(frame: Frame<ByteParts>): void {
    this.remove(frame.id)
    this.#frames.set(frame.id, frame)
    this.#bytes += frameSizeBytes(frame.payload)
    this.#timer ??= systemClock.setTimeout(() => this.#drain(RETRY_MS.min), RETRY_MS.min)
  }

  remove(id: number): void {
    const frame = this.#frames.get(id)
    if (frame === undefined) return
    this.#frames.delete(id)
    this.#bytes -= frameSizeBytes(frame.payload)
  }

  clear(): void {
    systemClock.clearTimeout(this.#timer)
    this.#frames.clear()
    this.#bytes = 0
  }

  #sendInWindow(frame: Frame<ByteParts>): boolean {
    return this.#connection.bufferedBytes <= WINDOW_BYTES && this.#connection.send(frame)
  }

  #drain(waitedMs: number): void {
    let waitMs = Math.min(2 * waitedMs, RETRY_MS.max)
    for (const frame of this.#frames.values()) {
      if (!this.#sendInWindow(frame)) break
      this.remove(frame.id)
      waitMs = RETRY_MS.min
    }
    this.#timer = this.count === 0 ? undefined : systemClock.setTimeout(() => this.#drain(waitMs), waitMs)
  }
}
