import { BrokerError } from '@sluice/domain'
import type { Clock } from '@sluice/foundation'
import type { AccessKey, RequestLimit } from '@sluice/metadata'

/** The result of applying a key's rate limit to a request. */
export interface Admission {
  /** Rate limit headers for the response (draft-ietf-httpapi-ratelimit-headers-12), as alternating names and values. */
  readonly headers: readonly string[]
  /** The RATE_LIMITED error, if the request is over the limit. */
  readonly rejection?: BrokerError
}

/** The token bucket of a key. It refills at the key's rate, up to its burst size. */
interface Bucket {
  requests: number
  /** Monotonic time of the last refill, in milliseconds. */
  atMs: number
}

/**
 * The maximum number of rate limit buckets. When it is reached, all buckets are discarded. That loses little, because
 * the bucket of an idle access key is full anyway.
 */
const BUCKETS_MAX = 10_000

/**
 * Enforces the rate limits of access keys. Managers do not coordinate: load balancers distribute requests round-robin,
 * so each manager allows its share of the sustained rate. Each manager allows the full burst, because the distribution
 * is uneven over short periods and a client below its limit should not be rejected.
 */
export class RequestLimits {
  readonly #clock: Pick<Clock, 'monotonic'>
  readonly #buckets = new Map<string, Bucket>()
  #managerCount = 1

  constructor(clock: Pick<Clock, 'monotonic'>) {
    this.#clock = clock
  }

  /**
   * Divides the sustained rate of each access key evenly among the read managers or write managers.
   * @param managerCount the number of managers that serve this kind of request, including this one
   */
  shareAmong(managerCount: number): void {
    this.#managerCount = Math.max(1, managerCount)
  }

  /** Takes a token for a request, or rejects the request if the bucket is empty. */
  admit({ id }: AccessKey, limit: RequestLimit): Admission {
    const perSecond = limit.perSecond / this.#managerCount
    const bucket = this.#bucketOf(id, limit)
    const now = this.#clock.monotonic()
    bucket.requests = Math.min(limit.burst, bucket.requests + ((now - bucket.atMs) / 1000) * perSecond)
    bucket.atMs = now
    const isAllowed = bucket.requests >= 1
    if (isAllowed) bucket.requests -= 1
    const available = Math.floor(bucket.requests)
    /** Seconds until the bucket gains its next token. */
    const seconds = Math.max(1, Math.ceil((available + 1 - bucket.requests) / perSecond))
    const headers = [
      'ratelimit-policy',
      `"key";q=${limit.burst};w=${Math.ceil(limit.burst / limit.perSecond)}`,
      'ratelimit',
      `"key";a=${available};w=${seconds}`,
    ]
    if (isAllowed) return { headers }
    const rejection = new BrokerError(
      'RATE_LIMITED',
      `key ${id} exceeded its rate limit of ${limit.perSecond} requests per second; retry after ${seconds} s`,
      { outcome: 'no' },
    )
    return { headers: [...headers, 'retry-after', String(seconds)], rejection }
  }

  #bucketOf(keyId: string, { burst }: RequestLimit): Bucket {
    const known = this.#buckets.get(keyId)
    if (known !== undefined) return known
    if (this.#buckets.size >= BUCKETS_MAX) this.#buckets.clear()
    const bucket = { requests: burst, atMs: this.#clock.monotonic() }
    this.#buckets.set(keyId, bucket)
    return bucket
  }
}
