import type { Delivery } from './delivery.js'
import type { Failure } from './failure.js'

/** The longest wait for the handler's end. A handler may continue for a long time, or wait for the redelivery itself. */
const WAIT_MS_MAX = 5000

type Send = (delivery: Delivery, failure: Failure | undefined, delayMs: number | undefined) => void

/** Holds the nacks without an error until their handlers end, because the cluster cannot add a thrown error later. */
export class PendingNacks {
  readonly #send: Send
  readonly #pending = new Map<
    Delivery,
    { readonly delayMs: number | undefined; readonly timer: NodeJS.Timeout }
  >()

  constructor(send: Send) {
    this.#send = send
  }

  get isEmpty(): boolean {
    return this.#pending.size === 0
  }

  add(delivery: Delivery, delayMs: number | undefined): void {
    this.#pending.set(delivery, { delayMs, timer: setTimeout(() => this.send(delivery), WAIT_MS_MAX) })
  }

  /** Sends a delivery's nack, if it is pending. The nack has decided about the retry, so `failure` only describes it. */
  send(delivery: Delivery, failure?: Failure): void {
    const pending = this.#pending.get(delivery)
    if (pending === undefined) return
    this.#pending.delete(delivery)
    clearTimeout(pending.timer)
    this.#send(delivery, failure && { error: failure.error, stack: failure.stack }, pending.delayMs)
  }
}
