import type { SimulatedProcess } from './simulated-process.js'

/** An iteration of the event loop takes time, so that a loop of immediates cannot stop the clock. */
export const TURN_MS = 0.02
const DELAY_MS_MAX = 2 ** 31 - 1

/** Node's `Timeout` and `Immediate` in virtual time. Unlike Node, it keeps fractions of a millisecond. */
export class VirtualTimer {
  readonly #process: SimulatedProcess
  readonly #delayMs: number
  readonly #repeats: boolean
  #callback: (() => void) | undefined
  #dueMs = 0
  #isQueued = false

  constructor(process: SimulatedProcess, callback: () => void, delayMs = 1, repeats = false) {
    this.#process = process
    this.#callback = callback
    this.#delayMs = delayMs > 0 && delayMs <= DELAY_MS_MAX ? Math.max(TURN_MS, delayMs) : 1
    this.#repeats = repeats
    this.refresh()
  }

  refresh(): this {
    this.#dueMs = this.#process.loop.nowMs + this.#delayMs
    if (!this.#isQueued) this.#enqueue()
    return this
  }

  close(): this {
    this.#callback = undefined
    return this
  }

  /** A simulated process runs until it exits or is killed, so references have no effect. */
  ref(): this {
    return this
  }

  unref(): this {
    return this
  }

  #enqueue(): void {
    this.#isQueued = true
    this.#process.at(this.#dueMs, () => this.#fire())
  }

  #fire(): void {
    this.#isQueued = false
    if (this.#callback === undefined) return
    if (this.#dueMs > this.#process.loop.nowMs) {
      this.#enqueue()
      return
    }
    if (this.#repeats) this.refresh()
    this.#process.record('timer', this.#delayMs)
    this.#process.cpu?.spend('event')
    this.#callback()
  }
}
