import type { PartitionClient } from '@sluice/broker-client'
import {
  ackIdSuffix,
  type Arrival,
  type ArrivalsAnswer,
  type ChosenRange,
  type DeliveryReceipt,
  type LeaseAnswer,
  type LeasedPart,
} from '@sluice/contracts'
import { isLastDelivery, type StoredRecord } from '@sluice/domain'
import { toError } from '@sluice/foundation'
import type { PartitionInfo } from '@sluice/metadata'
import { recordsIn } from '../consume/fetched-records.js'
import { GivenMessages } from '../consume/given-messages.js'
import { MessageJson } from '../consume/message-json.js'
import { isGone, isInDoubt } from '../consume/partition-failures.js'
import type { DeadLetter } from './dead-letter-move.js'
import type { LeaseRoundParts, LeaseRoundRequest } from './lease-round.js'
import { ReorderingWindow } from './reordering-window.js'

export interface TimeOrderedParts extends Omit<LeaseRoundParts, 'partitions' | 'served'> {
  readonly partitions: Pick<PartitionClient, 'arrivals' | 'leaseChosen'>
}

export interface TimeOrderedRequest extends LeaseRoundRequest {
  /** Another read manager may have carried out the call. */
  readonly isRetry: boolean
}

/** A message that can be given, and where it is. */
interface Candidate extends Arrival {
  readonly partition: PartitionInfo
}

interface Leased {
  readonly part: LeasedPart
  readonly record: StoredRecord
}

/** How long a partition that failed lately is waited for. Milliseconds. */
const SUSPECT_MS = 200
/** Leaders whose clocks differ by less need no correction. Milliseconds. */
const SKEW_MS = 100
/** What a message takes of an answer beside its bytes, about. */
const OVERHEAD_BYTES = 100
/** Messages of one answer that have failed too often. */
const DEAD_MAX = 100

/**
 * One round over a topic's partitions for messages in the order of their times. It asks every partition what there is, chooses,
 * and takes what it chose. A partition that does not answer in time is left out; its messages come late.
 */
export class TimeOrderedRound {
  readonly messages = new MessageJson()
  /** Messages that were deleted before the consumer read them, by partition. */
  readonly skipped = new Map<string, number>()
  readonly dead: DeadLetter[] = []
  readonly given: GivenMessages
  /** Messages of the answer whose time is before that of one that was delivered earlier. */
  lateCount = 0
  /** How long the next message has to wait for earlier ones, 0 when it need not; `undefined` when there is none. */
  waitMs: number | undefined
  failure: Error | undefined
  readonly #parts: TimeOrderedParts
  readonly #request: TimeOrderedRequest
  readonly #deadline: number
  readonly #given = new Set<number>()
  /** Groups that may have given messages in answers that were lost. */
  readonly #inDoubt = new Set<number>()

  constructor(parts: TimeOrderedParts, request: TimeOrderedRequest) {
    this.#parts = parts
    this.#request = request
    this.given = new GivenMessages(request.terms)
    this.#deadline = parts.clock.monotonic() + parts.limits.timeoutMs
  }

  /** Names what the answer holds, so that any read manager can requeue it; `undefined` when that is nothing. */
  get receipt(): DeliveryReceipt | undefined {
    return this.#receiptOf(this.#given)
  }

  /** Names what partitions may have given in answers that were lost. */
  get lost(): DeliveryReceipt | undefined {
    return this.#receiptOf(this.#inDoubt)
  }

