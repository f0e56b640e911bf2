import type { OffsetRange } from '../outcomes/outcome-window.js'
import { LeaseIndex } from './lease-index.js'
import type { KeyBacklog, LeaseOperation, LimitedRange } from './lease-operation.js'
import { expired, leased, type LeaseOf, named, partOf, ready } from './lease-transitions.js'
import { afterExpiry, countOf, isFailing, type Lease, type LeaseRange } from './lease.js'
import { isPriorityList, placeIn, PRIORITY_KEY, type PriorityList } from './priority-index.js'

/** The most offsets in one blocked list. It is small, because delivering one message copies the rest of the list. */
const BLOCKED_TOGETHER_MAX = 128

/** Maximum number of leases that hold several keys. Looking up a key checks each of them. */
export const MULTI_KEYED_MAX = 8

export interface LeaseChanges {
  readonly written: readonly Lease[]
  /** The first offsets of the leases to delete from the database. */
  readonly removed: readonly number[] | 'all'
}

/**
 * The unacknowledged messages of one consumer in one partition, as ranges and blocked lists. It splits them as single
 * messages change state, and tracks the changes for the next flush.
 */
export class LeaseRanges {
  #index: LeaseIndex
  /** Whether the database has a row for each changed lease, by first offset. `undefined` if all must be rewritten. */
  #changed: Map<number, boolean> | undefined

  /** Copies `source` in constant time. */
  constructor(source?: LeaseRanges) {
    this.#index = new LeaseIndex(source?.index)
  }

  get index(): LeaseIndex {
    return this.#index
  }

  add(lease: Lease): void {
    this.#touch(lease.from, false)
    this.#index.add(lease)
  }

