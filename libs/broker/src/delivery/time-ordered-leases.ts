import {
  type Arrival,
  type ArrivalsResponse,
  type ArrivalsRequest,
  type LeaseResponse,
  type LeaseChosenRequest,
  TIME_ORDERED_DEAD_MAX,
} from '@sluice/contracts'
import { laterTime, processLocal, TurnBudget } from '@sluice/foundation'
import { type Available, type DeliveryHistory, isDead } from '@sluice/partition'
import { deadlineAt, hasDeadlines } from './reading/batch-deadlines.js'
import { deliveryLimitsIn } from './reading/batch-options.js'
import { confirmAll } from './groups/consumer-state.js'
import { canExpire, EXPIRY_MARGIN_MS, planExpiry } from './leasing/job-expiry.js'
import { dropAbandoned, passGaps, requeueEarlier } from './leasing/lease-cleanup.js'
import { awaitOutcomeRoom } from './acks/outcome-room.js'
import type { DeliveredTimes } from './groups/delivered-times.js'
import { addGap, type Gap, type MessageRange } from './reading/gaps.js'
import { type AttemptRules, isFragile, lastAttemptOf, mayShareLast } from './leasing/last-attempts.js'
import { LeasedMessages } from './leasing/leased-messages.js'
import type { LeaseParts } from './message-leases.js'
import { boundedTime, newestTime, timesOfBatch } from './reading/message-times.js'
import { deletedUnleased } from './offset-errors.js'
import { partOf } from './reading/partition-reader.js'
import type { PartitionLeader, PartitionReplica } from '../replica/partition-replica.js'

/** Messages scanned per request and partition. If more arrived within the reordering window, the window is shortened. */
const ARRIVALS_MAX = 10_000
const FILTERED_MAX = 50_000
const LOOK_BYTES_MAX = 32 * 1024 * 1024
/**
 * How many scans of one request may have to start over because of gaps, overdue jobs or deleted messages. The request
 * then returns, and the read manager repeats it.
 */
const LOOKS_MAX = 4
const READ_BYTES = 1024 * 1024
/** How many messages before the cursor a new leader scans for the newest delivered timestamp. */
const BEFORE_MAX = 1000
/** A value of `completeTo` that tells the read manager not to wait for older messages from this partition. */
const END_OF_TIME = Number.MAX_SAFE_INTEGER
/** Limits the messages that all requests scan in one turn of the event loop. */
const scans = processLocal(() => new TurnBudget(ARRIVALS_MAX, 100))

type Handling = NonNullable<ArrivalsResponse['handlings']>[number]

/**
 * A partition's side of consuming a topic in timestamp order. The read manager asks every partition for its available
 * messages, chooses the oldest, and leases them. The only state between these requests is the leases, which are
 * replicated.
 */
export class TimeOrderedLeases {
  readonly #leader: PartitionLeader
  readonly #replica: PartitionReplica
  readonly #parts: LeaseParts
  readonly #delivered: DeliveredTimes

  constructor(leader: PartitionLeader, parts: LeaseParts, delivered: DeliveredTimes) {
    this.#leader = leader
    this.#replica = leader.replica
    this.#parts = parts
    this.#delivered = delivered
  }

