import type { DeliveryReceipt } from '@sluice/contracts'
import { BrokerError, type StoredRecord } from '@sluice/domain'
import { type Clock, toError } from '@sluice/foundation'
import type { PartitionInfo } from '@sluice/metadata'
import type { ConsumerDirectory } from '../consumer-directory.js'
import type { Reservation } from '../responses/response-budget.js'
import { type FetchIdentity, identityOf, type PassRequest } from './consume-request.js'
import { sizeOfRecord } from './fetched-records.js'
import { LookAhead } from './look-ahead.js'
import { MessageJson } from './message-json.js'
import { nextSlice, SLICE_BYTES } from './page-slices.js'
import type { ServedPartitions } from './served-partitions.js'
import type { SuspectPartitions } from './suspect-partitions.js'

export interface PassParts {
  readonly directory: Pick<ConsumerDirectory, 'partitions' | 'freshPartitions'>
  readonly served: ServedPartitions
  readonly suspects: SuspectPartitions
  readonly clock: Clock
  readonly limits: {
    /** For all partitions of a topic together. */
    readonly timeoutMs: number
    /** How long to wait for one partition before reading the others. */
    readonly partitionTimeoutMs: number
  }
}

type PassReservation = Pick<Reservation, 'bytesMax' | 'waitedMs' | 'fill'>

/** How an ack mode reads from a partition. */
export interface PartitionSource {
  /**
   * Adds the partition's next messages to the consume response.
   * @returns true when the broker stopped early, and may have more messages
   */
  take(partition: PartitionInfo, timeoutMs: number): Promise<boolean>
  /** Consumes nothing. */
  isEmpty(partition: PartitionInfo, timeoutMs: number): Promise<boolean>
  /** Returns true to leave the remaining partitions unread. Without a message, the caller must then read them all again. */
  isInterrupted?(): boolean
  /** A partition is not read while messages are being requeued in it, because those must be delivered first. */
  readonly requeues?: {
    isPending(partition: PartitionInfo): boolean
    /** Resolves when the requeues now pending have ended, or after the timeout. */
    ended(partition: PartitionInfo, timeoutMs: number): Promise<void>
  }
}

/** The minimum timeout for retrying a partition that failed. */
export const RETRY_MS_MIN = 500

const NONE_SKIPPED: ReadonlyMap<string, number> = new Map()
const NO_RAFT_GROUPS: ReadonlySet<number> = new Set()

/**
 * One round of reads (a pass) over a topic's partitions for a consume request, in any ack mode. It ends with messages,
 * with proof that every partition is empty, or with a failure.
 */
export class Pass {
  readonly request: PassRequest
  readonly messages: MessageJson
  /** Counts the batches that arrive from the brokers. */
  readonly reservation: PassReservation
  /** The Raft groups whose responses were lost, and which may have marked messages as delivered. */
  readonly inDoubt = new Set<number>()
  readonly #parts: PassParts
  readonly #deadline: number
  readonly #delivered = new Set<number>()
  /** The partitions that may still have messages, each with the error that kept it from being read. */
  readonly #unfinished = new Map<PartitionInfo, { readonly error: Error; readonly hasMore?: true }>()
  // Few passes need these two, and an empty collection is not free.
  #skipped: Map<string, number> | undefined
  #notLookedUp: Set<number> | undefined
  #bytesLeft: number
  #sliceEnd = SLICE_BYTES
  #visitCount = 0
  #isStopped = false
  #fatal: Error | undefined

  constructor(parts: PassParts, request: PassRequest, reservation: PassReservation) {
    this.#parts = parts
    this.request = request
    this.messages = new MessageJson({ isBinary: request.isBinary === true })
    this.#deadline = parts.clock.monotonic() + parts.limits.timeoutMs - reservation.waitedMs
    this.reservation = reservation
    this.#bytesLeft = reservation.bytesMax
  }

  /** The number of messages that were deleted before the consumer read them, by partition name. */
  get skipped(): ReadonlyMap<string, number> {
    return this.#skipped ?? NONE_SKIPPED
  }

  /** The Raft groups that failed to report what they delivered to an earlier attempt. */
  get notLookedUp(): ReadonlySet<number> {
    return this.#notLookedUp ?? NO_RAFT_GROUPS
  }

  /** The error that keeps the consume request from reporting the topic as empty. */
  get failure(): Error | undefined {
    return this.#fatal ?? this.#unfinished.values().next().value?.error
  }

  /** True if the response has messages, or reports deleted ones. */
  get hasNews(): boolean {
    return this.messages.count > 0 || this.skipped.size > 0
  }

  /** The share of the partitions that had messages, among those that the pass visited or its subscription covered. */
  get busyShare(): number {
    const { pushed } = this.request
    return pushed === undefined
      ? this.#delivered.size / Math.max(this.#visitCount, 1)
      : pushed.ready.size / Math.max(pushed.partitionCount, 1)
  }

  get room(): number {
    return this.request.messagesMax - this.messages.count
  }

  get bytesLeft(): number {
    return this.#bytesLeft
  }

