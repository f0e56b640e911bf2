import { BrokerError } from '@sluice/domain'
import type { Clock } from '@sluice/foundation'

/** The bounds of one kind of request, such as lookups or moves. */
export const REQUEST_QUEUE = { countMax: 10_000, bytesMax: 64 * 1024 * 1024 } as const

/** Who waits for the lock. A round, which publishes due messages, goes before every request. */
export type LockPriority = 'round' | 'request'

/**
 * Runs the users of a schedule index one at a time. Requests cannot starve, because a round does not hold the lock while it sends
 * its messages. Most queue in a `DecisionBatcher`, so only a few wait here.
 */
export class IndexLock {
  readonly #clock: Pick<Clock, 'monotonic'>
  readonly #waiting: Record<LockPriority, { readonly sinceMs: number; start(): void }[]> = {
    round: [],
    request: [],
  }
  #isHeld = false

  constructor(clock: Pick<Clock, 'monotonic'>) {
    this.#clock = clock
  }

  /** How long a round has been waiting for the lock. */
  get roundWaitMs(): number {
    const [first] = this.#waiting.round
    return first === undefined ? 0 : this.#clock.monotonic() - first.sinceMs
  }

  /** @throws BrokerError OVERLOADED */
  async run<T>(priority: LockPriority, use: () => Promise<T>): Promise<T> {
    if (this.#waiting[priority].length >= REQUEST_QUEUE.countMax) throw queueFull()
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
    const next = this.#waiting.round.shift() ?? this.#waiting.request.shift()
    this.#isHeld = next !== undefined
    next?.start()
  }
}

export function queueFull(): BrokerError {
  return new BrokerError(
    'OVERLOADED',
    "too many requests are queued for the topic's delayed messages and schedules; retry with backoff",
    { component: 'broker', outcome: 'no' },
  )
}
