import type { Permits } from '@sluice/contracts'
import { TokenBucket } from '@sluice/foundation'

/**
 * The burst that a token bucket allows. A bucket holds one permit plus the permits that accrue in this many
 * milliseconds, so that a slightly late request loses none.
 */
const BURST_MS = 50
/** The shortest wait that is suggested, so that high rates are served in batches. */
const RETRY_MS_MIN = 10
/**
 * The number of buckets that triggers the first sweep, which drops every bucket that holds at least one permit. That
 * allows no extra delivery, because a new bucket starts with one permit.
 */
const BUCKETS_SWEPT_AT = 10_000

interface Bucket {
  readonly permits: TokenBucket
  readonly perSecond: number
}

/**
 * The token buckets of the rate-limited consumers that this broker coordinates. They are not replicated: after a
 * failover, a bucket starts with one permit.
 */
export class RateLimits {
  readonly #buckets = new Map<number, Bucket>()
  #sweptAt = BUCKETS_SWEPT_AT

  /**
   * Takes up to `count` permits to deliver a message, or returns unused ones if `count` is negative.
   * @param now the monotonic time, in milliseconds
   */
  take(
    consumerId: number,
    { count, perSecond }: { readonly count: number; readonly perSecond: number },
    now: number,
  ): Permits {
    const permits = this.#buckets.get(consumerId)?.permits ?? new TokenBucket(1)
    permits.capacity = 1 + (BURST_MS * perSecond) / 1000
    permits.refill(now, perSecond)
    const granted = Math.min(count, Math.floor(permits.tokens))
    permits.take(granted)
    this.#buckets.set(consumerId, { permits, perSecond })
    if (this.#buckets.size >= this.#sweptAt) this.#sweep(now)
    return {
      granted,
      retryAfterMs: Math.max(Math.ceil(((1 - permits.tokens) * 1000) / perSecond), RETRY_MS_MIN),
    }
  }

  #sweep(now: number): void {
    for (const [consumerId, { permits, perSecond }] of this.#buckets) {
      permits.refill(now, perSecond)
      if (permits.tokens >= 1) this.#buckets.delete(consumerId)
    }
    this.#sweptAt = Math.max(BUCKETS_SWEPT_AT, 2 * this.#buckets.size)
  }
}
