import type { ActivityReporter } from '@sluice/broker-client'
import { type AttemptClock, ATTEMPTS_PER_MS, type DeliveryReceipt } from '@sluice/contracts'
import { BrokerError } from '@sluice/domain'
import { type Random, systemClock } from '@sluice/foundation'
import type { ConsumerInfo } from '@sluice/metadata'
import { CallerWatch } from './consume/caller.js'
import type { ConsumeInFlight, PassRequest, PushResult } from './consume/consume-request.js'
import type { LongPoll } from './consume/long-poll.js'
import type { MessageJson } from './consume/message-json.js'
import { Pass } from './consume/pass.js'
import { type Place, WaitingLines } from './consume/waiting-lines.js'
import { type ConsumerDirectory, hasNoMembers } from './consumer-directory.js'
import type { RatePermits } from './leases/rate-permits.js'
import { autoAck } from './modes/auto-ack.js'
import { leased } from './modes/leased.js'
import { manualAck } from './modes/manual-ack.js'
import type { Delivery, Mode, ModeParts } from './modes/mode.js'
import type { PushWaits } from './modes/push-waits.js'
import { timeOrdered } from './modes/time-ordered.js'
import type { Demand, Reservation, ResponseBudget } from './responses/response-budget.js'

export interface Consumed extends Omit<Delivery, 'watch'> {
  /** As of the delivery. */
  readonly consumer: ConsumerInfo
  readonly messages: MessageJson
  readonly waitedMs: number
  /** The number of messages that were deleted before the consumer read them, by partition name. */
  readonly skipped: ReadonlyMap<string, number>
}

/** One pass over the partitions, and its result. */
interface Read {
  readonly pass: Pass
  readonly delivery: Delivery
}

interface ConsumeParts extends ModeParts {
  readonly directory: ConsumerDirectory
  readonly activity: Pick<ActivityReporter, 'seen' | 'waiting'>
  readonly longPoll: LongPoll
  readonly pushWaits: PushWaits
  readonly permits: RatePermits
  readonly responses: ResponseBudget
  /** Approximate. */
  readonly responseBytesMax: number
  readonly attemptClock: AttemptClock
  readonly random: Random
}

/** The turns of an idle line whose requests cannot subscribe. A new message costs a pass of each of them. */
const POLLING_TURNS = 8

/**
 * Serves consume requests. It asks the topic's partitions for messages in the way that the consumer's ack mode
 * requires. If there are none, it waits: for the leaders to push messages if the consumer has leases, and otherwise for
 * a long poll to report messages, after which it asks again. If many requests wait, they take turns to do so.
 */
export class ConsumeService {
  readonly #parts: ConsumeParts
  readonly #lines = new WaitingLines()

  constructor(parts: ConsumeParts) {
    this.#parts = parts
  }

