import type { Delivery } from './delivery.js'
import type { HeldDeliveries } from './held-deliveries.js'

const CHECK_MS = 25

/** Detects prefetched messages that wait too long for a handler. Its timer runs only while messages wait. */
export class PrefetchDeadlines {
  readonly #onOverdue: () => void
  readonly #held: HeldDeliveries
  #timer: NodeJS.Timeout | undefined

  /** @param onOverdue called repeatedly while a prefetched message is overdue */
  constructor(held: HeldDeliveries, onOverdue: () => void) {
    this.#held = held
    this.#onOverdue = onOverdue
  }

  add(deliveries: readonly Delivery[], waitMsMax: number): void {
    if (deliveries.length === 0 || waitMsMax === Infinity) return
    const dueAt = performance.now() + waitMsMax
    for (const delivery of deliveries) delivery.dueAt = dueAt
    this.#timer ??= setInterval(() => this.#check(), CHECK_MS).unref()
  }

  #check(): void {
    const { nextDueAt } = this.#held
    if (nextDueAt <= performance.now()) this.#onOverdue()
    if (nextDueAt < Infinity) return
    clearInterval(this.#timer)
    this.#timer = undefined
  }
}
