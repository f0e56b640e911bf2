import type { Delivery } from '../held/delivery.js'

interface Holder {
  /** Whether a message may be kept for a handler. It is false once the consumer is closing, and starts no more handlers. */
  readonly mayKeep: boolean
  readonly keep: (delivery: Delivery) => void
  readonly nack: (delivery: Delivery) => void
}

/**
 * Nacks messages on a cluster that is too old to release them, which is one below feature level 5. A message on its
 * last delivery attempt is kept for a handler instead, if possible, because a nack would dead-letter it before it was
 * processed. On such a cluster, `Surplus` also keeps the prefetched messages that it would have released.
 */
export function keepOrNack(deliveries: readonly Delivery[], { mayKeep, keep, nack }: Holder): void {
  const now = performance.now()
  for (const delivery of deliveries) {
    const isFinal = !delivery.hasAttemptsLeft
    if (isFinal && !delivery.wasStarted && delivery.expiresAt > now && mayKeep) keep(delivery)
    else nack(delivery)
  }
}