  /**
   * Returns a consumer's next messages. The result is empty only if no partition has a message for the consumer, or the
   * consumer is paused. Even for a paused consumer, a retried request returns the messages that were delivered to its
   * earlier attempt before the pause.
   * @throws BrokerError TOPIC_NOT_FOUND, CONSUMER_NOT_FOUND, CONSUMER_TOPIC_MISMATCH, OFFSET_OUT_OF_RANGE; NO_QUORUM,
   * TIMEOUT and others if a partition was unavailable and no other had messages; MANAGER_UNAVAILABLE if the client
   * disconnected before the request started; OVERLOADED if other responses left no room in time
   */
  async consume(request: ConsumeInFlight): Promise<Consumed> {
    const { directory, activity, longPoll, pushWaits, responses, responseBytesMax, counts, clock } =
      this.#parts
    const { messagesMax, hasOthers, defersLast, member, requestId, isBinary = false } = request
    const startedMs = clock.monotonic()
    const attempt = request.attempt ?? this.#newAttempt()
    const caller = new CallerWatch(request.caller, clock)
    const leftMs = (): number =>
      request.waitMs === 0 || longPoll.isStopped ? 0 : startedMs + request.waitMs - clock.monotonic()
    // A client that has disconnected may already have received its messages through another read manager.
    await caller.refresh()
    if (request.caller.gone) throw hasLeft()
    using _waiting = request.waitMs > 0 ? activity.waiting(request.consumerId) : undefined
    const bytesMax = Math.min(request.bytesMax ?? Infinity, responseBytesMax)
    const demand: Demand = { topic: request.topic, messagesMax, bytesMax }
    let pushed: PushResult | undefined
    let place: Place | undefined
    let awaitsTurn = false
    let isEmpty = false
    try {
      for (let isFirst = true; ; isFirst = false) {
        // The consumer may have been paused, changed or deregistered during a wait.
        let consumer: ConsumerInfo
        try {
          consumer = await directory.reader(request)
        } catch (error) {
          // Otherwise the pushed messages would stay leased, and use up a delivery attempt.
          const raftGroupIds = pushed === undefined ? [] : [...pushed.leased.keys(), ...pushed.inDoubt]
          this.undelivered({ consumerId: request.consumerId, requestId, attempt, raftGroupIds })
          throw error
        }
        activity.seen('consumer', consumer.id)
        if (member !== undefined && consumer.leases?.order !== 'partition') throw hasNoMembers(consumer)
        const isRetry = isFirst && request.isRetry
        const passRequest = {
          consumer,
          messagesMax,
          hasOthers,
          defersLast,
          sharesLast: request.sharesLast,
          startsAtOnce: request.startsAtOnce || undefined,
          worker: request.worker,
          member,
          requestId,
          isRetry,
          isClientSupplied: request.isClientSupplied,
          isBinary,
          attempt,
          caller,
          startedMs,
          pushed,
        }
        if ((isFirst ? !isRetry : awaitsTurn) && leftMs() > 0) {
          const isDirect = place === undefined && pushWaits.accepts(consumer)
          if (!isDirect) place ??= this.#join(passRequest)
          awaitsTurn = place?.hasTurn === false && !caller.gone
          if (awaitsTurn) {
            await longPoll.wait(consumer, place!.watch, { timeoutMs: leftMs(), caller })
            continue
          }
          // A request that is going to wait needs no proof that the partitions are empty now.
          if (
            (isDirect || (!caller.gone && pushWaits.accepts(consumer, true))) &&
            !pushWaits.hasBacklog(consumer) &&
            !responses.lacksRoom(demand)
          ) {
            pushed = await pushWaits.wait(passRequest, leftMs(), bytesMax)
            continue
          }
        }
        if (place?.hasTurn === true && leftMs() <= 0) place.retire()
        // The wait has ended before the request's turn, and another request has found the partitions empty.
        const takesNothing =
          place?.hasTurn === false && pushed === undefined && (caller.gone || (await place.isProvenEmpty()))
        // A lease must not run out in the queue.
        const mayHoldLeases = pushed !== undefined && pushed.leased.size + pushed.inDoubt.size > 0
        let reservation =
          mayHoldLeases || takesNothing
            ? responses.reserveAtOnce(demand)
            : responses.reserve(demand, Math.max(leftMs(), 0))
        if (reservation instanceof Promise) {
          ;[reservation, consumer] = await this.#afterQueue(reservation, request)
          passRequest.consumer = consumer
        }
        const elapsedMs = Math.floor(clock.monotonic() - startedMs)
        let read: Read | undefined
        try {
          if (takesNothing) read = await this.#read(asPaused(passRequest), reservation)
          else if (place !== undefined) read = await this.#readForLine(passRequest, place, reservation)
          else if (consumer.leases?.rateLimit === undefined) read = await this.#read(passRequest, reservation)
          else read = await this.#readWithPermits(passRequest, reservation)
        } finally {
          responses.release(reservation, read?.pass.messages.count ?? 0)
        }
        const { pass, delivery } = read
        const { messages, skipped } = pass
        if (consumer.leases !== undefined) pushWaits.notePass(pass)
        // Partitions report deleted messages only once, so that report is returned without waiting for messages.
        const hasNews = pass.hasNews || delivery.leased?.lastWaits === true
        const timeoutMs = leftMs()
        if (hasNews || caller.gone || (timeoutMs <= 0 && pushed === undefined)) {
          // A consumer that was removed during the pass gets an error, not an empty response.
          if (messages.count === 0) await directory.consumer(request)
          // The code that sends the response checks whether the client has disconnected, so that state must be current.
          const refreshing = caller.refresh()
          if (refreshing !== undefined) await refreshing
          isEmpty = !hasNews
          counts.delivered(messages.count, messages.sizeBytes)
          const { receipt, isPending, heldMs, leased } = delivery
          const waitedMs = Math.max(elapsedMs - (leased?.pushAgeMs ?? 0), 0)
          return { consumer, messages, skipped, waitedMs, receipt, isPending, heldMs, leased }
        }
        // A subscription that failed would probably fail again at once.
        const hasFailed = (pushed?.inDoubt.size ?? 0) > 0
        pushed = undefined
        if (timeoutMs <= 0) continue
        if (place === undefined && !pushWaits.accepts(consumer)) place = this.#join(passRequest)
        place?.foundNothing()
        awaitsTurn = place?.hasTurn === false
        if (awaitsTurn) continue
        if (!hasFailed && pushWaits.accepts(consumer, true) && !responses.lacksRoom(demand))
          pushed = await pushWaits.wait(passRequest, timeoutMs, bytesMax)
        else await longPoll.wait(consumer, delivery.watch, { timeoutMs, caller })
      }
    } finally {
      place?.leave({ isEmpty })
    }
  }

