import { ackIdSuffix, type LeaseResponse } from '@sluice/contracts'
import { isLastDelivery } from '@sluice/domain'
import type { PartitionInfo } from '@sluice/metadata'
import type { Pass } from '../consume/pass.js'
import { type LeasedMessage, messagesOf } from '../leases/leased-message.js'
import type { Delivery, ModeParts } from './mode.js'

/**
 * Collects the messages that a consume request with `ack: each` has leased, whatever the consumer's `order` setting.
 */
export class LeasedMessages {
  /** The number of messages in the consume response, by their partition's Raft group id. */
  readonly counts = new Map<number, number>()
  /**
   * True when a message in the response is on its last delivery attempt. The worker must then receive no other
   * messages, so that a crash caused by another message cannot use up that attempt.
   */
  hasLast = false
  /**
   * True when a message on its last delivery attempt was left out of the response, because the worker is processing
   * other messages.
   */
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
   * Decodes a partition's response to a lease request, and starts to dead-letter the messages that have used up their
   * delivery attempts.
   * @returns the other messages, and a promise that resolves when the move to the dead-letter topic has ended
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

  /**
   * Adds a leased message to the consume response, with its ack id and delivery count.
   * @param fields further JSON fields, each with a comma before it
   */
  add({ partition, part: { deliveries }, record }: LeasedMessage, fields = ''): void {
    const ackId = `${partition.number}.${record.offset}.${deliveries}.${this.#ackIdSuffix}`
    const isLast = isLastDelivery(deliveries, this.#deliveriesMax)
    const last = isLast ? ',"last_attempt":true' : ''
    this.#pass.add(partition, record, `${fields},"ack_id":"${ackId}","delivery_count":${deliveries}${last}`)
    this.counts.set(partition.groupId, (this.counts.get(partition.groupId) ?? 0) + 1)
    this.hasLast ||= isLast
  }

  /**
   * Ends the round of reads. Requeues the messages that partitions may have leased in responses that were lost, and
   * returns the receipt and counts of the messages in the consume response, with a function that watches for more.
   */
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