  /** @param partitions all of the topic */
  async fetch(partitions: readonly PartitionInfo[]): Promise<void> {
    // When other readers took everything that was chosen, there may be more behind it.
    while ((await this.#takeNext(partitions)) === 'taken' && this.failure === undefined && !this.#isOver());
  }

  async #takeNext(partitions: readonly PartitionInfo[]): Promise<'done' | 'taken'> {
    const candidates: Candidate[] = []
    let completeTo = Number.MAX_SAFE_INTEGER
    let newest = 0
    const answers = await Promise.all(partitions.map((partition) => this.#arrivals(partition)))
    for (const [i, answer] of answers.entries()) {
      if (answer === undefined) continue
      const partition = partitions[i]!
      for (const arrival of answer.arrivals) candidates.push({ ...arrival, partition })
      completeTo = Math.min(completeTo, answer.completeTo)
      newest = Math.max(newest, answer.newest)
    }
    const chosen = this.#choose(candidates, completeTo)
    if (chosen.length === 0) return 'done'
    const leased = await this.#leaseAll(chosen, newest)
    this.#add(chosen, leased, newest)
    return leased.size === 0 ? 'taken' : 'done'
  }

  async #arrivals(partition: PartitionInfo): Promise<ArrivalsAnswer | undefined> {
    const { consumerId, requestId, tryNumber, messagesMax, terms, caller } = this.#request
    const { skipDeleted, isRetry } = this.#request
    const { partitions, suspects, limits, clock } = this.#parts
    const { groupId } = partition
    // Messages are held for so long anyway.
    const patienceMs = Math.max(limits.partitionTimeoutMs, terms.windowMs!)
    const sentAt = clock.now()
    const began = clock.monotonic()
    try {
      const answer = await partitions.arrivals(
        groupId,
        {
          ...{ consumerId, requestId, messagesMax, skipDeleted, isRetry },
          ...{ holder: tryNumber, windowMs: terms.windowMs! },
        },
        {
          timeoutMs: this.#within(suspects.has(groupId) ? SUSPECT_MS : patienceMs),
          isWanted: () => caller.isThere(),
        },
      )
      suspects.cleared(groupId)
      const halfMs = (clock.monotonic() - began) / 2
      const skewMs = Math.round(answer.now - sentAt - halfMs)
      return Math.abs(skewMs) > halfMs + SKEW_MS ? shifted(answer, skewMs) : answer
    } catch (thrown) {
      this.#failed(groupId, thrown)
      return undefined
    }
  }

  #choose(candidates: readonly Candidate[], completeTo: number): readonly Candidate[] {
    const { messagesMax, terms } = this.#request
    const window = new ReorderingWindow({ windowMs: terms.windowMs!, messages: candidates, completeTo })
    const chosen: Candidate[] = []
    let liveCount = 0
    let deadCount = 0
    let bytesLeft = this.#parts.limits.answerBytesMax
    while (liveCount < messagesMax && deadCount < DEAD_MAX && bytesLeft > 0) {
      const next = window.next()
      if (next === undefined) break
      const { deliveries, size } = next
      const isLast = isLastDelivery(deliveries + 1, terms.deliveriesMax)
      if (isLast && liveCount > 0) break
      chosen.push(next)
      if (deliveries >= terms.deliveriesMax) deadCount++
      else liveCount++
      bytesLeft -= size + OVERHEAD_BYTES
      if (isLast) break
    }
    this.waitMs = window.waitMs
    return chosen
  }

  async #leaseAll(chosen: readonly Candidate[], newest: number): Promise<ReadonlyMap<string, Leased>> {
    const byPartition = new Map<PartitionInfo, Candidate[]>()
    for (const one of chosen) {
      const others = byPartition.get(one.partition)
      if (others === undefined) byPartition.set(one.partition, [one])
      else others.push(one)
    }
    const { deliveriesMax } = this.#request.terms
    const isAlone = chosen.filter(({ deliveries }) => deliveries < deliveriesMax).length === 1
    const latest = chosen.reduce((max, { time }) => Math.max(max, time), newest)
    const leased = new Map<string, Leased>()
    await Promise.all(
      Array.from(byPartition, async ([partition, messages]) => {
        const answer = await this.#lease(partition, { ranges: rangesOf(messages), newest: latest, isAlone })
        if (answer === undefined) return
        const records = recordsIn(answer.batches, answer.parts)
        for (const [i, part] of answer.parts.entries())
          for (const record of records[i]!) leased.set(placeOf(partition, record.offset), { part, record })
        if (answer.parts.length > 0) this.#given.add(partition.groupId)
        if (answer.skipped > 0) this.skipped.set(partition.name, answer.skipped)
      }),
    )
    return leased
  }

