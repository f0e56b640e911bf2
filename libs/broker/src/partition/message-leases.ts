import type {
  AwaitLeaseCall,
  HeldRange,
  HeldRequest,
  IsEmptyAnswer,
  IsEmptyRequest,
  LeaseAnswer,
  LeasedRange,
  LeaseRequest,
  SettleCall,
  Settlement,
} from '@sluice/contracts'
import { BrokerError, isLastDelivery } from '@sluice/domain'
import { type Clock, invariant } from '@sluice/foundation'
import { LEASE_MS_MAX, type LeaseOperation } from '@sluice/partition'
import { settleGaps } from './compacted-gaps.js'
import { behindTheStart } from './consumer-fetches.js'
import type { FetchFences } from './fetch-fences.js'
import { type KeyRun, KeyRuns } from './key-runs.js'
import { LeasedMessages } from './leased-messages.js'
import { gapsIn, PAGES_PER_READ, type PartitionReader } from './partition-reader.js'
import type { PartitionReplica } from './partition-replica.js'

/** What the partitions that a broker leads have in common for consumers that acknowledge each message. */
export interface LeaseParts {
  readonly reader: PartitionReader
  readonly fences: FetchFences
  readonly clock: Clock
}

/**
 * The messages of one partition's leader that each go to one reader at a time, until they are settled. The time of leases
 * is that of appends: it does not go back with a clock, which would keep messages from all readers for as long.
 */
export class MessageLeases {
  readonly #replica: PartitionReplica
  readonly #parts: LeaseParts

  constructor(replica: PartitionReplica, parts: LeaseParts) {
    this.#replica = replica
    this.#parts = parts
  }

