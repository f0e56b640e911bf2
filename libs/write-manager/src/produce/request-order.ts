import type { ProduceRequest } from '@sluice/contracts'
import { BrokerError } from '@sluice/domain'
import type { RequestIdentity } from './request-identity.js'

/** Waits until the request named in `after` is stored. It is undefined if there is no `after`. */
export type PredecessorWait = (() => Promise<void>) | undefined

/** How many of the latest produce requests a later one can name in `after`. */
const REMEMBERED_MAX = 4096

/**
 * Keeps pipelined produce requests in order. A request with `after` is stored only once this write manager has stored the
 * request with that idempotency key, so a client can send it without waiting for the previous response.
 */
export class RequestOrder {
  /** Whether each recent batch request was stored, by producer id and idempotency key. */
  readonly #outcomes = new Map<string, Promise<boolean>>()
  /** A ring of the names in `#outcomes`. Asking the map for its oldest key would scan thousands of deleted entries. */
  readonly #names: string[] = []
  #next = 0

  /** Records the outcome of a request that a later one can name. It may still be in flight. */
  remember(request: ProduceRequest, identity: RequestIdentity, stored: Promise<unknown>): void {
    if (request.producerId === undefined) return
    if (!identity.isClientSupplied || request.single || request.partialAfterMs !== undefined) return
    const name = `${request.producerId}/${identity.requestId}`
    if (!this.#outcomes.has(name)) {
      if (this.#names.length === REMEMBERED_MAX) this.#outcomes.delete(this.#names[this.#next]!)
      this.#names[this.#next] = name
      this.#next = (this.#next + 1) % REMEMBERED_MAX
    }
    this.#outcomes.set(name, stored.then(isStored, isNotStored))
  }

  /** Call it before `remember`, so that requests can never wait for each other in a cycle. */
  predecessorWait({ producerId, after }: ProduceRequest): PredecessorWait {
    if (producerId === undefined || after === undefined) return undefined
    const outcome = this.#outcomes.get(`${producerId}/${after}`)
    return async () => {
      if ((await outcome) === true) return
      throw new BrokerError(
        'OUT_OF_ORDER',
        `this write manager has not stored the request ${after}. Wait for its response, then resend this request without after.`,
        { field: 'after', outcome: 'no' },
      )
    }
  }
}

const isStored = (): boolean => true
const isNotStored = (): boolean => false
