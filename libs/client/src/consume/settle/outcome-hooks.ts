import { AsyncLocalStorage, AsyncResource } from 'node:async_hooks'
import { isDeepStrictEqual } from 'node:util'
import { parseExactJson } from '../../exact-json.js'
import { isCode, SluiceError } from '../../sluice-error.js'
import { UNMATCHED } from '../handler/batch-results.js'
import type { Delivery } from '../held/delivery.js'
import { ExpiryWaits } from './expiry-waits.js'
import type { Failure } from '../handler/failure.js'
import type { Capacity } from '../fetch/fetch-policy.js'
import { hookFailed, notAcknowledged } from '../handler/handler-hook.js'
import type { JobReports } from './job-reports.js'
import { NO_RESULT } from './job-values.js'
import type { Message } from '../message.js'

export interface OutcomeCallbacks {
  readonly onCompleted?: ((message: Message, result: unknown) => unknown) | undefined
  readonly onFailed?: ((message: Message, error: unknown) => unknown) | undefined
}

interface OutcomeHooksParts {
  readonly callbacks: OutcomeCallbacks
  readonly capacity: Pick<Capacity, 'concurrency' | 'batchSize'>
  readonly jobs: Pick<JobReports, 'statusOf' | 'requests'>
  /** Aborts when the consumer stops waiting for user code. */
  readonly signal: AbortSignal
  readonly onError: (error: SluiceError) => void
  /** Called when an outcome has left the backlog. */
  readonly onChange: () => void
}

/**
 * How an attempt has ended. With `mayExpire`, the job has attempts left, so only its deadline can make this attempt the
 * last.
 */
type Outcome =
  | { readonly kind: 'completed'; readonly result: unknown }
  | { readonly kind: 'failed'; readonly failure: Failure | undefined; readonly mayExpire: boolean }

interface Confirmed {
  readonly delivery: Delivery
  readonly outcome: Outcome
  /**
   * Whether the job had already finished when the ack or nack arrived. If the response does not say, it is true if the
   * lease may have expired by then.
   */
  readonly isLate: boolean
}

/**
 * The lowest limit on the outcomes that wait for their hooks. It lets a single fast handler continue during the round
 * trips of its acks.
 */
const BACKLOG_MIN = 100

/** Identifies the hook call in whose async context the current code runs. */
const currentCall = new AsyncLocalStorage<symbol>()

/**
 * Calls `onCompleted` and `onFailed` for the acks and nacks of one consumer that the cluster has confirmed.
 *
 * An outcome is _unconfirmed_ while its request is queued or in flight. After the response it is _queued_, and then its
 * hook is _running_, with at most as many hooks at once as the consumer runs messages. A nack that fails its job only
 * at the deadline waits in `ExpiryWaits` before it is queued. If the response does not show that this attempt decided
 * the outcome, `#isStored` checks that before the hook is called.
 */
export class OutcomeHooks {
  readonly #parts: OutcomeHooksParts
  /**
   * The async context in which hooks start. Jobs share requests, so a hook would otherwise inherit the context of
   * another job.
   */
  readonly #context = new AsyncResource('SluiceHook')
  readonly #unconfirmed = new Map<Delivery, Outcome>()
  readonly #queue: Confirmed[] = []
  readonly #running = new Set<symbol>()
  readonly #expiryWaits: ExpiryWaits

  constructor(parts: OutcomeHooksParts) {
    this.#parts = parts
    this.#expiryWaits = new ExpiryWaits(parts.jobs.requests)
    parts.signal.addEventListener('abort', parts.onChange)
  }

  /** Whether a closing consumer has no hook to wait for. */
  get isIdle(): boolean {
    return this.#running.size === 0 || this.#parts.signal.aborted
  }

