import type { DeliveryReceipt } from '@sluice/contracts'
import { BrokerError, type StoredRecord } from '@sluice/domain'
import { type Clock, toError } from '@sluice/foundation'
import type { PartitionInfo } from '@sluice/metadata'
import type { ConsumerDirectory } from '../consumer-directory.js'
import type { PassRequest } from './consume-request.js'
import { sizeOfRecord } from './fetched-records.js'
import { LookAhead } from './look-ahead.js'
import { MessageJson } from './message-json.js'
import type { ServedPartitions } from './served-partitions.js'
import type { SuspectPartitions } from './suspect-partitions.js'

/** The components that all passes of a process share. */
export interface PassParts {
  readonly directory: Pick<ConsumerDirectory, 'partitions' | 'partitionsOfNow'>
  readonly served: ServedPartitions
  readonly suspects: SuspectPartitions
  readonly clock: Clock
  readonly limits: {
    /** The timeout for all partitions together, in milliseconds. */
    readonly timeoutMs: number
    /** How long one partition may keep the others waiting, in milliseconds. */
    readonly partitionTimeoutMs: number
    /** Approximate size of one response. */
    readonly responseBytesMax: number
  }
}

/** The operations through which a consume mode reads from a partition. */
export interface PartitionSource {
  /** Adds the partition's next messages to the pass. @returns true when the broker stopped early, and may have more */
  take(partition: PartitionInfo, timeoutMs: number): Promise<boolean>
  /** Checks whether the partition is empty, without consuming anything. */
  isEmpty(partition: PartitionInfo, timeoutMs: number): Promise<boolean>
  /** A partition is not read while messages are being requeued in it, because those messages come first. */
  readonly requeues?: {
    isPending(partition: PartitionInfo): boolean
    /** Resolves when the requeues that are pending now have ended, or after the timeout. */
    ended(partition: PartitionInfo, timeoutMs: number): Promise<void>
  }
}

/** The shortest timeout of a second request to a partition, in milliseconds. */
export const RETRY_MS_MIN = 500

/**
 * One pass over a topic's partitions, for any consume mode. It owns the response, the deadline and the set of failed
 * partitions. It ends with messages, with proof that every partition is empty, or with a failure.
 */
export class Pass {
  readonly request: PassRequest
  readonly messages = new MessageJson()
  /** Messages that were deleted before the consumer read them, by partition name. */
  readonly skipped = new Map<string, number>()
  /** Raft groups that may have delivered messages in responses that were lost. */
  readonly inDoubt = new Set<number>()
  /** Raft groups that did not report which messages an earlier attempt of the request received. */
  readonly notLookedUp = new Set<number>()
  readonly #parts: PassParts
  readonly #deadline: number
  readonly #delivered = new Set<number>()
  /** Partitions that are not known to be empty, with the error that says why. */
  readonly #unfinished = new Map<PartitionInfo, { readonly error: Error; readonly hasMore?: true }>()
  #bytesLeft: number
  #isStopped = false
  #fatal: Error | undefined

  constructor(parts: PassParts, request: PassRequest) {
    this.#parts = parts
    this.request = request
    this.#deadline = parts.clock.monotonic() + parts.limits.timeoutMs
    this.#bytesLeft = parts.limits.responseBytesMax
  }

  /**
   * The error that keeps the pass from reporting the topic as empty. Undefined if every queried partition has
   * responded.
   */
  get failure(): Error | undefined {
    return this.#fatal ?? this.#unfinished.values().next().value?.error
  }

  /** How many more messages fit into the response. */
  get room(): number {
    return this.request.messagesMax - this.messages.count
  }

  get bytesLeft(): number {
    return this.#bytesLeft
  }

  get timeLeftMs(): number {
    return this.#deadline - this.#parts.clock.monotonic()
  }

  /** True when no further partition should be queried. */
  get isOver(): boolean {
    return this.#isStopped || this.request.caller.gone || this.timeLeftMs <= 0
  }

  /** The fields that every fetch or lease request to a partition has. */
  get identity(): { consumerId: number; requestId: string; attempt: number; skipDeleted: boolean } {
    const { consumer, requestId, tryNumber } = this.request
    return {
      consumerId: consumer.id,
      requestId,
      attempt: tryNumber,
      skipDeleted: consumer.autoOffsetReset !== 'none',
    }
  }

