import type { LeaseResponse, LeaseRequest } from '@sluice/contracts'
import { BrokerError, isLastDelivery } from '@sluice/domain'
import { invariant } from '@sluice/foundation'
import { type Available, type ConsumerLeases, isDead, LEASE_MS_MAX } from '@sluice/partition'
import { dropAbandoned, settleGaps } from './lease-cleanup.js'
import { behindTheStart } from './consumer-fetches.js'
import type { FetchFences } from './fetch-fences.js'
import { type KeyRun, KeyRuns } from './key-runs.js'
import { LeasedMessages } from './leased-messages.js'
import { gapsIn, PAGES_PER_READ, type PartitionReader } from './partition-reader.js'
import type { PartitionReplica } from '../replica/partition-replica.js'

/** Maximum number of messages, and approximate bytes, that are read at once to look up keys. */
const KEYS_AT_ONCE = 1000
const KEYS_BYTES = 1024 * 1024
/**
 * Maximum number of blocked messages that a request skips without finding one to lease. It yields to other work after
 * every `KEYS_AT_ONCE`.
 */
const BLOCKED_MAX = 50_000
/** Maximum number of messages for the dead-letter topic in one response. */
const DEAD_MAX = 100
/** Maximum number of messages waiting for their last attempt that one request skips. */
const DEFERRED_MAX = 1000

/** What a pass does next: continue, return its response, or continue once the promise resolves. */
type Step = Next | Promise<Next>
type Next = 'continue' | 'done'

/**
 * Builds the response to one lease request. Each step plans and proposes without awaiting, so no two requests get the
 * same message.
 */
export class LeasePass {
  readonly #replica: PartitionReplica
  readonly #reader: PartitionReader
  readonly #fences: FetchFences
  readonly #request: LeaseRequest
  readonly #leased = new LeasedMessages()
  #keys: KeyRuns | undefined
  #loads = 0
  #deferred = 0
  /** All available messages before this offset were skipped because they are waiting for their last attempt. */
  #deferredTo = 0
  #blocked = 0
  #blockedAtLastYield = 0

  constructor(
    replica: PartitionReplica,
    parts: { readonly reader: PartitionReader; readonly fences: FetchFences },
    request: LeaseRequest,
  ) {
    this.#replica = replica
    this.#reader = parts.reader
    this.#fences = parts.fences
    this.#request = request
  }

  /** Leases the next messages, including any among them that are due for the dead-letter topic. */
  leaseNext(): Promise<LeaseResponse> {
    return this.#run((leases, now) => this.#step(leases, now))
  }

