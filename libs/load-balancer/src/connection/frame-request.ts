import type { Socket } from 'node:net'
import {
  BINARY_BODY_TYPE,
  CONNECTION,
  PROBLEMS,
  type RequestFrame,
  type ServerFrame,
  splitBinaryBody,
} from '@sluice/contracts'
import { BrokerError } from '@sluice/domain'
import type { Clock } from '@sluice/foundation'
import { failureResponse, type RequestCounts, type TracedStep, type Tracing } from '@sluice/service'
import type { BodyBudget } from '../forwarding/body-budget.js'
import { SMALL_BODY_BYTES } from '../forwarding/body-upload.js'
import type { ForwardedRequest } from '../forwarding/forwarded-request.js'
import type { Forwarder } from '../forwarding/forwarder.js'
import type { ManagerGroup } from '../managers/manager-group.js'
import type { Manager, UpstreamRequest } from '../managers/manager.js'
import type { RequestIds } from '../forwarding/request-id.js'
import { beginTrace } from '../forwarding/request-trace.js'
import type { Reply } from '../managers/response.js'
import { ROUTES, type RouteRule } from '../forwarding/routes.js'
import { BULK_BYTES } from '../forwarding/upstream-request.js'

export interface FrameRequestParts {
  readonly forwarder: Pick<Forwarder, 'open' | 'ended'>
  readonly managers: Readonly<Record<RouteRule['managers'], ManagerGroup>>
  readonly budget: BodyBudget
  readonly requestIds: RequestIds
  readonly requests: RequestCounts
  readonly clock: Clock
  readonly tracing?: Tracing | undefined
}

/** Called once with the frame for the client, and with the manager's response if the frame carries one. */
type Respond = (response: ServerFrame, reply: Reply | undefined) => void

const RULES = Object.fromEntries(
  CONNECTION.operations.map((path) => [
    path,
    ROUTES.find((rule) => rule.method === 'POST' && rule.path === path)!,
  ]),
) as Readonly<Record<RequestFrame['path'], RouteRule>>

/** Forwards one request from a client's WebSocket connection to a manager, and records its metrics and its span. */
export class FrameRequest {
  readonly #parts: FrameRequestParts
  readonly #frame: RequestFrame
  readonly #rule: RouteRule
  readonly #respond: Respond
  readonly #startedMs: number
  /** True for a long poll. */
  readonly waits: boolean
  #forwarded: ForwardedRequest | undefined
  #step: TracedStep | undefined
  #countedBytes = 0

  constructor(parts: FrameRequestParts, frame: RequestFrame, respond: Respond) {
    this.#parts = parts
    this.#frame = frame
    this.#rule = RULES[frame.path]
    this.#respond = respond
    this.#startedMs = parts.clock.monotonic()
    this.waits = this.#rule.waits && frame.body.includes('wait_ms')
  }

  /**
   * Admits the request, or responds with the reason why it is rejected.
   * @param manager the manager to try first
   */
  open({
    authorization,
    manager,
    socket,
  }: {
    readonly authorization: string
    readonly manager: Manager | undefined
    readonly socket: Socket
  }): void {
    const { forwarder, managers, budget, tracing } = this.#parts
    const { body } = this.#frame
    const rule = this.#rule
    try {
      if (body.length > SMALL_BODY_BYTES) {
        if (!budget.take(body.length)) throw budget.rejection()
        this.#countedBytes = body.length
      }
      if (tracing !== undefined && rule.relayed)
        this.#step = beginTrace(tracing, rule, { body: splitBinaryBody(body).json }, socket)
      const route = {
        rule,
        group: managers[rule.managers],
        first: manager,
        waits: this.waits,
        startedMs: this.#startedMs,
      }
      this.#forwarded = forwarder.open(route, this.#upstream(authorization), (reply, error) =>
        this.#finish(reply, error),
      )
    } catch (error) {
      if (!(error instanceof BrokerError)) throw error
      this.#finish(undefined, error)
    }
  }

  /** Sends the request to a manager, unless it has already ended. */
  start(): void {
    this.#forwarded?.start()
  }

  /** Ends the request without a response, because the client has cancelled it or has disconnected. */
  cancel(): void {
    this.#forwarded?.cancel()
    this.#end(undefined)
  }

  #upstream(authorization: string): UpstreamRequest {
    const { path, key, isRetry, body } = this.#frame
    const logId = this.#parts.requestIds.next()
    const isClientSupplied = this.#rule.takesIdempotencyKey
    const request = {
      path,
      requestId: isClientSupplied ? key : logId,
      logId,
      isClientSupplied,
      wantsProblem: false,
      isQuery: false,
      contentType: BINARY_BODY_TYPE,
      traceparent: this.#step?.context.traceparent,
      tracestate: this.#step?.context.tracestate,
      authorization,
      body,
    }
    // Acks take the same connection to the manager as consume requests, so that they stay together.
    const isBulk = this.#rule.managers === 'read' || body.length > BULK_BYTES
    return { http: undefined, relayed: { request, isBulk, isRetry } }
  }

  #finish(reply: Reply | undefined, error: BrokerError | undefined): void {
    const { id } = this.#frame
    if (error !== undefined) {
      this.#counts.failedWith(error.code)
      this.#end(PROBLEMS[error.code].status)
      this.#respond(failureFrame(this.#frame, error), undefined)
    } else if (reply === undefined) {
      this.#end(undefined)
      this.#respond({ kind: 'use-http', id, isInDoubt: this.#forwarded!.isInDoubt }, undefined)
    } else {
      const { status, body } = reply
      this.#end(status)
      this.#respond({ kind: 'response', id, status, retryAfterSeconds: retryAfterOf(reply), body }, reply)
    }
  }

  get #counts(): RequestCounts['waiting'] {
    const { requests } = this.#parts
    return this.waits ? requests.waiting : requests.of(this.#rule.method, this.#rule.path)
  }

  /** @param status the status of the response, or `undefined` if there is none */
  #end(status: number | undefined): void {
    const { forwarder, budget, clock } = this.#parts
    if (this.#forwarded !== undefined) forwarder.ended(this.#forwarded)
    if (this.#countedBytes > 0) budget.release(this.#countedBytes)
    const seconds = (clock.monotonic() - this.#startedMs) / 1000
    if (status === undefined) this.#counts.abandoned.observe(seconds)
    else this.#counts.responded(status, seconds)
    this.#step?.end(status)
  }
}

export function managersOf({ path }: RequestFrame): RouteRule['managers'] {
  return RULES[path].managers
}

export function failureFrame({ id, path }: RequestFrame, error: BrokerError): ServerFrame {
  const { status, body } = failureResponse(error, {
    component: 'load-balancer',
    wantsProblem: false,
    url: path,
  })
  return { kind: 'response', id, status, retryAfterSeconds: 0, body: Buffer.from(body) }
}

function retryAfterOf({ headers }: Reply): number {
  const at = headers.indexOf('retry-after')
  return at === -1 ? 0 : Number(headers[at + 1]) >>> 0
}
