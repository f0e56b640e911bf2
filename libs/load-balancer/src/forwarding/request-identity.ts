import { createHash } from 'node:crypto'
import { BrokerError } from '@sluice/domain'
import type { Exchange } from './exchange.js'
import { givenRequestId, type RequestIds } from './request-id.js'
import type { RouteRule } from './routes.js'

const KEY_CHARACTERS_MAX = 200

/** The ID by which managers recognise a retry of a request. */
export interface RequestIdentity {
  /** 32 hex digits. */
  readonly id: string
  /**
   * True if the client chose the request ID, and so may retry the request at any time through any load balancer. If
   * false, only this load balancer retries the request.
   */
  readonly isClientSupplied: boolean
}

export interface RequestIdentitiesOptions {
  readonly requestIds: RequestIds
  /** Treats `x-request-id` as an idempotency key: a request with the same ID is a retry. */
  readonly requestIdRepeats: boolean
}

/**
 * Distinguishes a client's retry from a new request. By default only `idempotency-key` marks a retry, because proxies
 * and web frameworks copy one `x-request-id` to all the different requests that they send for one incoming request.
 */
export class RequestIdentities {
  readonly #options: RequestIdentitiesOptions

  constructor(options: RequestIdentitiesOptions) {
    this.#options = options
  }

  /** @throws BrokerError INVALID_REQUEST if the idempotency key is empty or too long */
  of(rule: RouteRule, { request: { headers }, id }: Pick<Exchange, 'request' | 'id'>): RequestIdentity {
    if (!rule.takesIdempotencyKey) return { id, isClientSupplied: false }
    const key = idOfKey(headers['idempotency-key'])
    if (key !== undefined) return { id: key, isClientSupplied: true }
    if (givenRequestId(headers['x-request-id']) === undefined) return { id, isClientSupplied: false }
    const { requestIds, requestIdRepeats } = this.#options
    return requestIdRepeats
      ? { id, isClientSupplied: true }
      : { id: requestIds.next(), isClientSupplied: false }
  }
}

/**
 * Derives a request ID from an idempotency key, with the same result on every load balancer. A key of 32 hex digits is
 * not hashed, because it already has the form of a request ID.
 */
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
