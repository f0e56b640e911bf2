import { areInvariantsChecked, invariant } from '../../invariant.js'
import type { JobValue } from '../settle/job-values.js'
import type { NackOptions } from '../message.js'
import { type MessageDelivery, type MessageFields, ReceivedMessage } from '../handler/received-message.js'
import { type AttemptFields, expiriesLeft } from './expiries-left.js'

/**
 * The state of a message that was delivered to this process.
 * ```
 * prefetched ──▶ running ──▶ acked | nacked | lost
 *      └────────────┴──────▶ released
 * ```
 * Only `running` counts as a delivery attempt. The lease is extended while a delivery is `prefetched` or `running`, and
 * afterwards only while its nack waits in `PendingNacks`. A running delivery is `lost` when its lease has expired. One
 * that outlasts the timeout of `close()` is `nacked`, even if the worker lets its lease expire instead of sending a
 * nack.
 *
 * If the handler of a `lost` delivery succeeds, the worker reports the loss and marks the delivery as `nacked`, but sends
 * nothing. If a delivery outlasts the timeout of `close()` and its `expiryCost` is a stall, the worker shortens its lease
 * to one second, so the cluster charges it like a crash.
 */
type DeliveryState = 'prefetched' | 'running' | 'acked' | 'nacked' | 'released' | 'lost'

const NEXT_STATES: Readonly<Record<DeliveryState, readonly DeliveryState[]>> = {
  prefetched: ['running', 'released'],
  running: ['acked', 'nacked', 'released', 'lost'],
  acked: [],
  nacked: [],
  released: [],
  // If the handler of a lost delivery succeeds, the worker reports the loss and marks it as nacked, but sends no request.
  lost: ['nacked'],
}

export interface DeliveryOwner {
  readonly topic: string
  readonly group: string | undefined
  /** The group's `maxDeliveries`, as of the latest fetch. */
  readonly deliveriesMax: number
  readonly jobs: { setResult(delivery: Delivery, value: unknown): void }
  progress(delivery: Delivery, value: unknown): void
  ack(delivery: Delivery): void
  nack(delivery: Delivery, options: NackOptions): void
  release(delivery: Delivery, delayMs: number): void
  extend(delivery: Delivery, leaseMs: number | undefined): Promise<void>
}

/** One delivery of one message to this process. */
export class Delivery implements MessageDelivery {
  readonly message: ReceivedMessage
  readonly ackId: string | undefined
  /** Distinguishes the messages that have had the same offset, before and after a restore of the cluster. */
  readonly logEpoch: number | undefined
  /**
   * Whether this attempt must run alone, because a crash of the process would dead-letter the message. That applies to
   * a message that has failed before, and has no attempt or no stall left.
   */
  readonly isIsolated: boolean
  /** The `maxDeliveries` that the job was published with, which overrides the group's. */
  readonly ownDeliveriesMax: number | undefined
  /** When the lease may expire, in monotonic milliseconds. */
  expiresAt = Number.POSITIVE_INFINITY
  /** The deadline for starting the job, in monotonic milliseconds. */
  startBy: number | undefined
  /**
   * Resolves when the cluster has responded to the nack, after which `isLastAttempt` is certain. It is set only if the
   * nack may end the job, and never rejects.
   */
  nacked: Promise<void> | undefined
  /** When the cluster last showed that the job is not cancelled, in monotonic milliseconds. */
  checkedAt = Number.POSITIVE_INFINITY
  /** The extension in flight. It never rejects. */
  extension: Promise<void> | undefined
  wasStarted = false
  /** Whether the job gets another delivery. It is undefined until the attempt has ended without an ack. */
  isRedelivered: boolean | undefined
  /**
   * Whether this delivery's ack or nack took effect, which is false if the job had already finished. It is undefined
   * until a response reports that.
   */
  hasTakenEffect: boolean | undefined
  rejectedCall: MessageDelivery['rejectedCall']
  /**
   * Whether `message.ack()` does nothing. That is so in `aroundHandler` before the handler starts, and with an inbox,
   * which acks only after the commit of its transaction.
   */
  isAckDeferred = false
  /**
   * Whether an earlier message of the same batch and partition was not acked, so that this message must be redelivered
   * after it. It is set only in partition order.
   */
  followsFailure = false
  /** The job's result, which is sent with the ack. */
  result: JobValue | undefined
  /** Whether the ack discards the job. */
  discards = false
  /** The handler's return value. */
  returned: unknown
  /** The first error that the handler threw or nacked the message with, or that aborted its signal. */
  thrown: { readonly error: unknown } | undefined
  /** Whether the worker has reported an error of this attempt to `onError`. */
  isReported = false
  /** Called when the consumer stops waiting for the handler. */
  onAbandoned: (() => void) | undefined
  /** The latest progress value. It is sent once more before the ack, nack or release. */
  lastProgress: JobValue | undefined
  /**
   * The error with which the timeout of `close()` has interrupted the attempt. User code can then only release the
   * message.
   */
  interruption: Error | undefined
  /** The `JOB_CANCELLED` error, once the job is known to be cancelled. The delivery keeps running until user code stops. */
  cancellation: Error | undefined
  #state: DeliveryState = 'prefetched'
  readonly #owner: DeliveryOwner
  readonly #attempt: AttemptFields
  /**
   * The job's monotonic deadline, and the delay of its next retry. Unlike `startBy`, this estimate of the deadline is
   * never too early, so a retry that `isLastWith` rules out by the deadline does not happen.
   */
  readonly #expiry: { readonly deadline: number; readonly retryDelayMs: number } | undefined
  /** The controller of `message.signal`. It is created on first use, because most handlers never read the signal. */
  #controller: AbortController | undefined
  /** Resolves `ackAndWait()`. */
  #resolveAck: ((isConfirmed: boolean) => void) | undefined

