import type { Delivery } from './delivery.js'

/** The bounds of the time until the next check for overdue messages. */
const CHECK_MS = { min: 25, max: 250 } as const

/** The messages of one fetch response, and the monotonic time by which they should have started. */
interface Deadline {
  readonly deliveries: readonly Delivery[]
  readonly dueAt: number
}

/**
 * Detects prefetched messages that wait too long for a handler. It keeps one deadline for each fetch response, and its
 * timer stops at the first check that finds none of their messages waiting.
 */
export class PrefetchDeadlines {
  readonly #onOverdue: () => void
  #deadlines: readonly Deadline[] = []
  #timer: NodeJS.Timeout | undefined
  #checkAt = Infinity

  /** @param onOverdue called repeatedly while a prefetched message is overdue */
  constructor(onOverdue: () => void) {
    this.#onOverdue = onOverdue
  }

  add(deliveries: readonly Delivery[], waitMsMax: number): void {
    if (deliveries.length === 0 || waitMsMax === Infinity) return
    const now = performance.now()
    this.#deadlines = [...this.#deadlines.filter(isOpen), { deliveries, dueAt: now + waitMsMax }]
    this.#checkWithin(waitMsMax, now)
  }

  #checkWithin(waitMs: number, now: number): void {
    const delayMs = Math.min(Math.max(Math.ceil(waitMs), CHECK_MS.min), CHECK_MS.max)
    if (now + delayMs >= this.#checkAt) return
    clearTimeout(this.#timer)
    this.#checkAt = now + delayMs
    this.#timer = setTimeout(() => this.#check(), delayMs).unref()
  }

  #check(): void {
    const now = performance.now()
    this.#checkAt = Infinity
    this.#deadlines = this.#deadlines.filter(isOpen)
    if (this.#deadlines.some(({ dueAt }) => dueAt <= now)) this.#onOverdue()
    for (const { dueAt } of this.#deadlines) this.#checkWithin(dueAt - now, now)
  }
}

function isOpen({ deliveries }: Deadline): boolean {
  return deliveries.some(({ state }) => state === 'prefetched')
}
