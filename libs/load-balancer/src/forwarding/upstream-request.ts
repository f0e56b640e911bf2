import { authorizationOf, ManagerHeader, type TraceContext, isDeciding } from '@sluice/contracts'
import { wantsProblem } from '@sluice/service'
import type { Exchange } from './exchange.js'
import type { RelayableRequest, UpstreamRequest } from '../managers/manager.js'
import type { RequestIdentity } from './request-identity.js'
import type { RouteRule } from './routes.js'

/**
 * Request headers that are copied to the manager unchanged. The list must never include an internal header
 * (`ManagerHeader`), which clients may not set.
 */
const passedOn = ['content-type', 'accept', 'user-agent', 'traceparent', 'tracestate'] as const

/** Larger bodies use a separate connection to the manager, so that they do not delay small requests. */
export const BULK_BYTES = 16 * 1024
/** Larger bodies are streamed over HTTP, instead of being relayed as one frame. */
const RELAYED_BYTES_MAX = 32 * 1024 * 1024

export function upstreamRequest(
  rule: RouteRule,
  exchange: Exchange,
  identity: RequestIdentity,
  trace: TraceContext | undefined,
): UpstreamRequest {
  const { request, body } = exchange
  const path = request.url ?? '/'
  // A relayed request has no room for a query beside its body, and the manager must reject this one.
  const hasStrayQuery =
    path.includes('?') && (exchange.topic !== undefined || (body !== null && hasDecidingQuery(path)))
  return {
    http: {
      // Managers accept every relayed operation as a POST, so a GET with a body is forwarded as one.
      method: rule.relayed && body !== null ? 'POST' : rule.method,
      path,
      headers: () => upstreamHeaders(rule, exchange, identity),
      body,
    },
    relayed:
      rule.relayed && !hasStrayQuery && (body?.length ?? 0) <= RELAYED_BYTES_MAX
        ? relayedRequest(rule, exchange, identity, trace)
        : undefined,
  }
}

function hasDecidingQuery(path: string): boolean {
  return [...new URLSearchParams(path.slice(path.indexOf('?'))).keys()].some(isDeciding)
}

function relayedRequest(
  rule: RouteRule,
  { request, topic, body, id: logId }: Exchange,
  { id, isClientSupplied }: RequestIdentity,
  trace: TraceContext | undefined,
): RelayableRequest {
  const { url = '/', headers } = request
  const contentType = headers['content-type'] ?? ''
  const input = body ?? Buffer.from(url.slice(url.indexOf('?') + 1 || url.length))
  return {
    request: {
      path: rule.apiPath,
      topic,
      requestId: id,
      logId,
      isClientSupplied,
      wantsProblem: wantsProblem(headers.accept),
      isQuery: body === null,
      contentType,
      traceparent: trace?.traceparent,
      tracestate: trace?.tracestate,
      authorization: authorizationOf(headers) ?? '',
      body: input,
    },
    isBulk: input.length > BULK_BYTES || (rule.waits && input.includes('max_messages')),
    isRetry: isClientSupplied,
  }
}

function upstreamHeaders(
  rule: RouteRule,
  { request: { headers: given, socket }, id: logId }: Exchange,
  { id, isClientSupplied }: RequestIdentity,
): string[] {
  const headers = ['x-request-id', id]
  if (logId !== id) headers.push(ManagerHeader.LOG_ID, logId)
  // An ID chosen by the client may belong to an earlier request, in which case the manager must return the same result.
  if (isClientSupplied) headers.push(ManagerHeader.RETRY, '1', ManagerHeader.ID_ORIGIN, 'client')
  if (rule.waits) headers.push(ManagerHeader.CONFIRMS, '1')
  if (rule.isRegistration) headers.push(ManagerHeader.CLIENT_HOST, socket.remoteAddress ?? '')
  const authorization = authorizationOf(given)
  if (authorization !== undefined) headers.push('authorization', authorization)
  for (const name of passedOn) {
    const value = given[name]
    if (typeof value === 'string') headers.push(name, value)
  }
  return headers
}
