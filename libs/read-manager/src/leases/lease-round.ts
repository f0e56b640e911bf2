import type { PartitionClient } from '@sluice/broker-client'
import { ackIdSuffix, type DeliveryReceipt, type LeaseAnswer, type LeasedPart } from '@sluice/contracts'
import { isLastDelivery, type LeaseTerms, type StoredRecord } from '@sluice/domain'
import { type Clock, toError } from '@sluice/foundation'
import type { PartitionInfo } from '@sluice/metadata'
import type { CallerWatch } from '../consume/caller.js'
import { recordsIn, sizeOfRecord } from '../consume/fetched-records.js'
import { GivenMessages } from '../consume/given-messages.js'
import { LookAhead } from '../consume/look-ahead.js'
import { MessageJson } from '../consume/message-json.js'
import { isGone, isInDoubt, tooLate } from '../consume/partition-failures.js'
import type { ServedPartitions } from '../consume/served-partitions.js'
import type { SuspectPartitions } from '../consume/suspect-partitions.js'
import type { DeadLetter } from './dead-letter-move.js'

/** What all rounds of a process share. */
export interface LeaseRoundParts {
  readonly partitions: Pick<PartitionClient, 'lease' | 'isEmpty'>
  readonly served: ServedPartitions
  readonly suspects: SuspectPartitions
  readonly clock: Clock
  readonly limits: {
    /** For all partitions together, milliseconds. */
    readonly timeoutMs: number
    /** For one partition, milliseconds. */
    readonly partitionTimeoutMs: number
    /** Size of one answer, about. */
    readonly answerBytesMax: number
  }
}

export interface LeaseRoundRequest {
  readonly consumerId: number
  readonly terms: LeaseTerms
  /** 32 hex digits. */
  readonly requestId: string
  /** Larger than those of all earlier tries of the call. */
  readonly tryNumber: number
  readonly messagesMax: number
  readonly caller: Pick<CallerWatch, 'gone' | 'isThere'>
  /** Goes on behind messages that were deleted before the consumer read them; else that is a failure. */
  readonly skipDeleted: boolean
}

/**
 * One round over a topic's partitions for messages that no other reader has. Messages that have failed too often are not in
 * the answer but in `dead`.
 */
export class LeaseRound {
  readonly messages = new MessageJson()
  /** Messages that were deleted before the consumer read them, by partition. */
  readonly skipped = new Map<string, number>()
  readonly dead: DeadLetter[] = []
  readonly given: GivenMessages
  readonly #parts: LeaseRoundParts
  readonly #request: LeaseRoundRequest
  readonly #deadline: number
  readonly #ahead: LookAhead
  readonly #ackIdSuffix: string
  readonly #given = new Set<number>()
  /** Groups that may have given messages in answers that were lost. */
  readonly #inDoubt = new Set<number>()
  /** Groups that may still keep messages for an earlier try. */
  readonly #notTakenBack = new Set<number>()
  #failures: { readonly partition: PartitionInfo; readonly error: Error }[] = []
  #bytesLeft: number
  /** A message waits for a reader that has no others. The next call begins nearer to it, so that it does not wait for ever. */
  #lastWaits = false

