import type { Rpc } from '@sluice/contracts'
import { BrokerError } from '@sluice/domain'
import { type Clock, delay, messageOf, onAbort, type Random, systemClock } from '@sluice/foundation'
import { RpcError } from '@sluice/rpc'
import { retryDelayMs } from './retry-delay.js'
import { type BrokerAddress, isSameAddress } from './broker-address.js'
import type { BrokerLinks } from './broker-links.js'
import { type CallFailure, judgeFailure } from './call-failure.js'
import type { LeaderReport } from './leader-inquiries.js'
import { LeaderRoute } from './leader-route.js'
import type { RetryBudget } from './retry-budget.js'

/**
 * The timeout of one attempt of a retriable request, so that a hung leader does not use up the whole deadline. A
 * request that cannot be retried has a single attempt, which gets all of the time.
 */
const TRY_TIMEOUT_MS = 3000
/** A leader that is silent for this long may have been deposed, so other replicas are asked who leads. */
const SILENT_MS = 400
/**
 * How long a request is retried while most voters are silent. Another machine may reach them, so the client should
 * not have to wait for the full timeout before it fails over.
 */
const CUT_OFF_MS = 500
/**
 * A change that has certainly not taken effect is not retried in this last part of its timeout. That attempt could time
 * out before even a rejection arrives, which would make the outcome unknown.
 */
const LAST_TRY = { shareOfTimeout: 0.25, maxMs: 500 } as const
/** Even without a budget, a request is retried this long before its retries end, so it fails only if that fails too. */
const LAST_RETRY_MS = 200
/** The first step of the slow backoff. It is long, because a report of a new leader ends it. */
const FIRST_SLOW_STEP = 4

export interface LeaderOptions {
  /** The timeout for all attempts together. */
  readonly timeoutMs: number
  /** The timeout for one attempt. */
  readonly tryTimeoutMs?: number | undefined
  readonly signal?: AbortSignal | undefined
  /** Checked before each attempt. Returning false cancels the request. */
  readonly isWanted?: (() => boolean | Promise<boolean>) | undefined
  /** Called when an attempt has failed, but may have taken effect. */
  readonly onDoubt?: (() => void) | undefined
  /** Overrides the RPC's retry rule for this request. */
  readonly retriable?: boolean | undefined
}

interface LeaderCall extends LeaderOptions {
  readonly method: number
  readonly payload: Uint8Array
  readonly retriable: boolean
  readonly isQuery: boolean
  readonly canWait: boolean
}

/** The state of one request's retries beyond the budget. */
interface SlowRetries {
  step: number
  /** The Raft term of the last leader whose report ended a wait. */
  term: number
}

export interface LeaderParts {
  readonly links: BrokerLinks
  readonly retries: RetryBudget
  readonly clock: Clock
  readonly random: Random
}

export interface GroupMembers {
  /** For error messages, such as `orders.1`. */
  readonly name: string
  /** The preferred leader is first. */
  members(): readonly BrokerAddress[]
  /** The brokers of which a leader needs a majority. */
  voters(): readonly BrokerAddress[]
  addressOf(brokerId: number): BrokerAddress | undefined
  /** Returns the error to throw once the Raft group is known to be permanently deleted. */
  gone?(): BrokerError | undefined
  /** See `LeaderInquiries.watch`. */
  watchLeader?(brokers: readonly BrokerAddress[], listener: (report: LeaderReport) => void): () => void
}

/**
 * Sends requests to the leader of one Raft group. It finds the leader, follows leader hints, and retries until the
 * deadline.
 */
export class GroupLeader {
  readonly #group: GroupMembers
  readonly #links: BrokerLinks
  readonly #retries: RetryBudget
  readonly #clock: Clock
  readonly #random: Random
  readonly #route = new LeaderRoute()

  constructor(group: GroupMembers, parts: LeaderParts) {
    this.#group = group
    this.#links = parts.links
    this.#retries = parts.retries
    this.#clock = parts.clock
    this.#random = parts.random
  }

  /** The presumed leader, to which the next request goes first. */
  get likely(): BrokerAddress | undefined {
    return this.#pick()
  }