  get timeLeftMs(): number {
    return this.#deadline - this.#parts.clock.monotonic()
  }

  get isOver(): boolean {
    return this.#isStopped || this.request.caller.gone || this.timeLeftMs <= 0
  }

  get identity(): FetchIdentity {
    return identityOf(this.request)
  }

  /** Returns call options that prevent retries once the client has disconnected. */
  within(timeoutMs: number): {
    readonly timeoutMs: number
    readonly isWanted: () => boolean | Promise<boolean>
  } {
    return { timeoutMs: Math.max(timeoutMs, 1), isWanted: () => this.request.caller.isThere() }
  }

  /** Returns the receipt with which any read manager can requeue what these partitions delivered to the request. */
  receipt(raftGroupIds: ReadonlySet<number> = this.#delivered): DeliveryReceipt | undefined {
    const { consumer, requestId, attempt } = this.request
    if (raftGroupIds.size === 0) return undefined
    return { consumerId: consumer.id, requestId, attempt, raftGroupIds: [...raftGroupIds] }
  }

  noteSkipped(partition: PartitionInfo, count: number): void {
    this.#skipped ??= new Map()
    this.#skipped.set(partition.name, count)
  }

  /** @param fields further JSON fields, each with a comma before it */
  add(partition: PartitionInfo, record: StoredRecord, fields?: string): void {
    this.messages.add(partition.name, record, fields)
    this.#bytesLeft -= sizeOfRecord(record)
  }

  /** Calls `add` for each item. A large response is encoded in slices, which take turns with the other requests. */
  addAll<Item>(items: readonly Item[], add: (item: Item) => void, from = 0): Promise<void> | undefined {
    for (let i = from; i < items.length; i++) {
      if (this.messages.jsonBytes >= this.#sliceEnd) return this.#addInNextSlice(items, add, i)
      add(items[i]!)
    }
    return undefined
  }

  async #addInNextSlice<Item>(
    items: readonly Item[],
    add: (item: Item) => void,
    from: number,
  ): Promise<void> {
    await nextSlice()
    this.#sliceEnd = this.messages.jsonBytes + SLICE_BYTES
    await this.addAll(items, add, from)
  }

  /** Makes the consumer's next request start at the following partition. */
  delivered({ groupId, number }: PartitionInfo): void {
    this.#delivered.add(groupId)
    this.#parts.served.served(this.request.consumer.id, number)
  }

  /** Makes the consumer's next request from an idle worker start at this partition, which has withheld a job for one. */
  withheld({ number }: PartitionInfo): void {
    this.#parts.served.withheld(this.request.consumer.id, number)
  }

  /** @param fatal an error that takes precedence over other failures */
  stop(fatal?: Error): void {
    this.#isStopped = true
    this.#fatal = fatal
  }

  /** Asks all partitions concurrently what an earlier attempt received. Returns the successful responses in order. */
  async lookUp<T>(
    ask: (partition: PartitionInfo) => Promise<T>,
  ): Promise<readonly (readonly [PartitionInfo, T])[]> {
    const partitions = this.#parts.directory.partitions(this.request.consumer.topic)
    const outcomes = await Promise.allSettled(partitions.map(ask))
    return outcomes.flatMap((outcome, i) => {
      const partition = partitions[i]!
      if (outcome.status === 'fulfilled') return [[partition, outcome.value] as const]
      this.#notLookedUp ??= new Set()
      this.#notLookedUp.add(partition.groupId)
      this.#suspect(partition)
      return []
    })
  }

  /**
   * Calls `visit` with the topic's partitions. If they are all empty, refreshes the metadata and calls `visit` with any
   * newly added partitions. Does nothing for a paused consumer.
   */
  async visitAll(visit: (partitions: readonly PartitionInfo[]) => Promise<void>): Promise<void> {
    const { directory } = this.#parts
    const { consumer, caller } = this.request
    if (consumer.isPaused === true) return
    let partitions = directory.partitions(consumer.topic)
    await visit(partitions)
    while (this.messages.count === 0 && this.failure === undefined && !caller.gone) {
      const known = new Set(partitions.map(({ groupId }) => groupId))
      partitions = await directory.freshPartitions(consumer.topic)
      const added = partitions.filter(({ groupId }) => !known.has(groupId))
      if (added.length === 0) return
      await visit(added)
    }
  }

  /** Returns the partitions in round-robin order, with those that have failed recently at the end. */
  ordered(partitions: readonly PartitionInfo[]): readonly PartitionInfo[] {
    const { served, suspects } = this.#parts
    return served.order(this.request.consumer.id, partitions, ({ groupId }) => suspects.has(groupId))
  }

  /** Reads one partition at a time until the response is full. If that yields nothing, retries those that failed. */
  takeSerially(partitions: readonly PartitionInfo[], source: PartitionSource): Promise<void> {
    const { consumer, hasOthers } = this.request
    const ordered = this.ordered(partitions)
    const first =
      hasOthers || ordered.length < 2 ? undefined : this.#parts.served.takeWithholding(consumer.id)
    if (first === undefined) return this.takeInOrder(ordered, source)
    const rankOf = ({ number }: PartitionInfo): number => (number === first ? 0 : 1)
    return this.takeInOrder(
      ordered.toSorted((a, b) => rankOf(a) - rankOf(b)),
      source,
    )
  }

