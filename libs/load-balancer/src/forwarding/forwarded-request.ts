import { ManagerHeader } from '@sluice/contracts'
import { BrokerError } from '@sluice/domain'
import type { Reply } from '../managers/response.js'
import { HttpAttempt, type AttemptListener, type Attempt } from '../managers/attempt.js'
import type { ManagerGroup } from '../managers/manager-group.js'
import type { HttpRequest, Manager, RequestKind, UpstreamRequest, Waiting } from '../managers/manager.js'
import { RelayedAttempt } from './relayed-attempt.js'
import { ATTEMPTS_PER_REQUEST } from './attempt-numbers.js'
import type { Undelivered } from './undelivered.js'
import { FAILURES, type UpstreamFailure } from '../managers/upstream-failure.js'

export interface ForwardedRequestOptions {
  readonly number: number
  readonly group: ManagerGroup
  /** The manager to try first. Default: the next one in round-robin order. */
  readonly first: Manager | undefined
  readonly request: UpstreamRequest
  readonly kind: RequestKind
  /** True if a retry is safe: managers deduplicate the request by its ID, or the request changes nothing. */
  readonly retriable: boolean
  /**
   * True if an error with an unknown outcome must warn the client that the request may have taken effect, because a
   * retry with a different request ID could apply it twice.
   */
  readonly warnsOfUnknownOutcome: boolean
  /** Monotonic time. */
  readonly deadlineMs: number
  readonly timeoutMs: number
  readonly responseBytesMax: number
  readonly undelivered: Undelivered
  /** Retries use the following numbers. */
  readonly firstAttempt: number
}

/**
 * Called once, with either the manager's response or the error to send to the client. Both are `undefined` if the
 * request has a binary body and no relay connection is open, so that the client has to resend it over HTTP.
 */
export type RequestDone = (response: Reply | undefined, error: BrokerError | undefined) => void

/**
 * Forwards one client request, and retries it on other managers. Every result passes through `#finish`, so the client
 * receives exactly one response: the manager's, or an error after a failure, a timeout or a shutdown.
 */
export class ForwardedRequest implements AttemptListener, Waiting {
  /** Set by `OpenRequests`, to the function that removes this request from it. */
  release: (() => void) | undefined
  readonly #options: ForwardedRequestOptions
  readonly #done: RequestDone
  readonly #tried: Manager[] = []
  readonly #failures: UpstreamFailure[] = []
  #attempt: Attempt | undefined
  /** Ends the registration with the manager of the current attempt. */
  #stopWaiting: (() => void) | undefined
  #everSent = false
  #finished = false

  constructor(options: ForwardedRequestOptions, done: RequestDone) {
    this.#options = options
    this.#done = done
  }

  get number(): number {
    return this.#options.number
  }

  get deadlineMs(): number {
    return this.#options.deadlineMs
  }

  get isInDoubt(): boolean {
    return this.#everSent
  }

