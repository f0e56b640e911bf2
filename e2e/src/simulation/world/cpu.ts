import type { EventLoop } from './event-loop.js'

/**
 * The CPU time of each unit of work on a real core. Together they are near the measured cost of a publish: about a
 * millisecond alone, and a tenth of that in a batch.
 */
const COSTS_MS = {
  /** A timer, an immediate, a read from a socket, or the completion of a file operation or query. */
  event: 0.015,
  write: 0.02,
  /** Both the sender and the receiver pay for frames and bytes. */
  frame: 0.015,
  byte: 2e-6,
  raftMessage: 0.005,
  raftEntry: 0.015,
} as const

export type Work = keyof typeof COSTS_MS

/** A process's only thread. An event takes effect at once, and later events wait until its CPU time has passed. */
export class Cpu {
  /** Multiplies the costs: 1 is a real core, and 10 is ten times slower. */
  slowdown: number
  usedMs = 0
  readonly #loop: EventLoop
  readonly #waiting: (() => void)[] = []
  #busyUntilMs = 0

  constructor(loop: EventLoop, slowdown: number) {
    this.#loop = loop
    this.slowdown = slowdown
  }

  spend(work: Work, count = 1): void {
    const ms = COSTS_MS[work] * count * this.slowdown
    this.usedMs += ms
    this.#busyUntilMs = Math.max(this.#busyUntilMs, this.#loop.nowMs) + ms
  }

  /** Runs events in the order of their arrival. */
  run(event: () => void): void {
    if (this.#waiting.length === 0 && this.#busyUntilMs <= this.#loop.nowMs) {
      event()
      return
    }
    this.#waiting.push(event)
    if (this.#waiting.length === 1) this.#loop.at(this.#busyUntilMs, this.#runNext)
  }

  /** An event's cost is known only after its promise continuations, so the next call checks the time again. */
  readonly #runNext = (): void => {
    const event = this.#busyUntilMs <= this.#loop.nowMs ? this.#waiting.shift() : undefined
    if (this.#waiting.length > 0) this.#loop.at(this.#busyUntilMs, this.#runNext)
    event?.()
  }
}
