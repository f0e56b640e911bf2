import type { TurnScheduler } from '../host/turn-scheduler.js'

/** Drives all ticks of a node, either with timers or manually. */
export class TickScheduler implements TurnScheduler {
  readonly #auto: boolean
  readonly #runs = new Set<() => void>()

  constructor(auto: boolean) {
    this.#auto = auto
  }

  soon(run: () => void): void {
    setImmediate(run)
  }

  every(intervalMs: number, run: () => void): () => void {
    this.#runs.add(run)
    const timer = this.#auto ? setInterval(run, intervalMs) : undefined
    return () => {
      clearInterval(timer)
      this.#runs.delete(run)
    }
  }

  /** Runs every registered callback once. */
  tick(): void {
    for (const run of [...this.#runs]) run()
  }
}
