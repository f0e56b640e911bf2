import { checkDerived } from '@sluice/foundation'
import { ChangedKeys } from './changed-keys.js'
import { FairIndex } from './fair-index.js'
import { isFairKey } from './fair-keys.js'
import { afterExpiry, countOf, isExpired, type Lease, type LeaseRange, sizeOf } from './lease.js'
import type { Searchable } from './offset-extents.js'
import { PairTree } from './pair-tree.js'
import { isPriorityList, PriorityIndex, type PriorityList } from './priority-index.js'

/** The most expired leases and backoffs that one call of `advance` processes. */
const ADVANCED_MAX = 10_000
/** Up to this many leases, a scan is cheaper than an index by request, which hashes each id on every replica. */
const SCANNED_MAX = 8

/**
 * Returns a lease's major key in `#keyed`. Within a key, a leased message sorts first, so that an earlier message that
 * was redriven waits for it.
 */
const keyRankOf = ({ key, state }: Lease): number => 2 * key! + (state === 'leased' ? 0 : 1)
const byKey = (a: Lease, b: Lease): number => keyRankOf(a) - keyRankOf(b) || a.from - b.from
/**
 * Returns whether a lease is indexed as waiting or available even if it is not the first of its key. A cancelled lease
 * must be able to expire, for example after a cancellation has restored a lease that a seek had ended. A dead job must
 * get its dead letter even while an earlier job that was retried is still waiting.
 */
const ignoresOrder = (lease: Lease): boolean =>
  lease.state !== 'blocked' &&
  (lease.isDead === true || (lease.state === 'leased' && lease.cancellation !== undefined))

/**
 * Returns a message's rank in `#failed`, which is its number of attempts. Dead messages rank highest. A job with its
 * own limit ranks just below them once it has reached that limit, and has the rank 0 before, because the group's limit
 * does not apply to it.
 */
function attemptsOf(lease: LeaseRange): number {
  if (lease.isDead === true) return Number.MAX_SAFE_INTEGER
  const { deliveries, deliveriesMax } = afterExpiry(lease)
  if (deliveriesMax === undefined) return deliveries
  return deliveries >= deliveriesMax ? Number.MAX_SAFE_INTEGER - 1 : 0
}

function hasPriority(lease: Lease): lease is LeaseRange & { readonly priority: number } {
  return lease.state !== 'blocked' && lease.priority !== undefined
}

/**
 * Returns whether a lease's messages count as `untried`: they have had no attempt, and are not postponed. An expired
 * job counts too, except during its move to the dead-letter topic, or once it has failed.
 */
function isUntried(lease: Lease): boolean {
  if (lease.state === 'blocked') return true
  if (lease.hasExpired === true) return lease.state !== 'leased' && lease.hasFailed !== true
  return lease.deliveries === 0 && lease.state !== 'backing-off'
}

/** The `keys` of leases as sets. Only a partition's leader looks keys up, so they are built on first use. */
const keySets = new WeakMap<readonly number[], ReadonlySet<number>>()

function keySetOf(keys: readonly number[]): ReadonlySet<number> {
  let set = keySets.get(keys)
  if (set === undefined) keySets.set(keys, (set = new Set(keys)))
  return set
}

/** The latest result of `hashOf`, because consecutive lookups are usually for the same request. */
const lastHashed = { requestId: '', hash: 0 }

function hashOf(requestId: string): number {
  if (requestId === lastHashed.requestId) return lastHashed.hash
  let hash = 0
  for (let i = 0; i < requestId.length; i++) hash = (Math.imul(hash, 31) + requestId.charCodeAt(i)) | 0
  lastHashed.requestId = requestId
  return (lastHashed.hash = hash)
}

/** The queries with which a leader chooses among keys. */
export type KeyedLeases = Pick<
  LeaseIndex,
  | 'activeCount'
  | 'activeOf'
  | 'changedKeys'
  | 'failed'
  | 'hasFairKeys'
  | 'isAvailable'
  | 'nextOfKey'
  | 'within'
>

