import type { IncomingHttpHeaders } from 'node:http'

/**
 * Internal headers between load balancers and managers, in addition to `x-request-id`. Load balancers never forward a
 * client's header with one of these names.
 */
export const ManagerHeader = {
  /** The attempt number. A later attempt has a higher number. */
  TRY: 'x-sluice-try',
  /** `1` if another manager may already have executed the request. */
  RETRY: 'x-sluice-retry',
  /** `client` if the client chose the request id and may retry with it. */
  ID_ORIGIN: 'x-sluice-id-origin',
  /** The id of the request in logs, if that differs from its request id. */
  LOG_ID: 'x-sluice-log-id',
  /** Makes a write manager's readiness check succeed only if messages can be published. */
  PUBLISH_CHECK: 'x-sluice-publish-check',
  /**
   * A response header that is `on` if the manager has access control. Load balancers read it in the readiness response.
   */
  ACCESS_CONTROL: 'x-sluice-access-control',
} as const

/** The request metadata that the internal headers carry. A relayed request has the same data as fields. */
export interface CallFacts {
  /** `undefined` if the request has no id, or if the id is not 32 hex digits. */
  readonly requestId: string | undefined
  /** The id of the request in logs. It defaults to `requestId`. */
  readonly logId: string | undefined
  /** `undefined` if the sender does not number its attempts. */
  readonly tryNumber: number | undefined
  readonly isRetry: boolean
  readonly isClientsId: boolean
}

const REQUEST_ID = /^[0-9a-f]{32}$/
const TRY = /^[1-9][0-9]{0,15}$/

export function readCallFacts(headers: IncomingHttpHeaders): CallFacts {
  const requestId = idIn(headers['x-request-id'])
  const tryText = String(headers[ManagerHeader.TRY])
  const tryNumber = TRY.test(tryText) ? Number(tryText) : NaN
  return {
    requestId,
    logId: idIn(headers[ManagerHeader.LOG_ID]) ?? requestId,
    tryNumber: Number.isSafeInteger(tryNumber) ? tryNumber : undefined,
    isRetry: headers[ManagerHeader.RETRY] === '1',
    isClientsId: headers[ManagerHeader.ID_ORIGIN] === 'client',
  }
}

function idIn(header: string | string[] | undefined): string | undefined {
  const id = String(header).toLowerCase()
  return REQUEST_ID.test(id) ? id : undefined
}