  /**
   * Lists the timestamps of the messages that the consumer can lease.
   * @throws BrokerError OFFSET_OUT_OF_RANGE; MANAGER_UNAVAILABLE if a retry of this request has superseded it
   */
  async arrivals(
    request: ArrivalsRequest,
    deliveriesMax = Infinity,
    stallsMax?: number,
  ): Promise<ArrivalsResponse> {
    const { consumerId } = request
    this.#parts.fences.pass(this.#replica.info.groupId, { ...request, lookupOnly: request.isRetry })
    await requeueEarlier(this.#leader, request)
    await dropAbandoned(this.#leader, consumerId)
    const refreshing = this.#parts.filters.refresh(request)
    if (refreshing !== undefined) await refreshing
    for (let looks = 0; looks < LOOKS_MAX; looks++) {
      // Entries in flight were appended before `completeTo`, so they must be applied before the scan.
      const completeTo = this.#replica.appendTime
      await confirmAll(this.#leader)
      const backlog = this.#replica.nextOffset - this.#leader.proposedLeases(consumerId).cursor
      await scans().spend(Math.min(backlog, ARRIVALS_MAX))
      const { skipped, cursor } = this.#leader.proposedLeases(consumerId)
      if (skipped > 0 && !request.skipDeleted) throw deletedUnleased(this.#replica, skipped)
      const gaps: Gap[] = []
      const handlings: Handling[] = []
      const arrivals = await this.#look({ ...request, completeTo, deliveriesMax, stallsMax }, gaps, handlings)
      if (gaps.length > 0) {
        await passGaps(this.#leader, { consumerId, now: this.#replica.appendTime }, gaps)
        continue
      }
      if (arrivals !== undefined && 'overdue' in arrivals) {
        await this.#expire({ ...request, deliveriesMax }, arrivals.overdue)
        continue
      }
      const newest = await this.#newest(request, cursor)
      // Starts over if messages were deleted in the meantime.
      if (arrivals === undefined || newest === undefined) continue
      const hasSkipped = skipped > 0
      return {
        ...arrivals,
        newest,
        now: completeTo,
        ...(hasSkipped ? { hasSkipped } : {}),
        ...(handlings.length > 0 && { hasSkipped, handlings }),
      }
    }
    return { arrivals: [], completeTo: 0, newest: 0, now: this.#replica.appendTime }
  }

  /**
   * Leases the messages that the read manager has chosen, as far as they are still available.
   * @throws BrokerError MANAGER_UNAVAILABLE if a retry of this request has superseded it
   */
  async lease(request: LeaseChosenRequest): Promise<LeaseResponse> {
    const { consumerId } = request
    const { groupId } = this.#replica.info
    this.#parts.fences.pass(groupId, { ...request, lookupOnly: false })
    await requeueEarlier(this.#leader, request)
    const room = awaitOutcomeRoom(this.#leader, consumerId, 'lease')
    if (room !== undefined) await room
    const confirming = this.#parts.takeovers.confirm(this.#leader)
    if (confirming !== undefined) await confirming
    const found: MessageRange[] = []
    for (const { from, to } of request.ranges) {
      const range = await this.#parts.reader.readExactly(this.#replica, from, to)
      if (range !== undefined) found.push(range)
    }
    // No await is allowed until everything is proposed, or two requests could get the same messages.
    this.#parts.fences.pass(groupId, { ...request, lookupOnly: false })
    this.#parts.takeovers.checkLease(consumerId)
    const leased = new LeasedMessages(this.#leader, request)
    const now = this.#replica.appendTime
    for (const range of found)
      for (const { from, to: end, earlier } of this.#available(consumerId, range.from)) {
        if (from >= range.to) break
        const to = Math.min(end, range.to)
        // A message that must now run alone is left out. Another worker's attempt ended after it was chosen, and the
        // next request sees its new delivery count.
        if (!request.isAlone && lastAttemptOf(request, earlier) === 'alone') continue
        if (!request.isAlone && leased.fragileIn(partOf(range, from, to), earlier) !== undefined) continue
        // The next request expires the jobs that have become overdue since they were chosen.
        for (let start = from; start < to;) {
          const rest = partOf(range, start, to)
          const stop =
            (canExpire(earlier, request.deliveriesMax) ? leased.firstOverdue(rest) : undefined) ?? to
          const { cursor, skipped } = this.#leader.proposedLeases(consumerId)
          if (start > cursor) leased.propose({ kind: 'set-aside', consumerId, from: cursor, to: start })
          if (stop > start)
            leased.lease(stop === to ? rest : partOf(range, start, stop), { earlier, now, skipped })
          start = stop + 1
        }
      }
    const leases = this.#leader.proposedLeases(consumerId)
    // With no message to carry it, the count of deleted messages is reported alone.
    if (request.ranges.length === 0 && leases.skipped > 0) leased.reportSkipped(leases)
    this.#delivered.delivered(groupId, consumerId, request.newest)
    await leased.committed()
    return leased.toResponse()
  }

  async #expire(request: ArrivalsRequest & { readonly deliveriesMax: number }, from: number): Promise<void> {
    const [leader, { takeovers, filters }] = [this.#leader, this.#parts]
    await takeovers.confirm(leader)
    takeovers.checkLease(request.consumerId)
    const { reader } = filters.required(leader, request) ?? this.#parts
    // The expiry margin always applies in timestamp order, because a job can pass its deadline between this scan and
    // the request that leases it.
    const operation = planExpiry({ leader, reader, request }, from, EXPIRY_MARGIN_MS)
    if (operation !== undefined) await leader.updateConsumer(operation)
  }

  /** Yields the consumer's available ranges from an offset on. Each reflects the leases at the moment when it is yielded. */
  *#available(consumerId: number, offset: number): Generator<Available> {
    for (
      let next = this.#leader.proposedLeases(consumerId).next(offset);
      next.from < Infinity;
      next = this.#leader.proposedLeases(consumerId).next(next.to)
    ) {
      // New messages continue after a cancelled one.
      const isLast =
        next.earlier === undefined && !this.#leader.proposedLeases(consumerId).isCancelled(next.to)
      // A job that is marked as dead is left out, because only the move to the dead-letter topic leases it.
      if (next.earlier?.isDead !== true) yield next
      if (isLast) return
    }
  }

  /**
   * Collects the timestamps of the available messages. Returns `undefined` if messages were deleted in the meantime. It
   * stops at an overdue job, and returns its offset, unless the cursor must first pass other messages.
   * @param gaps receives the ranges that have no message
   * @param handlings receives how to deliver each message that has its own delivery limit, or whose group counts stalls
   */
  async #look(
    request: ArrivalsRequest & AttemptRules & { readonly completeTo: number },
    gaps: Gap[],
    handlings: Handling[],
  ): Promise<Pick<ArrivalsResponse, 'arrivals' | 'completeTo'> | { readonly overdue: number } | undefined> {
    const { windowMs, messagesMax, completeTo } = request
    const matcher = this.#parts.filters.required(this.#leader, request)?.matcher
    const { clock } = this.#replica
    const arrivals: Arrival[] = []
    let count = 0
    let keptTime = -Infinity
    let bytes = 0
    let filteredCount = 0
    let appendedAt = 0
    // A gap must not span two leases. Undelivered offsets must be skipped in order, starting at the cursor.
    const noteGap = (gap: Gap, { from, earlier }: Available): void => {
      if (gap.from > from && gaps.at(-1)?.to === gap.from) addGap(gaps, gap)
      else if (earlier !== undefined || gap.from === this.#leader.proposedLeases(request.consumerId).cursor)
        gaps.push(gap)
    }
    for (const available of this.#available(request.consumerId, 0)) {
      const { from, to, earlier } = available
      for (let at = from; at < Math.min(to, this.#replica.stableOffset);) {
        const isFull = count >= ARRIVALS_MAX || bytes >= LOOK_BYTES_MAX || filteredCount >= FILTERED_MAX
        const isCovered = appendedAt > (arrivals[0]?.appendedAt ?? appendedAt) + windowMs
        if (isCovered && (isFull || count >= 2 * messagesMax)) return { arrivals, completeTo: appendedAt }
        if (isFull) return { arrivals, completeTo: END_OF_TIME }
        const bounds = { bytesMax: READ_BYTES, messagesMax: ARRIVALS_MAX }
        const batches = await this.#parts.reader.batchesAt(this.#replica, at, bounds)
        if (batches === undefined) return undefined
        for (const batch of batches) {
          if (batch.baseOffset >= to || count >= ARRIVALS_MAX) break
          const { times, sizes, offsets, appendTimes } = timesOfBatch(batch.bytes)
          bytes += batch.abortedBytes ?? batch.bytes.length
          const end = Math.min(batch.lastOffset + 1, to)
          const mayExpire = canExpire(earlier, request.deliveriesMax) && hasDeadlines(batch.bytes)
          const ownLimits = deliveryLimitsIn(batch.bytes)
          for (let place = placeOf(offsets, at); at < end; place++) {
            const offset = offsets[place] ?? batch.lastOffset + 1
            if (offset > at) {
              const cause = batch.abortedBytes === undefined ? 'removed' : 'aborted'
              noteGap(
                { from: at, to: earlier === undefined ? offset : Math.min(offset, to), cause },
                available,
              )
            }
            at = offset + 1
            if (offset >= end) break
            const appendTime = appendTimes[place]!
            // A write manager whose clock was ahead may have given the batch a future time.
            if (appendTime <= completeTo) appendedAt = Math.max(appendedAt, appendTime)
            if (matcher?.mismatchAt(batch.bytes, offset) !== undefined) {
              filteredCount++
              noteGap({ from: offset, to: at, cause: 'filtered' }, available)
              continue
            }
            if (mayExpire && (deadlineAt(batch.bytes, offset, clock) ?? Infinity) <= laterTime(clock)) {
              if (gaps.length > 0 || offset <= this.#leader.proposedLeases(request.consumerId).cursor)
                return { overdue: offset }
              filteredCount++
              continue
            }
            const time = boundedTime(times[place]!, appendTime, windowMs)
            // A message is left out if the request could never choose it, because enough other messages precede it in
            // both arrival and timestamp.
            if (count++ <= messagesMax + TIME_ORDERED_DEAD_MAX) keptTime = Math.max(keptTime, time)
            else if (time >= keptTime) continue
            const isShared = earlier !== undefined && mayShareLast(request, earlier)
            const message = { time, size: sizes[place]!, ...(isShared && { isShared }) }
            arrivals.push({ offset, appendedAt, deliveries: earlier?.deliveries ?? 0, ...message })
            const ownLimit = earlier?.deliveriesMax ?? ownLimits?.get(offset)
            if ((ownLimit ?? request.stallsMax) !== undefined)
              handlings.push({ offset, handling: this.#handlingOf(request, earlier, ownLimit) })
          }
          at = end
        }
      }
    }
    return { arrivals, completeTo }
  }

  #handlingOf(
    rules: AttemptRules,
    earlier: DeliveryHistory | undefined,
    ownLimit: number | undefined,
  ): Handling['handling'] {
    if (isDead(earlier, rules.deliveriesMax)) return 'dead'
    if (isFragile(rules, earlier, ownLimit)) return 'at-once'
    return lastAttemptOf(rules, earlier, ownLimit) === 'alone' ? 'alone' : 'together'
  }

  /**
   * Returns the newest timestamp delivered to the consumer, or `undefined` if messages were deleted in the meantime.
   */
  async #newest({ consumerId, windowMs }: ArrivalsRequest, cursor: number): Promise<number | undefined> {
    const { groupId } = this.#replica.info
    const known = this.#delivered.get(groupId, consumerId)
    if (known !== undefined) return known
    const matcher = this.#parts.filters.of(this.#leader, consumerId)?.matcher
    const wasDelivered = (batch: Uint8Array, offset: number): boolean =>
      offset < cursor &&
      this.#leader.proposedLeases(consumerId).next(offset).from !== offset &&
      matcher?.mismatchAt(batch, offset) === undefined
    let newest = 0
    const end = Math.min(cursor, this.#replica.stableOffset)
    for (let at = Math.max(this.#replica.logStart, cursor - BEFORE_MAX); at < end;) {
      const bounds = { bytesMax: READ_BYTES, messagesMax: end - at }
      const batches = await this.#parts.reader.batchesAt(this.#replica, at, bounds)
      if (batches === undefined) return undefined
      for (const { bytes } of batches)
        newest = Math.max(
          newest,
          newestTime(bytes, windowMs, (offset) => wasDelivered(bytes, offset)),
        )
      at = batches.at(-1)!.lastOffset + 1
    }
    this.#delivered.delivered(groupId, consumerId, newest)
    return newest
  }
}

/** Returns the index of the first of the sorted offsets that is at or after `offset`. */
function placeOf(offsets: readonly number[], offset: number): number {
  const place = offset - (offsets[0] ?? offset)
  if (offsets[place] === offset) return place
  const found = offsets.findIndex((one) => one >= offset)
  return found === -1 ? offsets.length : found
}
