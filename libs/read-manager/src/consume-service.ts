import type { ActivityReporter } from '@sluice/broker-client'
import type { DeliveryReceipt } from '@sluice/contracts'
import { BrokerError } from '@sluice/domain'
import type { Random } from '@sluice/foundation'
import type { ConsumerInfo } from '@sluice/metadata'
import { CallerWatch } from './consume/caller.js'
import type { ConsumeInFlight } from './consume/consume-request.js'
import type { LongPoll } from './consume/long-poll.js'
import type { MessageJson } from './consume/message-json.js'
import { Pass } from './consume/pass.js'
import { type ConsumerDirectory, hasNoMembers } from './consumer-directory.js'
import { autoAck } from './modes/auto-ack.js'
import { leased } from './modes/leased.js'
import { manualAck } from './modes/manual-ack.js'
import type { Delivery, Mode, ModeParts } from './modes/mode.js'
import { timeOrdered } from './modes/time-ordered.js'

/** The result of a consume request. */
export interface Consumed extends Omit<Delivery, 'watch'> {
  /** The consumer's metadata at the time of the delivery. */
  readonly consumer: ConsumerInfo
  readonly messages: MessageJson
  /** The number of messages that were deleted before the consumer read them, by partition name. */
  readonly skipped: ReadonlyMap<string, number>
}

interface ConsumeParts extends ModeParts {
  readonly directory: ConsumerDirectory
  readonly activity: Pick<ActivityReporter, 'seen'>
  readonly longPoll: LongPoll
  readonly random: Random
}

/**
 * The number of attempt numbers per millisecond. A request without an attempt number gets the current time multiplied
 * by this value, plus a random integer below it, to distinguish attempts that start in the same millisecond.
 */
const TRIES_PER_MS = 1024

/**
 * Serves consume requests. It asks the topic's partitions for messages in the way that the consumer's ack mode
 * requires. If there are none, it long-polls and asks again.
 */
export class ConsumeService {
  readonly #parts: ConsumeParts

  constructor(parts: ConsumeParts) {
    this.#parts = parts
  }

  /**
   * Returns a consumer's next messages. The result is empty only if no partition has a message for the consumer, or the
   * consumer is paused. Even for a paused consumer, a retried request returns the messages that were delivered to its
   * earlier attempt before the pause.
   * @throws BrokerError TOPIC_NOT_FOUND, CONSUMER_NOT_FOUND, CONSUMER_TOPIC_MISMATCH, OFFSET_OUT_OF_RANGE; NO_QUORUM,
   * TIMEOUT and others if a partition was unavailable and no other had messages; MANAGER_UNAVAILABLE if the client
   * disconnected before the request started
   */
  async consume(request: ConsumeInFlight): Promise<Consumed> {
    const { directory, activity, longPoll, counts, clock, random } = this.#parts
    const { messagesMax, hasOthers, defersLast, member, requestId } = request
    const startedMs = clock.monotonic()
    const tryNumber = request.tryNumber ?? clock.now() * TRIES_PER_MS + random.below(TRIES_PER_MS)
    const caller = new CallerWatch(request.caller, clock)
    // A client that has disconnected may already have received its messages through another read manager.
    if (!(await caller.isThere())) throw hasLeft()
    for (let { isRetry } = request; ; isRetry = false) {
      // The consumer may have been paused, changed or deregistered during a wait.
      const consumer = await directory.reader(request)
      activity.seen('consumer', consumer.id)
      if (member !== undefined && consumer.leases?.order !== 'partition') throw hasNoMembers(consumer)
      const pass = new Pass(this.#parts, {
        consumer,
        messagesMax,
        hasOthers,
        defersLast,
        member,
        requestId,
        isRetry,
        tryNumber,
        caller,
        startedMs,
      })
      const { watch, ...delivery } = await modeOf(consumer)(this.#parts, pass)
      const { messages, skipped, failure } = pass
      if (messages.count === 0) {
        if (failure !== undefined) {
          // The skipped counts of the other partitions are requeued, so that a later request reports them.
          if (skipped.size > 0) this.undelivered(delivery.receipt)
          throw failure
        }
        // A consumer that was removed during the pass gets an error, not an empty response.
        await directory.consumer(request)
      }
      const leftMs = startedMs + request.waitMs - clock.monotonic()
      // Partitions report deleted messages only once, so that report is returned without waiting for messages.
      const hasNews = messages.count > 0 || skipped.size > 0 || delivery.leased?.lastWaits === true
      if (hasNews || leftMs <= 0 || caller.gone || longPoll.isStopped) {
        // The code that sends the response checks whether the client has disconnected, so that state must be current.
        await caller.isThere()
        counts.delivered(messages.count, messages.sizeBytes)
        return { consumer, messages, skipped, ...delivery }
      }
      await longPoll.wait(consumer, watch, { timeoutMs: leftMs, caller })
    }
  }

  /** Requeues the messages of a consume response that did not reach its client. */
  undelivered(receipt: DeliveryReceipt | undefined): void {
    if (receipt !== undefined) this.#parts.requeues.addDelivery(receipt)
  }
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