  /** Does nothing if the request has already ended, for example because the client disconnected. */
  start(): void {
    if (!this.#finished) this.#try()
  }

  responded(response: Reply): void {
    this.#settle()
    this.#tried[this.#tried.length - 1]!.noteResponse()
    this.#finish(response, undefined)
  }

  failed(failure: UpstreamFailure): void {
    if (this.#finished) return
    this.#settle()
    this.#failures.push(failure)
    const manager = this.#tried[this.#tried.length - 1]!
    if (failure.kind === 'refused' || failure.kind === 'lost' || failure.kind === 'empty')
      manager.suspect(failure)
    const again = failure.kind === 'refused' || (this.#options.retriable && failure.kind !== 'unsendable')
    this.#everSent ||= failure.kind !== 'refused' && failure.kind !== 'unsendable'
    if (again) this.#try()
    else this.#finish(undefined, this.#errorOf(failure))
  }

  /** Fails over from a manager that hangs with its connections open, if a retry is safe and another manager is up. */
  stalled(reason: string): void {
    const { retriable, group } = this.#options
    if (retriable && group.hasOther(this.#tried)) this.#attempt?.lose(reason)
  }

  expire(): void {
    const address = this.#tried[this.#tried.length - 1]?.address.label ?? ''
    const sent = this.#everSent || this.#attempt?.sent === true
    const reason = sent
      ? `did not respond within ${this.#options.timeoutMs} ms (timeout)`
      : `had no free connection within ${this.#options.timeoutMs} ms (timeout)`
    this.#failures.push({ kind: sent ? 'time-out' : 'refused', address, reason })
    this.#finish(undefined, this.#errorOf(this.#failures[this.#failures.length - 1]!))
  }

  /** Lets the manager stop working for a client that has disconnected. */
  cancel(): void {
    if (this.#finished) return
    this.#finished = true
    this.#settle()
    this.#attempt?.abandon(new Error('the client closed the connection'))
  }

  /** Fails the request with SHUTTING_DOWN. */
  stop(): void {
    const outcome = this.#everSent || this.#attempt?.sent === true ? 'unknown' : 'no'
    this.#finish(
      undefined,
      new BrokerError('SHUTTING_DOWN', 'the load balancer is stopping', {
        component: 'load-balancer',
        outcome,
      }),
    )
  }

  #try(): void {
    const { group, first, request } = this.#options
    const count = this.#tried.length
    const manager =
      (count === 0 ? first : undefined) ??
      (count < ATTEMPTS_PER_REQUEST ? group.next(this.#tried) : undefined)
    if (manager === undefined) {
      this.#finish(undefined, this.#exhausted())
      return
    }
    this.#tried.push(manager)
    this.#stopWaiting = manager.awaited(this)
    const attempt = this.#options.firstAttempt + this.#tried.length - 1
    this.#attempt =
      this.#relay(manager, attempt) ?? (request.http && this.#send(manager, request.http, attempt))
    if (this.#attempt !== undefined) return
    // A binary request cannot reach this manager until its relay connection is open.
    this.#settle()
    if (group.hasOther(this.#tried)) this.#try()
    else this.#finish(undefined, undefined)
  }

  #relay(manager: Manager, attempt: number): Attempt | undefined {
    const { request, undelivered, timeoutMs, responseBytesMax } = this.#options
    const { relayed } = request
    const link = relayed === undefined ? undefined : manager.relay(relayed)
    if (relayed === undefined || link === undefined) return undefined
    const { request: original } = relayed
    return new RelayedAttempt({
      address: manager.address.label,
      listener: this,
      link,
      undelivered,
      responseBytesMax,
      request: {
        path: original.path,
        topic: original.topic,
        requestId: original.requestId,
        logId: original.logId,
        attempt,
        isRetry: this.#everSent || relayed.isRetry,
        isClientSupplied: original.isClientSupplied,
        confirms: true,
        wantsProblem: original.wantsProblem,
        isQuery: original.isQuery,
        contentType: original.contentType,
        traceparent: original.traceparent,
        tracestate: original.tracestate,
        authorization: original.authorization,
        body: original.body,
      },
      // Longer than the request's timeout, so that the request's own deadline expires first.
      timeoutMs: timeoutMs * 2,
    })
  }

  #send(manager: Manager, request: HttpRequest, attempt: number): Attempt {
    const { responseBytesMax } = this.#options
    const sent = new HttpAttempt(manager.address.label, responseBytesMax, this)
    const given = request.headers()
    const headers = [
      ...given,
      ManagerHeader.TRY,
      String(attempt),
      ...(this.#everSent && !given.includes(ManagerHeader.RETRY) ? [ManagerHeader.RETRY, '1'] : []),
    ]
    manager.dispatch(request, headers, sent, this.#options.kind)
    return sent
  }

  /** Returns the error to report when no manager is left to try. A failure with an unknown outcome takes precedence. */
  #exhausted(): BrokerError {
    const doubtful = this.#failures.find((failure) => FAILURES[failure.kind].outcome === 'unknown')
    const failure = doubtful ?? this.#failures[this.#failures.length - 1]
    if (failure !== undefined) return this.#errorOf(failure)
    const { component } = this.#options.group
    return new BrokerError('MANAGER_UNAVAILABLE', `no ${component} is configured`, { component })
  }

  #errorOf(failure: UpstreamFailure): BrokerError {
    const { component } = this.#options.group
    const { code, outcome } = FAILURES[failure.kind]
    const others = this.#failures.filter((other) => other !== failure)
    const before = others.map((other) => `; ${component} at ${other.address} ${other.reason}`).join('')
    const doubt =
      outcome === 'unknown' && this.#options.warnsOfUnknownOutcome
        ? '; the request may or may not have taken effect'
        : ''
    const where = failure.address === '' ? component : `${component} at ${failure.address}`
    return new BrokerError(code, `${where} ${failure.reason}${before}${doubt}`, { component, outcome })
  }

  #settle(): void {
    this.#stopWaiting?.()
    this.#stopWaiting = undefined
  }

  #finish(response: Reply | undefined, error: BrokerError | undefined): void {
    if (this.#finished) return
    this.#finished = true
    this.#settle()
    if (error !== undefined) this.#attempt?.abandon(error)
    this.#done(response, error)
  }
}