  /** Leases only messages whose attempts are used up. */
  leaseDead(): Promise<LeaseResponse> {
    return this.#run((leases, now) => {
      const dead = leases.nextDead(this.#request.deliveriesMax)
      return dead === undefined ? 'done' : this.#lease(dead, leases, now)
    })
  }

  async #run(step: (leases: ConsumerLeases, now: number) => Step): Promise<LeaseResponse> {
    const { consumerId, bytesMax } = this.#request
    const leased = this.#leased
    try {
      this.#checkNotOvertaken()
      for (let next: Step = 'continue'; next === 'continue' && !leased.isFull && leased.bytes < bytesMax;) {
        const now = this.#replica.appendTime
        next = step(this.#replica.projection().leases(consumerId, now), now)
        if (typeof next === 'string') continue
        next = await next
        this.#checkNotOvertaken()
      }
    } finally {
      await leased.committed()
    }
    return leased.respond()
  }

  #step(leases: ConsumerLeases, now: number): Step {
    const { consumerId, requestId, order, skipDeleted } = this.#request
    const isFirst = this.#leased.count === 0
    const dropping = isFirst ? dropAbandoned(this.#replica, consumerId) : undefined
    if (dropping !== undefined) return dropping.then(() => 'continue')
    if (order === 'partition' && leases.isBusy(requestId))
      return isFirst ? this.#replica.barrier().then(() => 'done') : 'done'
    const next = leases.next(this.#deferredTo)
    const isEmpty = next.from >= this.#replica.nextOffset
    if (isEmpty && this.#deferred > 0) return 'done'
    // Below feature level 5, deleted messages are reported only together with the next delivered messages.
    if (leases.skipped > 0 && (!isEmpty || this.#replica.hasLeaseTable)) {
      if (!skipDeleted) return isFirst ? this.#confirmSkipped() : 'done'
      if (isEmpty) return this.#reportSkipped(leases)
    }
    if (isEmpty)
      return isFirst
        ? confirmEmpty(this.#replica, consumerId).then((is) => (is ? 'done' : 'continue'))
        : 'done'
    if (order !== 'key' || next.earlier !== undefined) return this.#lease(next, leases, now)
    const keys = this.#keysAt(next)
    if (!(keys instanceof KeyRuns)) return keys
    const key = keys.keyAt(next.from)
    if (key !== undefined && leases.hasKey(key)) return this.#block(next, keys, leases)
    return this.#lease(
      next,
      leases,
      now,
      key === undefined ? keys.runAt(next.from, next.to) : { key, to: next.from + 1 },
    )
  }

  /** @param run for a consumer with key order, the run of same-key messages at the cursor */
  #lease({ from, to, earlier }: Available, leases: ConsumerLeases, now: number, run?: KeyRun): Step {
    const { consumerId, requestId, attempt, deliveriesMax, messagesMax, hasOthers, leaseMs } = this.#request
    const leased = this.#leased
    const dead = isDead(earlier, deliveriesMax)
    const isLast = !dead && isLastDelivery((earlier?.deliveries ?? 0) + 1, deliveriesMax)
    // Messages for the dead-letter topic are not sent to the client, so they do not count towards its limit.
    const room = dead ? DEAD_MAX - leased.deadCount : messagesMax - leased.liveCount
    if (room <= 0) return 'done'
    if (isLast && (leased.liveCount > 0 || hasOthers)) {
      leased.lastWaits = true
      this.#deferredTo = to
      const { defersLast = false, order } = this.#request
      return defersLast && order !== 'partition' && ++this.#deferred < DEFERRED_MAX ? 'continue' : 'done'
    }
    const bounds = {
      messagesMax: Math.min(isLast ? 1 : room, to - from),
      bytesMax: this.#request.bytesMax - leased.bytes,
      // At the cursor, the limit counts messages rather than offsets, because compaction leaves gaps.
      end: earlier === undefined ? (run?.to ?? Infinity) : to,
    }
    const { range, missing } = this.#reader.peek(this.#replica, from, bounds)
    if (missing !== undefined && this.#loads >= PAGES_PER_READ && range === undefined && leased.count > 0)
      return 'done'
    if (missing !== undefined && (range === undefined || this.#loads < PAGES_PER_READ))
      return this.#load(missing)
    invariant(range !== undefined, `offset ${from} is committed`)
    const isMove = dead && this.#replica.hasLeaseTable
    const skipped = isMove ? 0 : leases.skipped
    const decided = this.#replica.moveCursor({
      kind: 'lease',
      consumerId,
      requestId,
      attempt,
      from,
      to: range.to,
      at: now,
      until: now + Math.min(leaseMs, LEASE_MS_MAX),
      ...(run?.key === undefined ? {} : { key: run.key }),
      ...(isMove ? { isDead: true } : {}),
    })
    settleGaps(this.#replica, this.#request, gapsIn(range))
    leased.proposed(range, { skipped, decided })
    if (range.count === 0) return 'continue'
    leased.add(range, { earlier, now, isDead: dead, ...(isMove ? { deliveriesMax } : {}) })
    const blocksPartition = dead && this.#request.order === 'partition' && this.#request.parksDead === true
    return isLast || blocksPartition ? 'done' : 'continue'
  }

  /** Moves the cursor past messages that must wait for an earlier message with the same key. */
  #block({ from, to }: Available, keys: KeyRuns, leases: ConsumerLeases): Step {
    const { consumerId, messagesMax } = this.#request
    const leased = this.#leased
    if (leased.liveCount >= messagesMax) return 'done'
    if (this.#blocked - this.#blockedAtLastYield >= KEYS_AT_ONCE) {
      leased.hasMore = leased.count === 0 && this.#blocked >= BLOCKED_MAX
      if (leased.count > 0 || leased.hasMore) return 'done'
      this.#blockedAtLastYield = this.#blocked
      return leased.committed().then(() => 'continue')
    }
    const operation = this.#replica.hasLeaseTable
      ? ({
          kind: 'block',
          consumerId,
          from,
          ...keys.blockedAt(from, to, (key) => leases.hasKey(key)),
        } as const)
      : ({
          kind: 'set-aside',
          consumerId,
          from,
          to: keys.runAt(from, to).to,
          key: keys.keyAt(from)!,
        } as const)
    leased.proposed(operation, { skipped: 0, decided: this.#replica.moveCursor(operation) })
    this.#blocked += operation.to - from
    return 'continue'
  }

  #reportSkipped({ skipped, cursor }: ConsumerLeases): Step {
    const { consumerId, requestId, attempt } = this.#request
    const decided = this.#replica.moveCursor({ kind: 'report-skipped', consumerId, requestId, attempt })
    this.#leased.proposed({ from: cursor, to: cursor }, { skipped, decided })
    return 'done'
  }

  #keysAt({ from, to }: Available): KeyRuns | Step {
    if (this.#keys?.has(from) === true) return this.#keys
    const bounds = { messagesMax: Math.min(to - from, KEYS_AT_ONCE), bytesMax: KEYS_BYTES, isWhole: true }
    const { range, missing } = this.#reader.peek(this.#replica, from, bounds)
    if (range === undefined) return this.#load(missing!)
    return (this.#keys = new KeyRuns(range))
  }

  async #load(offset: number): Promise<Next> {
    this.#loads++
    await this.#reader.load(this.#replica, offset)
    return 'continue'
  }

  /**
   * Reports deleted messages once the deletion is confirmed, and otherwise continues.
   * @throws BrokerError OFFSET_OUT_OF_RANGE
   */
  async #confirmSkipped(): Promise<Next> {
    const { skipped } = await confirmedLeases(this.#replica, this.#request.consumerId)
    if (skipped > 0)
      throw behindTheStart(this.#replica, { position: Math.max(this.#replica.logStart - skipped, 0) })
    return 'continue'
  }

  /** @throws BrokerError MANAGER_UNAVAILABLE if a retry of the request has released this attempt's leases */
  #checkNotOvertaken(): void {
    const { consumerId, requestId } = this.#request
    this.#fences.pass(this.#replica.info.groupId, this.#request)
    const leases = this.#replica.projection().leases(consumerId, this.#replica.appendTime)
    if (leases.countHeldBy(requestId) !== this.#leased.count)
      throw new BrokerError('MANAGER_UNAVAILABLE', 'A retry of this consume request has taken over.', {
        component: 'read-manager',
        outcome: 'no',
      })
  }
}

/** Returns a consumer's committed leases, after confirming leadership and waiting for its in-flight operations. */
export async function confirmedLeases(
  replica: PartitionReplica,
  consumerId: number,
): Promise<ConsumerLeases> {
  const inFlight = replica.projection().cursorIndex(consumerId)
  await replica.barrier()
  await replica.appliedTo(inFlight)
  return replica.consumers.leases(consumerId)
}

/** Returns true if it is confirmed that the consumer has no message to lease. */
export async function confirmEmpty(replica: PartitionReplica, consumerId: number): Promise<boolean> {
  return (await confirmedLeases(replica, consumerId)).next().from >= replica.nextOffset
}
