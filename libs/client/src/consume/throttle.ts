import type { Delivery } from './held/delivery.js'
import type { Fetched } from './fetch/fetcher.js'
import type { Message } from './message.js'
import type { Registration } from './registration/registration.js'

/** The hidden option of `work()` in which `sluice forward` passes its circuit breaker. In time or partition order, it needs `prefetch: false`. */
export const THROTTLE = Symbol.for('sluice.throttle')
/**
 * The lowest log epoch of a message that was stored at feature level 8 or later. See `markLogEpoch` in
 * `libs/domain/src/log-epoch.ts`.
 */
const MARKED_EPOCH_MIN = 2 ** 52

/** Pauses a worker without leaving its group. */
export interface Throttle {
  /** How many more handlers may start now. At 0, the worker fetches nothing, and releases what it still receives. */
  readonly startsMax: number
  /** Whether the worker may prefetch. It must be false while `startsMax` is limited. */
  readonly mayPrefetch: boolean
  /** Sets the function to call when `startsMax` has grown. */
  watch(onRoom: () => void): void
  /** Called after each fetch, before its messages are handled. */
  fetched?(report: FetchReport): void
}

interface FetchReport {
  readonly consumerId: number
  readonly isPaused: boolean
  /** The fetch's round-trip time per message, or the interval of the group's rate limit if that is longer. */
  readonly deliveryMs: number
  /**
   * The cluster id and log epoch of each message that was stored at feature level 8 or later. Webhook ids are derived
   * from these strings, so their format must not change.
   */
  readonly origins: ReadonlyMap<Message, string>
}

export function reportOf(
  { messages, paused, rate_limit = Infinity }: Fetched,
  deliveries: readonly Delivery[],
  leasedAt: number,
  { clusterId, identity }: Registration,
): FetchReport {
  const origins = new Map<Message, string>()
  for (const { message, logEpoch = 0 } of deliveries)
    if (logEpoch >= MARKED_EPOCH_MIN) origins.set(message, `${clusterId}/${logEpoch}`)
  const roundTripMs = messages.length === 0 ? 0 : (performance.now() - leasedAt) / messages.length
  return {
    consumerId: identity.consumer_id,
    isPaused: paused === true,
    deliveryMs: Math.max(roundTripMs, 1000 / rate_limit),
    origins,
  }
}