  /** Returns the leases to write and to delete since the last call. The first call returns all leases. */
  takeChanges(): LeaseChanges {
    const changed = this.#changed
    this.#changed = new Map()
    if (changed === undefined) return { written: this.#index.within(0, Infinity), removed: 'all' }
    const written: Lease[] = []
    const removed: number[] = []
    for (const [from, isStored] of changed) {
      const lease = this.#index.at(from)
      if (lease !== undefined) written.push(lease)
      else if (isStored) removed.push(from)
    }
    return { written, removed }
  }

  clear(): void {
    this.#index = new LeaseIndex()
    this.markAllChanged()
  }

  leaseNew(operation: LeaseOf): void {
    const { from, to, key, keys, requestId, attempt, at, until, isDead, isolation } = operation
    // Every replica runs this for every delivery, and a literal is much faster than a spread.
    const range: LeaseRange =
      key === undefined && isDead === undefined && isolation === undefined
        ? { state: 'leased', from, to, requestId, until, deliveries: 1, deliveredAt: [at], attempt }
        : leased(ready(from, to, key), operation)
    this.add(named(keys === undefined ? range : { ...range, keys }, operation.worker))
    this.splitByKey(MULTI_KEYED_MAX)
  }

  /**
   * Leases messages that the cursor has already passed. Returns false, without a change, if any of them is not in the
   * table, is being cancelled, or is after a message in its key's blocked list that is not leased with it.
   */
  leaseAgain(operation: LeaseOf): boolean {
    const { from, to, offsets } = operation
    this.splitByKey()
    if (this.#index.priorities?.listOf(from) !== undefined)
      return (offsets !== undefined || to === from + 1) && this.#leaseListed(offsets ?? [from], operation)
    if (offsets !== undefined) return this.#leaseBlocked(offsets, operation)
    const found = this.#index.within(from, to)
    const [first] = found
    if (first?.state === 'blocked') {
      if (first.from !== from || to !== from + 1) return false
      this.keepBlocked(first, first.offsets.slice(1))
      this.add(leased(ready(from, to, first.key), operation))
      return true
    }
    const ranges = found.filter((lease) => lease.state !== 'blocked')
    if (ranges.some((range) => range.cancellation !== undefined)) return false
    const count = ranges.reduce((sum, range) => sum + Math.min(range.to, to) - Math.max(range.from, from), 0)
    if (count !== to - from) return false
    for (const range of ranges) this.add(leased(afterExpiry(this.cutOut(range, from, to)), operation))
    return true
  }

  #leaseBlocked(offsets: readonly number[], { requestId, attempt, at, until, worker }: LeaseOf): boolean {
    const left = new Set(offsets)
    const taken = []
    for (const offset of left) {
      const list = this.#index.at(offset)
      if (list?.state !== 'blocked') return false
      let count = 1
      while (count < list.offsets.length && left.delete(list.offsets[count]!)) count++
      taken.push({ list, count })
    }
    const deliveredAt = [at]
    for (const { list, count } of taken) {
      const { key } = list
      this.keepBlocked(list, list.offsets.slice(count))
      for (let i = 0; i < count; i++) {
        const from = list.offsets[i]!
        const lease: LeaseRange = {
          state: 'leased',
          from,
          to: from + 1,
          requestId,
          until,
          deliveries: 1,
          deliveredAt,
          key,
          attempt,
        }
        this.add(named(lease, worker))
      }
    }
    return true
  }

  /**
   * Leases jobs from the priority lists. Consecutive jobs with the same priority share a lease. Returns false, without
   * a change, if any job is in no list.
   */
  #leaseListed(offsets: readonly number[], { requestId, attempt, at, until, worker }: LeaseOf): boolean {
    const priorities: number[] = []
    const rests = new Map<PriorityList, Record<'offsets' | 'priorities', number[]>>()
    while (priorities.length < offsets.length) {
      const list = this.#index.priorities!.listOf(offsets[priorities.length]!)
      if (list === undefined || rests.has(list)) return false
      const rest = { offsets: list.offsets.slice(), priorities: list.priorities.slice() }
      let kept = placeIn(list, offsets[priorities.length]!)
      for (let i = kept; i < list.offsets.length; i++)
        if (priorities.length < offsets.length && list.offsets[i] === offsets[priorities.length])
          priorities.push(list.priorities[i]!)
        else {
          rest.offsets[kept] = list.offsets[i]!
          rest.priorities[kept++] = list.priorities[i]!
        }
      rest.offsets.length = rest.priorities.length = kept
      rests.set(list, rest)
    }
    for (const [list, rest] of rests) this.#shortenList(list, rest.offsets, rest.priorities)
    const deliveredAt = [at]
    for (let i = 0; i < offsets.length;) {
      const from = offsets[i]!
      const priority = priorities[i]!
      let to = from
      for (; offsets[i] === to && priorities[i] === priority; i++) to++
      this.add(
        named(
          { state: 'leased', from, to, requestId, until, deliveries: 1, deliveredAt, attempt, priority },
          worker,
        ),
      )
    }
    return true
  }

