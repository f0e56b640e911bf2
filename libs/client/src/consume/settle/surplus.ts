import type { Delivery } from '../held/delivery.js'
import type { HeldDeliveries } from '../held/held-deliveries.js'
import type { Leases } from '../held/leases.js'
import { PrefetchDeadlines } from '../held/prefetch-deadlines.js'
import { Settlements, type SettlementsParts } from './settlements.js'

/** How long a consumer keeps its surplus after the cluster rejected a release as unsupported. */
const UNSUPPORTED_MS = 60_000

export interface SurplusParts extends SettlementsParts {
  readonly held: HeldDeliveries
  readonly leases: Leases
  /** Returns how many prefetched messages the free handlers are about to start. */
  readonly neededCount: () => number
  readonly onRelease: () => void
  /** Called with the surplus that stays in the consumer, because the cluster cannot release it and a nack uses an attempt. */
  readonly onKept: (deliveries: readonly Delivery[]) => void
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
  /**
   * The deliveries that are being released, and that a handler may still receive if the cluster rejects the release.
   */
  readonly #keepable = new Set<Delivery>()
  #unsupportedUntil = 0

  constructor(parts: SurplusParts) {
    this.#parts = parts
    this.#releases = new Settlements({
      ...parts,
      onUnreleased: (deliveries) => {
        this.#unsupportedUntil = performance.now() + UNSUPPORTED_MS
        parts.onKept(deliveries.filter((delivery) => this.#keepable.has(delivery)))
        parts.onUnreleased(deliveries.filter((delivery) => !this.#keepable.has(delivery)))
      },
      onIdle: () => {
        this.#keepable.clear()
        parts.onIdle()
      },
    })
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
      this.#keepable.add(delivery)
      this.#releases.release(delivery)
    }
    if (deliveries.length > 0) this.#parts.onRelease()
  }

  /**
   * Prevents the matching messages, whose release is in flight, from returning to the prefetch queue as a kept surplus.
   * If the cluster does not support the release, they go to `onUnreleased` instead.
   */
  abandon(isAbandoned: (delivery: Delivery) => boolean): void {
    for (const delivery of this.#keepable) if (isAbandoned(delivery)) this.#keepable.delete(delivery)
  }

  releaseUnneeded(): void {
    // No second release begins while one is in flight. If the cluster rejects the first, its messages return to the end
    // of the prefetch queue.
    if (this.isReleasing || performance.now() < this.#unsupportedUntil) return
    const neededCount = this.#parts.neededCount()
    this.release(this.#parts.held.remove((_delivery, index) => index >= neededCount))
  }
}
