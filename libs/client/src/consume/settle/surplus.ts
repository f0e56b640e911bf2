import type { Delivery } from '../held/delivery.js'
import type { HeldDeliveries } from '../held/held-deliveries.js'
import type { Leases } from '../held/leases.js'
import { PrefetchDeadlines } from '../held/prefetch-deadlines.js'
import { Settlements, type SettlementsParts } from './settlements.js'

export interface SurplusParts extends SettlementsParts {
  readonly held: HeldDeliveries
  readonly leases: Leases
  /** Returns how many prefetched messages the free handlers are about to start. */
  readonly neededCount: () => number
  readonly onRelease: () => void
}

/**
 * Releases the prefetched messages that a group member's handlers do not reach in time, so that other members can process
 * them. It always releases the end of the queue, so the messages that stay are not ahead of a released one.
 */
export class Surplus {
  readonly #parts: SurplusParts
  readonly #deadlines = new PrefetchDeadlines(() => this.releaseUnneeded())
  /**
   * Sends the releases of the surplus. They are separate from the consumer's other requests, because its next fetch has
   * to wait only for these.
   */
  readonly #releases: Settlements

  constructor(parts: SurplusParts) {
    this.#parts = parts
    this.#releases = new Settlements(parts)
  }

  get isReleasing(): boolean {
    return !this.#releases.isIdle
  }

  watch(deliveries: readonly Delivery[], waitMsMax: number): void {
    this.#deadlines.add(deliveries, waitMsMax)
  }

  release(deliveries: readonly Delivery[]): void {
    for (const delivery of deliveries) {
      delivery.moveTo('released')
      this.#parts.leases.delete(delivery)
      this.#releases.release(delivery)
    }
    if (deliveries.length > 0) this.#parts.onRelease()
  }

  releaseUnneeded(): void {
    const neededCount = this.#parts.neededCount()
    this.release(this.#parts.held.remove((_delivery, index) => index >= neededCount))
  }
}
