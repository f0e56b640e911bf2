import type { PartitionClient } from '@sluice/broker-client'
import type { DeliveryReceipt, FetchRequest, ReleaseCall } from '@sluice/contracts'
import { BrokerError, type StoredRecord } from '@sluice/domain'
import { type Clock, toError } from '@sluice/foundation'
import type { PartitionInfo } from '@sluice/metadata'
import type { CallerWatch } from './caller.js'
import { recordsOf, sizeOfRecord } from './fetched-records.js'
import { LookAhead } from './look-ahead.js'
import { MessageJson } from './message-json.js'
import { isGone, isInDoubt, tooLate } from './partition-failures.js'
import type { Requeues } from './requeues.js'
import type { ServedPartitions } from './served-partitions.js'
import type { SuspectPartitions } from './suspect-partitions.js'

/** What all rounds of a process share. */
export interface FetchRoundParts {
  readonly partitions: Pick<PartitionClient, 'fetch' | 'isEmpty'>
  readonly served: ServedPartitions
  readonly suspects: SuspectPartitions
  readonly requeues: Pick<Requeues, 'isPending' | 'returned'>
  readonly clock: Clock
  readonly limits: FetchLimits
}

interface FetchLimits {
  /** For all partitions together, milliseconds. */
  readonly timeoutMs: number
  /** How long one partition may keep the others waiting while it certainly gave nothing. Milliseconds. */
  readonly partitionTimeoutMs: number
  /** Size of one answer, about. */
  readonly answerBytesMax: number
}

export interface FetchRoundRequest {
  readonly consumerId: number
  /** 32 hex digits. A broker that is asked again under it gives what it gave. */
  readonly requestId: string
  /** Larger than those of all earlier tries of the call. */
  readonly tryNumber: number
  readonly messagesMax: number
  /** The consumer's cursor moves over what is given. */
  readonly autoAck: boolean
  /** Once it has left nothing more is taken for it. */
  readonly caller: Pick<CallerWatch, 'gone' | 'isThere'>
  /** Goes on behind messages that were deleted before the consumer read them; else that is a failure. */
  readonly skipDeleted: boolean
}

interface Fetched {
  readonly records: readonly StoredRecord[]
  readonly skipped: number
}

interface Failure {
  readonly partition: PartitionInfo
  readonly error: Error
}

/** How long a partition may keep the others waiting when it may have given messages. Milliseconds. */
const SETTLE_MS = 5000
/** How long a partition that failed lately is waited for when it is asked what it gave before. Milliseconds. */
const SUSPECT_LOOKUP_MS = 200
const SECOND_TRY_MS_MIN = 500

/**
 * One round over a topic's partitions for unread messages. It ends with messages, with the knowledge that every
 * partition asked was empty, or with the failures of those that did not answer.
 *
 * A round only collects. What partitions gave and the answer does not hold is in `undelivered`: the consume service
 * requeues it.
 */
export class FetchRound {
  readonly messages = new MessageJson()
  /** The consumer's cursor in each partition that had nothing for it, by group. */
  readonly cursors = new Map<number, number>()
  /** Messages that were deleted before the consumer read them, by partition. The answer tells it with the next ones. */
  readonly skipped = new Map<string, number>()
  readonly #parts: FetchRoundParts
  readonly #request: FetchRoundRequest
  readonly #deadline: number
  readonly #ahead: LookAhead
  #room: number
  #bytesLeft: number
  #failures: Failure[] = []
  /** Set when a partition refused for good: the consumer has to seek. */
  #refusal: Error | undefined
  /** Groups whose messages are in the answer. */
  readonly #delivered = new Set<number>()
  /** Messages for which the answer had no room. */
  readonly #surplus: ReleaseCall[] = []
  /** Partitions that may have given messages in answers that were lost. */
  readonly #inDoubt = new Set<number>()
  /** Partitions that did not say what an earlier try was given. */
  readonly #notLookedUp = new Set<number>()

