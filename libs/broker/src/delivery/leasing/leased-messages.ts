import type { LeaseResponse, LeasedPart, LeaseRequest } from '@sluice/contracts'
import { WORKER_NAME_MAX } from '@sluice/domain'
import { invariant, laterTime } from '@sluice/foundation'
import {
  type ConsumerLeases,
  type CursorOperation,
  type DeliveryHistory,
  isDead,
  LEASE_MS_MAX,
  type LimitedRange,
  type ConsumerOutcome,
} from '@sluice/partition'
import { hasDeadlines, overdueIn } from '../reading/batch-deadlines.js'
import { type Gap, gapsIn, type MessageRange, offsetsOf } from '../reading/gaps.js'
import { canExpire } from './job-expiry.js'
import { type AttemptRules, isFragile, lastAttemptOf, limitsOf, stallsLeftOf } from './last-attempts.js'
import { noteSkipped, settleGaps } from './lease-cleanup.js'
import { cutParts, type ResponsePart } from './response-parts.js'
import type { PartitionLeader } from '../../replica/partition-replica.js'

/** Offset ranges per response. The next request gets the remaining messages. */
const PARTS_MAX = 256

type Request = AttemptRules &
  Pick<LeaseRequest, 'consumerId' | 'requestId' | 'attempt' | 'leaseMs' | 'worker'>

type LeaseOf = Extract<CursorOperation, { readonly kind: 'lease' }>

interface Offsets {
  readonly from: number
  readonly to: number
}

interface Delivery {
  readonly earlier: DeliveryHistory | undefined
  readonly now: number
  /** Deleted messages that have not been reported to the consumer. */
  readonly skipped: number
  /** With per-key ordering: the key hashes of new messages, by their distance from the first offset. */
  readonly keys?: readonly number[] | undefined
}

/** Proposes one request's lease operations, and collects its messages in ranges that each have one delivery count. */
export class LeasedMessages {
  liveCount = 0
  deadCount = 0
  bytes = 0
  /** True if a message was withheld, because its last attempt must run alone. */
  lastWaits = false
  /** True if a job that must not wait in a prefetch buffer was leased or withheld. */
  avoidsPrefetch = false
  /** True if the search reached its work limit without a message, so another request may find one. */
  hasMore = false
  /** When the request's first lease expires, in milliseconds since the epoch. */
  expiresAt = Infinity
  /** How many milliseconds before its deadline a job already counts as overdue. */
  marginMs = 0
  readonly #parts: ResponsePart[] = []
  /** The record batches that are counted in `bytes`. */
  readonly #batches = new Set<Uint8Array>()
  readonly #planned: (Offsets & { readonly decided: Promise<ConsumerOutcome> })[] = []
  readonly #leader: PartitionLeader
  readonly #request: Request
  readonly #worker: string | undefined
  #skipped = 0
  #hasDeadlines = false
  #hasUncut = false
  /** The range that was examined last, and its delivery limits. */
  #examined: MessageRange | undefined
  #limits: readonly LimitedRange[] | undefined

  constructor(leader: PartitionLeader, request: Request) {
    this.#leader = leader
    this.#request = request
    this.#worker = request.worker?.slice(0, WORKER_NAME_MAX)
  }

  get count(): number {
    return this.liveCount + this.deadCount
  }

  get isFull(): boolean {
    return this.#parts.length >= PARTS_MAX
  }

  /**
   * Returns the offset of the range's first job that may be past its deadline, or is within `marginMs` of it. Call it
   * before leasing any jobs that can expire.
   */
  firstOverdue(range: MessageRange): number | undefined {
    if (!range.batches.some(hasDeadlines)) return undefined
    this.#hasDeadlines = true
    const { clock } = this.#leader.replica
    return overdueIn(range, laterTime(clock), clock, this.marginMs).next().value
  }

