import { parse as parseQuery } from 'node:querystring'
import {
  attachValues,
  BINARY_BODY_TYPE,
  splitBinaryBody,
  type RelayedResponse,
  type RelayedRequest,
  relayedMethodOf,
} from '@sluice/contracts'
import { BrokerError } from '@sluice/domain'
import { asBuffer, type ByteParts, noteActivity, systemClock, TurnBudget } from '@sluice/foundation'
import { type RelayedCaller, type RelayHandler, RelayServer, type RelayServerOptions } from '@sluice/relay'
import { failureResponse, type FailureParts, loggedIds, notJson, toFailure } from './http-failures.js'
import type { HttpServiceOptions } from './http-service.js'
import { parseJsonBody } from './json-body.js'
import type { Metrics } from './metrics/metrics.js'
import { strangerLog } from './stranger-log.js'
import { attributesOfInput, tracedRelay } from './tracing/traced-relay.js'
import type { Tracing } from './tracing/tracing.js'

interface RelayedSuccess {
  /** The response body: JSON, or a binary body if the request had one. */
  readonly body: ByteParts
  /**
   * An opaque record of the delivered messages. The load balancer sends it back to a manager if the response does not
   * reach the client, so that they are requeued.
   */
  readonly receipt?: Uint8Array
  readonly isLeased?: RelayedResponse['isLeased']
  readonly isPending?: RelayedResponse['isPending']
}

/**
 * `input` is the JSON body, or else the query, and `keyName` is what `Authorize` has returned. An exception becomes the
 * same error response as over HTTP.
 */
export type RelayedRoute = (
  input: unknown,
  request: RelayedRequest,
  caller: RelayedCaller,
  keyName: string | undefined,
) => Promise<RelayedSuccess>

/** A large body is parsed in one turn of the event loop, and validated in another. */
const BODY_BYTES = { perTurn: 256 * 1024, free: 16 * 1024 } as const
const NO_RECEIPT = new Uint8Array(0)

/** Throws unless the client may send a request with these fields. Under access control, returns the name of its key. */
export type Authorize = (input: unknown) => string | undefined

/**
 * Authenticates a request before its body is parsed, and throws to reject it. It may append alternating header names
 * and values to the array, which the response carries whatever its outcome.
 */
type Admit = (request: RelayedRequest, responseHeaders: string[]) => Authorize | Promise<Authorize>

export function createRelayServer(
  routes: ReadonlyMap<string, RelayedRoute>,
  service: HttpServiceOptions,
  admit: Admit,
  options: Omit<RelayServerOptions, 'handle' | 'onUntrusted'>,
): RelayServer {
  const handle = relayedRequests(routes, service, admit)
  return new RelayServer({ ...options, handle, onUntrusted: strangerLog(service.logger) })
}

/**
 * Creates the handler for requests that a load balancer relays as binary frames. It sends exactly the responses that
 * the HTTP server would send.
 */
export function relayedRequests(
  routes: ReadonlyMap<string, RelayedRoute>,
  parts: FailureParts & { readonly metrics: Metrics; readonly tracing?: Tracing | undefined },
  admit: Admit,
): RelayHandler {
  const bodies = new TurnBudget(BODY_BYTES.perTurn, BODY_BYTES.free)
  const respond: RelayHandler = async (request, caller) => {
    const startedMs = systemClock.monotonic()
    const headers: string[] = []
    const counts = parts.metrics.requests.of(relayedMethodOf(request), pathWith(request, ':topic'))
    try {
      const route = routes.get(request.path)
      if (route === undefined)
        throw new BrokerError('ROUTE_NOT_FOUND', `there is no route ${request.path}`, { outcome: 'no' })
      const admitted = admit(request, headers)
      const authorize = admitted instanceof Promise ? await admitted : admitted
      const parsing = bodies.spend(request.body.length)
      if (parsing !== undefined) await parsing
      noteActivity(counts.name)
      const input = inputOf(request)
      const validating = bodies.spend(request.body.length)
      if (validating !== undefined) await validating
      noteActivity(counts.name)
      const keyName = authorize(input)
      parts.tracing?.current?.describe(attributesOfInput(input, request.topic))
      const { body, receipt = NO_RECEIPT, isLeased, isPending } = await route(input, request, caller, keyName)
      counts.responded(200, secondsSince(startedMs))
      return {
        status: 200,
        isProblem: false,
        isBinary: isBinary(request),
        headers,
        receipt,
        isLeased,
        isPending,
        body,
      }
    } catch (error) {
      // The client has disconnected, so the error is neither logged nor counted as a failure.
      if (caller.gone && error instanceof BrokerError) {
        counts.abandoned.observe(secondsSince(startedMs))
        return failed(error, request, headers, parts)
      }
      const failure = toFailure(error, loggedIds(request.logId, request.requestId), parts)
      const response = failed(failure, request, headers, parts)
      counts.responded(response.status, secondsSince(startedMs))
      counts.failedWith(failure.code)
      parts.tracing?.current?.describe({ 'error.type': failure.code })
      return response
    }
  }
  return parts.tracing === undefined ? respond : tracedRelay(respond, parts.tracing)
}

function pathWith({ path, topic }: RelayedRequest, parameter: string): string {
  return topic === undefined ? path : path.replace('{topic}', parameter)
}

function isBinary({ contentType }: RelayedRequest): true | undefined {
  return contentType === BINARY_BODY_TYPE || undefined
}

function secondsSince(startedMs: number): number {
  return (systemClock.monotonic() - startedMs) / 1000
}

const JSON_TYPE = /^application\/json\s*(;|$)/i

function inputOf({ isQuery, body, contentType }: RelayedRequest): unknown {
  const bytes = asBuffer(body)
  if (isQuery) return parseQuery(bytes.toString())
  if (contentType === BINARY_BODY_TYPE) {
    const { json, values } = splitBinaryBody(bytes)
    const input = parseJsonBody(json, {})
    attachValues(input, values)
    return input
  }
  if (contentType === 'application/json') return parseJsonBody(bytes, {})
  if (bytes.length > 0 && !JSON_TYPE.test(contentType)) throw notJson()
  return parseJsonBody(bytes, { 'content-type': contentType })
}

function failed(
  error: BrokerError,
  request: RelayedRequest,
  headers: readonly string[],
  { component }: FailureParts,
): RelayedResponse {
  const { status, body } = failureResponse(error, {
    component,
    wantsProblem: request.wantsProblem,
    url: pathWith(request, encodeURIComponent(request.topic ?? '')),
  })
  return {
    status,
    isProblem: request.wantsProblem,
    isBinary: isBinary(request),
    headers,
    receipt: NO_RECEIPT,
    body: Buffer.from(body),
  }
}
