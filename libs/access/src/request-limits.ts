import { BrokerError } from '@sluice/domain'
import { type Clock, TokenBucket } from '@sluice/foundation'
import type { AccessKey, RequestLimit } from '@sluice/metadata'

export interface Admission {
  /** Rate limit headers for the response (draft-ietf-httpapi-ratelimit-headers-12), as alternating names and values. */
  readonly headers: readonly string[]
  /** The RATE_LIMITED error, if the request is over the limit. */
  readonly rejection?: BrokerError
}

interface Bucket {
  readonly limit: RequestLimit
  readonly requests: TokenBucket
  /** The monotonic time of the last request. */
  usedAtMs: number
  /** The number of admitted and rejected requests. It halves with each report. */
  demand: number
  /** This manager's share of the key's rate, from 0 to 1, or `undefined` while it is unknown. */
  share: number | undefined
}

/** At this count, all buckets are discarded. That loses little, because an idle key's bucket is full anyway. */
const BUCKETS_MAX = 10_000
/** A full bucket keeps its share for this long after the last request. */
const IDLE_MS = 60_000
/** The demand of an idle key. It is positive, so that buckets still refill while no manager receives requests. */
const DEMAND_MIN = 0.001

/**
 * Enforces the rate limits of access keys. A request never waits for another process: each manager refills its buckets
 * with its share of the sustained rate, and learns that share in the background. Each manager allows the full burst,
 * because the distribution is uneven over short periods and a client below its limit should not be rejected.
 */
export class RequestLimits {
  readonly #clock: Pick<Clock, 'monotonic'>
  readonly #buckets = new Map<string, Bucket>()
  #managerCount = 1

  constructor(clock: Pick<Clock, 'monotonic'>) {
    this.#clock = clock
  }

  /**
   * Sets the share of keys whose own share is unknown.
   * @param managerCount the number of managers among which a load balancer distributes requests, including this one
   */
  shareAmong(managerCount: number): void {
    this.#managerCount = Math.max(1, managerCount)
  }

  /** Returns the recent demand for each key. Call it once per report. */
  takeDemands(): readonly (readonly [string, number])[] {
    const demands: (readonly [string, number])[] = []
    for (const [keyId, bucket] of this.#buckets) {
      this.#refill(bucket)
      if (
        bucket.requests.tokens === bucket.limit.burst &&
        this.#clock.monotonic() - bucket.usedAtMs > IDLE_MS
      )
        this.#buckets.delete(keyId)
      else demands.push([keyId, Math.max(bucket.demand, DEMAND_MIN)])
      bucket.demand /= 2
    }
    return demands
  }

  setShare(keyId: string, share: number | undefined): void {
    const bucket = this.#buckets.get(keyId)
    if (bucket === undefined) return
    this.#refill(bucket)
    bucket.share = share
  }

  /** @param mayBorrow lets the request overdraw the bucket by up to one burst, which later requests wait for */
  admit({ id }: AccessKey, limit: RequestLimit, mayBorrow = false): Admission {
    const bucket = this.#bucketOf(id, limit)
    this.#refill(bucket)
    bucket.usedAtMs = this.#clock.monotonic()
    bucket.demand += 1
    const isAllowed = bucket.requests.tokens >= (mayBorrow ? 1 - limit.burst : 1)
    if (isAllowed) bucket.requests.add(-1)
    const available = Math.max(Math.floor(bucket.requests.tokens), 0)
    // A small share grows with the next report, so it would overstate the wait.
    const perSecond = limit.perSecond * Math.max(bucket.share ?? 0, 1 / this.#managerCount)
    /** Seconds until the bucket gains its next token. */
    const seconds = Math.max(1, Math.ceil((available + 1 - bucket.requests.tokens) / perSecond))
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

  #refill({ requests, limit, share = 1 / this.#managerCount }: Bucket): void {
    requests.refill(this.#clock.monotonic(), limit.perSecond * share)
  }

  #bucketOf(keyId: string, limit: RequestLimit): Bucket {
    const known = this.#buckets.get(keyId)
    if (known !== undefined) return known
    if (this.#buckets.size >= BUCKETS_MAX) this.#buckets.clear()
    const bucket = { limit, requests: new TokenBucket(limit.burst), usedAtMs: 0, demand: 0, share: undefined }
    this.#buckets.set(keyId, bucket)
    return bucket
  }
}
