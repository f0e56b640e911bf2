import type { Socket } from 'node:net'
import { authorizationOf, ManagerHeader } from '@sluice/contracts'
import { arrivalsSeen, type Clock } from '@sluice/foundation'
import { BrokerError } from '@sluice/domain'
import { type RequestCounts, type Tracing, wantsProblem } from '@sluice/service'
import type { Reply } from './response.js'
import type { ResponseEncoding } from './response-encoding.js'
import { ForwardedRequest } from './forwarded-request.js'
import { beginTrace } from './request-trace.js'
import type { RequestIdentities, RequestIdentity } from './request-identity.js'
import { DeliveryWatch } from './delivery-watch.js'
import { respondWithFailure, type Exchange, hasLeft } from './exchange.js'
import type { ManagerGroup } from './manager-group.js'
import type { RelayableRequest, UpstreamRequest } from './manager.js'
import { OpenRequests } from './open-requests.js'
import type { RouteRule } from './routes.js'
import { TryNumbers } from './try-numbers.js'
import type { Undelivered } from './undelivered.js'

export interface ForwarderLimits {
  /** The request timeout, in milliseconds. */
  readonly requestTimeoutMs: number
  /** The timeout for a long-polling consume request, in milliseconds. */
  readonly waitTimeoutMs: number
  /** The maximum number of in-flight requests. Further requests are rejected with OVERLOADED. */
  readonly requestsMax: number
  /**
   * The maximum size of a manager's response, in bytes. Responses are buffered, so that a partial response is never
   * forwarded.
   */
  readonly responseBytesMax: number
}

/**
 * Request headers that are copied to the manager unchanged. The list must never include an internal header
 * (`ManagerHeader`), which clients may not set.
 */
const passedOn = ['content-type', 'accept', 'user-agent', 'traceparent'] as const

/** Forwards client requests to managers, and the managers' responses to the clients. */
export class Forwarder {
  readonly #limits: ForwarderLimits
  readonly #clock: Clock
  readonly #open: OpenRequests
  readonly #tries: TryNumbers
  readonly #identities: RequestIdentities
  readonly #undelivered: Undelivered
  readonly #deliveries: DeliveryWatch
  readonly #encode: ResponseEncoding
  readonly #requests: RequestCounts
  readonly #tracing: Tracing | undefined
  #lastNumber = 0
  #stopping = false

  constructor(
    limits: ForwarderLimits,
    {
      clock,
      identities,
      undelivered,
      encode,
      requests,
      tracing,
    }: {
      readonly clock: Clock
      readonly identities: RequestIdentities
      readonly undelivered: Undelivered
      readonly encode: ResponseEncoding
      readonly requests: RequestCounts
      readonly tracing?: Tracing | undefined
    },
  ) {
    this.#limits = limits
    this.#undelivered = undelivered
    this.#deliveries = new DeliveryWatch(undelivered, clock)
    this.#clock = clock
    this.#open = new OpenRequests(clock)
    this.#tries = new TryNumbers(clock)
    this.#identities = identities
    this.#encode = encode
    this.#requests = requests
    this.#tracing = tracing
  }

  get openCount(): number {
    return this.#open.count
  }

  /**
   * Records that the client has read the earlier responses on this connection. Call this for every request, including
   * requests that are not forwarded.
   */
  requested(socket: Socket): void {
    this.#deliveries.requested(socket)
  }

  /** Adds `Connection: close` to all responses forwarded from now on. */
  beginStop(): void {
    this.#stopping = true
  }

  /** Fails all in-flight requests with SHUTTING_DOWN. */
  close(): void {
    this.#open.stopAll()
    this.#open.close()
  }