  constructor(parts: FetchRoundParts, request: FetchRoundRequest) {
    this.#parts = parts
    this.#request = request
    this.#deadline = parts.clock.monotonic() + parts.limits.timeoutMs
    this.#ahead = new LookAhead(
      (partition, timeoutMs) => this.#askEmpty(partition, timeoutMs),
      parts.limits.partitionTimeoutMs,
    )
    this.#room = request.messagesMax
    this.#bytesLeft = parts.limits.answerBytesMax
  }

  /** The error of the first partition that failed; `undefined` when all that were asked have answered. */
  get failure(): Error | undefined {
    return this.#refusal ?? this.#failures[0]?.error
  }

  /** What partitions gave, or may have given, and the answer does not hold. Complete when the round is over. */
  get undelivered(): readonly ReleaseCall[] {
    if (!this.#request.autoAck) return []
    const lost = new Set([...this.#inDoubt, ...this.#notLookedUp])
    return [...this.#surplus, ...Array.from(lost, (groupId) => this.#releaseOf(groupId))]
  }

  /** Names what the answer holds, so that any read manager can requeue it; `undefined` when that changes nothing. */
  get receipt(): DeliveryReceipt | undefined {
    const { consumerId, requestId, tryNumber, autoAck } = this.#request
    if (!autoAck || this.#delivered.size === 0) return undefined
    return { consumerId, requestId, tryNumber, groupIds: [...this.#delivered] }
  }

  /**
   * Gets again what an earlier try of the call was given, perhaps through another read manager.
   * @param partitions all of the topic
   */
  async lookUp(partitions: readonly PartitionInfo[]): Promise<void> {
    const { suspects, limits } = this.#parts
    const looked = await Promise.allSettled(
      partitions.map((partition) => {
        const timeoutMs = suspects.has(partition.groupId) ? SUSPECT_LOOKUP_MS : limits.partitionTimeoutMs
        return this.#fetch(partition, { lookupOnly: true }, Math.min(timeoutMs, limits.partitionTimeoutMs))
      }),
    )
    for (const [i, outcome] of looked.entries()) {
      const partition = partitions[i]!
      if (outcome.status === 'fulfilled') this.#keep(partition, outcome.value)
      else {
        this.#notLookedUp.add(partition.groupId)
        if (!this.#request.caller.gone) suspects.failed(partition.groupId)
      }
    }
  }

  /** Asks the partitions in order until there is enough. When none had anything, those that failed are asked again. */
  async fetch(partitions: readonly PartitionInfo[]): Promise<void> {
    for (const [place, partition] of partitions.entries()) {
      if (this.#isFull() || this.#isOver()) {
        // A partition that was not asked may have messages.
        if (this.messages.count === 0) this.#failures.push({ partition, error: tooLate(partition) })
        break
      }
      if (this.messages.count > 0 && this.#parts.suspects.has(partition.groupId)) continue
      const countBefore = this.messages.count
      const looked = this.#ahead.isEmpty(partition)
      const isEmpty = looked !== undefined && (await looked)
      if (this.#isRequeuing(partition))
        // Messages that are on their way back come before those behind them.
        this.#failures.push({ partition, error: notSettled(partition) })
      else if (!isEmpty) await this.#ask(partition, this.#parts.limits.partitionTimeoutMs)
      if (this.#refusal !== undefined) return
      if (this.messages.count === countBefore) this.#ahead.lookBehind(partitions, place)
    }
    const failed = this.#failures
    if (this.messages.count > 0 || failed.length === 0) return
    this.#failures = []
    for (const [i, { partition, error }] of failed.entries()) {
      const isOver = this.messages.count > 0 || this.#isOver()
      const shareMs = (): number => {
        const left = this.#timeLeft()
        return Math.min(left, Math.max(left / (failed.length - i), SECOND_TRY_MS_MIN))
      }
      if (isOver || !(await this.#hasAllBack(partition, shareMs()))) this.#failures.push({ partition, error })
      else await this.#ask(partition, shareMs())
    }
  }

  async #ask(partition: PartitionInfo, timeoutMs: number): Promise<void> {
    try {
      this.#keep(partition, await this.#fetchSettled(partition, timeoutMs))
      this.#inDoubt.delete(partition.groupId)
      this.#notLookedUp.delete(partition.groupId)
      this.#parts.suspects.cleared(partition.groupId)
    } catch (error) {
      if (isGone(error)) this.#inDoubt.delete(partition.groupId)
      else this.#failed(partition, error)
    }
  }

  /** The answer is worth nothing where messages are on their way back, or an earlier try may have been given some. */
  async #askEmpty(partition: PartitionInfo, timeoutMs: number): Promise<boolean> {
    const { groupId } = partition
    const { partitions, suspects } = this.#parts
    if (suspects.has(groupId) || this.#notLookedUp.has(groupId) || this.#isRequeuing(partition)) return false
    const { consumerId, skipDeleted } = this.#request
    const request = { consumerId, skipDeleted, isLeased: false }
    const { isEmpty, end } = await partitions.isEmpty(groupId, request, { timeoutMs })
    if (isEmpty) this.cursors.set(groupId, end)
    return isEmpty
  }

  /** A partition that may have given messages is asked again before the others, or those messages would be late. */
  async #fetchSettled(partition: PartitionInfo, timeoutMs: number): Promise<Fetched> {
    try {
      return await this.#fetch(partition, {}, timeoutMs)
    } catch (error) {
      if (!this.#request.autoAck || !isInDoubt(error)) throw error
      this.#inDoubt.add(partition.groupId)
      return await this.#fetch(
        partition,
        {},
        Math.min(SETTLE_MS, Math.max(this.#timeLeft(), SECOND_TRY_MS_MIN)),
      )
    }
  }

  async #fetch(partition: PartitionInfo, more: Partial<FetchRequest>, timeoutMs: number): Promise<Fetched> {
    const { consumerId, requestId, tryNumber, autoAck, skipDeleted, caller } = this.#request
    const answer = await this.#parts.partitions.fetch(
      partition.groupId,
      {
        consumerId,
        requestId,
        holder: tryNumber,
        messagesMax: this.#room,
        bytesMax: this.#bytesLeft,
        autoAck,
        lookupOnly: false,
        skipDeleted,
        ...more,
      },
      { timeoutMs: Math.max(timeoutMs, 1), isWanted: () => caller.isThere() },
    )
    try {
      const records = recordsOf(answer)
      if (records.length === 0) this.cursors.set(partition.groupId, answer.cursor)
      return { records, skipped: answer.skipped }
    } catch (error) {
      // The partition gave messages that cannot be delivered.
      if (answer.granted) this.#inDoubt.add(partition.groupId)
      throw error
    }
  }

  /** Takes records into the answer while there is room. */
  #keep(partition: PartitionInfo, { records, skipped }: Fetched): void {
    this.messages.expect(
      records.reduce((sum, record) => sum + sizeOfRecord(record) + partition.name.length, 0),
    )
    let kept = 0
    while (kept < records.length && this.#room > 0) {
      const record = records[kept]!
      this.messages.add(partition.name, record)
      this.#room--
      this.#bytesLeft -= sizeOfRecord(record)
      kept++
    }
    if (skipped > 0 && (kept > 0 || records.length === 0)) this.skipped.set(partition.name, skipped)
    if (kept > 0) {
      this.#delivered.add(partition.groupId)
      this.#parts.served.served(this.#request.consumerId, partition.number)
    }
    if (kept < records.length)
      this.#surplus.push(this.#releaseOf(partition.groupId, kept === 0 ? 0 : records[kept]!.offset))
  }

  /** @param from messages before it are in the answer */
  #releaseOf(groupId: number, from = 0): ReleaseCall {
    const { consumerId, requestId, tryNumber } = this.#request
    const orEarlier = this.#notLookedUp.has(groupId)
    return { consumerId, groupId, requestId, from, holder: tryNumber, orEarlier }
  }

  #failed(partition: PartitionInfo, thrown: unknown): void {
    if (thrown instanceof BrokerError && thrown.code === 'OFFSET_OUT_OF_RANGE') {
      this.#refusal = thrown
      return
    }
    this.#failures.push({ partition, error: toError(thrown) })
    if (this.#request.caller.gone) return
    this.#parts.suspects.failed(partition.groupId)
  }

  /** Waits for messages that are on their way back to the partition; others may join them meanwhile. */
  async #hasAllBack(partition: PartitionInfo, timeoutMs: number): Promise<boolean> {
    const { requeues, clock } = this.#parts
    const deadline = clock.monotonic() + timeoutMs
    for (;;) {
      if (!this.#isRequeuing(partition)) return true
      const leftMs = deadline - clock.monotonic()
      if (leftMs <= 0 || this.#request.caller.gone) return false
      await requeues.returned(this.#request.consumerId, partition.groupId, leftMs)
    }
  }

  #isRequeuing({ groupId }: PartitionInfo): boolean {
    return this.#parts.requeues.isPending(this.#request.consumerId, groupId)
  }

  #isFull(): boolean {
    return this.#room === 0 || this.#bytesLeft <= 0
  }

  #isOver(): boolean {
    return this.#request.caller.gone || this.#timeLeft() <= 0
  }

  #timeLeft(): number {
    return this.#deadline - this.#parts.clock.monotonic()
  }
}

function notSettled(partition: PartitionInfo): BrokerError {
  return new BrokerError('NO_QUORUM', `messages of ${partition.name} are to be given back to it first`, {
    component: 'broker',
    outcome: 'no',
  })
}
