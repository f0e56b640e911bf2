import type { EventLoop } from '../world/event-loop.js'

/** A connection sends at most this much before the others have their turn. */
export const BURST_BYTES = 16 * 1024

/** Bandwidth that connections share. Each has one burst waiting at a time, so they get equal shares, as with TCP. */
export class Wire {
  readonly #loop: EventLoop
  readonly #bytesPerMs: number
  #freeAtMs = 0

  constructor(loop: EventLoop, megabitsPerSecond: number) {
    this.#loop = loop
    this.#bytesPerMs = (megabitsPerSecond * 1000) / 8
  }

  /** Calls `done` outside any process, when the last byte has left the sender. */
  carry(sizeBytes: number, done: () => void): void {
    this.#freeAtMs = Math.max(this.#freeAtMs, this.#loop.nowMs) + sizeBytes / this.#bytesPerMs
    this.#loop.at(this.#freeAtMs, done)
  }
}