  /** Returns the options for a fetch or lease request, which is not retried once the caller has disconnected. */
  within(timeoutMs: number): { readonly timeoutMs: number; readonly isWanted: () => Promise<boolean> } {
    return { timeoutMs: Math.max(timeoutMs, 1), isWanted: () => this.request.caller.isThere() }
  }

  /**
   * Identifies the deliveries from some partitions, by default those in the response, so that any read manager can
   * requeue them.
   */
  receipt(groupIds: ReadonlySet<number> = this.#delivered): DeliveryReceipt | undefined {
    const { consumer, requestId, tryNumber } = this.request
    if (groupIds.size === 0) return undefined
    return { consumerId: consumer.id, requestId, tryNumber, groupIds: [...groupIds] }
  }

  /** Adds a message to the response. @param fields further JSON fields, each with a comma before it */
  add(partition: PartitionInfo, record: StoredRecord, fields?: string): void {
    this.messages.add(partition.name, record, fields)
    this.#bytesLeft -= sizeOfRecord(record)
  }

  /** Records that a partition has delivered messages: the consumer's next pass starts after it. */
  delivered({ groupId, number }: PartitionInfo): void {
    this.#delivered.add(groupId)
    this.#parts.served.served(this.request.consumer.id, number)
  }

  /**
   * Ends the pass without querying further partitions. @param fatal an error that takes precedence over other failures
   */
  stop(fatal?: Error): void {
    this.#isStopped = true
    this.#fatal = fatal
  }

  /**
   * Queries all partitions concurrently about an earlier attempt of the request. Returns the responses in partition
   * order.
   */
  async lookUp<T>(
    ask: (partition: PartitionInfo) => Promise<T>,
  ): Promise<readonly (readonly [PartitionInfo, T])[]> {
    const partitions = this.#parts.directory.partitions(this.request.consumer.topic)
    const outcomes = await Promise.allSettled(partitions.map(ask))
    return outcomes.flatMap((outcome, i) => {
      const partition = partitions[i]!
      if (outcome.status === 'fulfilled') return [[partition, outcome.value] as const]
      this.notLookedUp.add(partition.groupId)
      this.#suspect(partition)
      return []
    })
  }

  /**
   * Visits the topic's partitions, and then any newly added ones if the others are empty. It does nothing for a paused
   * consumer.
   */
  async visitAll(visit: (partitions: readonly PartitionInfo[]) => Promise<void>): Promise<void> {
    const { directory } = this.#parts
    const { consumer, caller } = this.request
    if (consumer.isPaused === true) return
    let partitions = directory.partitions(consumer.topic)
    await visit(partitions)
    while (this.messages.count === 0 && this.failure === undefined && !caller.gone) {
      const known = new Set(partitions.map(({ groupId }) => groupId))
      partitions = await directory.partitionsOfNow(consumer.topic)
      const added = partitions.filter(({ groupId }) => !known.has(groupId))
      if (added.length === 0) return
      await visit(added)
    }
  }

