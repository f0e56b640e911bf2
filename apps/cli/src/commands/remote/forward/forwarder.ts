import { type Message, SluiceError, UnrecoverableError } from '@sluice/client'
import { type Clock, messageOf, systemClock, unreachable } from '@sluice/foundation'
import type { CommandLog } from '../command-log.js'
import { ConnectionPool } from './connection-pool.js'
import type { Endpoint } from './endpoint.js'
import { ForwardMetrics } from './forward-metrics.js'
import { resultOf } from './job-result.js'
import { type ForwardOutcome, outcomeOf } from './outcome.js'
import type { PauseNotice } from './pause-notice.js'
import { requestOf } from './request.js'
import { SendPolicy } from './send-policy.js'

interface ForwarderParts {
  readonly topic: string
  readonly group: string
  /** Determines the webhook ids, so that a job keeps its id when its group is replaced. */
  readonly firstGroup: string
  readonly pauseNotice: PauseNotice
  readonly endpoint: Endpoint
  readonly timeoutMs: number
  readonly storesResults: boolean
  readonly clock: Clock
  readonly log: CommandLog
}

/** Documented in `libs/client/src/consume/throttle.ts`. */
interface FetchReport {
  readonly consumerId: number
  readonly isPaused: boolean
  readonly deliveryMs: number
  readonly origins: ReadonlyMap<Message, string>
}

const STATE_TEXTS = {
  up: 'The endpoint is up again.',
  failing:
    'Several messages failed in a row. Until one succeeds, retries are slowed, and new messages use no attempt.',
  down: 'The endpoint is down. Sending one request at a time until one succeeds.',
} as const

/** The handler of `sluice forward`, and the throttle of its worker (`libs/client/src/consume/throttle.ts`). */
export class Forwarder {
  readonly #parts: ForwarderParts
  readonly #pool: ConnectionPool
  readonly #policy: SendPolicy
  readonly #origins = new WeakMap<Message, string>()
  readonly #metrics: ForwardMetrics
  #onRoom: (() => void) | undefined
  #pauseTimer: NodeJS.Timeout | undefined

  constructor(parts: ForwarderParts) {
    this.#parts = parts
    this.#pool = new ConnectionPool(parts.endpoint.url, parts.timeoutMs, parts.endpoint.proxy)
    this.#policy = new SendPolicy(parts.clock)
    this.#metrics = new ForwardMetrics(parts)
  }

  get startsMax(): number {
    return this.#policy.breaker.startsMax
  }

  get mayPrefetch(): boolean {
    return this.#policy.mayPrefetch
  }

  /** The worker calls it once it has joined the group. */
  watch(onRoom: () => void): void {
    const { topic, group, endpoint, log } = this.#parts
    this.#onRoom = onRoom
    const via = endpoint.proxy === undefined ? '' : ` through the proxy ${endpoint.proxy.url.origin}`
    log('info', `Forwarding topic ${topic} to ${endpoint.url.origin}${via} as group ${group}.`)
  }

  fetched({ consumerId, isPaused, deliveryMs, origins }: FetchReport): void {
    for (const [message, origin] of origins) this.#origins.set(message, origin)
    this.#policy.guard.setDeliveryMs(deliveryMs)
    void this.#parts.pauseNotice.update(consumerId, isPaused)
  }

  /** Sends a message, and returns the job's result. Returning acknowledges the message, unless it was nacked or released. */
  async forward(message: Message): Promise<unknown> {
    const { endpoint, firstGroup: group, clock, storesResults } = this.#parts
    const { signal } = message
    signal.throwIfAborted()
    const request = requestOf(message, {
      endpoint,
      group,
      origin: this.#origins.get(message),
      now: clock.now(),
    })
    const delayMs = this.#policy.admit(message)
    if (delayMs !== undefined) {
      message.release({ delayMs })
      return undefined
    }

    let outcome: ForwardOutcome | undefined
    try {
      const exchange = await this.#pool.post(request, signal)
      signal.throwIfAborted()
      outcome = outcomeOf(exchange, endpoint.secrets)
      return outcome.kind === 'delivered' && storesResults ? resultOf(outcome.response) : undefined
    } finally {
      this.#conclude(message, outcome)
    }
  }

  reportError(error: unknown): void {
    const code = error instanceof SluiceError ? error.code : undefined
    this.#parts.log('error', code === undefined ? messageOf(error) : `${code}: ${messageOf(error)}`)
  }

  metrics(): string {
    return this.#metrics.text({ isDown: this.#policy.state !== 'up' })
  }

  close(): void {
    systemClock.clearTimeout(this.#pauseTimer)
    this.#pool.close()
  }

  /** @param outcome undefined if the request was aborted */
  #conclude(message: Message, outcome: ForwardOutcome | undefined): void {
    const { log } = this.#parts
    const before = this.#policy.state
    const delayMs = this.#policy.record(message, outcome)
    this.#metrics.count(outcome?.kind ?? 'aborted')
    if (outcome !== undefined && outcome.kind !== 'delivered')
      log('error', `Job ${message.jobId} ${settleUndelivered(message, outcome, delayMs)}: ${outcome.reason}`)
    this.#resumeAfterPause()
    const { state } = this.#policy
    if (state !== before) log(state === 'up' ? 'info' : 'error', STATE_TEXTS[state])
  }

  #resumeAfterPause(): void {
    systemClock.clearTimeout(this.#pauseTimer)
    const { pauseMs } = this.#policy.breaker
    // A timer can fire slightly early.
    if (pauseMs > 0)
      this.#pauseTimer = systemClock.setTimeout(() => this.#resumeAfterPause(), Math.ceil(pauseMs))
    else this.#onRoom?.()
  }
}

/**
 * Nacks or releases a message. Returns the words for the log.
 * @param delayMs given for a failure that uses no attempt
 */
function settleUndelivered(
  message: Message,
  outcome: Exclude<ForwardOutcome, { kind: 'delivered' }>,
  delayMs: number | undefined,
): string {
  switch (outcome.kind) {
    case 'unreachable':
      message.release()
      return 'was not sent'
    case 'postponed':
      try {
        message.release({ retryAfter: outcome.retryAfter })
      } catch {
        // The header is invalid, so it counts as absent.
        message.release({ retryAfter: null })
      }
      return 'is postponed'
    case 'failed':
      if (delayMs !== undefined) {
        message.release({ delayMs })
        return 'failed without using an attempt'
      }
      message.nack({ error: outcome.reason })
      return `failed in attempt ${message.deliveryCount}`
    case 'rejected':
      // The forwarder's stack trace would say nothing about the failure.
      message.nack({ error: Object.assign(new UnrecoverableError(outcome.reason), { stack: undefined }) })
      return 'was rejected permanently'
    default:
      return unreachable(outcome)
  }
}