  /** Like `takeSerially`, in the given order. */
  async takeInOrder(partitions: readonly PartitionInfo[], source: PartitionSource): Promise<void> {
    let turn = partitions
    for (;;) {
      await this.#takeOnce(turn, source)
      if (this.messages.count > 0 || this.isOver || source.isInterrupted?.() === true) return
      // The empty partitions are queried again too, so that a long scan in one partition does not delay their new
      // messages.
      turn = turn.filter((one) => !this.#unfinished.has(one) || this.#unfinished.get(one)!.hasMore)
      if (!turn.some((one) => this.#unfinished.has(one))) break
    }
    await this.#retryFailed(source)
  }

  /**
   * Sends a request to a partition, and records a failure instead of throwing it.
   * @param delivers true if the request consumes messages, which may then have to be requeued if its response is lost
   */
  async ask<T>(
    partition: PartitionInfo,
    request: () => Promise<T>,
    { delivers }: { readonly delivers: boolean },
  ): Promise<T | undefined> {
    try {
      const response = await request()
      this.#responded(partition)
      return response
    } catch (error) {
      this.#failed(partition, error, delivers)
      return undefined
    }
  }

  async #takeOnce(partitions: readonly PartitionInfo[], source: PartitionSource): Promise<void> {
    const { suspects, limits } = this.#parts
    // A lone partition delays no other, and a retry would only repeat the work of its slow leader.
    const isAlone = partitions.length === 1 && this.messages.count === 0 && this.#unfinished.size === 0
    let ahead: LookAhead | undefined
    for (let place = 0; place < partitions.length; place++) {
      const partition = partitions[place]!
      const countBefore = this.messages.count
      if (this.room === 0 || this.#bytesLeft <= 0 || this.isOver) {
        // A partition that was not asked may have messages.
        if (countBefore === 0) this.#unfinished.set(partition, { error: tooLate(partition) })
        return
      }
      if (countBefore > 0 && suspects.has(partition.groupId)) continue
      this.#visitCount++
      const looked = ahead?.isEmpty(partition)
      const isEmpty = looked !== undefined && (await looked)
      if (source.requeues?.isPending(partition) === true)
        this.#unfinished.set(partition, { error: stillRequeuing(partition) })
      else if (isEmpty) this.#unfinished.delete(partition)
      else await this.#take(partition, source, isAlone ? this.timeLeftMs : limits.partitionTimeoutMs)
      if (this.#isStopped || source.isInterrupted?.() === true) return
      if (this.messages.count === countBefore)
        (ahead ??= this.#lookAhead(source)).checkAfter(partitions, place)
    }
  }

  #lookAhead(source: PartitionSource): LookAhead {
    const { suspects, limits } = this.#parts
    // An empty result proves nothing while the partition is requeuing messages, or may hold some for an earlier
    // attempt.
    return new LookAhead(async (partition, timeoutMs) => {
      if (suspects.has(partition.groupId) || this.notLookedUp.has(partition.groupId)) return false
      return source.requeues?.isPending(partition) !== true && source.isEmpty(partition, timeoutMs)
    }, limits.partitionTimeoutMs)
  }

  /** Divides the request's remaining time among the partitions that failed. */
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
    try {
      const hasMore = await source.take(partition, timeoutMs)
      this.#responded(partition)
      if (hasMore) this.#unfinished.set(partition, { error: tooLate(partition), hasMore })
    } catch (error) {
      this.#failed(partition, error, true)
    }
  }

  #responded(partition: PartitionInfo): void {
    this.#parts.suspects.cleared(partition.groupId)
    this.#forget(partition)
  }

  #failed(partition: PartitionInfo, error: unknown, delivers: boolean): void {
    if (isGone(error)) this.#forget(partition)
    else if (error !== this.#fatal) {
      if (delivers && isInDoubt(error)) this.inDoubt.add(partition.groupId)
      this.#unfinished.set(partition, { error: toError(error) })
      this.#suspect(partition)
    }
  }

  #forget(partition: PartitionInfo): void {
    this.#unfinished.delete(partition)
    this.inDoubt.delete(partition.groupId)
    this.#notLookedUp?.delete(partition.groupId)
  }

  #suspect({ groupId }: PartitionInfo): void {
    if (!this.request.caller.gone) this.#parts.suspects.failed(groupId)
  }
}

/** True if the partition was removed or the consumer was deregistered. */
export function isGone(error: unknown): boolean {
  return (
    error instanceof BrokerError && (error.code === 'TOPIC_NOT_FOUND' || error.code === 'CONSUMER_NOT_FOUND')
  )
}

/** True when a failed fetch or lease request may nevertheless have marked messages as delivered. */
export function isInDoubt(error: unknown): boolean {
  return error instanceof BrokerError ? error.outcome === 'unknown' : true
}

export function tooLate({ name }: PartitionInfo): BrokerError {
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