  /**
   * Forwards a client's request to one of the managers, and the response to the client.
   * @throws BrokerError OVERLOADED if too many requests are in flight; INVALID_REQUEST if the idempotency key is
   * invalid
   */
  forward(rule: RouteRule, group: ManagerGroup, exchange: Exchange): void {
    if (this.#open.count >= this.#limits.requestsMax) {
      throw new BrokerError(
        'OVERLOADED',
        `${this.#limits.requestsMax} requests are already in flight at this load balancer; retry later`,
        {
          component: 'load-balancer',
        },
      )
    }
    const { request, response, body } = exchange
    const { socket } = request
    const path = request.url ?? '/'
    const waits = rule.waits && asksToWait(path, body)
    const timeoutMs = waits ? this.#limits.waitTimeoutMs : this.#limits.requestTimeoutMs
    const counts = waits ? this.#requests.waiting : this.#requests.of(rule.method, rule.path)
    const startedMs = this.#clock.monotonic()
    const identity = this.#identities.of(rule, exchange)
    const step =
      rule.relayed && this.#tracing !== undefined ? beginTrace(this.#tracing, rule, exchange) : undefined
    const forwarded = new ForwardedRequest(
      {
        group,
        request: upstreamRequest(rule, exchange, identity, step?.traceparent),
        repeatable: rule.failsOver,
        leavesDoubt: rule.warnsOfUnknownOutcome,
        deadlineMs: startedMs + timeoutMs,
        timeoutMs,
        responseBytesMax: this.#limits.responseBytesMax,
        undelivered: this.#undelivered,
        firstTry: this.#tries.next(),
        number: this.#nextNumber(),
      },
      (response, error) => {
        if (response !== undefined) {
          // The request counts as in flight while its response is compressed, so that a shutdown waits for it.
          this.#encode(response, request, (encoded) => {
            this.#open.delete(forwarded)
            this.#passOn(encoded, exchange)
          })
          return
        }
        this.#open.delete(forwarded)
        if (error === undefined) return
        counts.failedWith(error.code)
        respondWithFailure(exchange, error)
      },
    )
    this.#open.add(forwarded)
    response.once('close', () => {
      this.#open.delete(forwarded)
      forwarded.cancel()
      const seconds = (this.#clock.monotonic() - startedMs) / 1000
      if (response.writableFinished) counts.responded(response.statusCode, seconds)
      else counts.abandoned.observe(seconds)
      step?.end(response.writableFinished ? response.statusCode : undefined)
      if (rule.waits && !response.writableFinished) this.#deliveries.cutOff(socket)
    })
    // Do not fetch messages for a client that has disconnected: it may already have retried on another connection.
    if (rule.waits)
      void arrivalsSeen().then(() => (hasLeft(exchange) ? forwarded.cancel() : forwarded.start()))
    else forwarded.start()
  }

  #nextNumber(): number {
    this.#lastNumber = (this.#lastNumber + 1) % REQUEST_NUMBERS
    return this.#lastNumber
  }

  #passOn(reply: Reply, exchange: Exchange): void {
    const { request, response, id } = exchange
    const receipt = reply.receipt ?? NO_RECEIPT
    if (receipt.length > 0) {
      if (hasLeft(exchange)) {
        this.#undelivered.add(receipt)
        return
      }
      this.#deliveries.track(request.socket, response, receipt)
    }
    const headers = [...reply.headers, 'content-length', String(reply.body.length), 'x-request-id', id]
    if (this.#stopping) headers.push('connection', 'close')
    response.writeHead(reply.status, headers)
    response.end(reply.body)
  }
}

/**
 * The counter that numbers in-flight requests wraps at this value, because V8 stores smaller integers without a heap
 * allocation.
 */
const REQUEST_NUMBERS = 2 ** 30
const NO_RECEIPT = new Uint8Array(0)
/**
 * Request bodies above this size are sent to a manager over a separate connection for bulk traffic, so that they do not
 * delay small requests.
 */
const BULK_BYTES = 16 * 1024
/**
 * Request bodies above this size are forwarded to a manager over HTTP, which streams them, instead of as one frame on
 * the multiplexed (relay) connection.
 */
const RELAYED_BYTES_MAX = 32 * 1024 * 1024

function upstreamRequest(
  rule: RouteRule,
  exchange: Exchange,
  identity: RequestIdentity,
  traceparent: string | undefined,
): UpstreamRequest {
  const { request, body } = exchange
  const path = request.url ?? '/'
  return {
    // Managers accept every relayed operation as a POST, so a GET with a body is forwarded as one.
    method: rule.relayed && body !== null ? 'POST' : rule.method,
    path,
    headers: () => upstreamHeaders(exchange, identity),
    body,
    relayed:
      rule.relayed && (body?.length ?? 0) <= RELAYED_BYTES_MAX
        ? relayedRequest(rule, exchange, identity, traceparent)
        : undefined,
  }
}

function relayedRequest(
  rule: RouteRule,
  { request, body, id: logId }: Exchange,
  { id, isClients }: RequestIdentity,
  traceparent: string | undefined,
): RelayableRequest {
  const { url = '/', headers } = request
  const contentType = headers['content-type'] ?? ''
  const input = body ?? Buffer.from(url.slice(url.indexOf('?') + 1 || url.length))
  return {
    request: {
      path: rule.path,
      requestId: id,
      logId,
      isClientsId: isClients,
      wantsProblem: wantsProblem(headers.accept),
      isQuery: body === null,
      contentType,
      traceparent,
      authorization: authorizationOf(headers) ?? '',
      body: input,
    },
    isBulk: input.length > BULK_BYTES || (rule.waits && input.includes('max_messages')),
  }
}

function upstreamHeaders(
  { request: { headers: given }, id: logId }: Exchange,
  { id, isClients }: RequestIdentity,
): string[] {
  const headers = ['x-request-id', id]
  if (logId !== id) headers.push(ManagerHeader.LOG_ID, logId)
  // An ID chosen by the client may belong to an earlier request, in which case the manager must return the same result.
  if (isClients) headers.push(ManagerHeader.RETRY, '1', ManagerHeader.ID_ORIGIN, 'client')
  const authorization = authorizationOf(given)
  if (authorization !== undefined) headers.push('authorization', authorization)
  for (const name of passedOn) {
    const value = given[name]
    if (typeof value === 'string') headers.push(name, value)
  }
  return headers
}

function asksToWait(path: string, body: Buffer | null): boolean {
  return path.includes('wait_ms') || (body?.includes('wait_ms') ?? false)
}