  constructor(owner: DeliveryOwner, fields: MessageFields, isIsolated: boolean) {
    this.#owner = owner
    this.ackId = fields.ack_id
    this.logEpoch = fields.log_epoch
    this.isIsolated = isIsolated
    this.#attempt = fields
    this.ownDeliveriesMax = fields.max_deliveries
    const { expires_in_ms: leftMs, retry_delay_ms: delayMs } = fields
    this.#expiry =
      delayMs === undefined ? undefined : { deadline: performance.now() + leftMs!, retryDelayMs: delayMs }
    this.message = new ReceivedMessage(fields, this)
  }

  get state(): DeliveryState {
    return this.#state
  }

  get isRunning(): boolean {
    return this.#state === 'running'
  }

  moveTo(state: DeliveryState): void {
    if (areInvariantsChecked())
      invariant(
        NEXT_STATES[this.#state].includes(state),
        `a delivery never moves from ${this.#state} to ${state}`,
      )
    this.#state = state
    if (state === 'running') this.wasStarted = true
  }

  get topic(): string {
    return this.#owner.topic
  }

  get group(): string | undefined {
    return this.#owner.group
  }

  get isLastAttempt(): boolean {
    if (this.isRedelivered !== undefined) return !this.isRedelivered
    return this.isLastWith(undefined)
  }

  /** Returns true if no attempt would follow a nack that is sent now. @param delayMs replaces the group's retry delay */
  isLastWith(delayMs: number | undefined): boolean {
    if (this.ackId === undefined || this.cancellation !== undefined) return true
    return !this.hasAttemptsLeft || this.slackMsWith(delayMs) <= 0
  }

  /** Returns the time between the retry of a nack that is sent now and the job's deadline, or `Infinity` without one. */
  slackMsWith(delayMs: number | undefined): number {
    if (this.#expiry === undefined) return Infinity
    return this.#expiry.deadline - performance.now() - (delayMs ?? this.#expiry.retryDelayMs)
  }

  get deliveriesMax(): number {
    return this.ownDeliveriesMax ?? this.#owner.deliveriesMax
  }

  get hasAttemptsLeft(): boolean {
    return this.message.deliveryCount < this.deliveriesMax
  }

  /** What the expiry of this lease would cost the job. */
  get expiryCost(): 'attempt' | 'stall' | 'failure' {
    if (this.isIsolated || expiriesLeft(this.#attempt, this) === 0) return 'failure'
    return this.#attempt.stalls_left === undefined ? 'attempt' : 'stall'
  }

  get canExpire(): boolean {
    return this.#expiry !== undefined
  }

  get signal(): AbortSignal {
    if (this.cancellation !== undefined) this.abort(this.cancellation)
    return (this.#controller ??= new AbortController()).signal
  }

  /** Whether user code has accessed `message.signal`, and so may notice when it aborts. */
  get isWatched(): boolean {
    return this.#controller !== undefined
  }

  isOverdue(now: number): boolean {
    return this.startBy !== undefined && this.startBy <= now
  }

  setResult(value: unknown): void {
    this.#owner.jobs.setResult(this, value)
  }

  progress(value: unknown): void {
    this.#owner.progress(this, value)
  }

  ack(): void {
    if (!this.isAckDeferred) this.#owner.ack(this)
  }

  ackAndWait(): Promise<boolean> {
    const wasAcked = this.#state === 'acked'
    this.ack()
    if (wasAcked || this.#state !== 'acked') return Promise.resolve(false)
    return new Promise((resolve) => (this.#resolveAck = resolve))
  }

  get isAckAwaited(): boolean {
    return this.#resolveAck !== undefined
  }

  requestSucceeded(): void {
    this.#resolveAck?.(this.hasTakenEffect === true && this.result?.problem === undefined)
  }

  requestFailed(): void {
    this.#resolveAck?.(false)
  }

  nack(options: NackOptions): void {
    if (options.error !== undefined && this.state !== 'acked') this.thrown ??= { error: options.error }
    this.#owner.nack(this, options)
  }

  release(delayMs: number): void {
    this.#owner.release(this, delayMs)
  }

  extend(leaseMs: number | undefined): Promise<void> {
    return this.#owner.extend(this, leaseMs)
  }

  /**
   * Records that the job is cancelled, and aborts the signal if it exists. Unlike `abort`, it creates no signal, so
   * `isWatched` is unchanged.
   */
  cancel(reason: Error): void {
    this.cancellation = reason
    this.#controller?.abort(reason)
  }

  abort(reason: Error): void {
    if (reason !== this.cancellation && this.state !== 'acked') this.thrown ??= { error: reason }
    this.#controller ??= new AbortController()
    this.#controller.abort(reason)
  }
}
