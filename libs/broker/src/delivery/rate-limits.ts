import type { Permits } from '@sluice/contracts'

/** A bucket holds one permit plus those of this many milliseconds, so that a slightly late request loses none. */
const BURST_MS = 50
/** The shortest wait that is suggested, so that high rates are served in batches. */
const RETRY_MS_MIN = 10
/** When there are this many buckets, the full ones are dropped, because a new bucket is no fuller. */
const BUCKETS_SWEPT_AT = 10_000

interface Bucket {
  readonly permits: number
  /** The monotonic time at which the bucket had `permits`. */
  readonly at: number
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
    const known = this.#buckets.get(consumerId)
    const available = known === undefined ? 1 : permitsAt({ ...known, perSecond }, now)
    const granted = Math.min(count, Math.floor(available))
    const permits = available - granted
    this.#buckets.set(consumerId, { permits, at: now, perSecond })
    if (this.#buckets.size >= this.#sweptAt) this.#sweep(now)
    return { granted, retryAfterMs: Math.max(Math.ceil(((1 - permits) * 1000) / perSecond), RETRY_MS_MIN) }
  }

  #sweep(now: number): void {
    for (const [consumerId, bucket] of this.#buckets)
      if (permitsAt(bucket, now) >= 1) this.#buckets.delete(consumerId)
    this.#sweptAt = Math.max(BUCKETS_SWEPT_AT, 2 * this.#buckets.size)
  }
}

function permitsAt({ permits, at, perSecond }: Bucket, now: number): number {
  return Math.min(permits + ((now - at) * perSecond) / 1000, 1 + (BURST_MS * perSecond) / 1000)
}
