import { type Clock, TurnoverMap } from '@sluice/foundation'
import type { Call } from './call.js'

/** How often deadlines are looked at: a time-out is late by at most this, milliseconds. */
const sweepIntervalMs = 50

/** The calls that wait for an answer. One timer watches all their deadlines, instead of one each. */
export class OpenCalls {
  readonly #clock: Clock
  readonly #calls = new TurnoverMap<number, Call>()
  #timer: NodeJS.Timeout | undefined

  constructor(clock: Clock) {
    this.#clock = clock
  }

  get count(): number {
    return this.#calls.size
  }

  add(call: Call): void {
    this.#calls.set(call.number, call)
    this.#timer ??= setInterval(() => this.#sweep(), sweepIntervalMs).unref()
  }

  delete(call: Call): void {
    this.#calls.delete(call.number)
  }

  /** Answers every call that is open: this process stops. */
  stopAll(): void {
    for (const call of [...this.#calls.values()]) call.stop()
  }

  close(): void {
    clearInterval(this.#timer)
    this.#timer = undefined
  }

  #sweep(): void {
    const now = this.#clock.monotonic()
    for (const call of [...this.#calls.values()]) if (call.deadlineMs <= now) call.expire()
  }
}
