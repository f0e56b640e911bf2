import { STATUS_CODES } from 'node:http'
import type { Socket } from 'node:net'
import { challengesFor, errorBody, problemDetails, PROBLEMS } from '@sluice/contracts'
import { BrokerError, type Component } from '@sluice/domain'
import { messageOf } from '@sluice/foundation'
import type { FastifyReply, FastifyRequest } from 'fastify'
import type { Logger } from 'pino'
import { DroppedRequest } from './open-admission.js'

export interface FailureParts {
  /** The default source in error responses. */
  readonly component: Component
  readonly logger: Logger
  readonly bodyLimitBytes: number
}

const JSON_TYPE = 'application/json; charset=utf-8'
const PROBLEM_JSON = 'application/problem+json'

interface FailureResponse {
  readonly status: number
  readonly contentType: string
  /** The response body as JSON. */
  readonly body: string
}

/** Builds an error response: the standard envelope, or RFC 9457 problem details if the client asks for them. */
export function failureResponse(
  error: BrokerError,
  request: { readonly component: Component; readonly wantsProblem: boolean; readonly url: string },
): FailureResponse {
  const envelope = errorBody(error, request.component)
  return {
    status: PROBLEMS[error.code].status,
    contentType: request.wantsProblem ? PROBLEM_JSON : JSON_TYPE,
    body: JSON.stringify(request.wantsProblem ? problemDetails(envelope, request.url) : envelope),
  }
}

export function wantsProblem(accept: string | undefined): boolean {
  return accept?.includes(PROBLEM_JSON) === true
}

export function fail(
  error: BrokerError,
  request: FastifyRequest,
  reply: FastifyReply,
  component: Component,
): FastifyReply {
  const { status, contentType, body } = failureResponse(error, {
    component,
    wantsProblem: wantsProblem(request.headers.accept),
    url: request.url,
  })
  if (status === 401 && !reply.hasHeader('www-authenticate'))
    void reply.header('www-authenticate', challengesFor(request.headers))
  return reply.code(status).header('content-type', contentType).serializer(String).send(body)
}

export function notJson(): BrokerError {
  return new BrokerError('UNSUPPORTED_MEDIA_TYPE', 'the content type must be application/json')
}

interface FrameworkError {
  readonly code?: unknown
  readonly statusCode?: unknown
}

export interface LoggedIds {
  /** The request id that the client sees in the response. */
  readonly requestId: string
  /**
   * The id under which brokers log the request, if it differs from the id that the client sees. The load balancer's
   * `RequestIdentities` assigns both.
   */
  readonly callId?: string
}

export function loggedIds(requestId: string, callId = requestId): LoggedIds {
  return callId === requestId ? { requestId } : { requestId, callId }
}

/**
 * Converts any error into the BrokerError that the client receives. Fastify's errors get matching codes. An unexpected
 * error becomes INTERNAL, and its details are only logged.
 */
export function toFailure(
  error: unknown,
  ids: LoggedIds,
  { logger, bodyLimitBytes }: FailureParts,
): BrokerError {
  if (error instanceof BrokerError) {
    if (PROBLEMS[error.code].status >= 500 && !(error instanceof DroppedRequest))
      logger.warn({ err: error, ...ids }, 'a request failed')
    return error
  }
  const { code, statusCode } = error as FrameworkError
  if (code === 'FST_ERR_CTP_BODY_TOO_LARGE')
    return new BrokerError(
      'PAYLOAD_TOO_LARGE',
      `the request body exceeds the limit of ${bodyLimitBytes} bytes`,
    )
  if (code === 'FST_ERR_CTP_INVALID_MEDIA_TYPE') return notJson()
  if (typeof statusCode === 'number' && statusCode >= 400 && statusCode < 500)
    return new BrokerError(
      'INVALID_REQUEST',
      `${STATUS_CODES[statusCode] ?? 'bad request'}: ${messageOf(error)}`,
    )
  if (statusCode === 503) return new BrokerError('SHUTTING_DOWN', 'this process is stopping')
  logger.error({ err: error, ...ids }, 'a request failed with an internal error')
  return new BrokerError('INTERNAL', 'internal error; the log of this component has the details', {
    outcome: 'unknown',
  })
}

/**
 * Responds to a malformed or incomplete HTTP request, which reaches no route or error handler, and closes the
 * connection.
 */
export function failConnection(
  error: Error & { readonly code?: string | undefined },
  socket: Pick<Socket, 'writable' | 'end' | 'destroy'>,
  component: Component,
): void {
  if (error.code === 'ECONNRESET' || !socket.writable) {
    socket.destroy()
    return
  }
  socket.end(rawFailure(connectionFailure(error), component), () => socket.destroy())
}

/** Returns a whole HTTP response that ends its connection. */
export function rawFailure(failure: BrokerError, component: Component): string {
  const { status } = PROBLEMS[failure.code]
  const body = JSON.stringify(errorBody(failure, component))
  const head = [
    `HTTP/1.1 ${status} ${STATUS_CODES[status] ?? ''}`,
    `content-type: ${JSON_TYPE}`,
    `content-length: ${Buffer.byteLength(body)}`,
    'connection: close',
  ]
  return `${head.join('\r\n')}\r\n\r\n${body}`
}

function connectionFailure(error: Error & { readonly code?: string | undefined }): BrokerError {
  if (error.code === 'HPE_HEADER_OVERFLOW')
    return new BrokerError('HEADERS_TOO_LARGE', 'the request headers, including the URL, are too large')
  if (error.code === 'ERR_HTTP_REQUEST_TIMEOUT')
    return new BrokerError('REQUEST_TIMEOUT', 'timed out waiting for the rest of the request')
  // These bytes may follow a complete request with a wrong Content-Length, and that request may have taken effect.
  return new BrokerError('INVALID_REQUEST', `this is not an HTTP request: ${error.message}`, {
    outcome: 'unknown',
  })
}
