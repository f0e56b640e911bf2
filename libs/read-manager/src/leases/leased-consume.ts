import type { ConsumerInfo, PartitionInfo } from '@sluice/metadata'
import { fetchFromAll } from '../consume/all-partitions.js'
import type { CallInProgress } from '../consume/call-in-progress.js'
import type { Delivery, LeasedConsumers } from '../consume/consume-service.js'
import type { Requeues } from '../consume/requeues.js'
import type { ConsumerDirectory } from '../consumer-directory.js'
import type { DeadLetters } from './dead-letters.js'
import { LeaseRound, type LeaseRoundParts, type LeaseRoundRequest } from './lease-round.js'
import type { LeaseWatch } from './lease-watch.js'
import type { MemberPartitions } from './member-partitions.js'
import { type TimeOrderedParts, type TimeOrderedRequest, TimeOrderedRound } from './time-ordered-round.js'

/** Partitions are asked again at the latest after this: a message may have come back that is due. Milliseconds. */
const HELD_MS_MAX = 1000

/** Gives consumers that acknowledge each message their next ones: each message to one reader at a time. */
export class LeasedConsume implements LeasedConsumers {
  readonly #directory: ConsumerDirectory
  readonly #requeues: Pick<Requeues, 'addDelivery'>
  readonly #deadLetters: Pick<DeadLetters, 'move'>
  readonly #watch: Pick<LeaseWatch, 'wait'>
  readonly #members: Pick<MemberPartitions, 'readBy' | 'lastReadBy' | 'watch'>
  readonly #rounds: LeaseRoundParts & TimeOrderedParts
  #lateCount = 0

  constructor(parts: {
    readonly directory: ConsumerDirectory
    readonly requeues: Pick<Requeues, 'addDelivery'>
    readonly deadLetters: Pick<DeadLetters, 'move'>
    readonly watch: Pick<LeaseWatch, 'wait'>
    readonly members: Pick<MemberPartitions, 'readBy' | 'lastReadBy' | 'watch'>
    readonly rounds: LeaseRoundParts & TimeOrderedParts
  }) {
    this.#directory = parts.directory
    this.#requeues = parts.requeues
    this.#deadLetters = parts.deadLetters
    this.#watch = parts.watch
    this.#members = parts.members
    this.#rounds = parts.rounds
  }

  /** Messages that this process delivered although later ones had been delivered before, to consumers that want an order. */
  get lateCount(): number {
    return this.#lateCount
  }

  /** @throws the failure of a partition when no other had messages */
  async take(
    consumer: ConsumerInfo,
    progress: CallInProgress,
    { isRetry }: { readonly isRetry: boolean },
  ): Promise<Delivery> {
    const { call, caller, tryNumber } = progress
    const isRead = call.member === undefined ? () => true : await this.#members.readBy(consumer, call.member)
    const request: LeaseRoundRequest = {
      consumerId: consumer.id,
      terms: consumer.leases!,
      requestId: call.requestId,
      tryNumber,
      messagesMax: call.messagesMax,
      caller,
      skipDeleted: consumer.autoOffsetReset !== 'none',
    }
    if (request.terms.windowMs !== undefined) return this.#takeInOrder(consumer, { ...request, isRetry })
    const round = new LeaseRound(this.#rounds, request)
    if (isRetry) await round.takeBack(this.#directory.partitions(consumer.topic))
    await fetchFromAll(round, {
      ...{ directory: this.#directory, consumer },
      inOrder: (partitions) => this.#inOrder(consumer, partitions.filter(isRead)),
      isOver: () => caller.gone,
    })
    return this.#delivered(consumer, request, round)
  }

  /** The next messages of all partitions in the order of their times. */
  async #takeInOrder(consumer: ConsumerInfo, request: TimeOrderedRequest): Promise<Delivery> {
    const round = new TimeOrderedRound(this.#rounds, request)
    await fetchFromAll(round, {
      ...{ directory: this.#directory, consumer },
      inOrder: (partitions) => partitions,
      isOver: () => request.caller.gone,
    })
    this.#lateCount += round.lateCount
    const delivery = this.#delivered(consumer, request, round)
    return round.waitMs === 0 ? delivery : { ...delivery, heldMs: round.waitMs }
  }

  #delivered(
    consumer: ConsumerInfo,
    { requestId }: LeaseRoundRequest,
    round: LeaseRound | TimeOrderedRound,
  ): Delivery {
    void this.#deadLetters.move(consumer, requestId, round.dead)
    if (round.lost !== undefined) this.#requeues.addDelivery(round.lost)
    if (round.messages.count === 0 && round.failure !== undefined) throw round.failure
    const { messages, skipped, receipt, given } = round
    return { messages, skipped, receipt, given }
  }

  /** Calls `wake` once there may be a message for the consumer after that delivery; the result ends the waiting. */
  wait(
    consumer: ConsumerInfo,
    { delivery, member }: { readonly delivery: Delivery; readonly member: string | undefined },
    wake: () => void,
  ): () => void {
    const { heldMs } = delivery
    if (heldMs !== undefined) {
      const timer = setTimeout(wake, Math.min(heldMs, HELD_MS_MAX))
      return () => clearTimeout(timer)
    }
    const isRead = member === undefined ? () => true : this.#members.lastReadBy(consumer, member)
    const isOrdered = consumer.leases!.order === 'partition'
    const stops = this.#directory
      .partitions(consumer.topic)
      .filter(isRead)
      .map(({ groupId }) => this.#watch.wait(groupId, { consumerId: consumer.id, isOrdered }, wake))
    if (member !== undefined) stops.push(this.#members.watch(consumer, member, wake))
    return () => {
      for (const stop of stops) stop()
    }
  }

  #inOrder(consumer: ConsumerInfo, partitions: readonly PartitionInfo[]): readonly PartitionInfo[] {
    const { served, suspects } = this.#rounds
    return served.order(consumer.id, partitions, ({ groupId }) => suspects.has(groupId))
  }
}
