import type { Delivery } from '../held/delivery.js'
import type { Failure } from '../handler/failure.js'

/**
 * The longest time for which a nack waits for its handler to end. The limit is needed because a handler may continue
 * for a long time, or itself wait for the redelivery.
 */
const WAIT_MS_MAX = 5000
/** The most that holding a nack may postpone the job's retry. */
const LATENESS_MS_MAX = 500
/**
 * The most that holding a nack may postpone the job's retry, as a fraction of the time between the retry and the job's
 * deadline.
 */
const LATENESS_SHARE_MAX = 0.1

type Send = (delivery: Delivery, failure: Failure | undefined, delayMs: number | undefined) => void

interface PendingNack {
  readonly delayMs: number | undefined
  /** The monotonic time of the nack. */
  readonly nackedAt: number
  readonly waitMs: number
  readonly latenessMs: number
  readonly timer: NodeJS.Timeout
}

/**
 * Holds each nack that has no error until its handler ends, so that an error that the handler then throws can be sent
 * with the nack. The cluster cannot add the error later. A nack waits for more than `LATENESS_MS_MAX` only if no retry
 * follows, or if the wait can be deducted from the nack's own delay.
 */
export class PendingNacks {
  readonly #send: Send
  readonly #pending = new Map<Delivery, PendingNack>()

  constructor(send: Send) {
    this.#send = send
  }

  get isEmpty(): boolean {
    return this.#pending.size === 0
  }

  add(delivery: Delivery, delayMs: number | undefined): void {
    const shareMs = Math.ceil(delivery.slackMsWith(delayMs) * LATENESS_SHARE_MAX)
    const latenessMs = delivery.isLastAttempt ? WAIT_MS_MAX : Math.max(Math.min(shareMs, LATENESS_MS_MAX), 1)
    const waitMs = Math.min(Math.max(latenessMs, delayMs ?? 0), WAIT_MS_MAX)
    const timer = setTimeout(() => this.send(delivery), waitMs)
    this.#pending.set(delivery, { delayMs, nackedAt: performance.now(), waitMs, latenessMs, timer })
  }

  /**
   * Sends a delivery's nack, if it is pending. `failure` only adds an error text and a stack: even an unrecoverable one
   * does not change whether the job is retried.
   */
  send(delivery: Delivery, failure?: Failure): void {
    const pending = this.#pending.get(delivery)
    if (pending === undefined) return
    this.#pending.delete(delivery)
    clearTimeout(pending.timer)
    this.#send(delivery, failure && { error: failure.error, stack: failure.stack }, remainingDelayOf(pending))
  }
}

/**
 * Returns the nack's delay minus the time that it has waited. The wait is deducted in whole steps of `latenessMs`,
 * because only nacks with the same delay share a request.
 */
function remainingDelayOf({ delayMs, nackedAt, waitMs, latenessMs }: PendingNack): number | undefined {
  if (delayMs === undefined) return undefined
  const waitedMs = Math.min(performance.now() - nackedAt, waitMs)
  return delayMs - Math.max(Math.ceil(waitedMs / latenessMs) - 1, 0) * latenessMs
}
