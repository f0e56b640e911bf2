import { createHash } from 'node:crypto'
import { BrokerError } from '@sluice/domain'
import type { Exchange } from './exchange.js'
import { givenRequestId, type RequestIds } from './request-id.js'
import type { RouteRule } from './routes.js'

const KEY_CHARACTERS_MAX = 200

/** By what managers know a call when it comes again. */
export interface CallIdentity {
  /** 32 hex digits. */
  readonly id: string
  /** The client may send the call again at any time, here or elsewhere; else only this process does. */
  readonly isClients: boolean
}

export interface CallIdentitiesOptions {
  readonly requestIds: RequestIds
  /** `x-request-id` means what it meant in version 0.2.0: the same id again is the same call again. */
  readonly requestIdRepeats: boolean
}

/**
 * Tells a call that its client repeats from a new one. Only `idempotency-key` says so: proxies and web frameworks pass
 * one `x-request-id` on to every call that they make for a request, however different.
 */
export class CallIdentities {
  readonly #options: CallIdentitiesOptions

  constructor(options: CallIdentitiesOptions) {
    this.#options = options
  }

  /** @throws BrokerError INVALID_REQUEST when the key is none */
  of(rule: RouteRule, { request: { headers }, id }: Pick<Exchange, 'request' | 'id'>): CallIdentity {
    if (!rule.takesIdempotencyKey) return { id: id, isClients: false }
    const key = idOfKey(headers['idempotency-key'])
    if (key !== undefined) return { id: key, isClients: true }
    if (givenRequestId(headers['x-request-id']) === undefined) return { id: id, isClients: false }
    const { requestIds, requestIdRepeats } = this.#options
    return requestIdRepeats ? { id: id, isClients: true } : { id: requestIds.next(), isClients: false }
  }
}

/** The same at every load balancer. 32 hex digits stay as they are: version 0.2.0 knows them as an `x-request-id`. */
function idOfKey(header: string | string[] | undefined): string | undefined {
  if (header === undefined) return undefined
  const key = String(header)
  if (key === '' || key.length > KEY_CHARACTERS_MAX)
    throw new BrokerError(
      'INVALID_REQUEST',
      `Idempotency-Key must have 1 to ${KEY_CHARACTERS_MAX} characters`,
      {
        field: 'Idempotency-Key',
      },
    )
  return givenRequestId(key) ?? createHash('sha256').update(key).digest('hex').slice(0, 32)
}
