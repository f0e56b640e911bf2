import { setImmediate as nextTurn } from 'node:timers/promises'
import { invariant } from '../../invariant.js'
import type { Reply } from '../../requests/request.js'
import { isCode, SluiceError } from '../../sluice-error.js'
import { recordEffects } from './confirmation.js'
import type { Delivery } from '../held/delivery.js'
import type { Failure } from '../handler/failure.js'
import type { JobReports } from './job-reports.js'
import { NO_RESULT } from './job-values.js'
import { extensionsOf } from '../held/leases.js'
import { FALLBACK_DELAY_MS } from '../handler/message-options.js'
import { MESSAGES_MAX } from '../options.js'
import type { OutcomeHooks } from './outcome-hooks.js'
import type { Registration } from '../registration/registration.js'

export interface SettlementsParts {
  readonly registration: Registration
  readonly jobs: JobReports
  readonly hooks: OutcomeHooks | undefined
  readonly signal: AbortSignal
  /**
   * Called when an ack, nack or release request has failed permanently. Its messages are redelivered when their leases
   * expire.
   */
  readonly onLost: (error: SluiceError) => void
  /** Returns true if nothing in the consumer would wait for the response to an ack that is sent now. */
  readonly mayAckWait: () => boolean
  /** Called when `isSending` has become false, or `isIdle` true. */
  readonly onIdle: () => void
  /** Called when `isBacklogged` has become false. */
  readonly onRoom: () => void
}

/**
 * The redelivery delay for the other messages of a batch, which are released if the handler has thrown because it
 * passed invalid options to a method of one message.
 */
const REST_OF_BATCH_DELAY_MS = 1000
/**
 * The size of queued results above which handlers wait. It fills only a few requests, so that a queued result reaches
 * even a slow cluster before its lease expires.
 */
const QUEUED_RESULT_BYTES_MAX = 1024 * 1024
/** The lease to which `stall` shortens a delivery. It is the shortest that an extension accepts. */
const STALL_LEASE_MS = 1000

type Send = (deliveries: readonly Delivery[]) => Promise<unknown>

/**
 * Sends acks, nacks and releases, and shortens the leases that are meant to expire as stalls. Each kind of request has
 * a queue, and one request in flight. The deliveries that accumulate meanwhile are batched into the next request. An
 * ack that the cluster may defer is sent outside its queue, so that it holds back no others.
 */
export class Settlements {
  readonly #parts: SettlementsParts
  /** One queue for acks, and one for each distinct release or nack. A queue exists until its last request has completed. */
  readonly #queues = new Map<string, Delivery[]>()
  /** Resolves the `nacked` of each delivery whose nack is queued or in flight. */
  readonly #awaited = new Map<Delivery, () => void>()
  #queuedResultBytes = 0
  #hasDeferredAck = false

  constructor(parts: SettlementsParts) {
    this.#parts = parts
  }

  get isIdle(): boolean {
    return this.#queues.size === 0 && !this.#hasDeferredAck
  }

  /** Whether any request other than a deferred ack is queued or in flight. */
  get isSending(): boolean {
    return this.#queues.size > 0
  }

  /** Whether handlers produce results faster than the cluster stores them, and must wait. */
  get isBacklogged(): boolean {
    return this.#queuedResultBytes > QUEUED_RESULT_BYTES_MAX
  }

