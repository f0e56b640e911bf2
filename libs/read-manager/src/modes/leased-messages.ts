import { ackIdSuffix, type LeaseResponse } from '@sluice/contracts'
import { isLastDelivery } from '@sluice/domain'
import type { PartitionInfo } from '@sluice/metadata'
import type { Pass } from '../consume/pass.js'
import { type LeasedMessage, messagesOf } from '../leases/leased-message.js'
import type { Delivery, ModeParts } from './mode.js'

/** The messages that one pass has leased, for any ordering mode. */
export class LeasedMessages {
  /** The number of messages in the response, by Raft group. */
  readonly counts = new Map<number, number>()
  /** True when a message is on its last attempt, so its worker must not receive other messages. */
  hasLast = false
  /** True when a last attempt was left out, because the worker has other messages. */
  lastWaits = false
  readonly #parts: ModeParts
  readonly #pass: Pass
  readonly #deliveriesMax: number
  readonly #ackIdSuffix: string

  constructor(parts: ModeParts, pass: Pass) {
    this.#parts = parts
    this.#pass = pass
    this.#deliveriesMax = pass.request.consumer.leases!.deliveriesMax
    this.#ackIdSuffix = ackIdSuffix(pass.request.requestId)
  }

  /**
   * Splits a partition's response, and starts to dead-letter the messages whose attempts are used up.
   * @returns the other messages, and the promise of the move
   */
  receive(
    partition: PartitionInfo,
    response: LeaseResponse,
  ): { readonly live: readonly LeasedMessage[]; readonly moved: Promise<void> } {
    const pass = this.#pass
    const { consumer, requestId } = pass.request
    // A partition that is asked again under the same request id repeats its count.
    if (response.skipped > 0) pass.skipped.set(partition.name, response.skipped)
    const messages = messagesOf(partition, response)
    if (response.parts.length > 0 || response.skipped > 0) pass.delivered(partition)
    const dead = messages.filter(({ part }) => part.deliveries > this.#deliveriesMax)
    return {
      live: messages.filter(({ part }) => part.deliveries <= this.#deliveriesMax),
      moved: this.#parts.deadLetters.move(consumer, requestId, dead),
    }
  }

  /** Adds a message to the response. @param fields further JSON fields, each with a comma before it */
  add({ partition, part: { deliveries }, record }: LeasedMessage, fields = ''): void {
    const ackId = `${partition.number}.${record.offset}.${deliveries}.${this.#ackIdSuffix}`
    const isLast = isLastDelivery(deliveries, this.#deliveriesMax)
    const last = isLast ? ',"last_attempt":true' : ''
    this.#pass.add(partition, record, `${fields},"ack_id":"${ackId}","delivery_count":${deliveries}${last}`)
    this.counts.set(partition.groupId, (this.counts.get(partition.groupId) ?? 0) + 1)
    this.hasLast ||= isLast
  }

  /** Releases messages that partitions may have leased in responses that were lost, and returns the delivery. */
  finish(): Delivery {
    const { requeues, directory, members, watch } = this.#parts
    const { consumer, member } = this.#pass.request
    const lost = this.#pass.receipt(this.#pass.inDoubt)
    if (lost !== undefined) requeues.addDelivery(lost)
    return {
      receipt: this.#pass.receipt(),
      leased: this,
      watch: (wake) => [
        ...directory
          .partitions(consumer.topic)
          .filter(member === undefined ? () => true : members.lastReadBy(consumer, member))
          .map(({ groupId }) => watch.onLeasable(groupId, consumer, wake)),
        ...(member === undefined ? [] : [members.watch(consumer, member, wake)]),
      ],
    }
  }
}
