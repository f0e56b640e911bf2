import type { Clock } from '@sluice/foundation'

/** The release of due messages goes before every request. */
export type TurnPriority = 'release' | 'request'

/**
 * Runs the users of a schedule index one at a time. Requests cannot starve, because a release holds no turn while it sends
 * its round. They queue in a `TurnBatcher`, so only a few wait here.
 */
export class TurnLock {
  readonly #clock: Pick<Clock, 'monotonic'>
  readonly #waiting: Record<TurnPriority, { readonly sinceMs: number; start(): void }[]> = {
    release: [],
    request: [],
  }
  #isHeld = false

  constructor(clock: Pick<Clock, 'monotonic'>) {
    this.#clock = clock
  }

  /** How long a release has been waiting for the current turn to end. */
  get releaseWaitMs(): number {
    const [first] = this.#waiting.release
    return first === undefined ? 0 : this.#clock.monotonic() - first.sinceMs
  }

  async run<T>(priority: TurnPriority, use: () => Promise<T>): Promise<T> {
    await new Promise<void>((start) => {
      this.#waiting[priority].push({ sinceMs: this.#clock.monotonic(), start })
      if (!this.#isHeld) this.#startNext()
    })
    try {
      return await use()
    } finally {
      this.#startNext()
    }
  }

  #startNext(): void {
    const next = this.#waiting.release.shift() ?? this.#waiting.request.shift()
    this.#isHeld = next !== undefined
    next?.start()
  }
}
