import type {
  ConfirmRequest,
  FetchResponse,
  FetchRequest,
  IsEmptyResponse,
  IsEmptyRequest,
  PositionResponse,
  ReadRequest,
  RequeueRequest,
  RequeueResponse,
  SeekTarget,
} from '@sluice/contracts'
import { BrokerError, hadFeature } from '@sluice/domain'
import { endedWithin, invariant } from '@sluice/foundation'
import {
  type ConsumerOutcome,
  type CursorDelivery,
  type CursorOperation,
  type EarlierDelivery,
  PENDING_DELIVERIES_MAX,
} from '@sluice/partition'
import { ConsumerFilters } from './filters/consumer-filters.js'
import { seekConsumer } from './consumer-seek.js'
import { confirmConsumer } from './groups/consumer-state.js'
import { DeliveredTimes } from './groups/delivered-times.js'
import { FetchFences, superseded } from './groups/fetch-fences.js'
import { ForgottenDeliveries } from './groups/forgotten-deliveries.js'
import { GAPS_PER_REQUEST, type MessageRange } from './reading/gaps.js'
import { GroupMemberships } from './groups/group-memberships.js'
import { unusedRequestId } from './ids.js'
import { deletedUnread, outOfRange } from './offset-errors.js'
import { PAGES_PER_READ, type PartitionReader } from './reading/partition-reader.js'
import { AttemptOutcomes } from './groups/attempt-outcomes.js'
import { RateLimits } from './groups/rate-limits.js'
import { KeyQueues, type TermsOf } from './filing/key-queues.js'
import { type FenceMetadata, TakeoverFence } from './groups/takeover-fence.js'
import type { PartitionLeader, PartitionReplica } from '../replica/partition-replica.js'

type RequestAttempt = Pick<RequeueRequest, 'consumerId' | 'requestId' | 'attempt'>

/** How long a request for the lag waits for the search for aborted messages, which then continues in the background. */
const TAIL_SEARCH_MS = 100

/** The in-memory delivery state that a broker's partitions share. */
export class ConsumerFetches {
  readonly reader: PartitionReader
  readonly fences: FetchFences
  readonly takeovers: TakeoverFence
  readonly keyQueues: KeyQueues
  readonly filters: ConsumerFilters
  readonly forgotten = new ForgottenDeliveries()
  readonly delivered = new DeliveredTimes()
  readonly memberships = new GroupMemberships()
  readonly outcomes = new AttemptOutcomes()
  readonly rateLimits = new RateLimits()

  constructor(
    reader: PartitionReader,
    wasDeregistered: (consumerId: number) => boolean,
    termsOf: TermsOf,
    metadata: FenceMetadata,
  ) {
    this.reader = reader
    this.filters = new ConsumerFilters(reader, metadata)
    this.keyQueues = new KeyQueues(reader, termsOf, this.filters)
    this.fences = new FetchFences(wasDeregistered)
    this.takeovers = new TakeoverFence(metadata)
  }

  of(leader: PartitionLeader): PartitionFetches {
    return new PartitionFetches(leader, this)
  }
}

/** Serves reads, seeks and the consumers that have only a cursor, on a partition's leader. */
export class PartitionFetches {
  readonly #leader: PartitionLeader
  readonly #replica: PartitionReplica
  readonly #raftGroupId: number
  readonly #reader: PartitionReader
  readonly #fences: FetchFences
  readonly #takeovers: TakeoverFence
  readonly #forgotten: ForgottenDeliveries
  readonly #delivered: DeliveredTimes

  constructor(leader: PartitionLeader, { reader, fences, takeovers, forgotten, delivered }: ConsumerFetches) {
    this.#leader = leader
    this.#replica = leader.replica
    this.#raftGroupId = leader.replica.info.groupId
    this.#reader = reader
    this.#fences = fences
    this.#takeovers = takeovers
    this.#forgotten = forgotten
    this.#delivered = delivered
  }

