import { BrokerError } from '@sluice/domain'
import type { Clock } from '@sluice/foundation'
import type { AccessKey, CallLimit } from '@sluice/metadata'

/** What the answer to a call says of the limit of its key, whatever becomes of the call. */
export interface Admission {
  /** Names and values in turn, as draft-ietf-httpapi-ratelimit-headers-12 has them. */
  readonly headers: readonly string[]
  /** RATE_LIMITED; absent when the call may go on. */
  readonly refusal?: BrokerError
}

/** Calls of a key that may be made now. It fills by the second, up to the burst. */
interface Bucket {
  calls: number
  /** Monotonic time for which `calls` holds, milliseconds. */
  atMs: number
}

/** Buckets that were not asked for long are full, so that nothing is lost with them. */
const BUCKETS_MAX = 10_000

/**
 * Counts the calls of keys that have a limit. Managers do not ask each other. Load balancers give them calls in turn, so each
 * manager lets its share through in the long run. A burst may be made at every manager: chance gives some of them more calls than
 * others for a moment, and a client that stays below its limit should not notice.
 */
export class CallLimits {
  readonly #clock: Pick<Clock, 'monotonic'>
  readonly #buckets = new Map<string, Bucket>()
  #managerCount = 1

  constructor(clock: Pick<Clock, 'monotonic'>) {
    this.#clock = clock
  }

  /** @param managerCount managers that are given the same kind of calls in turn, this one included */
  shareAmong(managerCount: number): void {
    this.#managerCount = Math.max(1, managerCount)
  }

  /** Counts a call, unless it is refused. */
  admit({ id }: AccessKey, limit: CallLimit): Admission {
    const perSecond = limit.perSecond / this.#managerCount
    const bucket = this.#bucketOf(id, limit)
    const now = this.#clock.monotonic()
    bucket.calls = Math.min(limit.burst, bucket.calls + ((now - bucket.atMs) / 1000) * perSecond)
    bucket.atMs = now
    const isAllowed = bucket.calls >= 1
    if (isAllowed) bucket.calls -= 1
    const available = Math.floor(bucket.calls)
    /** Until there is another one. */
    const seconds = Math.max(1, Math.ceil((available + 1 - bucket.calls) / perSecond))
    const headers = [
      'ratelimit-policy',
      `"key";q=${limit.burst};w=${Math.ceil(limit.burst / limit.perSecond)}`,
      'ratelimit',
      `"key";a=${available};w=${seconds}`,
    ]
    if (isAllowed) return { headers }
    const refusal = new BrokerError(
      'RATE_LIMITED',
      `key ${id} allows ${limit.perSecond} calls a second, and its clients make more`,
      { outcome: 'no' },
    )
    return { headers: [...headers, 'retry-after', String(seconds)], refusal }
  }

  #bucketOf(keyId: string, { burst }: CallLimit): Bucket {
    const known = this.#buckets.get(keyId)
    if (known !== undefined) return known
    if (this.#buckets.size >= BUCKETS_MAX) this.#buckets.clear()
    const bucket = { calls: burst, atMs: this.#clock.monotonic() }
    this.#buckets.set(keyId, bucket)
    return bucket
  }
}