  /**
   * Gives the next messages that are free to one call. What an earlier try of the call has is taken back first:
   * its answer did not arrive.
   * @throws BrokerError OFFSET_OUT_OF_RANGE, MANAGER_UNAVAILABLE when another try of the call has taken over
   */
  async lease(request: LeaseRequest): Promise<LeaseAnswer> {
    const { consumerId, requestId, holder } = request
    this.#pass(request)
    if (this.#replica.projection().countLeased(consumerId, requestId) > 0)
      await this.#replica.moveCursor({
        kind: 'release',
        ...{ consumerId, requestId, holder, from: 0, orEarlier: true },
      })
    if (request.lookupOnly) {
      await this.#replica.barrier()
      return NOTHING
    }
    const leased = new LeasedMessages()
    try {
      await this.#leaseFree(request, leased)
    } finally {
      await leased.committed()
    }
    return leased.answer()
  }

  /** Whether no message is free for the consumer. */
  async isEmpty({ consumerId }: Pick<IsEmptyRequest, 'consumerId'>): Promise<IsEmptyAnswer> {
    const { from } = this.#replica.projection().leasable(consumerId, this.#replica.appendTime)
    const isEmpty = from >= this.#replica.nextOffset && (await this.#confirmEmpty(consumerId))
    return { isEmpty, end: this.#replica.nextOffset }
  }

  /** @returns messages that the calls do not have any more, and that are not done */
  async settle({
    consumerId,
    settlement,
    messages,
  }: Omit<SettleCall, 'groupId'>): Promise<readonly LeasedRange[]> {
    const { refused = [] } = await this.#replica.moveCursor({
      consumerId,
      messages,
      ...this.#operationOf(settlement),
    })
    return refused
  }

  /** Resolves with true when the consumer can be given a message, with false when it could not for so long. */
  async awaitFree({ consumerId, waitMs, isOrdered }: Omit<AwaitLeaseCall, 'groupId'>): Promise<boolean> {
    const { clock } = this.#parts
    const deadline = clock.monotonic() + waitMs
    for (;;) {
      this.#replica.projection()
      const now = this.#replica.appendTime
      const isHeld = isOrdered && this.#replica.hasLease(consumerId, now)
      if (!isHeld && this.#replica.committedLeasable(consumerId, now).from < this.#replica.nextOffset)
        return true
      const leftMs = deadline - clock.monotonic()
      if (leftMs <= 0) return false
      const leaseEnd = this.#replica.nextLeaseEnd(consumerId, now) ?? Number.POSITIVE_INFINITY
      await this.#replica.awaitNews(consumerId, Math.min(leftMs, Math.max(leaseEnd - now, 1)))
    }
  }

  /** What some calls have: at once, or when they have fewer messages, or when the time for one of them is over. */
  async held({ consumerId, requestIds, whileCount, waitMs }: HeldRequest): Promise<readonly HeldRange[]> {
    const { clock } = this.#parts
    const deadline = clock.monotonic() + waitMs
    const calls = new Set(requestIds)
    for (;;) {
      this.#replica.projection()
      const held = this.#replica.heldBy(consumerId, calls, this.#replica.appendTime)
      let count = 0
      let nextEndMs = Number.POSITIVE_INFINITY
      for (const { from, to, leftMs } of held) {
        count += to - from
        nextEndMs = Math.min(nextEndMs, leftMs)
      }
      const leftMs = deadline - clock.monotonic()
      if (count === 0 || count < whileCount || nextEndMs === 0 || leftMs <= 0) return held
      await this.#replica.awaitNews(consumerId, Math.min(leftMs, nextEndMs))
    }
  }

  async #leaseFree(request: LeaseRequest, leased: LeasedMessages): Promise<void> {
    const { consumerId, requestId, holder } = request
    const keys = new KeyRuns()
    for (let loads = 0; ;) {
      this.#pass(request)
      const projection = this.#replica.projection()
      // A repeated try that runs beside this one has taken back what this one got.
      if (projection.countLeased(consumerId, requestId) !== leased.count) throw overtaken()
      if (leased.isFull || leased.bytes >= request.bytesMax) return
      const now = this.#replica.appendTime
      if (request.order === 'partition' && projection.hasOtherLease(consumerId, requestId, now)) {
        if (leased.count === 0) await this.#replica.barrier()
        return
      }
      const { from, until, earlier, skipped } = projection.leasable(consumerId, now)
      if (from >= this.#replica.nextOffset) {
        if (leased.count > 0 || (await this.#confirmEmpty(consumerId))) return
        continue
      }
      if (skipped > 0 && !request.skipDeleted) {
        if (leased.count > 0) return
        await this.#confirmBehind(consumerId)
        continue
      }
      let run: KeyRun | undefined
      if (request.order === 'key' && earlier === undefined) {
        run = keys.at(from)
        if (run === undefined) {
          await this.#readKeys(keys, from, Math.min(until - from, KEYS_AT_ONCE))
          continue
        }
        const { key } = run
        if (key !== undefined && projection.hasOpenKey(consumerId, key)) {
          const waiting = { from, to: Math.min(run.to, until) }
          const decided = this.#replica.moveCursor({ kind: 'set-aside', consumerId, ...waiting, key })
          leased.setAside(waiting, { skipped, decided })
          continue
        }
      }
      const deliveries = earlier?.deliveries ?? 0
      // Messages that have failed too often are not for the reader, and take none of its room.
      const isDead = deliveries >= request.deliveriesMax
      const isLast = isLastDelivery(deliveries + 1, request.deliveriesMax)
      const room = isDead ? DEAD_MAX - leased.deadCount : request.messagesMax - leased.liveCount
      if (room <= 0) return
      if (isLast && (leased.liveCount > 0 || request.hasOthers)) {
        leased.lastWaits = true
        return
      }
      // Nothing is awaited between the look at what is free and the lease: others would be given the same.
      const endOfAlike =
        run === undefined ? Number.POSITIVE_INFINITY : run.key === undefined ? run.to : from + 1
      const bounds = {
        messagesMax: Math.min(isLast ? 1 : room, until - from),
        bytesMax: request.bytesMax - leased.bytes,
        // Of new messages not more than there is room for, however far apart they are.
        end: earlier === undefined ? endOfAlike : until,
      }
      const { range, missing } = this.#parts.reader.peek(this.#replica, from, bounds)
      if (missing !== undefined && (range === undefined || loads < PAGES_PER_READ)) {
        loads++
        await this.#parts.reader.load(this.#replica, missing)
        continue
      }
      invariant(range !== undefined, `offset ${from} is committed`)
      const decided = this.#replica.moveCursor({
        kind: 'lease',
        ...{ consumerId, requestId, holder, from, to: range.to },
        at: now,
        until: now + Math.min(request.leaseMs, LEASE_MS_MAX),
        ...(run?.key === undefined ? {} : { key: run.key }),
      })
      settleGaps(this.#replica, request, gapsIn(range))
      if (range.count === 0) {
        leased.setAside(range, { skipped, decided })
        continue
      }
      leased.add(range, { earlier, now, skipped, isDead, decided })
      if (isLast) return
    }
  }

  async #readKeys(keys: KeyRuns, from: number, messagesMax: number): Promise<void> {
    const { reader } = this.#parts
    const { range, missing } = reader.peek(this.#replica, from, { messagesMax, bytesMax: KEYS_BYTES })
    if (range !== undefined) keys.read(range)
    else await reader.load(this.#replica, missing!)
  }

  /** "Nothing is free" is said only by a leader that is known to lead still, with nothing on its way that could fail. */
  async #confirmEmpty(consumerId: number): Promise<boolean> {
    const onItsWay = this.#replica.projection().cursorIndex(consumerId)
    await this.#replica.barrier()
    await this.#replica.appliedTo(onItsWay)
    const { from } = this.#replica.committedLeasable(consumerId, this.#replica.appendTime)
    return from >= this.#replica.nextOffset
  }

  /** Returns when the consumer has lost nothing, or not yet. @throws BrokerError OFFSET_OUT_OF_RANGE */
  async #confirmBehind(consumerId: number): Promise<void> {
    await this.#replica.appliedTo(this.#replica.projection().cursorIndex(consumerId))
    await this.#replica.barrier()
    const { from, skipped } = this.#replica.committedLeasable(consumerId, this.#replica.appendTime)
    if (skipped > 0) throw behindTheStart(this.#replica, { position: from - skipped })
  }

  #operationOf(
    settlement: Settlement,
  ):
    | Omit<Extract<LeaseOperation, { readonly kind: 'acknowledge' }>, 'consumerId' | 'messages'>
    | Omit<Extract<LeaseOperation, { readonly kind: 'extend' }>, 'consumerId' | 'messages'> {
    const until = (ms: number): number => this.#replica.appendTime + Math.min(ms, LEASE_MS_MAX)
    switch (settlement.kind) {
      case 'acknowledge':
        return { kind: 'acknowledge' }
      case 'extend':
        return { kind: 'extend', until: until(settlement.forMs) }
      case 'return':
        return { kind: 'extend', until: until(settlement.afterMs), error: settlement.error }
      default:
        throw new BrokerError('UNSUPPORTED_VERSION', `This broker cannot ${settlement.kind} messages.`)
    }
  }

  #pass(request: LeaseRequest): void {
    this.#parts.fences.pass(this.#replica.info.groupId, request)
  }
}

const NOTHING: LeaseAnswer = { parts: [], skipped: 0, lastWaits: false, batches: [] }
/** Messages whose keys are looked at in one go, and their size, about. */
const KEYS_AT_ONCE = 1000
const KEYS_BYTES = 1024 * 1024
/** Messages of one answer that have failed too often. */
const DEAD_MAX = 100

function overtaken(): BrokerError {
  return new BrokerError('MANAGER_UNAVAILABLE', 'this consume call is answered elsewhere', {
    component: 'read-manager',
    outcome: 'no',
  })
}
