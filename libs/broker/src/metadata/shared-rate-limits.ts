import type { Permits, SharedPermitsCall } from '@sluice/contracts'
import { TokenBucket } from '@sluice/foundation'

/** A bucket holds one permit plus those of this many milliseconds, so that a slightly late request loses none. */
const BURST_MS = 50
const BUCKETS_SWEPT_AT = 1000

/**
 * The rate limits that span a worker's topics. A permit is charged to the consumer of every topic, so workers with a topic
 * in common share a limit, and no worker can slow down a topic that it may not consume. The buckets are in the metadata
 * leader's memory: after a failover, each starts with one permit.
 */
export class SharedRateLimits {
  readonly #buckets = new Map<number, TokenBucket>()
  readonly #isRegistered: (consumerId: number) => boolean
  #sweptAt = BUCKETS_SWEPT_AT

  constructor(isRegistered: (consumerId: number) => boolean) {
    this.#isRegistered = isRegistered
  }

  /** A batch needs only its first permit, and borrows the rest. Saving up for it would delay a single message. */
  take({ consumerIds, perSecond, count, batchSize, unused }: SharedPermitsCall, nowMs: number): Permits {
    if (this.#buckets.size >= this.#sweptAt) this.#sweep()
    const buckets = Array.from(new Set(consumerIds), (consumerId) => {
      const bucket = this.#buckets.get(consumerId) ?? new TokenBucket(1)
      this.#buckets.set(consumerId, bucket)
      bucket.capacity = 1 + (BURST_MS * perSecond) / 1000
      bucket.refill(nowMs, perSecond)
      bucket.add(unused)
      return bucket
    })
    const available = Math.min(...buckets.map(({ tokens }) => tokens))
    const batchCount = Math.max(Math.ceil(Math.floor(available) / batchSize), 0)
    const granted = Math.min(count, batchCount * batchSize)
    for (const bucket of buckets) bucket.add(-granted)
    return { granted, retryAfterMs: Math.max(Math.ceil(((1 + granted - available) * 1000) / perSecond), 0) }
  }

  #sweep(): void {
    for (const consumerId of this.#buckets.keys())
      if (!this.#isRegistered(consumerId)) this.#buckets.delete(consumerId)
    this.#sweptAt = Math.max(BUCKETS_SWEPT_AT, 2 * this.#buckets.size)
  }
}