/**
 * Indexes the leases of one consumer in one partition. Every lookup and change takes logarithmic time, and a copy takes
 * constant time.
 *
 * Messages can be delivered unless they are dead letters (`parked`) or wait for an earlier message with the same key.
 * Deliverable messages are `waiting` until their lease or backoff expires, and `available` afterwards. That split
 * depends on the clock and is not replicated, so applying a Raft log entry must never depend on it.
 *
 * The messages of a fair key never wait for each other. Its blocked lists are reached only through `nextOfKey`.
 * Available messages with a priority are reached only through `priorities`.
 */
export class LeaseIndex {
  readonly changedKeys: ChangedKeys
  readonly #all: PairTree<Lease>
  readonly #keyed: PairTree<Lease>
  /**
   * The leases in state `leased`, by the hash of their request id. This index exists at least while there are more than
   * `SCANNED_MAX` leases.
   */
  #leased: PairTree<LeaseRange> | undefined
  readonly #waiting: PairTree<LeaseRange>
  readonly #available: PairTree<Lease>
  /**
   * The available messages whose `attemptsOf` is above 0, highest first, so that those that are due for the dead-letter
   * topic come first.
   */
  readonly #failed: PairTree<LeaseRange>
  /** The expired leases of cancelled messages, which never become available. */
  #lapsed: PairTree<LeaseRange> | undefined
  /** The jobs that have missed their deadlines. They are neither waiting nor available, so no delivery sees them. */
  #expiredJobs: PairTree<LeaseRange> | undefined
  #cancellingCount = 0
  #deadCount = 0
  #unmovedCount = 0
  /** The leases that hold several keys. The array is replaced instead of changed, because copies of the index share it. */
  #multiKeyed: readonly LeaseRange[] = []
  readonly #counts: Record<Lease['state'] | 'untried' | 'bytes', number>
  #advancedTo: number
  #fair: FairIndex | undefined
  #priorities: PriorityIndex | undefined
  #unkeyedAvailableCount = 0

  constructor(source?: LeaseIndex) {
    this.changedKeys = source?.changedKeys ?? new ChangedKeys()
    if (source === undefined) {
      this.#all = new PairTree()
      this.#keyed = new PairTree()
      this.#waiting = new PairTree()
      this.#available = new PairTree()
      this.#failed = new PairTree()
      this.#counts = { ready: 0, leased: 0, 'backing-off': 0, blocked: 0, parked: 0, untried: 0, bytes: 0 }
      this.#advancedTo = 0
      return
    }
    this.#all = source.#all.clone()
    this.#keyed = source.#keyed.clone()
    this.#leased = source.#leased?.clone()
    this.#waiting = source.#waiting.clone()
    this.#available = source.#available.clone()
    this.#failed = source.#failed.clone()
    this.#lapsed = source.#lapsed?.clone()
    this.#expiredJobs = source.#expiredJobs?.clone()
    this.#cancellingCount = source.#cancellingCount
    this.#deadCount = source.#deadCount
    this.#unmovedCount = source.#unmovedCount
    this.#multiKeyed = source.#multiKeyed
    this.#counts = { ...source.#counts }
    this.#advancedTo = source.#advancedTo
    this.#fair = source.#fair && new FairIndex(source.#fair)
    this.#priorities = source.#priorities && new PriorityIndex(source.#priorities)
    this.#unkeyedAvailableCount = source.#unkeyedAvailableCount
  }

  /**
   * The number of messages in each state. `untried` counts the messages for which `isUntried` is true. `bytes` is the
   * estimated size of the leases, without the priority lists.
   */
  get counts(): Readonly<Record<Lease['state'] | 'untried' | 'bytes', number>> {
    return this.#counts
  }

  get priorities(): PriorityIndex | undefined {
    return this.#priorities
  }

  get byOffset(): Searchable<Lease> {
    return this.#all
  }

  get size(): number {
    return this.#all.size
  }

  get isEmpty(): boolean {
    return this.#all.isEmpty
  }

  get firstOffset(): number | undefined {
    return this.#all.first?.from
  }

  get hasCancelling(): boolean {
    return this.#cancellingCount > 0
  }

  get hasDead(): boolean {
    return this.#deadCount > 0
  }

  /** The number of failed jobs whose move to the dead-letter topic has not ended. */
  get unmovedCount(): number {
    return this.#unmovedCount
  }

  lapsed(): readonly LeaseRange[] {
    return this.#lapsed?.collect(0, Infinity) ?? []
  }

