import type { Delivery } from './delivery.js'

const CHECK_MS = 25

/** The messages of one fetch response, and the monotonic time by which they should have started. */
interface Deadline {
  readonly deliveries: readonly Delivery[]
  readonly dueAt: number
}

/** Detects prefetched messages that wait too long for a handler. Its timer runs only while messages wait. */
export class PrefetchDeadlines {
  readonly #onOverdue: () => void
  #deadlines: readonly Deadline[] = []
  #timer: NodeJS.Timeout | undefined

  /** @param onOverdue called repeatedly while a prefetched message is overdue */
  constructor(onOverdue: () => void) {
    this.#onOverdue = onOverdue
  }

  add(deliveries: readonly Delivery[], waitMsMax: number): void {
    if (deliveries.length === 0 || waitMsMax === Infinity) return
    this.#deadlines = [
      ...this.#deadlines.filter(isOpen),
      { deliveries, dueAt: performance.now() + waitMsMax },
    ]
    this.#timer ??= setInterval(() => this.#check(), CHECK_MS).unref()
  }

  #check(): void {
    const now = performance.now()
    this.#deadlines = this.#deadlines.filter(isOpen)
    if (this.#deadlines.some(({ dueAt }) => dueAt <= now)) this.#onOverdue()
    if (this.#deadlines.length > 0) return
    clearInterval(this.#timer)
    this.#timer = undefined
  }
}

function isOpen({ deliveries }: Deadline): boolean {
  return deliveries.some(({ state }) => state === 'prefetched')
}