  undelivered(receipt: DeliveryReceipt | undefined): void {
    if (receipt !== undefined) this.#parts.requeues.addDelivery(receipt)
  }

  /** Looks the consumer up again, because it may have changed while the request waited for room. */
  async #afterQueue(
    reserving: Promise<Reservation>,
    request: ConsumeInFlight,
  ): Promise<readonly [Reservation, ConsumerInfo]> {
    const reservation = await reserving
    try {
      return [reservation, await this.#parts.directory.reader(request)]
    } catch (error) {
      this.#parts.responses.release(reservation, 0)
      throw error
    }
  }

  /** Numbers a request that no load balancer has numbered, with a random part within the millisecond. */
  #newAttempt(): number {
    const { attemptClock, clock, random } = this.#parts
    return Math.max(clock.now() * ATTEMPTS_PER_MS, attemptClock.now()) + random.below(ATTEMPTS_PER_MS)
  }

  #join(request: PassRequest): Place {
    return this.#lines.join(
      request,
      this.#parts.pushWaits.accepts(request.consumer, true) ? 1 : POLLING_TURNS,
    )
  }

  /** Reads the partitions once, and lets the line's other requests learn whether they were empty. */
  #readForLine(request: PassRequest, place: Place, reservation: Reservation): Promise<Read> {
    const { consumer, caller, pushed } = request
    const reading = this.#readWithPermits(request, reservation)
    if (pushed !== undefined || consumer.isPaused === true) return reading
    place.share(
      reading.then(
        ({ pass, delivery }) =>
          !pass.hasNews &&
          !caller.gone &&
          delivery.heldMs === undefined &&
          delivery.leased?.lastWaits !== true,
        (error: unknown) => {
          if (caller.gone) return false
          throw error
        },
      ),
    )
    return reading
  }

  /** Reads the partitions once, for as many messages as the consumer's rate limit, if any, permits now. */
  async #readWithPermits(request: PassRequest, reservation: Reservation): Promise<Read> {
    const { permits } = this.#parts
    const { consumer, pushed } = request
    if (
      consumer.leases?.rateLimit === undefined ||
      consumer.isPaused === true ||
      (pushed?.leased.size ?? 0) > 0
    )
      return this.#read(request, reservation)
    const { granted, retryAfterMs } = await permits.take(consumer, request.messagesMax)
    if (granted > 0) {
      const read = await this.#read({ ...request, messagesMax: granted }, reservation)
      await permits.refund(consumer, granted - read.pass.messages.count)
      return read
    }
    // Like a paused consumer, a throttled one still looks up what an earlier attempt of its request received.
    const read = await this.#read(asPaused(request), reservation)
    const watch: Delivery['watch'] = (wake) => {
      const timer = systemClock.setTimeout(wake, retryAfterMs)
      return [() => systemClock.clearTimeout(timer)]
    }
    return { pass: read.pass, delivery: { ...read.delivery, heldMs: retryAfterMs, watch } }
  }

  /** Reads the partitions once. @throws the error of a partition that failed, if no other one had messages */
  async #read(request: PassRequest, reservation: Reservation): Promise<Read> {
    const pass = new Pass(this.#parts, request, reservation)
    const delivery = await modeOf(pass.request.consumer)(this.#parts, pass)
    const failure = pass.messages.count > 0 ? undefined : pass.failure
    if (failure === undefined) return { pass, delivery }
    // The skipped counts of the other partitions are requeued, so that a later request reports them.
    if (pass.skipped.size > 0) this.undelivered(delivery.receipt)
    throw failure
  }
}

/** A paused consumer's pass takes no new messages. */
function asPaused(request: PassRequest): PassRequest {
  return { ...request, consumer: { ...request.consumer, isPaused: true } }
}

function modeOf({ ack, leases }: ConsumerInfo): Mode {
  if (ack === 'each') return leases!.windowMs === undefined ? leased : timeOrdered
  return ack === 'auto' ? autoAck : manualAck
}

function hasLeft(): BrokerError {
  return new BrokerError('MANAGER_UNAVAILABLE', 'the client disconnected before the request started', {
    component: 'read-manager',
    outcome: 'no',
  })
}