  /** Whether so many outcomes wait for their confirmation or their hook that no handler may start. */
  get isBacklogged(): boolean {
    const count = this.#unconfirmed.size + this.#queue.length + this.#running.size
    return count >= Math.max(2 * this.#runningMax, BACKLOG_MIN)
  }

  /**
   * Records that `onCompleted` is due once the cluster confirms this ack. Call it before the ack is queued, because it
   * can add an empty result.
   */
  expectAck(delivery: Delivery): void {
    if (this.#parts.callbacks.onCompleted === undefined) return
    this.#unconfirmed.set(delivery, { kind: 'completed', result: resultOf(delivery) })
    // If another attempt may also complete the job, the ack gets an empty result. The cluster then stores which attempt has
    // completed the job, and `#isStored` reads that.
    if (delivery.message.deliveryCount > 1 || delivery.expiresAt <= performance.now())
      delivery.result ??= NO_RESULT
  }

  expectNack(delivery: Delivery, failure: Failure | undefined): void {
    // Not every nack is a failure: a nack also ends a cancelled job.
    if (delivery.cancellation !== undefined || this.#parts.callbacks.onFailed === undefined) return
    const mayExpire = delivery.canExpire && delivery.hasAttemptsLeft && failure?.isUnrecoverable !== true
    this.#unconfirmed.set(delivery, { kind: 'failed', failure, mayExpire })
  }

  /** Starts the hooks of a request that has succeeded. */
  confirm(deliveries: readonly Delivery[]): void {
    const now = performance.now()
    for (const delivery of deliveries) {
      const outcome = this.#unconfirmed.get(delivery)
      if (outcome === undefined) continue
      this.#unconfirmed.delete(delivery)
      const isLate = !(delivery.hasTakenEffect ?? delivery.expiresAt > now)
      const confirmed = { delivery, outcome, isLate }
      if (confirmed.isLate || !awaitsExpiry(confirmed)) this.#enqueue(confirmed)
      else this.#expiryWaits.add(delivery.message.jobId, () => this.#enqueue(confirmed))
    }
  }

  /** Drops the hooks of a request that has failed, except for the messages for which it took effect. */
  reject(deliveries: readonly Delivery[], error: unknown): void {
    const ackIds = isCode(error, 'LEASE_EXPIRED') ? (error as SluiceError).response['ack_ids'] : undefined
    if (Array.isArray(ackIds)) {
      const rejected = new Set<unknown>(ackIds)
      this.confirm(deliveries.filter(({ ackId }) => !rejected.has(ackId)))
    }
    for (const delivery of deliveries) this.#unconfirmed.delete(delivery)
    this.#parts.onChange()
  }

  /** Ends the waits for job deadlines, which can be hours away, so that the hooks of those jobs start now. */
  close(): void {
    this.#expiryWaits.close()
  }

  /**
   * Counts the calling hook as finished, if the caller is one of this consumer's hooks. A hook that awaits `close()`
   * would otherwise wait for itself.
   */
  stopAwaitingCaller(): void {
    const call = currentCall.getStore()
    if (call !== undefined) this.#finish(call)
  }

  get #runningMax(): number {
    return this.#parts.capacity.concurrency * this.#parts.capacity.batchSize
  }

  #enqueue(confirmed: Confirmed): void {
    this.#queue.push(confirmed)
    this.#startQueued()
  }

  #startQueued(): void {
    while (this.#queue.length > 0 && this.#running.size < this.#runningMax && !this.#parts.signal.aborted) {
      const confirmed = this.#queue.shift()!
      const call = Symbol()
      this.#running.add(call)
      void this.#context
        .runInAsyncScope(() => currentCall.run(call, () => this.#run(confirmed)))
        .then(() => this.#finish(call))
    }
  }

  #finish(call: symbol): void {
    if (!this.#running.delete(call)) return
    this.#startQueued()
    this.#parts.onChange()
  }

  /**
   * Calls the hook for an outcome, unless that outcome may not be the stored one. Errors go to `onError`, so it never
   * rejects.
   */
  async #run(confirmed: Confirmed): Promise<void> {
    const { delivery, outcome } = confirmed
    const { callbacks, onError } = this.#parts
    const { onCompleted, onFailed } = callbacks
    const { message } = delivery
    const name = outcome.kind === 'completed' ? 'onCompleted' : 'onFailed'
    try {
      if (awaitsExpiry(confirmed) && !(await this.#hasFailed(delivery))) delivery.isRedelivered = true
      if (delivery.hasTakenEffect !== true && !(await this.#isStored(confirmed))) {
        const text = `The lease of job ${message.jobId} had ended, so ${name} is not called.`
        onError(new SluiceError('LEASE_EXPIRED', text, { retriable: false, outcome: 'unknown' }))
      } else if (outcome.kind === 'completed') await onCompleted!(message, outcome.result)
      else await onFailed!(message, (delivery.thrown ?? { error: notAcknowledged(delivery) }).error)
    } catch (error) {
      onError(hookFailed(`${name} failed for job ${message.jobId}, which is not affected.`, error))
    }
  }

  /**
   * Returns whether the job has failed through this attempt or its deadline. An `unknown` job counts as failed, because
   * retention can delete an expired job at once. A failure by another attempt, after a manual retry, does not count.
   */
  async #hasFailed(delivery: Delivery): Promise<boolean> {
    const { state, error, attempts } = (await this.#parts.jobs.statusOf(delivery)) ?? {}
    const isOwn = error === 'expired' || attempts === delivery.message.deliveryCount
    return state === 'unknown' || (state === 'failed' && isOwn)
  }

  /**
   * Returns whether this attempt's outcome is the stored one, judging by the job's status. A confirmation does not
   * prove that, because the cluster also confirms an ack or nack for a job that another worker has finished, or that
   * the expired lease has failed.
   */
  async #isStored({ delivery, outcome, isLate }: Confirmed): Promise<boolean> {
    // A nack that arrived within its lease, and that a retry follows, counts as stored. The job's status would prove
    // nothing, because the next attempt may have finished the job by now.
    if (!isLate && delivery.isRedelivered === true) return true
    const status = await this.#parts.jobs.statusOf(delivery)
    // An ack or nack that arrived within its lease counts as stored, because only a seek or a clock jump ends a lease
    // early. It is still compared with the status if the job has completed or failed.
    if (!isLate && status?.state !== 'completed' && status?.state !== 'failed') return true
    if (status === undefined) return false
    const { state, attempts, error, result } = status
    // The result is compared as well as the attempt's number, because after a stall another worker's attempt has the same
    // number.
    const isOwn =
      attempts === delivery.message.deliveryCount &&
      (result === undefined || isDeepStrictEqual(result, sentResultOf(delivery)))
    if (outcome.kind === 'completed')
      return state === 'completed' && (isOwn || (attempts === 0 && delivery.result === undefined))
    if (state === 'failed') return isOwn && (outcome.failure === undefined || error === outcome.failure.error)
    return state === 'waiting' || state === 'retrying' || state === 'active'
  }
}

/**
 * Whether a nacked job has attempts left, but its retry would begin after its deadline. Such a job gets no retry, and
 * fails only when the deadline passes.
 */
function awaitsExpiry({ delivery, outcome }: Confirmed): boolean {
  return outcome.kind === 'failed' && outcome.mayExpire && delivery.isLastAttempt
}

/** Returns the handler's return value, or else the result that it has passed to `ack()`. */
function resultOf(delivery: Delivery): unknown {
  const { returned } = delivery
  if (returned !== undefined) return returned === UNMATCHED ? undefined : returned
  return sentResultOf(delivery)
}

function sentResultOf({ result }: Delivery): unknown {
  const json = result?.json ?? ''
  return json === '' ? undefined : parseExactJson(json)
}