  constructor(parts: LeaseRoundParts, request: LeaseRoundRequest) {
    this.#parts = parts
    this.#request = request
    this.given = new GivenMessages(request.terms)
    this.#deadline = parts.clock.monotonic() + parts.limits.timeoutMs
    this.#ahead = new LookAhead(
      (partition, timeoutMs) => this.#askEmpty(partition, timeoutMs),
      parts.limits.partitionTimeoutMs,
    )
    this.#bytesLeft = parts.limits.answerBytesMax
    this.#ackIdSuffix = ackIdSuffix(request.requestId)
  }

  /** The error of the first partition that failed; `undefined` when all that were asked have answered. */
  get failure(): Error | undefined {
    return this.#failures[0]?.error
  }

  /** Names what the answer holds, so that any read manager can requeue it; `undefined` when that is nothing. */
  get receipt(): DeliveryReceipt | undefined {
    return this.#receiptOf(this.#given)
  }

  /** Names what partitions may have given in answers that were lost. */
  get lost(): DeliveryReceipt | undefined {
    return this.#receiptOf(this.#inDoubt)
  }

  /** Takes back what an earlier try of the call was given, so that others need not wait for the end of its leases. */
  async takeBack(partitions: readonly PartitionInfo[]): Promise<void> {
    const timeoutMs = this.#parts.limits.partitionTimeoutMs
    await Promise.all(
      partitions.map((partition) =>
        this.#lease(partition, { lookupOnly: true, timeoutMs }).catch(() =>
          this.#notTakenBack.add(partition.groupId),
        ),
      ),
    )
  }

  /** Asks the partitions in order until there is enough. When none had anything, those that failed are asked again. */
  async fetch(partitions: readonly PartitionInfo[]): Promise<void> {
    for (const [place, partition] of partitions.entries()) {
      if (this.#isFull()) return
      if (this.messages.count > 0 && this.#parts.suspects.has(partition.groupId)) continue
      const countBefore = this.messages.count
      const looked = this.#ahead.isEmpty(partition)
      const isEmpty = looked !== undefined && (await looked)
      if (!isEmpty) await this.#ask(partition, this.#parts.limits.partitionTimeoutMs)
      if (this.messages.count === countBefore && !this.#isOver()) this.#ahead.lookBehind(partitions, place)
    }
    const failed = this.#failures
    if (this.messages.count > 0 || failed.length === 0) return
    this.#failures = []
    for (const [i, { partition }] of failed.entries())
      if (this.messages.count === 0) await this.#ask(partition, this.#timeLeft() / (failed.length - i))
  }

  async #ask(partition: PartitionInfo, timeoutMs: number): Promise<void> {
    const { groupId } = partition
    const { suspects, served } = this.#parts
    try {
      if (this.#isOver()) throw tooLate(partition)
      const answer = await this.#lease(partition, { lookupOnly: false, timeoutMs })
      this.#inDoubt.delete(groupId)
      this.#keep(partition, answer)
      if (answer.parts.length > 0) {
        this.#given.add(groupId)
        served.served(this.#request.consumerId, partition.number)
      }
      suspects.cleared(groupId)
    } catch (thrown) {
      if (isGone(thrown)) return
      if (isInDoubt(thrown)) this.#inDoubt.add(groupId)
      this.#failures.push({ partition, error: toError(thrown) })
      if (!this.#request.caller.gone) suspects.failed(groupId)
    }
  }

  async #askEmpty({ groupId }: PartitionInfo, timeoutMs: number): Promise<boolean> {
    const { partitions, suspects } = this.#parts
    if (suspects.has(groupId) || this.#notTakenBack.has(groupId)) return false
    const { consumerId, skipDeleted } = this.#request
    const answer = await partitions.isEmpty(
      groupId,
      { consumerId, skipDeleted, isLeased: true },
      { timeoutMs },
    )
    return answer.isEmpty
  }

  async #lease(
    partition: PartitionInfo,
    { lookupOnly, timeoutMs }: { readonly lookupOnly: boolean; readonly timeoutMs: number },
  ): Promise<LeaseAnswer> {
    const { consumerId, requestId, tryNumber, messagesMax, terms, skipDeleted, caller } = this.#request
    return this.#parts.partitions.lease(
      partition.groupId,
      {
        ...{ consumerId, requestId, lookupOnly, skipDeleted },
        holder: tryNumber,
        messagesMax: messagesMax - this.messages.count,
        bytesMax: Math.max(this.#bytesLeft, 1),
        leaseMs: terms.leaseMs,
        deliveriesMax: terms.deliveriesMax,
        hasOthers: this.messages.count > 0,
        order: terms.order ?? 'any',
        parksDead: terms.parksDead === true,
      },
      {
        timeoutMs: Math.max(Math.min(timeoutMs, this.#timeLeft()), 1),
        isWanted: () => caller.isThere(),
      },
    )
  }

  #keep(partition: PartitionInfo, { parts, skipped, lastWaits, batches }: LeaseAnswer): void {
    this.#lastWaits = lastWaits
    if (skipped > 0) this.skipped.set(partition.name, skipped)
    const records = recordsIn(batches, parts)
    for (const [i, part] of parts.entries())
      for (const record of records[i]!) {
        if (part.deliveries > this.#request.terms.deliveriesMax) this.dead.push({ partition, part, record })
        else this.#add(partition, part, record)
      }
  }

  #add(partition: PartitionInfo, { deliveries }: LeasedPart, record: StoredRecord): void {
    const ackId = `${partition.number}.${record.offset}.${deliveries}.${this.#ackIdSuffix}`
    const last = isLastDelivery(deliveries, this.#request.terms.deliveriesMax) ? ',"last_attempt":true' : ''
    this.messages.add(partition.name, record, `,"ack_id":"${ackId}","delivery_count":${deliveries}${last}`)
    this.given.add(partition.groupId, deliveries)
    this.#bytesLeft -= sizeOfRecord(record)
  }

  #receiptOf(groupIds: ReadonlySet<number>): DeliveryReceipt | undefined {
    const { consumerId, requestId, tryNumber } = this.#request
    return groupIds.size === 0 ? undefined : { consumerId, requestId, tryNumber, groupIds: [...groupIds] }
  }

  #isFull(): boolean {
    const hasRoom = this.messages.count < this.#request.messagesMax && this.#bytesLeft > 0
    return !hasRoom || this.#lastWaits || this.given.hasLast
  }

  #isOver(): boolean {
    return this.#request.caller.gone || this.#timeLeft() <= 0
  }

  #timeLeft(): number {
    return this.#deadline - this.#parts.clock.monotonic()
  }
}