  /**
   * Returns the range's fragile jobs (those that one expired lease would fail), or `undefined` if there are none. They
   * are delivered alone, because a lease could expire while its job waits in the worker for a free handler. A request
   * whose messages all start at once has none.
   */
  fragileIn(range: MessageRange, earlier?: DeliveryHistory): readonly LimitedRange[] | undefined {
    if (this.#request.startsAtOnce === true) return undefined
    const fragile = this.#limitsOf(range)?.filter(({ deliveriesMax }) =>
      isFragile(this.#request, earlier, deliveriesMax),
    )
    return fragile?.length === 0 ? undefined : fragile
  }

  /**
   * Proposes the lease of a range, and adds it to the response. It also acknowledges the offsets that no longer have a
   * message.
   */
  lease(range: MessageRange, { earlier, now, skipped, keys }: Delivery): void {
    const { consumerId, requestId, attempt, leaseMs, deliveriesMax } = this.#request
    const { from, to, batches, count } = range
    // A lease that only moves messages to the dead-letter topic does not count as a delivery.
    const dead = isDead(earlier, deliveriesMax)
    const until = now + Math.min(leaseMs, LEASE_MS_MAX)
    const isShared = lastAttemptOf(this.#request, earlier) === 'shared'
    const isolation = isShared ? 'waived' : earlier?.isolation
    // A filter can leave a gap after every message, and acknowledging each would cost more than the lease.
    const isSkipping = earlier === undefined && range.gaps !== undefined && range.gaps.length > 0
    const limits = dead ? undefined : this.#limitsOf(range)
    this.propose({
      kind: 'lease',
      consumerId,
      requestId,
      attempt,
      from,
      to,
      at: now,
      until,
      ...(isSkipping ? this.#skipping(range, keys) : keysOf(range, keys)),
      ...(dead ? { isDead: true } : {}),
      ...(isolation !== undefined && !dead ? { isolation } : {}),
      worker: dead ? undefined : this.#worker,
      limits,
    })
    if (!isSkipping) settleGaps(this.#leader, this.#request, gapsIn(range))
    if (!dead) this.#skipped += skipped
    if (count === 0) return
    this.expiresAt = Math.min(this.expiresAt, until)
    const { deliveries = 0, deliveredAt = [], error = '', stack = '' } = earlier ?? {}
    const part = {
      from,
      to,
      deliveries: deliveries + 1,
      deliveredAt: [...deliveredAt, now],
      error,
      ...(isShared && { isShared }),
      ...(earlier?.isolation === 'required' && !dead && { followsExpiry: true as const }),
    }
    // Read managers recognise messages for the dead-letter topic by a delivery count above the limit.
    this.#parts.push({
      part: dead
        ? {
            ...part,
            deliveries: deliveriesMax + 1,
            death: { attempts: deliveries, stack },
            ...(earlier?.hasExpired && { hasExpired: true }),
            ...(earlier?.lastError !== undefined && { lastError: earlier.lastError }),
          }
        : this.#withLimits(part, limits, earlier),
      batches,
      canExpire: canExpire(earlier, deliveriesMax),
    })
    if (dead) this.deadCount += count
    else this.liveCount += count
    this.#countBytes(batches)
  }

  /**
   * Leases blocked messages from the lease table in one operation. They are the oldest messages of their keys, or the
   * most urgent jobs.
   * @returns the offsets that no longer have a message, which it acknowledges
   */
  leaseFiled(ranges: readonly MessageRange[], now: number): readonly Gap[] {
    const { consumerId, requestId, attempt, leaseMs } = this.#request
    const until = now + Math.min(leaseMs, LEASE_MS_MAX)
    const offsets: number[] = []
    const limits: LimitedRange[] = []
    for (const range of ranges.toSorted((a, b) => a.from - b.from)) {
      const { from, to, batches, count, uncutBytes } = range
      const own = this.#limitsOf(range)
      if (own !== undefined) limits.push(...own)
      for (let offset = from; offset < to; offset++) offsets.push(offset)
      if (count === 0) continue
      this.expiresAt = Math.min(this.expiresAt, until)
      this.#parts.push({
        part: this.#withLimits({ from, to, deliveries: 1, deliveredAt: [now], error: '' }, own, undefined),
        batches,
        canExpire: true,
        isUncut: uncutBytes !== undefined,
      })
      this.liveCount += count
      this.#hasUncut ||= uncutBytes !== undefined
      if (uncutBytes === undefined) this.#countBytes(batches)
      else this.bytes += uncutBytes
    }
    const [from, to] = [offsets[0]!, offsets.at(-1)! + 1]
    this.propose({
      kind: 'lease',
      consumerId,
      requestId,
      attempt,
      from,
      to,
      at: now,
      until,
      offsets,
      worker: this.#worker,
      limits: limits.length === 0 ? undefined : limits,
    })
    const gaps = ranges.flatMap(gapsIn)
    settleGaps(this.#leader, this.#request, gaps)
    return gaps
  }

  #limitsOf(range: MessageRange): readonly LimitedRange[] | undefined {
    if (range !== this.#examined) this.#limits = limitsOf((this.#examined = range), this.#request)
    return this.#limits
  }

  #withLimits(
    part: LeasedPart,
    limits: readonly LimitedRange[] | undefined,
    earlier: DeliveryHistory | undefined,
  ): LeasedPart {
    if (limits === undefined) return part
    const fragile = limits.find((one) => isFragile(this.#request, earlier, one.deliveriesMax))
    this.avoidsPrefetch ||= fragile !== undefined
    const { deliveriesMax } = fragile ?? limits[0]!
    const runsAlone = lastAttemptOf(this.#request, earlier, deliveriesMax) === 'alone'
    const stallsLeft = stallsLeftOf(this.#request, earlier)
    return stallsLeft === undefined ? { ...part, runsAlone } : { ...part, runsAlone, stallsLeft }
  }

  #skipping(range: MessageRange, keys: Delivery['keys']): Pick<LeaseOf, 'skips' | 'keys'> {
    const gaps = gapsIn(range)
    const ranges = gaps.map(({ from, to }) => [from, to] as const)
    const skips = { ranges, knownFrom: noteSkipped(this.#leader, this.#request.consumerId, gaps) }
    if (keys === undefined) return { skips }
    return { skips, keys: offsetsOf(range).map((offset) => keys[offset - range.from]!) }
  }

  #countBytes(batches: readonly Uint8Array[]): void {
    for (const batch of batches) {
      if (!this.#batches.has(batch)) this.bytes += batch.length
      this.#batches.add(batch)
    }
  }

  reportSkipped({ skipped, cursor }: ConsumerLeases): void {
    const { consumerId, requestId, attempt } = this.#request
    this.#plan({ kind: 'report-skipped', consumerId, requestId, attempt }, { from: cursor, to: cursor })
    this.#skipped += skipped
  }

  /** Proposes an operation that must be committed before the response is sent. */
  propose(operation: CursorOperation & Offsets): void {
    this.#plan(operation, operation)
  }

  /** The promise of the newest proposal. Read it right after `propose`. */
  get lastProposal(): Promise<unknown> {
    return this.#planned.at(-1)!.decided
  }

  /**
   * Waits until the proposals so far are committed.
   * @throws BrokerError if one of the proposals may not have been committed
   */
  async committed(): Promise<void> {
    const planned = this.#planned.splice(0)
    const outcomes = await Promise.allSettled(planned.map(({ decided }) => decided))
    for (const [i, outcome] of outcomes.entries()) {
      if (outcome.status === 'rejected') throw outcome.reason
      const { from, to } = planned[i]!
      invariant(
        outcome.value.from === from && outcome.value.to === to,
        'a lease is applied as it was planned',
      )
    }
  }

  /**
   * Builds the response, and counts its messages as read, so call it once. It sorts them by offset, which read managers
   * need for decoding: an earlier message can become available during the request, for example when its backoff ends.
   */
  toResponse(): LeaseResponse {
    this.#leader.replica.wasRead(this.count)
    const all = this.#parts.toSorted((a, b) => a.part.from - b.part.from)
    const sorted = this.#hasUncut ? cutParts(all) : all
    const respondedAt = this.#hasDeadlines ? Math.ceil(laterTime(this.#leader.replica.clock)) : undefined
    const response = {
      parts: sorted.map((one) =>
        respondedAt !== undefined && one.canExpire ? { ...one.part, respondedAt } : one.part,
      ),
      skipped: this.#skipped,
      lastWaits: this.lastWaits,
      batches: [...new Set(sorted.flatMap(({ batches }) => batches))],
    }
    if (this.avoidsPrefetch) return { ...response, hasMore: this.hasMore, avoidsPrefetch: true }
    return this.hasMore ? { ...response, hasMore: true } : response
  }

  #plan(operation: CursorOperation, { from, to }: Offsets): void {
    const decided = this.#leader.updateConsumer(operation)
    // A failure is reported by `committed()`. This prevents an unhandled rejection until then.
    decided.catch(() => undefined)
    this.#planned.push({ from, to, decided })
  }
}

function keysOf({ from, to }: Offsets, keys: Delivery['keys']): Pick<LeaseOf, 'key' | 'keys'> {
  if (keys === undefined) return {}
  return to - from === 1 ? { key: keys[0]! } : { keys: keys.slice(0, to - from) }
}
