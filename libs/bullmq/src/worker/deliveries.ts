import type { Message } from '@sluice/client'
import { invariant } from '../invariant.js'

type DeliveryState = 'admitting' | 'ready' | 'taken' | 'ended' | 'done'

/** A message whose native handler is running. */
export interface Delivery {
  readonly message: Message
  state: DeliveryState
  /** The time at which the delivery became ready, in monotonic milliseconds. */
  readyAt: number
  /** Lets the native handler return. It is set from `ready` on. */
  freeHandler: (() => void) | undefined
}

const NEXT_STATES: Readonly<Record<DeliveryState, readonly DeliveryState[]>> = {
  admitting: ['ready', 'done'],
  ready: ['taken', 'ended'],
  taken: ['ended'],
  ended: ['done'],
  done: [],
}

/**
 * Tracks the messages of a `Feed` from their arrival until their native handlers return.
 *
 * | state       | meaning                                                           | next                        |
 * | ----------- | ----------------------------------------------------------------- | --------------------------- |
 * | `admitting` | The feed reads the notes, to decide whether the job may start.    | `ready`, or `done` if not   |
 * | `ready`     | The message waits for BullMQ to fetch it.                         | `taken`, or `ended` at stop |
 * | `taken`     | BullMQ holds the job's lock.                                      | `ended`                     |
 * | `ended`     | The handler waits until the feed has adjusted the concurrency.    | `done`                      |
 * | `done`      | The handler returns, and releases the message unless it is settled. |                            |
 */
export class Deliveries {
  readonly #admitting = new Set<Delivery>()
  /** The ready deliveries, with the oldest first. */
  readonly #ready: Delivery[] = []
  readonly #taken = new Set<Delivery>()
  readonly #ended: Delivery[] = []

  get admittingCount(): number {
    return this.#admitting.size
  }

  get ready(): readonly Delivery[] {
    return this.#ready
  }

  get takenCount(): number {
    return this.#taken.size
  }

  add(message: Message): Delivery {
    const delivery: Delivery = { message, state: 'admitting', readyAt: Infinity, freeHandler: undefined }
    this.#admitting.add(delivery)
    return delivery
  }

  /** Offers a delivery to BullMQ. Resolves when its handler may return. */
  offer(delivery: Delivery): Promise<void> {
    move(delivery, 'ready')
    this.#admitting.delete(delivery)
    this.#ready.push(delivery)
    delivery.readyAt = performance.now()
    return new Promise((resolve) => (delivery.freeHandler = resolve))
  }

  /** Forgets a delivery whose job may not start. */
  reject(delivery: Delivery): void {
    move(delivery, 'done')
    this.#admitting.delete(delivery)
  }

  /** Takes the oldest ready delivery. */
  take(): Delivery | undefined {
    const delivery = this.#ready.shift()
    if (delivery === undefined) return undefined
    move(delivery, 'taken')
    this.#taken.add(delivery)
    return delivery
  }

  /** Ends a taken delivery. Returns false if it has already ended. */
  endTaken(delivery: Delivery): boolean {
    if (!this.#taken.delete(delivery)) return false
    this.#end(delivery)
    return true
  }

  /** Ends every ready delivery. Returns false if there was none. */
  endReady(): boolean {
    const ready = this.#ready.splice(0)
    for (const delivery of ready) this.#end(delivery)
    return ready.length > 0
  }

  /** Lets the handlers of the ended deliveries return. */
  freeHandlers(): void {
    for (const delivery of this.#ended.splice(0)) {
      move(delivery, 'done')
      delivery.freeHandler!()
    }
  }

  #end(delivery: Delivery): void {
    move(delivery, 'ended')
    this.#ended.push(delivery)
  }
}

function move(delivery: Delivery, state: DeliveryState): void {
  invariant(NEXT_STATES[delivery.state].includes(state), 'a delivery moves only to one of its next states')
  delivery.state = state
}