  /** Records the attempt and stall limits of the messages that a request has just leased. */
  limit(requestId: string, ranges: readonly LimitedRange[]): void {
    this.splitByKey()
    for (const { from, to, ...limits } of ranges)
      for (const lease of this.#index.within(from, to))
        if (lease.state === 'leased' && lease.requestId === requestId)
          this.add({ ...this.cutOut(lease, from, to), ...limits })
  }

  /** Adds jobs to the priority lists. Their offsets must be higher than all others in the table. */
  prioritise({ offsets, priorities }: Pick<PriorityList, 'offsets' | 'priorities'>): void {
    const last = this.#index.priorities?.lastList
    let at = 0
    if (last !== undefined && last.offsets.length < BLOCKED_TOGETHER_MAX) {
      at = BLOCKED_TOGETHER_MAX - last.offsets.length
      this.remove(last)
      this.#addList(
        last.offsets.concat(offsets.slice(0, at)),
        last.priorities.concat(priorities.slice(0, at)),
      )
    }
    for (; at < offsets.length; at += BLOCKED_TOGETHER_MAX)
      this.#addList(
        offsets.slice(at, at + BLOCKED_TOGETHER_MAX),
        priorities.slice(at, at + BLOCKED_TOGETHER_MAX),
      )
  }

  /**
   * Replaces a priority list with what is left of it, in place if its first offset stays. That is the fast path: if
   * priorities vary from job to job, every delivery shortens a list on every replica, and most leave its first offset
   * unchanged.
   */
  #shortenList(list: PriorityList, offsets: readonly number[], priorities: readonly number[]): void {
    const { from } = list
    if (offsets[0] === from) {
      this.#touch(from, true)
      this.#index.replaceList(list, { state: 'blocked', from, key: PRIORITY_KEY, offsets, priorities })
    } else {
      this.remove(list)
      this.#addList(offsets, priorities)
    }
  }

  #addList(offsets: readonly number[], priorities: readonly number[]): void {
    if (offsets.length > 0)
      this.add({ state: 'blocked', from: offsets[0]!, key: PRIORITY_KEY, offsets, priorities })
  }

  setAside(from: number, to: number, key: number | undefined, priority?: number): void {
    if (key === undefined) this.add(ready(from, to, undefined, priority))
    else this.block({ key, offsets: Array.from({ length: to - from }, (_, i) => from + i) })
  }

  /** Adds messages to the blocked lists of their key. Their offsets must be higher than all others in the table. */
  block({ key, offsets }: KeyBacklog): void {
    this.splitByKey()
    const last = this.#index.lastOfKey(key)
    let all = offsets
    if (last?.state === 'blocked' && last.offsets.length < BLOCKED_TOGETHER_MAX) {
      this.remove(last)
      all = [...last.offsets, ...offsets]
    }
    for (let at = 0; at < all.length; at += BLOCKED_TOGETHER_MAX)
      this.add({ state: 'blocked', from: all[at]!, key, offsets: all.slice(at, at + BLOCKED_TOGETHER_MAX) })
  }

  /**
   * Marks overdue jobs as expired, which makes them due for the dead-letter topic.
   * @param isNew whether the cursor has just passed the messages, so that they are not in the table
   */
  expire(
    { from, to, offsets, keys, at, keepsErrors }: Extract<LeaseOperation, { readonly kind: 'expire' }>,
    isNew: boolean,
  ): void {
    this.splitByKey()
    const untried = isNew ? offsets : this.#takeBlocked(keys, new Set(offsets), [from, to])
    for (const [start, end] of isNew ? [] : rangesOf(offsets))
      for (const lease of this.#index.within(start, end))
        if (lease.state !== 'blocked') this.add(expired(this.cutOut(lease, start, end), at, keepsErrors))
    for (const [start, end] of rangesOf(untried)) this.add(expired(ready(start, end, undefined), at))
  }

  /** Removes the given offsets from the blocked lists of these keys, and returns those that it found, in ascending order. */
  #takeBlocked(
    keys: readonly number[],
    offsets: ReadonlySet<number>,
    [from, to]: OffsetRange,
  ): readonly number[] {
    const taken: number[] = []
    for (const key of keys)
      for (let before = to; before > from;) {
        const lease =
          key === PRIORITY_KEY
            ? this.#index.priorities?.listAround(before - 1)
            : this.#index.lastOfKey(key, before)
        before = lease?.from ?? from
        if (lease?.state !== 'blocked') continue
        const kept: number[] = []
        for (const offset of lease.offsets) (offsets.has(offset) ? taken : kept).push(offset)
        this.keepBlocked(lease, kept)
      }
    return taken.sort((a, b) => a - b)
  }

  /**
   * Exempts one job from its deadline. A blocked message can be found only with its `key`, and must be the last of that
   * key.
   */
  ignoreDeadline(offset: number, key?: number): void {
    const lease = this.take(offset, key)
    if (lease !== undefined) this.add({ ...lease, ignoresDeadline: true })
  }

  /**
   * Marks the dead jobs in [from, to) as failed. It skips a job that was cancelled meanwhile, which may still end as
   * cancelled.
   */
  fail(from: number, to: number): void {
    for (const lease of this.#index.within(from, to))
      if (lease.state !== 'blocked' && isFailing(lease) && lease.cancellation === undefined)
        this.add({ ...this.cutOut(lease, from, to), hasFailed: true })
  }

  endBackoff(offset: number): void {
    const [lease] = this.#index.within(offset, offset + 1)
    if (lease?.state === 'backing-off')
      this.add({ ...this.cutOut(lease, offset, offset + 1), state: 'ready', until: 0 })
  }

  /** Removes and returns one message. A blocked message can be found only with its `key`. */
  take(offset: number, key: number | undefined): LeaseRange | undefined {
    this.splitByKey()
    const [found] = this.#index.within(offset, offset + 1)
    if (found !== undefined && found.state !== 'blocked') return this.cutOut(found, offset, offset + 1)
    const list =
      found ??
      this.#index.priorities?.listOf(offset) ??
      (key === undefined ? undefined : this.#index.lastOfKey(key, offset))
    if (list?.state !== 'blocked' || !list.offsets.includes(offset)) return undefined
    this.keepBlocked(
      list,
      list.offsets.filter((one) => one !== offset),
    )
    return ready(offset, offset + 1, list.key, list.priorities?.[placeIn(list, offset)])
  }

  /**
   * Drops the messages before an offset, and returns their number. Leased ones stay, because the worker may still
   * acknowledge them.
   */
  dropBefore(offset: number): number {
    let count = 0
    this.splitByKey()
    for (const lease of this.#index.within(0, offset))
      if (lease.state === 'blocked') {
        const kept = lease.offsets.filter((one) => one >= offset)
        count += lease.offsets.length - kept.length
        this.keepBlocked(lease, kept)
      } else if (lease.state !== 'leased') count += countOf(this.cutOut(lease, 0, offset))
      else if (lease.to > offset) this.add(this.cutOut(lease, 0, offset))
    return count
  }

  protected markAllChanged(): void {
    this.#changed = undefined
  }

  /** Removes and returns the part of a range that lies in [from, to). */
  protected cutOut(range: LeaseRange, from: number, to: number): LeaseRange {
    this.remove(range)
    if (from <= range.from && range.to <= to) return range
    if (range.from < from) this.add(partOf(range, range.from, from))
    if (to < range.to) this.add(partOf(range, to, range.to))
    return partOf(range, Math.max(range.from, from), Math.min(range.to, to))
  }

  /** Replaces the leases that hold several keys with one lease per message, if there are more than `keptMax` of them. */
  protected splitByKey(keptMax = 0): void {
    const { multiKeyed } = this.#index
    if (multiKeyed.length <= keptMax) return
    for (const range of multiKeyed) {
      const { requestId, until, deliveries, deliveredAt } = range
      const attempt = range.attempt!
      this.remove(range)
      // A literal is much faster than a spread.
      for (const [i, key] of range.keys!.entries()) {
        const from = range.from + i
        this.add(
          named(
            {
              state: 'leased',
              from,
              to: from + 1,
              requestId,
              until,
              deliveries,
              deliveredAt,
              key,
              attempt,
            },
            range.worker,
          ),
        )
      }
    }
  }

  protected keepBlocked(lease: Lease & { readonly state: 'blocked' }, offsets: readonly number[]): void {
    this.remove(lease)
    if (isPriorityList(lease)) {
      let place = 0
      this.#addList(
        offsets,
        offsets.map((offset) => lease.priorities[(place = lease.offsets.indexOf(offset, place))]!),
      )
    } else if (offsets.length > 0) this.add({ state: 'blocked', from: offsets[0]!, key: lease.key, offsets })
  }

  protected remove(lease: Lease): void {
    this.#touch(lease.from, true)
    this.#index.remove(lease)
    if (this.#changed?.get(lease.from) === false) this.#changed.delete(lease.from)
  }

  #touch(from: number, isStored: boolean): void {
    if (this.#changed?.has(from) === false) this.#changed.set(from, isStored)
  }
}

/** Joins ascending offsets into ranges of consecutive ones. */
function rangesOf(offsets: readonly number[]): readonly OffsetRange[] {
  const ranges: [number, number][] = []
  for (const offset of offsets) {
    const last = ranges.at(-1)
    if (last?.[1] === offset) last[1]++
    else ranges.push([offset, offset + 1])
  }
  return ranges
}
