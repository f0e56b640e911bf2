import type { Socket } from 'node:net'
import { type AttemptClock, CONNECTION } from '@sluice/contracts'
import { arrivalsSeen, type Clock, noteLimitReached, TurnBudget } from '@sluice/foundation'
import { BrokerError } from '@sluice/domain'
import {
  cleanUpInSlices,
  type Confirmations,
  type RequestCounts,
  SMALL_RESPONSE_BYTES,
  type Tracing,
  type UnsentResponses,
  whenWritten,
} from '@sluice/service'
import { type Reply, withChallenges } from '../managers/response.js'
import type { ResponseEncoding } from './response-encoding.js'
import { ForwardedRequest, type RequestDone } from './forwarded-request.js'
import { beginTrace } from './request-trace.js'
import type { RequestIdentities } from './request-identity.js'
import { DeliveryWatch } from './delivery-watch.js'
import { respondWithFailure, type Exchange, hasLeft } from './exchange.js'
import type { ManagerGroup } from '../managers/manager-group.js'
import type { Manager, UpstreamRequest } from '../managers/manager.js'
import { OpenRequests } from './open-requests.js'
import { limitsByKind } from './request-limits.js'
import type { RouteRule } from './routes.js'
import { AttemptNumbers } from './attempt-numbers.js'
import type { Undelivered } from './undelivered.js'
import { upstreamRequest } from './upstream-request.js'

interface Route {
  readonly rule: RouteRule
  readonly group: ManagerGroup
  /** The manager to try first. Default: the next one in round-robin order. */
  readonly first: Manager | undefined
  /** True if the request may long-poll for messages. */
  readonly waits: boolean
  /** The monotonic time at which the request arrived. */
  readonly startedMs: number
}

export interface ForwarderLimits {
  readonly requestTimeoutMs: number
  /** The timeout of a long poll. */
  readonly waitTimeoutMs: number
  /** In flight. Further requests are rejected with OVERLOADED. The common path counts only its own requests, and so do long polls for jobs. */
  readonly requestsMax: number
  /** Long polls for messages, which do not count against `requestsMax`. */
  readonly pollsMax: number
  /** Responses are buffered, so that a partial response is never forwarded. */
  readonly responseBytesMax: number
}

export class Forwarder {
  readonly #starts = new TurnBudget(HTTP_STARTS_PER_TURN)
  readonly #limits: ForwarderLimits
  readonly #limitsByKind: ReturnType<typeof limitsByKind>
  readonly #clock: Clock
  readonly #open: OpenRequests
  readonly #attemptNumbers: AttemptNumbers
  readonly #identities: RequestIdentities
  readonly #undelivered: Undelivered
  readonly #confirmations: Pick<Confirmations<Uint8Array>, 'responding'>
  readonly #unsent: Pick<UnsentResponses, 'add'>
  readonly #deliveries: DeliveryWatch
  readonly #encode: ResponseEncoding
  readonly #requests: RequestCounts
  readonly #tracing: Tracing | undefined
  #lastNumber = 0
  #stopping = false
  #isClosed = false

  constructor(
    limits: ForwarderLimits,
    {
      clock,
      attemptClock,
      identities,
      undelivered,
      confirmations,
      unsent,
      encode,
      requests,
      tracing,
    }: {
      readonly clock: Clock
      readonly attemptClock: AttemptClock
      readonly identities: RequestIdentities
      readonly undelivered: Undelivered
      readonly confirmations: Pick<Confirmations<Uint8Array>, 'responding'>
      readonly unsent: Pick<UnsentResponses, 'add'>
      readonly encode: ResponseEncoding
      readonly requests: RequestCounts
      readonly tracing?: Tracing | undefined
    },
  ) {
    this.#limits = limits
    this.#limitsByKind = limitsByKind(limits)
    this.#undelivered = undelivered
    this.#confirmations = confirmations
    this.#unsent = unsent
    this.#deliveries = new DeliveryWatch(undelivered, clock)
    this.#clock = clock
    this.#open = new OpenRequests(clock)
    this.#attemptNumbers = new AttemptNumbers(attemptClock, clock)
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
    this.#isClosed = true
    this.#open.stopAll()
    this.#open.close()
  }

