import type { ActivityReporter } from '@sluice/broker-client'
import type { DeliveryReceipt } from '@sluice/contracts'
import { BrokerError } from '@sluice/domain'
import type { Clock, Random } from '@sluice/foundation'
import type { ConsumerInfo, PartitionInfo } from '@sluice/metadata'
import { type ConsumerDirectory, hasNoMembers } from '../consumer-directory.js'
import { fetchFromAll } from './all-partitions.js'
import type { DeliveryCounts } from './delivery-counts.js'
import type { CallInProgress, ConsumeCall } from './call-in-progress.js'
import { CallerWatch } from './caller.js'
import { FetchRound, type FetchRoundParts } from './fetch-round.js'
import type { GivenMessages } from './given-messages.js'
import type { MessageJson } from './message-json.js'
import type { NewMessages } from './new-messages.js'
import type { Requeues } from './requeues.js'

/** The messages for the answer of a call. */
export interface Delivery {
  readonly messages: MessageJson
  /** Messages that were deleted before the consumer read them, by partition, before those it is given now. */
  readonly skipped: ReadonlyMap<string, number>
  /** For `undelivered`, should the client not get the answer; `undefined` when that changes nothing. */
  readonly receipt: DeliveryReceipt | undefined
  /** For a consumer that is given messages in the order of time: how long the next one waits for earlier ones. Milliseconds. */
  readonly heldMs?: number | undefined
  /** For a consumer that acknowledges each message. */
  readonly given?: GivenMessages | undefined
}

/** What a consume call is answered with. */
export interface Consumed extends Delivery {
  /** The consumer gets nothing new until it is resumed. */
  readonly isPaused: boolean
  /** Duration of the leases in milliseconds, for a consumer with `ack: each`. */
  readonly leaseMs: number | undefined
}

/** Serves consumers that acknowledge each message. */
export interface LeasedConsumers {
  /** @throws the failure of a partition when no other had messages */
  take(
    consumer: ConsumerInfo,
    progress: CallInProgress,
    options: { readonly isRetry: boolean },
  ): Promise<Delivery>
  /**
   * Calls `wake` once there may be a message for the consumer after that delivery; the result ends the waiting.
   * @param member name of the reader, where each partition has one
   */
  wait(
    consumer: ConsumerInfo,
    options: { readonly delivery: Delivery; readonly member: string | undefined },
    wake: () => void,
  ): () => void
}

/** Tries that begin in the same millisecond get different numbers, by chance. */
const TRIES_PER_MS = 1024

/** Gives consumers their next messages. */
export class ConsumeService {
  readonly #directory: ConsumerDirectory
  readonly #activity: Pick<ActivityReporter, 'seen'>
  readonly #newMessages: NewMessages
  readonly #requeues: Requeues
  readonly #leased: LeasedConsumers
  readonly #rounds: FetchRoundParts
  readonly #clock: Clock
  readonly #random: Random
  readonly #counts: DeliveryCounts

  constructor(parts: {
    readonly directory: ConsumerDirectory
    readonly activity: Pick<ActivityReporter, 'seen'>
    readonly newMessages: NewMessages
    readonly requeues: Requeues
    readonly leased: LeasedConsumers
    readonly rounds: Omit<FetchRoundParts, 'requeues'>
    readonly random: Random
    readonly counts: DeliveryCounts
  }) {
    this.#directory = parts.directory
    this.#activity = parts.activity
    this.#newMessages = parts.newMessages
    this.#requeues = parts.requeues
    this.#leased = parts.leased
    this.#rounds = { ...parts.rounds, requeues: parts.requeues }
    this.#clock = parts.rounds.clock
    this.#random = parts.random
    this.#counts = parts.counts
  }