  ack(delivery: Delivery): void {
    // An ack in any other state would complete a job whose handler has not succeeded.
    invariant(delivery.state === 'acked', 'an ack is sent only for an acked delivery')
    this.#parts.hooks?.expectAck(delivery)
    // An inbox's ack includes the message's log epoch, so that the cluster remembers that ack. The inbox later looks
    // for the message in its table, to detect that its database has lost applied messages.
    const logEpoch = delivery.isAckDeferred ? delivery.logEpoch : undefined
    if (hasProgress(delivery)) delivery.result ??= NO_RESULT
    if (delivery.discards)
      this.#enqueue(`discard ${logEpoch}`, delivery, (all) =>
        this.#parts.jobs.ack(all, { log_epoch: logEpoch, discard: true }, this.#lose),
      )
    else if (delivery.result !== undefined)
      this.#enqueue(logEpoch === undefined ? 'result' : `result ${logEpoch}`, delivery, (all) =>
        this.#parts.jobs.ack(all, { log_epoch: logEpoch }, this.#lose),
      )
    else if (logEpoch === undefined) this.#enqueue('ack', delivery, this.#sendAck)
    else this.#enqueue(`ack ${logEpoch}`, delivery, (all) => this.#post('ack', all, { log_epoch: logEpoch }))
  }

  release(delivery: Delivery, delayMs = 0): void {
    // The release of a running delivery would let its job be redelivered while it runs. The same holds for a stall and
    // a nack. A nacked delivery is released if its handler has passed invalid options.
    invariant(
      delivery.state === 'released' || delivery.state === 'nacked',
      'a release is sent only for a nacked or released delivery',
    )
    if (delivery.wasStarted) delivery.isRedelivered = true
    if (delayMs === 0) this.#enqueue('release', delivery, this.#sendRelease)
    else this.#enqueue(`release ${delayMs}`, delivery, (deliveries) => this.#postpone(deliveries, delayMs))
  }

  /** Ends an attempt with a stall. Only the expiry of a lease uses a stall, so this shortens the lease to its minimum. */
  stall(delivery: Delivery): void {
    invariant(delivery.state === 'nacked', 'a stall is sent only for a nacked delivery')
    delivery.isRedelivered = true
    this.#enqueue('stall', delivery, this.#sendStall)
  }

  /**
   * Nacks a delivery. If the handler has passed invalid options to a method of a message, a retry would fail again at
   * once, so the redelivery gets a delay. The delivery is released instead of nacked if that method was `release()`, or
   * belonged to another message of the batch.
   * @param delayMs the delay before redelivery, or undefined for the consumer group's retry delay
   */
  nack(delivery: Delivery, failure: Failure | undefined, delayMs: number | undefined): void {
    invariant(delivery.state === 'nacked', 'a nack is sent only for a nacked delivery')
    const { rejectedCall } = delivery
    if ((delayMs ?? 0) > 0 || failure?.isUnrecoverable === true) this.#nack(delivery, failure, delayMs)
    else if (rejectedCall === 'release') this.release(delivery, FALLBACK_DELAY_MS)
    else if (rejectedCall !== undefined) this.#nack(delivery, failure, FALLBACK_DELAY_MS)
    else if (failure?.isRejectedCall === true) this.release(delivery, REST_OF_BATCH_DELAY_MS)
    else this.#nack(delivery, failure, delayMs)
  }

  #nack(delivery: Delivery, failure: Failure | undefined, delayMs: number | undefined): void {
    const isLast =
      delivery.isRedelivered === false || delivery.isLastWith(delayMs) || failure?.isUnrecoverable === true
    delivery.isRedelivered = !isLast
    this.#parts.hooks?.expectNack(delivery, failure)
    if (isLast || delivery.canExpire)
      delivery.nacked = new Promise((resolve) => this.#awaited.set(delivery, resolve))
    const fields = {
      error: failure?.error,
      stack: failure?.stack,
      delay_ms: delayMs,
      dead_letter: failure?.isUnrecoverable === true ? true : undefined,
    }
    // Nacks that no retry follows have their own queue, because the cluster responds only once their dead letters are
    // stored, which would hold back the other nacks.
    this.#enqueue(JSON.stringify([failure, delayMs, isLast]), delivery, async (deliveries) => {
      // The extensions in flight end first, because one that arrived after the nack would replace its delay.
      await extensionsOf(deliveries)
      try {
        const reply = await this.#post('nack', deliveries, fields)
        const final = new Set(reply['final'] as readonly unknown[] | undefined)
        for (const one of deliveries) if (final.has(one.ackId)) one.isRedelivered = false
      } finally {
        for (const one of deliveries) {
          this.#awaited.get(one)?.()
          this.#awaited.delete(one)
        }
      }
    })
  }

  readonly #lose = (error: unknown, deliveries: readonly Delivery[]): void => {
    for (const delivery of deliveries) delivery.requestFailed()
    this.#parts.hooks?.reject(deliveries, error)
    this.#parts.onLost(asSluiceError(error))
  }

  readonly #sendAck: Send = (deliveries) => this.#post('ack', deliveries)

  async #sendDeferredAck(deliveries: readonly Delivery[]): Promise<void> {
    this.#hasDeferredAck = true
    try {
      await this.#post('ack', deliveries, { may_wait: true })
    } catch (error) {
      this.#lose(error, deliveries)
    }
    this.#hasDeferredAck = false
    if (this.isIdle) this.#parts.onIdle()
  }

  readonly #sendRelease: Send = async (deliveries) => {
    await extensionsOf(deliveries)
    try {
      await this.#post('release', deliveries)
    } catch (error) {
      // An expired lease is no error here: its message is already available to others, which is all that a release would do.
      if (!isCode(error, 'LEASE_EXPIRED')) throw error
    }
  }

  readonly #sendStall: Send = async (deliveries) => {
    // The extensions in flight end first, because one that arrived later would restore the full lease.
    await extensionsOf(deliveries)
    try {
      await this.#post('extend', deliveries, { lease_ms: STALL_LEASE_MS })
    } catch (error) {
      // The rejected leases have already expired, or their jobs are cancelled. The request has still shortened the others.
      if (!isCode(error, 'LEASE_EXPIRED')) throw error
    }
  }

  async #postpone(deliveries: readonly Delivery[], delayMs: number): Promise<void> {
    await extensionsOf(deliveries)
    await this.#post('release', deliveries, { delay_ms: delayMs })
  }

  #enqueue(kind: string, delivery: Delivery, send: Send): void {
    this.#queuedResultBytes += delivery.result?.bytes ?? 0
    const queue = this.#queues.get(kind)
    if (queue === undefined) void this.#drain(kind, [delivery], send)
    else queue.push(delivery)
  }

  async #drain(kind: string, queue: Delivery[], send: Send): Promise<void> {
    this.#queues.set(kind, queue)
    await nextTurn()
    if (kind === 'ack' && this.#mayDefer(queue)) void this.#sendDeferredAck(this.#dequeue(queue))
    while (queue.length > 0) {
      const deliveries = this.#dequeue(queue)
      if (deliveries.some(hasProgress)) await this.#sendLastProgress(deliveries.filter(hasProgress))
      try {
        await send(deliveries)
        for (const sent of deliveries) sent.requestSucceeded()
        this.#parts.hooks?.confirm(deliveries)
      } catch (error) {
        this.#lose(error, deliveries)
      }
    }
    this.#queues.delete(kind)
    if (!this.isSending) this.#parts.onIdle()
  }

  #mayDefer(acked: readonly Delivery[]): boolean {
    return !this.#hasDeferredAck && this.#parts.mayAckWait() && !acked.some(isAwaited)
  }

  #dequeue(queue: Delivery[]): readonly Delivery[] {
    const deliveries = queue.splice(0, MESSAGES_MAX)
    const wasBacklogged = this.#queuedResultBytes > QUEUED_RESULT_BYTES_MAX
    for (const { result } of deliveries) this.#queuedResultBytes -= result?.bytes ?? 0
    if (wasBacklogged && !this.isBacklogged) this.#parts.onRoom()
    return deliveries
  }

  /**
   * Sends the latest progress of the deliveries once more. It ignores errors, because their cause also fails the ack,
   * nack or release that follows, which reports it.
   */
  async #sendLastProgress(deliveries: readonly Delivery[]): Promise<void> {
    const { registration, jobs, signal } = this.#parts
    // The requests in flight end first, so that an older progress value cannot arrive after this one.
    await extensionsOf(deliveries)
    const progress = new Map(deliveries.map((delivery) => [delivery, delivery.lastProgress!]))
    const deadline = performance.now() + Math.min(registration.timeoutMs, registration.leases!.leaseMs / 4)
    await jobs.sendProgress(progress, { deadline, signal }, () => Promise.resolve())
  }

  async #post(action: string, deliveries: readonly Delivery[], more = {}): Promise<Reply> {
    const { registration, signal } = this.#parts
    const fields = { ack_ids: deliveries.map(({ ackId }) => ackId), ...registration.identity, ...more }
    const deadline = performance.now() + registration.timeoutMs
    const reply = await registration.requests.post(`consumer/${action}`, fields, { deadline, signal })
    recordEffects(deliveries, reply)
    return reply
  }
}

function isAwaited({ isAckAwaited }: Delivery): boolean {
  return isAckAwaited
}

function hasProgress({ lastProgress }: Delivery): boolean {
  return lastProgress !== undefined
}

function asSluiceError(cause: unknown): SluiceError {
  if (cause instanceof SluiceError) return cause
  const text = 'An ack, nack or release request was cancelled, so its messages may be redelivered.'
  return new SluiceError('CLOSED', text, { retriable: false, outcome: 'unknown', cause })
}