  /**
   * @param onEnd called once the manager has no more work for the request, and possibly again
   * @throws BrokerError OVERLOADED if too many requests are in flight; INVALID_REQUEST if the idempotency key is
   * invalid
   */
  forward(rule: RouteRule, group: ManagerGroup, exchange: Exchange, onEnd?: () => void): void {
    const { request, response } = exchange
    const { socket } = request
    const waits = asksToWait(rule, exchange)
    const counts = waits ? this.#requests.waiting : this.#requests.of(rule.method, rule.path)
    const startedMs = this.#clock.monotonic()
    const identity = this.#identities.of(rule, exchange)
    const step =
      rule.relayed && this.#tracing !== undefined
        ? beginTrace(this.#tracing, rule, exchange, socket)
        : undefined
    const forwarded = this.open(
      { rule, group, first: undefined, waits, startedMs },
      upstreamRequest(rule, exchange, identity, step?.context),
      (response, error) => {
        onEnd?.()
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
    const end = (): void => {
      this.#open.delete(forwarded)
      forwarded.cancel()
      onEnd?.()
    }
    response.on('close', () => {
      const isSent = response.writableFinished
      if (isSent || rule.isCommonPath) end()
      else cleanUpInSlices(end)
      const seconds = (this.#clock.monotonic() - startedMs) / 1000
      if (isSent) counts.responded(response.statusCode, seconds)
      else counts.abandoned.observe(seconds)
      step?.end(isSent ? response.statusCode : undefined)
      if (rule.waits && !isSent) this.#deliveries.cutOff(socket)
    })
    // Do not fetch messages for a client that has disconnected: it may already have retried on another connection.
    if (rule.waits)
      void arrivalsSeen().then(() => (hasLeft(exchange) ? forwarded.cancel() : forwarded.start()))
    else if (rule.relayed || !rule.isCommonPath) forwarded.start()
    else this.#startInTurn(forwarded)
  }

  /**
   * Creates a request, which counts as in flight until the caller passes it to `ended`. The caller starts it.
   * @throws BrokerError OVERLOADED if too many requests are in flight
   */
  open(
    { rule, group, first, waits, startedMs }: Route,
    request: UpstreamRequest,
    done: RequestDone,
  ): ForwardedRequest {
    const { waitTimeoutMs, requestTimeoutMs, responseBytesMax } = this.#limits
    // A request may have been queued since before the stop.
    if (this.#isClosed) throw new BrokerError('SHUTTING_DOWN', 'the load balancer is stopping')
    const kind = waits ? (rule.isCommonPath ? 'polling' : 'watching') : rule.kind
    if (this.#open.countAgainst(kind) >= this.#limitsByKind[kind].max) {
      const { noun, ...limit } = this.#limitsByKind[kind]
      noteLimitReached(limit)
      const message = `${limit.max} ${noun} are already in flight at this load balancer; retry later`
      throw new BrokerError('OVERLOADED', message, { component: 'load-balancer' })
    }
    const timeoutMs = waits ? waitTimeoutMs : requestTimeoutMs
    const forwarded = new ForwardedRequest(
      {
        group,
        first,
        request,
        kind,
        retriable: rule.failsOver,
        warnsOfUnknownOutcome: rule.warnsOfUnknownOutcome,
        deadlineMs: startedMs + timeoutMs,
        timeoutMs,
        responseBytesMax,
        undelivered: this.#undelivered,
        firstAttempt: rule.waits ? this.#attemptNumbers.nextOrdered() : this.#attemptNumbers.nextUnordered(),
        number: ++this.#lastNumber,
      },
      done,
    )
    this.#open.add(forwarded, kind, startedMs)
    return forwarded
  }

  ended(forwarded: ForwardedRequest): void {
    this.#open.delete(forwarded)
  }

  /** Each request in flight over HTTP needs a connection to a manager, which is expensive to open. */
  #startInTurn(forwarded: ForwardedRequest): void {
    const waiting = this.#starts.spend(1)
    if (waiting === undefined) forwarded.start()
    else void waiting.then(() => forwarded.start())
  }

  #passOn(reply: Reply, exchange: Exchange): void {
    const { request, response, id } = exchange
    const receipt = reply.receipt ?? NO_RECEIPT
    if (receipt.length > 0) {
      if (hasLeft(exchange)) {
        this.#undelivered.add(receipt)
        return
      }
      this.#deliveries.track(request.socket, response, receipt, reply.isLeased)
      // The receipt is a view of the whole response, which it must not keep in memory.
      if (reply.isPending) this.#confirmations.responding(Buffer.from(receipt), response)
    }
    if (reply.body.length > SMALL_RESPONSE_BYTES) this.#countUnsent(reply, exchange)
    const given = reply.status === 401 ? withChallenges(reply.headers, request.headers) : reply.headers
    const headers = [...given, 'content-length', String(reply.body.length), 'x-request-id', id]
    if (this.#stopping) headers.push('connection', 'close')
    // The client library sends a key with its requests, so other clients' responses need not grow.
    else if ('idempotency-key' in request.headers) headers.push(CONNECTION.offerHeader, CONNECTION.protocol)
    response.writeHead(reply.status, headers)
    // Node joins a string to the head, and writes both at once. Latin-1 keeps every byte.
    if (reply.body.length <= JOINED_BYTES_MAX) response.end(reply.body.toString('latin1'), 'latin1')
    else response.end(reply.body)
  }

  /** A response that is cut off uses no delivery attempt. */
  #countUnsent({ body, receipt = NO_RECEIPT }: Reply, { request, response }: Exchange): void {
    const release = this.#unsent.add(request.socket, body.length)
    whenWritten(response, (isSent) => {
      release()
      if (!isSent) this.#undelivered.add(Buffer.from(receipt))
    })
  }
}

const NO_RECEIPT = new Uint8Array(0)
const JOINED_BYTES_MAX = 2048
const HTTP_STARTS_PER_TURN = 64

const NO_WAIT = /wait_ms"?\s*[:=]\s*0(?![\d.])/

export function asksToWait({ waits, isCommonPath }: RouteRule, { request, body }: Exchange): boolean {
  if (!waits) return false
  const { url = '' } = request
  const at = body?.indexOf('wait_ms') ?? -1
  if (at === -1 && !url.includes('wait_ms')) return false
  // A plain lookup of a job must not wait for a connection behind the long polls.
  return isCommonPath || !NO_WAIT.test(at === -1 ? url : body!.toString('latin1', at, at + 32))
}
