import { type Clock, TurnoverMap } from '@sluice/foundation'
import type { Call } from './call.js'

/**
 * The interval at which the deadlines of in-flight requests are checked, and therefore the most by which a timeout
 * fires late.
 */
const sweepIntervalMs = 50

/** Tracks in-flight requests. One shared timer checks all their deadlines, instead of one timer per request. */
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

  /** Fails every in-flight request with SHUTTING_DOWN. */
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