  /**
   * The next messages; none only when every partition is empty for the consumer, or it is paused. What an earlier try of
   * the call was given before the consumer was paused, the call still gets.
   * @throws BrokerError TOPIC_NOT_FOUND, CONSUMER_NOT_FOUND, CONSUMER_TOPIC_MISMATCH; OFFSET_OUT_OF_RANGE; NO_QUORUM,
   * TIMEOUT and others when a partition could not be asked and no other had messages; MANAGER_UNAVAILABLE when the
   * caller had left before the call was begun
   */
  async consume(call: ConsumeCall): Promise<Consumed> {
    const startedMs = this.#clock.monotonic()
    const tryNumber = call.tryNumber ?? this.#clock.now() * TRIES_PER_MS + this.#random.below(TRIES_PER_MS)
    const caller = new CallerWatch(call.caller, this.#clock)
    // A caller that has left may have got its messages through another read manager by now.
    if (!(await caller.isThere())) throw hasLeft()
    const progress = { call, caller, tryNumber, startedMs }
    for (let isRetry = call.isRetry; ; isRetry = false) {
      // Once more after a wait: the consumer may have been paused or deregistered meanwhile, or its topic deleted.
      const consumer = await this.#directory.reader(call)
      this.#activity.seen('consumer', consumer.id)
      const { delivery, wait } = await this.#round(consumer, progress, { isRetry })
      const isEmpty = delivery.messages.count === 0
      // "Nothing" is not the answer when that has happened during the round.
      if (isEmpty) await this.#directory.consumer(call)
      const leftMs = startedMs + call.waitMs - this.#clock.monotonic()
      // The partitions report deleted messages only once, so that news does not wait for messages.
      if (
        !isEmpty ||
        delivery.skipped.size > 0 ||
        leftMs <= 0 ||
        caller.gone ||
        this.#newMessages.isStopped
      ) {
        // Whoever sends the answer looks whether the caller has left, and must know it by then.
        await caller.isThere()
        const { messages, skipped, receipt, heldMs, given } = delivery
        this.#counts.delivered(messages.count, messages.sizeBytes)
        return {
          messages,
          skipped,
          receipt,
          heldMs,
          given,
          isPaused: consumer.isPaused === true,
          leaseMs: consumer.leases?.leaseMs,
        }
      }
      await this.#newMessages.wait(consumer, wait, { timeoutMs: leftMs, caller })
    }
  }

  /** Requeues a delivery whose client did not get the answer: the next reader gets its messages. */
  undelivered(receipt: DeliveryReceipt | undefined): void {
    if (receipt !== undefined) this.#requeues.addDelivery(receipt)
  }

  async #round(
    consumer: ConsumerInfo,
    progress: CallInProgress,
    options: { readonly isRetry: boolean },
  ): Promise<{ readonly delivery: Delivery; readonly wait: (wake: () => void) => () => void }> {
    const { member } = progress.call
    if (member !== undefined && consumer.leases === undefined) throw hasNoMembers(consumer)
    if (consumer.ack === 'each') {
      const delivery = await this.#leased.take(consumer, progress, options)
      return { delivery, wait: (wake) => this.#leased.wait(consumer, { delivery, member }, wake) }
    }
    const round =
      consumer.ack === 'auto'
        ? await this.#deliver(consumer, progress, options)
        : await this.#browse(consumer, progress)
    const { messages, skipped, receipt, cursors } = round
    return {
      delivery: { messages, skipped, receipt },
      wait: (wake) => this.#newMessages.behind(cursors, wake),
    }
  }

  /** A round for a consumer that acknowledges by itself: its cursor stays where it is. */
  async #browse(consumer: ConsumerInfo, progress: CallInProgress): Promise<FetchRound> {
    const round = this.#begin(consumer, progress)
    await this.#fetch(round, consumer, progress)
    return checked(round)
  }

  /**
   * A round for a consumer whose cursor moves with each delivery. The order of its steps keeps the messages in order,
   * whichever read managers the consumer's calls come to:
   *
   * 1. Messages that earlier calls requeued come before all others: wait until they are back.
   * 2. A call that is sent again gets what its earlier try was given.
   * 3. If that was nothing, or the call is new, fetch new messages.
   * 4. Requeue what partitions gave, or may have given, and the answer does not hold.
   * 5. Wait until that is back as well, before the consumer is answered and asks for more.
   */
  async #deliver(
    consumer: ConsumerInfo,
    progress: CallInProgress,
    { isRetry }: { readonly isRetry: boolean },
  ): Promise<FetchRound> {
    const round = this.#begin(consumer, progress)
    try {
      await this.#requeues.settled(consumer.id, this.#rounds.limits.partitionTimeoutMs)
      if (isRetry) await round.lookUp(this.#directory.partitions(consumer.topic))
      if (round.messages.count === 0) await this.#fetch(round, consumer, progress)
    } finally {
      for (const call of round.undelivered) this.#requeues.add(call)
    }
    if (round.messages.count > 0) await this.#settle(consumer.id, round, progress)
    return checked(round)
  }

  #begin(consumer: ConsumerInfo, { call, caller, tryNumber }: CallInProgress): FetchRound {
    return new FetchRound(this.#rounds, {
      consumerId: consumer.id,
      requestId: call.requestId,
      tryNumber,
      messagesMax: call.messagesMax,
      autoAck: consumer.ack === 'auto',
      caller,
      skipDeleted: consumer.autoOffsetReset !== 'none',
    })
  }

  #fetch(round: FetchRound, consumer: ConsumerInfo, { caller }: CallInProgress): Promise<void> {
    return fetchFromAll(round, {
      directory: this.#directory,
      consumer,
      inOrder: (partitions) => this.#inOrder(consumer, partitions),
      isOver: () => caller.gone,
    })
  }

  #inOrder(consumer: ConsumerInfo, partitions: readonly PartitionInfo[]): readonly PartitionInfo[] {
    const { served, suspects } = this.#rounds
    return served.order(consumer.id, partitions, ({ groupId }) => suspects.has(groupId))
  }

  /** @throws BrokerError NO_QUORUM when a partition does not take its messages back in time */
  async #settle(consumerId: number, round: FetchRound, { startedMs }: CallInProgress): Promise<void> {
    const { undelivered } = round
    if (undelivered.length === 0) return
    const { timeoutMs, partitionTimeoutMs } = this.#rounds.limits
    const leftMs = startedMs + timeoutMs - this.#clock.monotonic()
    await this.#requeues.settled(consumerId, Math.max(leftMs, partitionTimeoutMs))
    if (!undelivered.some(({ groupId }) => this.#requeues.isPending(consumerId, groupId))) return
    this.undelivered(round.receipt)
    await this.#requeues.settled(consumerId, partitionTimeoutMs)
    throw new BrokerError(
      'NO_QUORUM',
      'what an earlier try of this call was given could not be found out: it comes before anything else',
      { component: 'broker', outcome: 'no' },
    )
  }
}

/** @throws the failure of a partition when no other had messages */
function checked(round: FetchRound): FetchRound {
  if (round.messages.count === 0 && round.failure !== undefined) throw round.failure
  return round
}

function hasLeft(): BrokerError {
  return new BrokerError('MANAGER_UNAVAILABLE', 'the caller left before the call was begun', {
    component: 'read-manager',
    outcome: 'no',
  })
}