  /** Returns a consumer's next messages. A retry of the request receives what its earlier attempt received. */
  async fetch(request: FetchRequest): Promise<FetchResponse> {
    this.#fences.pass(this.#raftGroupId, request)
    const earlier = this.#earlierDelivery(request)
    if (earlier !== undefined) return this.#repeatDelivery(request, earlier)
    const forgotten = this.#forgottenOf(request, { orEarlier: true })
    if (forgotten !== undefined) {
      await this.#requeueForgotten(request, forgotten)
      return this.fetch(request)
    }
    if ((this.#forgotten.holderOf(this.#raftGroupId, request) ?? 0) > request.attempt) throw superseded()
    if (request.lookupOnly) return this.#lookUp(request)
    if (!request.autoAck) return this.#browse(request)
    return this.#deliver(request)
  }

  /** Reports `isEmpty` if a fetch would return neither messages nor an error about deleted ones. */
  async isEmpty({ consumerId, skipDeleted }: Omit<IsEmptyRequest, 'isLeased'>): Promise<IsEmptyResponse> {
    const { from, skipped } = this.#leader.projection.unread(consumerId)
    const mayBeEmpty = from >= this.#replica.stableOffset && (skipped === 0 || skipDeleted)
    const empty = mayBeEmpty ? await this.#confirmEmpty(consumerId) : undefined
    const response = { isEmpty: empty !== undefined, end: empty?.end ?? this.#replica.stableOffset }
    return this.#replica.consumers.hasPending(consumerId) ? { ...response, hasPending: true } : response
  }

  /**
   * Reads committed messages from an offset, without a consumer. Leadership is not confirmed, so an empty result means
   * only that this broker knows of no more messages.
   * @throws BrokerError OFFSET_OUT_OF_RANGE if the offset is after the end of the partition
   */
  async read({ offset, ...bounds }: ReadRequest): Promise<FetchResponse> {
    this.#leader.checkCurrent()
    for (;;) {
      const { logStart, stableOffset: end } = this.#replica
      if (offset > this.#replica.nextOffset) throw outOfRange(this.#replica, offset)
      const from = Math.max(offset, logStart)
      const range = from < end ? await this.#reader.read(this.#replica, from, bounds) : nothingAt(from)
      if (range !== undefined)
        return { ...range, cursor: range.to, end, logStart, delivered: false, skipped: from - offset }
    }
  }

  /** Returns the offset of the first retained message at or after a time, but at most the last stable offset. */
  timeOffset(ms: number): Promise<number> {
    return this.#resolve({ kind: 'time', ms })
  }

  /** Makes a request's messages available again, unless a retry of the request has since received them. */
  async requeue(request: RequeueRequest): Promise<RequeueResponse> {
    await this.#requeue(request)
    const latest = Math.max(
      this.#fences.latest(this.#raftGroupId, request),
      this.#earlierDelivery(request)?.holder ?? this.#forgotten.holderOf(this.#raftGroupId, request) ?? 0,
    )
    return latest > request.attempt ? { supersededBy: latest } : {}
  }

  async #requeue(request: RequeueRequest): Promise<void> {
    this.#fences.requeued(this.#raftGroupId, request)
    const earlier = this.#earlierDelivery(request)
    if (
      earlier === undefined &&
      !this.#leader.projection.hasReceived(request.consumerId, request.requestId)
    ) {
      let forgotten = this.#forgottenOf(request, request)
      if (forgotten === undefined) {
        // An earlier attempt of this requeue may be in flight, and so may the operation that evicts the delivery.
        await confirmConsumer(this.#leader, request.consumerId)
        forgotten = this.#forgottenOf(request, request)
      }
      if (forgotten !== undefined) await this.#requeueForgotten(request, forgotten, request.from)
      return
    }
    await this.#leader.updateConsumer({ kind: 'requeue', ...request })
  }

  /** Confirms pending deliveries, or restarts their timeouts. */
  async confirm({ isSent, deliveries }: ConfirmRequest): Promise<void> {
    if (isSent) {
      const byConsumer = Map.groupBy(deliveries, ({ consumerId }) => consumerId)
      await Promise.all(Array.from(byConsumer, ([consumerId, sent]) => this.#confirmSent(consumerId, sent)))
      return
    }
    for (const delivery of deliveries) this.#leader.pending.renew(delivery)
    await this.#leader.barrier()
  }

  async #confirmSent(consumerId: number, sent: readonly RequestAttempt[]): Promise<void> {
    const attempts = new Map<string, number>()
    for (const { requestId, attempt } of sent)
      attempts.set(requestId, Math.max(attempt, attempts.get(requestId) ?? 0))
    const offsets = this.#leader.projection
      .pendingDeliveries(consumerId)
      .filter(({ requestId, holder }) => attempts.get(requestId) === holder)
      .map(({ from }) => from)
    // An earlier attempt of this confirmation may be in flight, or another leader may have the deliveries.
    if (offsets.length === 0) return confirmConsumer(this.#leader, consumerId)
    this.#noteForgotten(
      consumerId,
      await this.#leader.updateConsumer({ kind: 'confirm', consumerId, offsets }),
    )
  }

  #noteForgotten(consumerId: number, { forgotten }: ConsumerOutcome): void {
    if (forgotten !== undefined)
      for (const delivery of forgotten) this.#forgotten.add(this.#raftGroupId, consumerId, delivery)
  }

  /** Moves a consumer's cursor, and returns its new offset. A retry with the same request id returns the same offset. */
  async seek(request: {
    readonly consumerId: number
    readonly requestId: string
    readonly target: SeekTarget
    readonly clearsCancellations?: boolean | undefined
  }): Promise<number> {
    const { consumerId, requestId, target, clearsCancellations = false } = request
    const offset = await this.#resolve(target)
    this.#forgotten.moved(this.#raftGroupId, consumerId)
    const moved = await (target.kind === 'acknowledge'
      ? this.#leader.updateConsumer({ kind: 'set', consumerId, requestId, offset, forwardOnly: true })
      : seekConsumer(
          this.#leader,
          { reader: this.#reader, takeovers: this.#takeovers },
          { consumerId, requestId, offset, clearsCancellations },
        ))
    // Deliveries that were in flight before the seek may have been added in the meantime.
    this.#forgotten.moved(this.#raftGroupId, consumerId)
    this.#delivered.moved(this.#raftGroupId, consumerId)
    return moved.to
  }

  /** Returns a consumer's position and the partition's bounds, after confirming leadership. */
  async offsets(consumerId: number): Promise<PositionResponse> {
    const search = this.#reader.findAbortedTail(this.#replica)
    if (search !== undefined) await endedWithin([search], TAIL_SEARCH_MS)
    await confirmConsumer(this.#leader, consumerId)
    return {
      logStart: this.#replica.logStart,
      end: this.#replica.nextOffset,
      cursor: this.#committedStart(consumerId),
      unread: this.#replica.consumers.countUnread(consumerId),
      takesMessages: this.#replica.shortage === undefined,
    }
  }

  /**
   * Returns what an earlier attempt of the request received. It is synchronous, so that a duplicate request cannot get a
   * delivery between this check and the caller's next step.
   */
  #earlierDelivery(request: RequestAttempt): EarlierDelivery | undefined {
    return this.#leader.projection.earlierDelivery(request.consumerId, request.requestId)
  }

  /**
   * Returns the messages that an earlier attempt of the request received, without those deleted since. If all were
   * deleted, or some were and the request may not skip them, the delivery is undone instead, and a new fetch reports
   * the deletion.
   */
  async #repeatDelivery(request: FetchRequest, earlier: EarlierDelivery): Promise<FetchResponse> {
    const { holder: attempt } = earlier
    // Only the attempt that holds the delivery may send its messages. If an earlier attempt sent them, a requeue by the
    // holder would deliver them twice.
    if (attempt !== undefined && attempt > request.attempt) throw superseded()
    if (request.autoAck && attempt !== undefined && attempt < request.attempt) {
      const held = await this.#leader.updateConsumer(holdOf(request))
      // The delivery was requeued in the meantime, so there is nothing to repeat.
      if (held.to !== earlier.to || held.from !== earlier.from) return this.fetch(request)
    } else await this.#leader.appliedTo(earlier.index)
    // Confirms leadership, because a deposed leader might not know about a deletion.
    await this.#leader.barrier()
    const { from: delivered, to, skipped = 0 } = earlier
    for (;;) {
      const from = Math.min(Math.max(delivered, this.#replica.logStart), to)
      const isLost = from > delivered && (from === to || !request.skipDeleted)
      if (isLost && (await this.#requeueEarlier(request))) return this.fetch(request)
      const range = await this.#reader.readExactly(this.#replica, from, to)
      if (range === undefined) continue
      const isCompacted = from < to && range.count === 0
      if (isCompacted && (await this.#requeueEarlier(request))) return this.fetch(request)
      return this.#responseOf(request.consumerId, range, {
        delivered: true,
        skipped: skipped + from - delivered,
      })
    }
  }

  /** Removes and returns a delivery that the partition no longer tracks. The caller must requeue it. */
  #forgottenOf(
    { consumerId, requestId, attempt }: RequestAttempt,
    { orEarlier }: { readonly orEarlier: boolean },
  ): CursorDelivery | undefined {
    return this.#forgotten.take(this.#raftGroupId, { consumerId, requestId, attempt, orEarlier })
  }

  /**
   * Requeues a delivery that the partition no longer tracks.
   * @param start messages before this offset reached the client and are not requeued
   */
  async #requeueForgotten(
    { consumerId, requestId }: RequestAttempt,
    forgotten: CursorDelivery,
    start = 0,
  ): Promise<void> {
    const { to, skipped = 0 } = forgotten
    // The range includes the deleted messages that the delivery skipped, so that they are reported again.
    const from = start > forgotten.from ? start : forgotten.from - skipped
    if (from < to)
      await this.#leader.updateConsumer({ kind: 'requeue-range', consumerId, requestId, from, to })
  }

  /** Undoes the delivery to an earlier attempt of the request. Returns false if a seek has made the requeue impossible. */
  async #requeueEarlier(request: FetchRequest): Promise<boolean> {
    const { consumerId, requestId, attempt } = request
    await this.#leader.updateConsumer({
      kind: 'requeue',
      consumerId,
      requestId,
      from: 0,
      attempt,
      orEarlier: true,
    })
    return this.#earlierDelivery(request) === undefined
  }

  async #lookUp(request: FetchRequest): Promise<FetchResponse> {
    await this.#leader.barrier()
    this.#fences.pass(this.#raftGroupId, request)
    const earlier = this.#earlierDelivery(request)
    if (earlier !== undefined) return this.#repeatDelivery(request, earlier)
    return this.#nothing(request.consumerId)
  }

  /** Serves `ack: manual`: returns the messages at the cursor, and moves the cursor only past gaps. */
  async #browse(request: FetchRequest): Promise<FetchResponse> {
    await this.#leader.barrier()
    for (let gaps = 0; gaps < GAPS_PER_REQUEST;) {
      const unread = this.#replica.consumers.unread(request.consumerId)
      const { from, skipped } = unread
      if (skipped > 0 && !request.skipDeleted) throw deletedUnread(this.#replica, unread.position)
      if (from >= this.#replica.stableOffset) return this.#nothing(request.consumerId)
      const range = await this.#reader.read(this.#replica, from, request)
      if (range === undefined) continue
      const { consumerId } = request
      if (range.count === 0) {
        await this.#skipGap(consumerId, range)
        gaps++
      }
      if (range.count > 0 || skipped > 0)
        return this.#responseOf(consumerId, range, { delivered: false, skipped })
    }
    return this.#nothing(request.consumerId)
  }

  /** Moves the cursor past offsets without messages, which the consumer would be unable to acknowledge. */
  async #skipGap(consumerId: number, { from, to: offset }: MessageRange): Promise<void> {
    if (this.#leader.projection.unread(consumerId).from !== from)
      return confirmConsumer(this.#leader, consumerId)
    const requestId = unusedRequestId()
    await this.#leader.updateConsumer({ kind: 'set', consumerId, requestId, offset, forwardOnly: true })
  }

  /** Serves `ack: auto`: returns the messages at the cursor, and moves the cursor past them. */
  async #deliver(request: FetchRequest): Promise<FetchResponse> {
    for (let loads = 0, gaps = 0; ;) {
      // The caller may have timed out in the meantime, and been told that nothing was delivered.
      this.#fences.pass(this.#raftGroupId, request)
      // A concurrent duplicate of this request may have received a delivery in the meantime.
      const earlier = this.#earlierDelivery(request)
      if (earlier !== undefined) return this.#repeatDelivery(request, earlier)
      const unread = this.#leader.projection.unread(request.consumerId)
      const { from } = unread
      if (unread.skipped > 0 && !request.skipDeleted) {
        await this.#confirmDeleted(request.consumerId)
        continue
      }
      if (from >= this.#replica.stableOffset) {
        const empty = await this.#confirmEmpty(request.consumerId)
        if (empty === undefined) continue
        return empty
      }
      if (gaps === GAPS_PER_REQUEST) return this.#nothing(request.consumerId)
      // No await is allowed between reading the position and proposing the delivery, or two requests could get the same
      // messages.
      const { messagesMax, bytesMax } = request
      const bounds = { messagesMax, bytesMax, end: unread.until }
      const { range, missing } = this.#reader.peek(this.#replica, from, bounds)
      if (missing !== undefined && (range === undefined || loads < PAGES_PER_READ)) {
        loads++
        await this.#reader.load(this.#replica, missing)
        continue
      }
      invariant(range !== undefined, 'the next offset to deliver is committed')
      // A gap is skipped by delivering it to an unused request id, unless the response has to report deleted messages.
      const isGap = range.count === 0 && unread.skipped === 0
      const isPending = range.count > 0 && this.#awaitsConfirmation(request)
      const given = await this.#leader.updateConsumer({
        kind: 'deliver',
        consumerId: request.consumerId,
        requestId: isGap ? unusedRequestId() : request.requestId,
        from,
        to: range.to,
        attempt: request.attempt,
        ...(isPending && { isPending }),
      })
      this.#noteForgotten(request.consumerId, given)
      if (isGap) {
        gaps++
        continue
      }
      if (given.to !== range.to || given.from !== range.from)
        throw new BrokerError(
          'INTERNAL',
          `offsets ${range.from} to ${range.to} were proposed for delivery, but ${given.from} to ${given.to} were committed`,
          {
            component: 'broker',
          },
        )
      return this.#responseOf(request.consumerId, range, { delivered: true, skipped: given.skipped })
    }
  }

  /** @throws BrokerError OVERLOADED if the consumer has too many pending deliveries */
  #awaitsConfirmation({ consumerId, confirms }: FetchRequest): boolean {
    if (confirms !== true || !hadFeature(this.#replica.featureLevel, 'pendingDeliveries')) return false
    if (this.#leader.projection.hasRoomForPending(consumerId)) return true
    throw new BrokerError(
      'OVERLOADED',
      `${PENDING_DELIVERIES_MAX} responses with messages of ${this.#replica.info.name} are still being sent to consumer ${consumerId}; retry later`,
      { component: 'broker', outcome: 'no' },
    )
  }

  /**
   * Confirms that the consumer has no unread messages. This requires confirmed leadership, and that no cursor move is
   * in flight that could still fail and leave messages unread. Returns `undefined` if the caller must check again.
   */
  async #confirmEmpty(consumerId: number): Promise<FetchResponse | undefined> {
    await confirmConsumer(this.#leader, consumerId)
    if (this.#committedStart(consumerId) < this.#replica.stableOffset) return undefined
    return this.#nothing(consumerId)
  }

  /**
   * Checks a suspected deletion of unread messages against committed state.
   * @throws BrokerError OFFSET_OUT_OF_RANGE if confirmed, committed state shows that unread messages were deleted
   */
  async #confirmDeleted(consumerId: number): Promise<void> {
    await this.#leader.appliedTo(this.#leader.projection.cursorIndex(consumerId))
    await this.#leader.barrier()
    const unread = this.#replica.consumers.unread(consumerId)
    if (unread.skipped > 0) throw deletedUnread(this.#replica, unread.position)
  }

  async #resolve(target: SeekTarget): Promise<number> {
    await this.#leader.barrier()
    switch (target.kind) {
      case 'earliest':
        return this.#replica.logStart
      case 'latest':
        return this.#replica.stableOffset
      case 'time': {
        const offset = await this.#reader.offsetAtTime(this.#replica, target.ms)
        return Math.max(Math.min(offset, this.#replica.stableOffset), this.#replica.logStart)
      }
      case 'offset':
        if (target.offset < this.#replica.logStart || target.offset > this.#replica.nextOffset)
          throw outOfRange(this.#replica, target.offset)
        return target.offset
      case 'acknowledge':
        // An offset before the log start is valid here: the messages were read before they were deleted.
        if (target.offset > this.#replica.nextOffset) throw outOfRange(this.#replica, target.offset)
        return target.offset
    }
  }

  /** The next offset to deliver according to committed state, after any deleted messages. */
  #committedStart(consumerId: number): number {
    return this.#replica.consumers.unread(consumerId).from
  }

  #nothing(consumerId: number): FetchResponse {
    const cursor = this.#committedStart(consumerId)
    // Skipped messages are reported with the next non-empty response.
    return this.#responseOf(consumerId, nothingAt(cursor), { delivered: false, skipped: 0 })
  }

  #responseOf(
    consumerId: number,
    range: MessageRange,
    given: { readonly delivered: boolean; readonly skipped: number },
  ): FetchResponse {
    const { from, to, batches } = range
    return {
      from,
      to,
      batches,
      delivered: given.delivered,
      skipped: given.skipped,
      cursor: this.#committedStart(consumerId),
      end: this.#replica.stableOffset,
      logStart: this.#replica.logStart,
      ...(this.#replica.consumers.hasPending(consumerId) && { hasPending: true }),
    }
  }
}

function nothingAt(offset: number): MessageRange {
  return { from: offset, to: offset, batches: [], count: 0 }
}

function holdOf({ consumerId, requestId, attempt }: FetchRequest): CursorOperation {
  return { kind: 'hold', consumerId, requestId, attempt }
}