  async #lease(
    { groupId }: PartitionInfo,
    chosen: { readonly ranges: readonly ChosenRange[]; readonly newest: number; readonly isAlone: boolean },
  ): Promise<LeaseAnswer | undefined> {
    const { consumerId, requestId, tryNumber, terms, caller } = this.#request
    try {
      return await this.#parts.partitions.leaseChosen(
        groupId,
        {
          ...{ consumerId, requestId, ...chosen, holder: tryNumber },
          ...{ leaseMs: terms.leaseMs, deliveriesMax: terms.deliveriesMax },
        },
        {
          timeoutMs: this.#within(this.#parts.limits.timeoutMs),
          isWanted: () => caller.isThere(),
        },
      )
    } catch (thrown) {
      if (isInDoubt(thrown)) this.#inDoubt.add(groupId)
      this.#failed(groupId, thrown)
      return undefined
    }
  }

  /** Without what other readers took meanwhile. */
  #add(chosen: readonly Candidate[], leased: ReadonlyMap<string, Leased>, before: number): void {
    const suffix = ackIdSuffix(this.#request.requestId)
    let newest = before
    for (const { partition, offset, time } of chosen) {
      const found = leased.get(placeOf(partition, offset))
      if (found === undefined) continue
      const { part, record } = found
      if (part.deliveries > this.#request.terms.deliveriesMax) {
        this.dead.push({ partition, part, record })
        continue
      }
      const isLate = time < newest
      if (isLate) this.lateCount++
      newest = Math.max(newest, time)
      const ackId = `${partition.number}.${offset}.${part.deliveries}.${suffix}`
      this.given.add(partition.groupId, part.deliveries)
      const last = isLastDelivery(part.deliveries, this.#request.terms.deliveriesMax)
        ? ',"last_attempt":true'
        : ''
      const late = isLate ? ',"late":true' : ''
      this.messages.add(
        partition.name,
        record,
        `${late},"ack_id":"${ackId}","delivery_count":${part.deliveries}${last}`,
      )
    }
  }

  #failed(groupId: number, thrown: unknown): void {
    if (isGone(thrown)) return
    this.failure ??= toError(thrown)
    if (!this.#request.caller.gone) this.#parts.suspects.failed(groupId)
  }

  #receiptOf(groupIds: ReadonlySet<number>): DeliveryReceipt | undefined {
    const { consumerId, requestId, tryNumber } = this.#request
    return groupIds.size === 0 ? undefined : { consumerId, requestId, tryNumber, groupIds: [...groupIds] }
  }

  #isOver(): boolean {
    return this.#request.caller.gone || this.#parts.clock.monotonic() >= this.#deadline
  }

  #within(ms: number): number {
    return Math.max(Math.min(ms, this.#deadline - this.#parts.clock.monotonic()), 1)
  }
}

/** By the clock of this process: else a leader whose clock is behind would keep the messages of all others back. */
function shifted(answer: ArrivalsAnswer, skewMs: number): ArrivalsAnswer {
  const arrivals = answer.arrivals.map((one) => ({ ...one, appendedAt: one.appendedAt - skewMs }))
  return { ...answer, arrivals, completeTo: answer.completeTo - skewMs }
}

function placeOf({ groupId }: PartitionInfo, offset: number): string {
  return `${groupId}/${offset}`
}

/** Messages of one partition, those in a row together. */
function rangesOf(messages: readonly Candidate[]): readonly ChosenRange[] {
  const ranges: ChosenRange[] = []
  for (const { offset } of messages.toSorted((a, b) => a.offset - b.offset)) {
    const last = ranges.at(-1)
    if (last?.to === offset) ranges[ranges.length - 1] = { ...last, to: offset + 1 }
    else ranges.push({ from: offset, to: offset + 1 })
  }
  return ranges
}
