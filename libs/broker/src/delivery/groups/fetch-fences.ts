import { BrokerError } from '@sluice/domain'

interface RequestName {
  readonly consumerId: number
  readonly requestId: string
}

/**
 * How many fences are kept. A fence only needs to outlast a stale fetch that a paused process or a full socket has
 * delayed.
 */
const FENCES_MAX = 10_000

/**
 * Fences stale attempts of a retried consume request. Once an attempt has looked up or requeued the request's messages,
 * the client knows the result, so an earlier attempt that arrives later must receive nothing. Neither must a
 * deregistered consumer: its cursor is deleted, so it would get every message again.
 *
 * Fences are kept only in memory. If a new leader delivers to a stale attempt, the read manager requeues the messages,
 * because that attempt's client is gone.
 */
export class FetchFences {
  /** The latest attempt of each recent request, negated if it has requeued its messages. */
  #newer = new Map<string, number>()
  #older = new Map<string, number>()
  readonly #wasDeregistered: (consumerId: number) => boolean

  constructor(wasDeregistered: (consumerId: number) => boolean) {
    this.#wasDeregistered = wasDeregistered
  }

  /**
   * Checks that an attempt may receive messages. One with `lookupOnly` fences the earlier attempts.
   * @throws BrokerError CONSUMER_NOT_FOUND; MANAGER_UNAVAILABLE if a retry has superseded it
   */
  pass(
    raftGroupId: number,
    fetch: RequestName & { readonly attempt: number; readonly lookupOnly: boolean },
  ): void {
    if (this.#wasDeregistered(fetch.consumerId))
      throw new BrokerError('CONSUMER_NOT_FOUND', `consumer ${fetch.consumerId} was deregistered`, {
        field: 'consumer_id',
        outcome: 'no',
      })
    const known = this.#get(raftGroupId, fetch)
    if (
      fetch.lookupOnly &&
      (known === undefined || known === fetch.attempt || Math.abs(known) < fetch.attempt)
    ) {
      this.#put(raftGroupId, fetch, fetch.attempt)
      return
    }
    if (known !== undefined && known !== fetch.attempt) throw superseded()
  }

  /** Returns the highest attempt that has looked up or requeued the request's messages, or 0. */
  latest(raftGroupId: number, request: RequestName): number {
    return Math.abs(this.#get(raftGroupId, request) ?? 0)
  }

  /** Fences a delayed fetch of the attempt that has requeued its messages. */
  requeued(raftGroupId: number, requeue: RequestName & { readonly attempt: number }): void {
    const known = this.#get(raftGroupId, requeue)
    if (known === undefined || Math.abs(known) <= requeue.attempt)
      this.#put(raftGroupId, requeue, -requeue.attempt)
  }

  #put(raftGroupId: number, request: RequestName, attempt: number): void {
    this.#newer.set(keyOf(raftGroupId, request), attempt)
    // Evicts the older half in one step, because finding the oldest key of a Map is slow after many deletions.
    if (this.#newer.size < FENCES_MAX / 2) return
    this.#older = this.#newer
    this.#newer = new Map()
  }

  #get(raftGroupId: number, request: RequestName): number | undefined {
    if (this.#newer.size === 0 && this.#older.size === 0) return undefined
    const key = keyOf(raftGroupId, request)
    return this.#newer.get(key) ?? this.#older.get(key)
  }
}

export function superseded(): BrokerError {
  return new BrokerError(
    'MANAGER_UNAVAILABLE',
    'this consume request was superseded by a retry, or cancelled',
    {
      component: 'read-manager',
      outcome: 'no',
    },
  )
}

function keyOf(raftGroupId: number, { consumerId, requestId }: RequestName): string {
  return `${raftGroupId}/${consumerId}/${requestId}`
}