  /**
   * Takes messages from one partition at a time until the response is full. If none has any, failed partitions are
   * retried.
   */
  async takeInTurn(partitions: readonly PartitionInfo[], source: PartitionSource): Promise<void> {
    const { served, suspects } = this.#parts
    let turn = served.order(this.request.consumer.id, partitions, ({ groupId }) => suspects.has(groupId))
    for (;;) {
      await this.#takeOnce(turn, source)
      if (this.messages.count > 0 || this.isOver) return
      // The empty partitions are queried again too, so that a long scan in one partition does not delay their new
      // messages.
      turn = turn.filter((one) => !this.#unfinished.has(one) || this.#unfinished.get(one)!.hasMore)
      if (!turn.some((one) => this.#unfinished.has(one))) break
    }
    await this.#retryFailed(source)
  }

  /**
   * Sends a request to a partition, and records its failure instead of throwing it.
   * @param delivers the request takes messages, so the partition is in doubt when the response is lost
   */
  async ask<T>(
    partition: PartitionInfo,
    request: () => Promise<T>,
    { delivers }: { readonly delivers: boolean },
  ): Promise<T | undefined> {
    const { groupId } = partition
    try {
      const response = await request()
      this.#parts.suspects.cleared(groupId)
      this.#forget(partition)
      return response
    } catch (error) {
      if (isGone(error)) this.#forget(partition)
      else if (error !== this.#fatal) {
        if (delivers && isInDoubt(error)) this.inDoubt.add(groupId)
        this.#unfinished.set(partition, { error: toError(error) })
        this.#suspect(partition)
      }
      return undefined
    }
  }

  async #takeOnce(partitions: readonly PartitionInfo[], source: PartitionSource): Promise<void> {
    const { suspects, limits } = this.#parts
    // An empty result proves nothing while the partition is requeuing messages, or may hold some for an earlier
    // attempt.
    const ahead = new LookAhead(async (partition, timeoutMs) => {
      if (suspects.has(partition.groupId) || this.notLookedUp.has(partition.groupId)) return false
      return source.requeues?.isPending(partition) !== true && source.isEmpty(partition, timeoutMs)
    }, limits.partitionTimeoutMs)
    for (const [place, partition] of partitions.entries()) {
      const countBefore = this.messages.count
      if (this.room === 0 || this.#bytesLeft <= 0 || this.isOver) {
        // A partition that was not asked may have messages.
        if (countBefore === 0) this.#unfinished.set(partition, { error: tooLate(partition) })
        return
      }
      if (countBefore > 0 && suspects.has(partition.groupId)) continue
      const looked = ahead.isEmpty(partition)
      const isEmpty = looked !== undefined && (await looked)
      if (source.requeues?.isPending(partition) === true)
        this.#unfinished.set(partition, { error: stillRequeuing(partition) })
      else if (isEmpty) this.#unfinished.delete(partition)
      else await this.#take(partition, source, limits.partitionTimeoutMs)
      if (this.#isStopped) return
      if (this.messages.count === countBefore) ahead.lookBehind(partitions, place)
    }
  }

  /** Retries the failed partitions, which share the remaining time. */
  async #retryFailed(source: PartitionSource): Promise<void> {
    const { requeues } = source
    const failed = [...this.#unfinished.keys()]
    for (const [i, partition] of failed.entries()) {
      if (this.messages.count > 0 || this.isOver) return
      const shareMs = (): number =>
        Math.min(this.timeLeftMs, Math.max(this.timeLeftMs / (failed.length - i), RETRY_MS_MIN))
      // Further requeues may start during the wait.
      const reservedMs = this.timeLeftMs - shareMs()
      while (
        requeues?.isPending(partition) === true &&
        this.timeLeftMs > reservedMs &&
        !this.request.caller.gone
      )
        await requeues.ended(partition, this.timeLeftMs - reservedMs)
      if (requeues?.isPending(partition) !== true) await this.#take(partition, source, shareMs())
    }
  }

  async #take(partition: PartitionInfo, source: PartitionSource, timeoutMs: number): Promise<void> {
    const hasMore = await this.ask(partition, () => source.take(partition, timeoutMs), { delivers: true })
    if (hasMore === true) this.#unfinished.set(partition, { error: tooLate(partition), hasMore })
  }

  #forget(partition: PartitionInfo): void {
    this.#unfinished.delete(partition)
    this.inDoubt.delete(partition.groupId)
    this.notLookedUp.delete(partition.groupId)
  }

  #suspect({ groupId }: PartitionInfo): void {
    if (!this.request.caller.gone) this.#parts.suspects.failed(groupId)
  }
}

/** Returns whether the error means that the partition was removed or the consumer was deregistered. */
export function isGone(error: unknown): boolean {
  return (
    error instanceof BrokerError && (error.code === 'TOPIC_NOT_FOUND' || error.code === 'CONSUMER_NOT_FOUND')
  )
}

/** True when the failed request may have taken messages. */
export function isInDoubt(error: unknown): boolean {
  return error instanceof BrokerError ? error.outcome === 'unknown' : true
}

function tooLate({ name }: PartitionInfo): BrokerError {
  return new BrokerError('TIMEOUT', `Timed out before ${name} could be read. Retry the request.`, {
    outcome: 'no',
  })
}

function stillRequeuing({ name }: PartitionInfo): BrokerError {
  return new BrokerError('NO_QUORUM', `Messages of ${name} are still being requeued. Retry the request.`, {
    component: 'broker',
    outcome: 'no',
  })
}
