import type { IncomingHttpHeaders } from 'node:http'
import { isIP } from 'node:net'

/**
 * Internal headers between load balancers and managers, in addition to `x-request-id`. Load balancers never forward a
 * client's header with one of these names.
 */
export const ManagerHeader = {
  /** Proves that the sender knows the cluster secret. */
  PASS: 'x-sluice-pass',
  /** The load balancer's attempt number. A retry has a higher one. */
  TRY: 'x-sluice-try',
  /** `1` for a retry, which another manager may already have executed. */
  RETRY: 'x-sluice-retry',
  /** `client` if the client chose the request id, and so may retry with it. */
  ID_ORIGIN: 'x-sluice-id-origin',
  /** The id for logs, if it differs from the request id that deduplicates retries. */
  LOG_ID: 'x-sluice-log-id',
  /** The IP address from which a registration reached the load balancer. */
  CLIENT_HOST: 'x-sluice-client-host',
  /** `1` if the load balancer confirms a pending delivery. Otherwise the read manager does. */
  CONFIRMS: 'x-sluice-confirms',
  /** A response header with the receipt that the load balancer must confirm, in base64. */
  RECEIPT: 'x-sluice-receipt',
  /** Makes a write manager's readiness check succeed only if messages can be published. */
  PUBLISH_CHECK: 'x-sluice-publish-check',
  /**
   * A response header that is `on` if the manager has access control. Load balancers read it in the readiness response.
   */
  ACCESS_CONTROL: 'x-sluice-access-control',
} as const

/** The content of the internal headers. A relayed request carries the same data as fields. */
export interface RequestFacts {
  /** `undefined` unless the request has an id of 32 hex digits. */
  readonly requestId: string | undefined
  /** Defaults to `requestId`. */
  readonly logId: string | undefined
  /** `undefined` if the sender does not number its attempts. */
  readonly attempt: number | undefined
  readonly isRetry: boolean
  readonly isClientSupplied: boolean
}

const REQUEST_ID = /^[0-9a-f]{32}$/
const TRY = /^[1-9][0-9]{0,15}$/

export function readRequestFacts(headers: IncomingHttpHeaders): RequestFacts {
  const requestId = idIn(headers['x-request-id'])
  const tryText = String(headers[ManagerHeader.TRY])
  const attempt = TRY.test(tryText) ? Number(tryText) : NaN
  return {
    requestId,
    logId: idIn(headers[ManagerHeader.LOG_ID]) ?? requestId,
    attempt: Number.isSafeInteger(attempt) ? attempt : undefined,
    isRetry: headers[ManagerHeader.RETRY] === '1',
    isClientSupplied: headers[ManagerHeader.ID_ORIGIN] === 'client',
  }
}

export function clientHostOf(headers: IncomingHttpHeaders): string | undefined {
  // A dual-stack listener reports an IPv4 client as ::ffff:10.0.0.7, and a link-local address ends with its interface.
  const host = String(headers[ManagerHeader.CLIENT_HOST]).replace(/^::ffff:(?=.*\.)|%.*$/g, '')
  return isIP(host) === 0 ? undefined : host
}

function idIn(header: string | string[] | undefined): string | undefined {
  const id = String(header).toLowerCase()
  return REQUEST_ID.test(id) ? id : undefined
}