  /**
   * Sends a request to the leader, and returns its response.
   * @throws BrokerError the leader's rejection; TIMEOUT when a change may have taken effect; NO_QUORUM when no leader
   * was found and nothing was changed; MANAGER_UNAVAILABLE when `isWanted` returned false; or the abort reason of the
   * signal
   */
  async call<Request, Response>(
    rpc: Rpc<Request, Response>,
    request: Request,
    { timeoutMs, tryTimeoutMs, signal, isWanted, onDoubt, retriable = rpc.retry !== 'once' }: LeaderOptions,
  ): Promise<Response> {
    const payload = rpc.request.encode(request)
    const isQuery = rpc.retry === 'query'
    const call = {
      method: rpc.method,
      payload,
      timeoutMs,
      tryTimeoutMs,
      signal,
      isWanted,
      onDoubt,
      retriable,
      isQuery,
      canWait: rpc.isCommonPath !== true,
    }
    return rpc.response.decode(await this.#send(call))
  }

  /** Calls `listener` whenever another member names a leader other than `silent`, until the returned function is called. */
  watchSuccessor(silent: BrokerAddress, listener: (leaderId: number) => void): () => void {
    const others = this.#group.members().filter((one) => !isSameAddress(one, silent))
    const stopWatching = this.#group.watchLeader?.(others, ({ leader: leaderId }) => {
      const leader = this.#group.addressOf(leaderId)
      if (leader !== undefined && !isSameAddress(leader, silent)) listener(leaderId)
    })
    return stopWatching ?? (() => undefined)
  }

  async #send(call: LeaderCall): Promise<Uint8Array> {
    const startedAt = this.#clock.monotonic()
    const deadline = startedAt + call.timeoutMs
    let waits = 0
    let hints = 0
    let inDoubt = false
    let last: CallFailure | undefined
    let slow: SlowRetries | undefined
    let retryUntil = deadline
    for (let now = startedAt; ; now = this.#clock.monotonic()) {
      call.signal?.throwIfAborted()
      const gone = this.#group.gone?.()
      if (gone !== undefined) throw gone
      if (call.isWanted !== undefined && !(await call.isWanted())) throw this.#unwanted(inDoubt)
      if (retryUntil - now < 1) throw this.#givenUp(call, last, inDoubt)
      const member = this.#pick()
      if (member !== undefined) {
        try {
          const response = await this.#try(member, call, deadline - now)
          this.#route.succeeded(member)
          return response
        } catch (thrown) {
          call.signal?.throwIfAborted()
          last = judgeFailure(thrown)
          inDoubt ||= last.outcome === 'unknown'
          if (inDoubt) call.onDoubt?.()
          retryUntil = inDoubt || call.isQuery ? deadline : deadline - lastTryMs(call)
          if (last.kind === 'final' || this.#links.closed) throw this.#final(call, last, inDoubt)
          const hint = last.leaderId === undefined ? undefined : this.#group.addressOf(last.leaderId)
          const hinted = this.#route.failed(member, hint)
          if (inDoubt && !call.retriable) throw this.#givenUp(call, last, true)
          // A hint is followed without backoff, but only twice in a row, because two brokers may point at each other.
          if (hinted && hints < 2) {
            hints++
            continue
          }
        }
      }
      if (this.#clock.monotonic() - startedAt >= CUT_OFF_MS && this.#isCutOff())
        throw this.#givenUp(call, last, inDoubt)
      hints = 0
      waits++
      const leftMs = Math.max(retryUntil - this.#clock.monotonic(), 0)
      if (this.#retries.take()) await delay(Math.min(retryDelayMs(waits, this.#random), leftMs), call.signal)
      else await this.#awaitLeader((slow ??= { step: FIRST_SLOW_STEP, term: 0 }), leftMs, call.signal)
    }
  }

  /** Waits for the slow backoff, but only until a member reports a leader that the request has not been sent to. */
  #awaitLeader(slow: SlowRetries, leftMs: number, signal: AbortSignal | undefined): Promise<void> {
    const untilLastMs = leftMs - LAST_RETRY_MS
    // The margin allows for a timer that fires early. After the last retry, only a report causes another one.
    const waitMs = untilLastMs < 5 ? leftMs : Math.min(this.#retries.slowDelayMs(slow.step++), untilLastMs)
    return new Promise((resolve) => {
      const end = (): void => {
        systemClock.clearTimeout(timer)
        stopListening()
        stopWatching?.()
        resolve()
      }
      const timer = systemClock.setTimeout(end, signal?.aborted === true ? 0 : Math.ceil(waitMs))
      const stopListening = onAbort(signal, end)
      const stopWatching = this.#group.watchLeader?.(this.#group.members(), ({ leader, term }) => {
        const address = this.#group.addressOf(leader)
        // A quiesced follower still names a leader that has just died.
        if (address === undefined || term < slow.term || this.#links.isDown(address)) return
        this.#route.reported(address)
        if (term === slow.term) return
        // A new leader rejects requests until it has committed an entry, so the next retries are quick again.
        slow.step = 0
        slow.term = term
        end()
      })
    })
  }

  /** Skips silent members, because an attempt would only wait for the connect timeout. */
  #pick(): BrokerAddress | undefined {
    const members = this.#group.members()
    const member = this.#route.pick(members)
    if (member === undefined || !this.#links.isSilent(member)) return member
    return this.#route.pick(members.filter((one) => !this.#links.isSilent(one))) ?? member
  }

  #isCutOff(): boolean {
    const voters = this.#group.voters()
    return 2 * voters.filter((one) => this.#links.isSilent(one)).length > voters.length
  }

  /**
   * A hung leader keeps its connections open without responding, so the attempt fails as soon as another member reports
   * a new leader. Until then the attempt keeps waiting, because a slow leader is still the leader.
   */
  #try(member: BrokerAddress, call: LeaderCall, remainingMs: number): Promise<Uint8Array> {
    // A request with its own attempt timeout is a long poll, so its silence is expected.
    const isWatched =
      this.#group.watchLeader !== undefined && call.retriable && call.tryTimeoutMs === undefined
    // A retry would lose its place in the broker's queue, and the work that is already done.
    const isOnlyTry = !call.retriable || (isWatched && call.canWait)
    const tryTimeoutMs = call.tryTimeoutMs ?? (isOnlyTry ? remainingMs : TRY_TIMEOUT_MS)
    const response: Promise<Uint8Array> = this.#links.to(member).request(call.method, call.payload, {
      timeoutMs: Math.min(remainingMs, tryTimeoutMs),
      signal: call.signal,
      canWait: call.canWait,
      watch: isWatched
        ? { afterMs: SILENT_MS, onSlow: (fail) => this.#failIfReplaced(member, response, fail) }
        : undefined,
    })
    return response
  }

  #failIfReplaced(silent: BrokerAddress, response: Promise<unknown>, fail: (error: Error) => void): void {
    const stopWatching = this.watchSuccessor(silent, (leaderId) => {
      const text = `${this.#group.name}: the leader did not respond and was replaced by broker ${leaderId}`
      fail(new BrokerError('TIMEOUT', text, { component: 'broker', outcome: 'unknown', leaderId }))
    })
    response.then(stopWatching, stopWatching)
  }

  /** If an earlier attempt may have taken effect, a rejected change is reported as TIMEOUT with an unknown outcome. */
  #final(call: LeaderCall, failure: CallFailure, inDoubt: boolean): Error {
    if (this.#links.closed)
      return new BrokerError('SHUTTING_DOWN', 'this process is stopping', {
        outcome: inDoubt ? 'unknown' : 'no',
      })
    if (!inDoubt || failure.outcome === 'unknown' || call.isQuery) return failure.error
    // Any effect of an earlier attempt was deleted together with the topic.
    if (failure.error instanceof BrokerError && failure.error.code === 'TOPIC_NOT_FOUND') return failure.error
    return new BrokerError(
      'TIMEOUT',
      `${this.#group.name}: an earlier attempt got no response, and the retry failed: ${failure.error.message}`,
      { component: 'broker', outcome: 'unknown', cause: failure.error },
    )
  }

  #unwanted(inDoubt: boolean): BrokerError {
    return new BrokerError(
      'MANAGER_UNAVAILABLE',
      `the request to ${this.#group.name} was cancelled because the client disconnected`,
      {
        outcome: inDoubt ? 'unknown' : 'no',
      },
    )
  }

  #givenUp(call: LeaderCall, last: CallFailure | undefined, inDoubt: boolean): Error {
    const why = last === undefined ? 'no broker is known' : messageOf(last.error)
    const details = {
      component: 'broker',
      outcome: inDoubt ? 'unknown' : 'no',
      cause: last?.error,
    } as const
    if (inDoubt && !call.isQuery)
      return new BrokerError(
        'TIMEOUT',
        `${this.#group.name} did not respond in time, so the change may or may not have taken effect: ${why}`,
        details,
      )
    const error = last?.error
    if (
      error instanceof BrokerError &&
      (error.code === 'STORAGE_FAILED' || error.code === 'UNSUPPORTED_VERSION')
    )
      return error
    if ((error instanceof RpcError || error instanceof BrokerError) && error.code === 'TIMEOUT')
      return new BrokerError('TIMEOUT', `${this.#group.name} did not respond in time: ${why}`, details)
    return new BrokerError(
      'NO_QUORUM',
      `no leader of ${this.#group.name} can be reached; a majority of its replicas may be down: ${why}`,
      details,
    )
  }
}

function lastTryMs({ timeoutMs }: LeaderOptions): number {
  return Math.min(timeoutMs * LAST_TRY.shareOfTimeout, LAST_TRY.maxMs)
}
