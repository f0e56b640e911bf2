import type { TurnScheduler } from './turn-scheduler.js'

/** Idle hosts tick together, so a keep-alive can arrive this much before the tick to which it belongs. */
const EARLY_TICKS = 0.05

interface TickerParts {
  readonly scheduler: TurnScheduler
  readonly tickMs: number
  /** The interval of an idle host's keep-alives. */
  readonly idleTicks: number
  readonly tick: (skippedTicks: number, missedTicks: number) => void
}

/** A host's timer. While the host is idle, it fires only for keep-alives, and counts the ticks that it has skipped. */
export class Ticker {
  readonly #parts: TickerParts
  #cancel: (() => void) | undefined
  #isSlow = false
  /** The monotonic time of the last tick, if any may have been skipped since. */
  #tickedAt: number | undefined

  constructor(parts: TickerParts) {
    this.#parts = parts
    this.#fireEvery(1)
  }

  get isSlow(): boolean {
    return this.#isSlow
  }

  /** Since the last tick. At most `idleTicks`, so that a stall of this process does not count against its peers. */
  get skippedTicks(): number {
    return Math.min(Math.floor(this.#elapsedTicks() + EARLY_TICKS), this.#parts.idleTicks)
  }

  /** Call it during a tick. It has no effect if the scheduler has no clock. */
  slowDown(): void {
    if (this.#isSlow || this.#cancel === undefined) return
    this.#tickedAt = this.#parts.scheduler.monotonic?.()
    if (this.#tickedAt !== undefined) this.#fireEvery(this.#parts.idleTicks)
  }

  speedUp(): void {
    if (this.#isSlow) this.#fireEvery(1)
  }

  stop(): void {
    this.#cancel?.()
    this.#cancel = undefined
    this.#isSlow = false
  }

  #fireEvery(ticks: number): void {
    const cancelPrevious = this.#cancel
    this.#isSlow = ticks > 1
    this.#cancel = this.#parts.scheduler.every(ticks * this.#parts.tickMs, (lateMs) => this.#fire(lateMs))
    cancelPrevious?.()
  }

  /** After a stall, the tick waits until the frames that arrived meanwhile have been read. */
  #fire(lateMs = 0): void {
    const missedTicks = Math.floor(lateMs / this.#parts.tickMs)
    if (missedTicks === 0) this.#tick(0)
    else this.#parts.scheduler.soon(() => this.#tick(missedTicks))
  }

  #tick(missedTicks: number): void {
    const { scheduler, idleTicks, tick } = this.#parts
    const ticks = this.#tickedAt === undefined ? 1 : Math.round(this.#elapsedTicks())
    // A shared timer can run the new interval together with the one that it replaces.
    if (ticks === 0) return
    this.#tickedAt = this.#isSlow ? scheduler.monotonic?.() : undefined
    // A stall of this process does not count against its peers.
    tick(ticks > idleTicks + 1 ? 0 : ticks - 1, missedTicks)
  }

  #elapsedTicks(): number {
    const { scheduler, tickMs } = this.#parts
    return this.#tickedAt === undefined ? 0 : (scheduler.monotonic!() - this.#tickedAt) / tickMs
  }
}
