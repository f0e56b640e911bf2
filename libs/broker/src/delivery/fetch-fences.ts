import { BrokerError } from '@sluice/domain'

interface RequestName {
  readonly consumerId: number
  readonly requestId: string
}

/**
 * Maximum number of remembered fences. A fence only needs to outlast a fetch delayed by a paused process or full
 * socket.
 */
const FENCES_MAX = 10_000

/**
 * Fences off stale attempts of a consume request. It records which attempt last looked up or released the request's
 * delivery. An earlier attempt that arrives late must receive nothing, because the client has already been told the
 * result.
 * A deregistered consumer also receives nothing: its cursor is deleted, so it would get every message again.
 *
 * Fences are kept in memory only. If a new leader delivers to a stale attempt, the read manager releases that delivery,
 * because its client is gone.
 */
export class FetchFences {
  /** Attempt numbers by request. A negative number means that the attempt has released its delivery. */
  #newer = new Map<string, number>()
  #older = new Map<string, number>()
  readonly #wasDeregistered: (consumerId: number) => boolean

  constructor(wasDeregistered: (consumerId: number) => boolean) {
    this.#wasDeregistered = wasDeregistered
  }

  /** @throws BrokerError CONSUMER_NOT_FOUND; MANAGER_UNAVAILABLE if a later attempt has superseded this one */
  pass(
    groupId: number,
    fetch: RequestName & { readonly attempt: number; readonly lookupOnly: boolean },
  ): void {
    if (this.#wasDeregistered(fetch.consumerId))
      throw new BrokerError('CONSUMER_NOT_FOUND', `consumer ${fetch.consumerId} was deregistered`, {
        field: 'consumer_id',
        outcome: 'no',
      })
    const known = this.#get(keyOf(groupId, fetch))
    if (
      fetch.lookupOnly &&
      (known === undefined || known === fetch.attempt || Math.abs(known) < fetch.attempt)
    ) {
      this.#put(groupId, fetch, fetch.attempt)
      return
    }
    if (known !== undefined && known !== fetch.attempt)
      throw new BrokerError(
        'MANAGER_UNAVAILABLE',
        'this consume request was superseded by a retry, or cancelled',
        {
          component: 'read-manager',
          outcome: 'no',
        },
      )
  }

  /** Records that an attempt has released its delivery, so that any delayed fetch from it is rejected. */
  released(groupId: number, release: RequestName & { readonly attempt: number }): void {
    const known = this.#get(keyOf(groupId, release))
    if (known === undefined || Math.abs(known) <= release.attempt)
      this.#put(groupId, release, -release.attempt)
  }

  #put(groupId: number, request: RequestName, attempt: number): void {
    this.#newer.set(keyOf(groupId, request), attempt)
    // Evicts the older half in one step, because finding the oldest key of a Map is slow after many deletions.
    if (this.#newer.size < FENCES_MAX / 2) return
    this.#older = this.#newer
    this.#newer = new Map()
  }

  #get(key: string): number | undefined {
    return this.#newer.get(key) ?? this.#older.get(key)
  }
}

function keyOf(groupId: number, { consumerId, requestId }: RequestName): string {
  return `${groupId}/${consumerId}/${requestId}`
}
