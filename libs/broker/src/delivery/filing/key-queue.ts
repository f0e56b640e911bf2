import type { LeasedRange } from '@sluice/contracts'
import type { KeyLimits, LeaseTerms } from '@sluice/domain'
import {
  type ConsumerLeases,
  type CursorOperation,
  fairKeyOf,
  KeyRotation,
  ROTATING_KEYS_MAX,
} from '@sluice/partition'
import type { PartitionLeader } from '../../replica/partition-replica.js'
import { type Gap, gapsIn, type MessageRange } from '../reading/gaps.js'
import { KeyRuns } from '../reading/key-runs.js'
import { passGaps, skipsOfBlock } from '../leasing/lease-cleanup.js'
import type { PartitionFilter } from '../filters/partition-filter.js'
import type { PartitionReader } from '../reading/partition-reader.js'

/** The limits of one operation that files messages, which adds their offsets to their keys' lists in the lease table. */
const FILED_AT_ONCE = { messagesMax: 4096, bytesMax: 1024 * 1024, isWhole: true }
/**
 * How long the limits per key that a lease request carries stay in force, and how soon a waiting request notices a
 * raised limit.
 */
const LIMITS_MS = 1000

type Block = Extract<CursorOperation, { readonly kind: 'block' }>

export interface KeyQueueParts {
  readonly leader: PartitionLeader
  readonly reader: PartitionReader
  readonly filter: () => PartitionFilter | undefined
  readonly consumerId: number
  readonly isFair: boolean
  /** Returns the consumer's settings from this broker's metadata, which may not have a new consumer yet. */
  readonly terms: () => LeaseTerms | undefined
}

/**
 * A leader's state for a consumer whose keys take turns, in one partition and Raft term. Such a consumer's messages are
 * first filed: the cursor passes them, and their offsets join their keys' lists in the lease table.
 */
export class KeyQueue {
  readonly rotation: KeyRotation
  readonly #parts: KeyQueueParts
  #requested: { readonly limits: KeyLimits; readonly until: number } | undefined
  #catchingUp: Promise<void> | undefined

  constructor(parts: KeyQueueParts) {
    this.#parts = parts
    this.rotation = new KeyRotation(parts.leader.projection.inheritedAt)
    this.update()
  }