  /** Like `within` without an end, but lazy. */
  startingAt(from: number): Iterable<Lease> {
    return this.#all.values(this.within(from, from + 1)[0]?.from ?? from)
  }

  at(from: number): Lease | undefined {
    return this.#all.get(from, 0)
  }

  /**
   * Returns the leases that overlap [from, to), in offset order. A list of undelivered messages (`BlockedMessages`) is
   * included only if its first offset is in the range.
   */
  within(from: number, to: number): readonly Lease[] {
    const before = this.#all.before(from, 0)
    const found = before !== undefined && before.state !== 'blocked' && before.to > from ? [before] : []
    return this.#all.collect(from, to, found)
  }

  /** Returns the leases that a request holds, in offset order. */
  heldBy(requestId: string): readonly LeaseRange[] {
    if (this.#counts.leased === 0) return []
    const isHeld = (lease: Lease): lease is LeaseRange =>
      lease.state === 'leased' && lease.requestId === requestId
    if (this.#leased === undefined) return this.#all.collect(0, Infinity).filter(isHeld)
    const hash = hashOf(requestId)
    return this.#leased.collect(hash, hash + 1).filter(isHeld)
  }

  /**
   * Returns the leases in state `leased`, including expired ones. Their order must never change, because a seek stores
   * its revoked leases in that order.
   */
  held(): Iterable<LeaseRange> {
    return (this.#leased ?? this.#indexByRequest()).values()
  }

  #indexByRequest(): PairTree<LeaseRange> {
    const leased = new PairTree<LeaseRange>()
    for (const lease of this.#all.collect(0, Infinity))
      if (lease.state === 'leased') leased.set(hashOf(lease.requestId), lease.from, lease)
    return leased
  }

  get multiKeyed(): readonly LeaseRange[] {
    return this.#multiKeyed
  }

  /** Returns the lease that later messages with this key hash have to wait for. */
  holderOfKey(key: number): Lease | undefined {
    for (const lease of this.#multiKeyed) if (keySetOf(lease.keys!).has(key)) return lease
    return this.#keyed.isEmpty ? undefined : this.#firstOfKey(key)
  }

  #firstOfKey(key: number): Lease | undefined {
    const first = this.#keyed.atOrAfter(2 * key, 0)
    return first?.key === key ? first : undefined
  }

  /** Returns the last lease of a key that starts before `offset` and is not in state `leased`. */
  lastOfKey(key: number, offset = Infinity): Lease | undefined {
    const last = this.#keyed.before(2 * key + 1, offset)
    return last?.key === key && last.state !== 'leased' ? last : undefined
  }

  /** Whether any undelivered messages wait under a fair key (see `fair-keys.ts`). Fair keys sort last in `#keyed`. */
  get hasFairKeys(): boolean {
    return isFairKey(this.#keyed.last?.key)
  }

  /** The number of unexpired leases with a fair key. */
  get activeCount(): number {
    return this.#fair?.activeCount ?? 0
  }

  activeOf(key: number): number {
    return this.#fair?.activeOf(key) ?? 0
  }

  /** Returns a key's next deliverable lease after `previous`: redeliveries first, and then the blocked lists. */
  nextOfKey(key: number, previous?: Lease): Lease | undefined {
    if (!isFairKey(key)) {
      const first = previous === undefined ? this.#firstOfKey(key) : undefined
      return first !== undefined && this.isAvailable(first) ? first : undefined
    }
    if (previous?.state !== 'blocked')
      return this.#fair?.dueAfter(key, previous?.from ?? -1) ?? this.#firstOfKey(key)
    const next = this.#keyed.atOrAfter(keyRankOf(previous), previous.from + 1)
    return next?.key === key ? next : undefined
  }

  nextUnkeyed(offset: number): Lease | undefined {
    if (this.#unkeyedAvailableCount === 0) return undefined
    for (const lease of this.#available.values(offset)) if (lease.key === undefined) return lease
    return undefined
  }

  /**
   * Makes the messages whose lease or backoff has expired by `now` available for redelivery. One call handles up to
   * `ADVANCED_MAX` leases.
   */
  advance(now: number): void {
    // If the time has gone back, the expired leases are scheduled again. A new leader's clock may be behind the one that
    // this replica used in an earlier term.
    if (now < this.#advancedTo)
      for (const lease of [
        ...this.#available.values(),
        ...(this.#priorities?.redeliveries() ?? []),
        ...this.lapsed(),
      ]) {
        this.#unschedule(lease)
        this.#schedule(lease)
        this.changedKeys.add(lease.key)
      }
    this.#advancedTo = now
    for (let count = 0; count < ADVANCED_MAX && !this.#waiting.isEmpty; count++) {
      const first = this.#waiting.first!
      const lease = first.until <= now ? first : this.#waiting.last!
      if (!isExpired(lease.until, now)) return
      this.#expire(lease)
    }
  }

  nextExpiredJobs(offset: number): LeaseRange | undefined {
    return this.#expiredJobs?.atOrAfter(offset, 0)
  }

  nextAvailable(offset: number): Lease | undefined {
    return this.#available.atOrAfter(offset, 0)
  }

  isAvailable(lease: Lease): boolean {
    if (hasPriority(lease)) return this.#priorities?.has(lease) === true
    return this.#available.get(lease.from, 0) === lease
  }

  failed(): Iterable<LeaseRange> {
    return this.#failed.isEmpty ? [] : this.#failed.values()
  }

  /** The leases and backoffs that have not ended, earliest end first. */
  waiting(): Iterable<LeaseRange> {
    return this.#waiting.values()
  }

  get nextExpiry(): number | undefined {
    return this.#waiting.first?.until
  }

  add(lease: Lease): void {
    this.#all.set(lease.from, 0, lease)
    if (isPriorityList(lease)) {
      this.#countList(lease, 1).addList(lease)
      return
    }
    this.#count(lease, 1)
    if (lease.state === 'leased') this.#leased?.set(hashOf(lease.requestId), lease.from, lease)
    if (this.#all.size > SCANNED_MAX) this.#leased ??= this.#indexByRequest()
    if (lease.state === 'leased' && lease.keys !== undefined) this.#multiKeyed = [...this.#multiKeyed, lease]
    this.changedKeys.add(lease.key)
    if (isFairKey(lease.key)) {
      this.#fair ??= new FairIndex()
      if (lease.state === 'blocked') {
        this.#keyed.set(keyRankOf(lease), lease.from, lease)
        return
      }
    } else if (lease.key !== undefined) {
      const first = this.#firstOfKey(lease.key)
      this.#keyed.set(keyRankOf(lease), lease.from, lease)
      if (first !== undefined && byKey(first, lease) < 0) {
        if (!ignoresOrder(lease)) return
      } else if (first !== undefined && !ignoresOrder(first)) this.#unschedule(first)
    }
    this.#schedule(lease)
  }

  /** Replaces a priority list with another that has the same first offset. */
  replaceList(list: PriorityList, next: PriorityList): void {
    this.#all.set(next.from, 0, next)
    this.#countList(list, -1)
    this.#countList(next, 1).replaceList(list, next)
  }

  remove(lease: Lease): void {
    this.#all.delete(lease.from, 0)
    if (isPriorityList(lease)) {
      this.#countList(lease, -1).removeList(lease)
      return
    }
    this.#count(lease, -1)
    if (this.#all.isEmpty) this.#leased = undefined
    else if (lease.state === 'leased') this.#leased?.delete(hashOf(lease.requestId), lease.from)
    if (lease.state === 'leased' && lease.keys !== undefined)
      this.#multiKeyed = this.#multiKeyed.filter((other) => other !== lease)
    this.changedKeys.add(lease.key)
    const isFair = isFairKey(lease.key)
    if (isFair && lease.state === 'blocked') this.#keyed.delete(keyRankOf(lease), lease.from)
    else this.#unschedule(lease)
    if (lease.key === undefined || isFair) return
    this.#keyed.delete(keyRankOf(lease), lease.from)
    const first = this.#firstOfKey(lease.key)
    if (first !== undefined && byKey(lease, first) < 0 && !ignoresOrder(first)) this.#schedule(first)
  }

  checkConsistency(): void {
    const rebuilt = new LeaseIndex()
    for (const lease of this.#all.values()) rebuilt.add(lease)
    // The rebuilt index expires the same leases as this one, because that depends on when `advance` was called.
    for (const lease of [...rebuilt.waiting()])
      if (this.#waiting.get(lease.until, lease.from) === undefined) rebuilt.#expire(lease)
    checkDerived('the lease index', this.#derived(), rebuilt.#derived())
  }

  #derived(): object {
    return {
      keyed: [...this.#keyed.values()],
      leased: [...this.held()],
      waiting: [...this.#waiting.values()],
      available: [...this.#available.values()],
      failed: [...this.#failed.values()],
      lapsed: this.lapsed(),
      expiredJobs: [...(this.#expiredJobs?.values() ?? [])],
      multiKeyed: new Set(this.#multiKeyed),
      fair: (this.#fair ?? new FairIndex()).contents(),
      priorities: (this.#priorities ?? new PriorityIndex()).contents(),
      counts: [
        this.#counts,
        this.#cancellingCount,
        this.#deadCount,
        this.#unmovedCount,
        this.#unkeyedAvailableCount,
      ],
    }
  }

  #expire(lease: LeaseRange): void {
    this.#stopWaiting(lease)
    this.changedKeys.add(lease.key)
    if (lease.cancellation === undefined) this.#makeAvailable(lease)
    else (this.#lapsed ??= new PairTree()).set(lease.from, 0, lease)
  }

  #schedule(lease: Lease): void {
    if (lease.state !== 'blocked' && lease.hasExpired === true && lease.cancellation === undefined)
      (this.#expiredJobs ??= new PairTree()).set(lease.from, 0, lease)
    else if (lease.state === 'blocked' || lease.state === 'ready') this.#makeAvailable(lease)
    else if (lease.state !== 'parked') {
      this.#waiting.set(lease.until, lease.from, lease)
      this.#fairIndexOf(lease)?.countActive(lease, 1)
    }
  }

  #stopWaiting(lease: LeaseRange): void {
    if (this.#waiting.delete(lease.until, lease.from)) this.#fairIndexOf(lease)?.countActive(lease, -1)
  }

  #fairIndexOf({ key }: LeaseRange): FairIndex | undefined {
    return isFairKey(key) ? this.#fair : undefined
  }

  #makeAvailable(lease: Lease): void {
    if (hasPriority(lease)) (this.#priorities ??= new PriorityIndex()).add(lease)
    else this.#available.set(lease.from, 0, lease)
    if (lease.state === 'blocked') return
    if (attemptsOf(lease) > 0) this.#failed.set(-attemptsOf(lease), lease.from, lease)
    if (lease.key === undefined) this.#unkeyedAvailableCount++
    this.#fairIndexOf(lease)?.addDue(lease)
  }

  #unschedule(lease: Lease): void {
    this.#lapsed?.delete(lease.from, 0)
    this.#expiredJobs?.delete(lease.from, 0)
    const wasAvailable = hasPriority(lease)
      ? this.#priorities?.remove(lease) === true
      : this.#available.delete(lease.from, 0)
    if (lease.state === 'blocked') return
    if (wasAvailable) {
      this.#failed.delete(-attemptsOf(lease), lease.from)
      if (lease.key === undefined) this.#unkeyedAvailableCount--
      this.#fairIndexOf(lease)?.removeDue(lease)
    } else this.#stopWaiting(lease)
  }

  /**
   * Adds a priority list to the counts or subtracts it, and returns the priority index. Nothing blocks these jobs, so
   * they count as ready. They have a limit of their own, instead of counting towards `bytes`.
   */
  #countList({ offsets }: PriorityList, sign: 1 | -1): PriorityIndex {
    this.#counts.ready += sign * offsets.length
    this.#counts.untried += sign * offsets.length
    if (this.#all.size > SCANNED_MAX) this.#leased ??= this.#indexByRequest()
    return (this.#priorities ??= new PriorityIndex())
  }

  #count(lease: Lease, sign: 1 | -1): void {
    const count = sign * countOf(lease)
    this.#counts[lease.state] += count
    if (isUntried(lease)) this.#counts.untried += count
    this.#counts.bytes += sign * sizeOf(lease)
    if (lease.state === 'blocked') return
    if (lease.isDead === true) this.#deadCount += sign
    if (lease.hasFailed === true) this.#unmovedCount += count
    if (lease.cancellation !== undefined) this.#cancellingCount += sign
  }
}
