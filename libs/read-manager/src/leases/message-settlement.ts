import type { ActivityReporter, PartitionClient } from '@sluice/broker-client'
import {
  ackIdOf,
  type ConsumerCall,
  type DeliveredMessage,
  type ExtendRequest,
  type LeasedRange,
  type NackRequest,
  type SettleMessagesRequest,
  type Settlement,
} from '@sluice/contracts'
import { BrokerError, type GroupId, type LeaseTerms, retryDelayMs } from '@sluice/domain'
import type { Random } from '@sluice/foundation'
import type { ConsumerInfo } from '@sluice/metadata'
import type { DeliveryCounts } from '../consume/delivery-counts.js'
import type { ConsumerDirectory } from '../consumer-directory.js'
import type { MemberPartitions } from './member-partitions.js'

/** Carries out what readers say about the messages that they have: done, to be delivered again, or more time. */
export class MessageSettlement {
  readonly #directory: ConsumerDirectory
  readonly #partitions: Pick<PartitionClient, 'settle'>
  readonly #activity: Pick<ActivityReporter, 'seen'>
  readonly #random: Random
  readonly #timeoutMs: number
  readonly #counts: Pick<DeliveryCounts, 'settled'>
  readonly #members: Pick<MemberPartitions, 'readBy'>

  constructor(parts: {
    readonly directory: ConsumerDirectory
    readonly partitions: Pick<PartitionClient, 'settle'>
    readonly activity: Pick<ActivityReporter, 'seen'>
    readonly random: Random
    /** For one call. */
    readonly timeoutMs: number
    readonly counts: Pick<DeliveryCounts, 'settled'>
    readonly members: Pick<MemberPartitions, 'readBy'>
  }) {
    this.#directory = parts.directory
    this.#partitions = parts.partitions
    this.#activity = parts.activity
    this.#random = parts.random
    this.#timeoutMs = parts.timeoutMs
    this.#counts = parts.counts
    this.#members = parts.members
  }

  /** @throws BrokerError LEASE_EXPIRED naming the messages that others are given; the rest is done */
  async acknowledge(call: SettleMessagesRequest): Promise<void> {
    const { consumer } = await this.#leased(call)
    await this.#settle(consumer, call.messages, () => ({ kind: 'acknowledge' }))
  }

  /** @throws BrokerError LEASE_EXPIRED as above */
  async giveBack(call: NackRequest): Promise<void> {
    const { consumer, terms } = await this.#leased(call)
    const { delayMs, error } = call
    await this.#settle(consumer, call.messages, (deliveries) => ({
      kind: 'return',
      afterMs: delayMs ?? retryDelayMs(terms.retry, deliveries, this.#random),
      error,
    }))
  }

  /** @throws BrokerError LEASE_EXPIRED as above */
  async extend(call: ExtendRequest): Promise<void> {
    const { consumer, terms } = await this.#leased(call)
    // It is at work, and keeps its partitions.
    if (call.member !== undefined) await this.#members.readBy(consumer, call.member)
    await this.#settle(consumer, call.messages, () => ({
      kind: 'extend',
      forMs: call.leaseMs ?? terms.leaseMs,
    }))
  }

  async #leased(
    call: ConsumerCall,
  ): Promise<{ readonly consumer: ConsumerInfo; readonly terms: LeaseTerms }> {
    const consumer = await this.#directory.consumer(call)
    this.#activity.seen('consumer', consumer.id)
    if (consumer.leases === undefined)
      throw new BrokerError(
        'INVALID_REQUEST',
        `consumer ${consumer.id} is registered with "ack": "${consumer.ack}"; ack_ids are for "ack": "each"`,
        { field: 'ack_ids' },
      )
    return { consumer, terms: consumer.leases }
  }

  /** @param settlementOf what becomes of messages that were delivered so often */
  async #settle(
    consumer: ConsumerInfo,
    messages: readonly DeliveredMessage[],
    settlementOf: (deliveries: number) => Settlement,
  ): Promise<void> {
    const shares = new Map<string, Share>()
    // Every partition is looked up before anything is changed.
    for (const message of messages) {
      const { partition, deliveries } = message
      const key = `${partition}/${deliveries}`
      const share = shares.get(key) ?? {
        groupId: (await this.#directory.partition(consumer.topic, partition)).groupId,
        settlement: settlementOf(deliveries),
        messages: [],
      }
      shares.set(key, share)
      share.messages.push(message)
    }
    const refused = await Promise.all(
      Array.from(shares.values(), (share) => this.#settleShare(consumer, share)),
    )
    const ackIds = refused.flat().map(ackIdOf)
    if (ackIds.length === 0) return
    const [first] = ackIds
    throw new BrokerError(
      'LEASE_EXPIRED',
      `${ackIds.length} of ${messages.length} messages are no longer this reader's, the first is ${first}`,
      { field: 'ack_ids', ackIds, outcome: ackIds.length === messages.length ? 'no' : 'unknown' },
    )
  }

  /** @returns the messages that were refused */
  async #settleShare(
    { id }: ConsumerInfo,
    { groupId, settlement, messages }: Share,
  ): Promise<readonly DeliveredMessage[]> {
    const refused = await this.#partitions.settle(
      groupId,
      { consumerId: id, settlement, messages: rangesOf(messages) },
      { timeoutMs: this.#timeoutMs },
    )
    const lost =
      refused.length === 0
        ? []
        : messages.filter(({ offset, requestId }) =>
            refused.some((one) => one.requestId === requestId && one.from <= offset && offset < one.to),
          )
    this.#counts.settled[settlement.kind] += messages.length - lost.length
    return lost
  }
}

/** Messages of one partition that are settled alike. */
interface Share {
  readonly groupId: GroupId
  readonly settlement: Settlement
  readonly messages: DeliveredMessage[]
}

/** Messages in a row that one call was given, together. */
function rangesOf(messages: readonly DeliveredMessage[]): readonly LeasedRange[] {
  const ranges: LeasedRange[] = []
  for (const { offset, requestId } of messages.toSorted((a, b) => a.offset - b.offset)) {
    const last = ranges.at(-1)
    if (last?.requestId === requestId && last.to === offset)
      ranges[ranges.length - 1] = { ...last, to: offset + 1 }
    else if (last?.requestId !== requestId || last.to !== offset + 1)
      ranges.push({ requestId, from: offset, to: offset + 1 })
  }
  return ranges
}