  /** The stricter of this broker's and the read managers' limits, because either may have stale metadata. */
  get limits(): KeyLimits {
    const own: KeyLimits = this.#parts.terms() ?? {}
    if (!this.isRequested) return own
    const lower = (name: keyof KeyLimits): number =>
      Math.min(own[name] ?? Infinity, this.#requested!.limits[name] ?? Infinity)
    return { keyConcurrency: lower('keyConcurrency'), keyRateLimit: lower('keyRateLimit') }
  }

  /** Whether a lease request has carried limits per key within the last `LIMITS_MS`. */
  get isRequested(): boolean {
    return this.#requested !== undefined && this.#parts.leader.replica.appendTime < this.#requested.until
  }

  /** The time at which a waiting request must check again, even if no lease has changed or expired. */
  get wakeAt(): number {
    if (this.rotation.size === 0) return Infinity
    return Math.min(this.rotation.nextPermitAt, this.#parts.leader.replica.appendTime + LIMITS_MS)
  }

  requested(limits: KeyLimits): void {
    this.#requested = { limits, until: this.#parts.leader.replica.appendTime + LIMITS_MS }
  }

  /**
   * Updates the order of the keys' turns (`rotation`) from the consumer's current leases and limits, and returns those
   * leases.
   */
  update(now = this.#parts.leader.replica.appendTime): ConsumerLeases {
    const leases = this.#parts.leader.projection.leases(this.#parts.consumerId, now)
    this.rotation.update(leases.keyed, this.limits, now)
    return leases
  }

  /**
   * Whether a lease request may find a message. It first adds new messages to their keys' lists, so that those of a key
   * at its limit wake no worker.
   */
  hasLeasable(): boolean {
    // After a failure the messages are still unfiled, and the lease request reports the error.
    this.file()?.catch(() => undefined)
    if (this.unfiledCount > 0) return true
    const leases = this.update()
    return (
      leases.nextUnkeyed() !== undefined ||
      this.rotation.turns(leases.keyed, () => false).next().done !== true
    )
  }

  /** The number of offsets after the cursor that can be filed (added to their keys' lists) now. */
  get unfiledCount(): number {
    const { leader, consumerId } = this.#parts
    if (this.rotation.size >= ROTATING_KEYS_MAX) return 0
    const leases = leader.proposedLeases(consumerId)
    const count = leader.projection.stableOffset - leases.cursor
    if (count <= 0 || this.#parts.filter()?.mayMatchFrom(leases.cursor) === false) return 0
    return Math.min(count, leases.room)
  }

  /**
   * Synchronously proposes to add the next messages to their keys' lists, or loads them if they are not in memory.
   * Returns `undefined` if there are none.
   */
  file(): Promise<unknown> | undefined {
    const { leader, consumerId } = this.#parts
    const { reader } = this.#parts.filter() ?? this.#parts
    const count = this.unfiledCount
    if (count === 0) return undefined
    const from = leader.proposedLeases(consumerId).cursor
    const bounds = { ...FILED_AT_ONCE, end: from + count, withProposed: leader.projection }
    const { range, missing } = reader.peek(leader.replica, from, bounds)
    if (range === undefined) return reader.load(leader.replica, missing!)
    const filed = this.#fileRange(range)
    this.update()
    return filed
  }

  /** Files messages until fewer than `countMin` remain, so that no lease request has to file a backlog first. */
  catchUp(countMin: number): Promise<void> {
    return (this.#catchingUp ??= this.#fileAll(countMin).finally(() => (this.#catchingUp = undefined)))
  }

  /**
   * Divides the messages whose leases are to be extended into `admitted` and `displaced`. A message is displaced if its
   * lease has expired, and extending it would exceed its key's concurrency limit.
   */
  admitExtensions(
    messages: readonly LeasedRange[],
  ): Record<'admitted' | 'displaced', readonly LeasedRange[]> {
    const { keyConcurrency = Infinity } = this.limits
    const { keyed } = this.#parts.leader.proposedLeases(this.#parts.consumerId)
    const admitted: LeasedRange[] = []
    const displaced: LeasedRange[] = []
    const activeCounts = new Map<number, number>()
    for (const { requestId, from, to } of messages) {
      let next = from
      for (const lease of keyed.within(from, to)) {
        if (lease.state !== 'leased' || lease.requestId !== requestId) continue
        if (lease.key === undefined || !keyed.isAvailable(lease)) continue
        const active = (activeCounts.get(lease.key) ?? keyed.activeOf(lease.key)) + 1
        activeCounts.set(lease.key, active)
        if (active <= keyConcurrency) continue
        if (next < lease.from) admitted.push({ requestId, from: next, to: lease.from })
        displaced.push({ requestId, from: lease.from, to: lease.to })
        next = lease.to
      }
      if (next < to) admitted.push({ requestId, from: next, to })
    }
    return { admitted, displaced }
  }

  async #fileAll(countMin: number): Promise<void> {
    // The caller may be applying log entries, and must not propose any meanwhile.
    await Promise.resolve()
    while (this.#parts.terms() !== undefined && this.unfiledCount >= countMin) await this.file()
  }

  /**
   * Proposes to add a range's messages to their keys' lists. Without a filter, the cursor passes aborted offsets in a
   * separate operation, because a `block` operation with a gap makes the status of all earlier jobs unknown.
   */
  #fileRange(range: MessageRange): Promise<unknown> {
    const { leader, consumerId } = this.#parts
    const hashes = new KeyRuns(range)
    const block = (from: number, gaps: readonly Gap[]): Block => {
      const keys = Array.from(this.#offsetsByKey(hashes, from, gaps), ([key, offsets]) => ({ key, offsets }))
      return { kind: 'block', consumerId, from, to: gaps.at(-1)!.from, keys }
    }
    const allGaps = [...gapsIn(range), { from: range.to, to: range.to, cause: 'aborted' } as const]
    if (range.gaps !== undefined)
      return leader.updateConsumer({
        ...block(range.from, allGaps),
        ...skipsOfBlock(leader, consumerId, range.gaps),
      })
    const proposed: Promise<unknown>[] = []
    let { from } = range
    let gaps: Gap[] = []
    for (const gap of allGaps) {
      gaps.push(gap)
      if (gap.cause === 'removed') continue
      if (from < gap.from) proposed.push(leader.updateConsumer(block(from, gaps)))
      if (gap.from < gap.to)
        proposed.push(passGaps(leader, { consumerId, now: leader.replica.appendTime }, [gap]))
      from = gap.to
      gaps = []
    }
    return Promise.all(proposed)
  }

  /**
   * Groups by key the offsets from `from` to the last gap. It leaves out the offsets in the gaps, so the `block`
   * operation passes them as finished.
   */
  #offsetsByKey(hashes: KeyRuns, from: number, gaps: readonly Gap[]): ReadonlyMap<number, readonly number[]> {
    const byKey = new Map<number, number[]>()
    let offset = from
    for (const gap of gaps) {
      for (; offset < gap.from; offset++) {
        const hash = hashes.keyAt(offset)
        const key = this.#parts.isFair || hash === undefined ? fairKeyOf(hash) : hash
        const offsets = byKey.get(key)
        if (offsets === undefined) byKey.set(key, [offset])
        else offsets.push(offset)
      }
      offset = gap.to
    }
    return byKey
  }
}
