import { ALL_PRIORITIES, type DeliveryRank, type PriorityRange } from '@sluice/domain'
import { type Backlog, BACKLOGS, hasFarExpiry, untriedBacklog } from './backlog.js'
import type { ConsumerLeases } from './consumer-leases.js'
import { isExpired, type Lease } from './lease.js'

/**
 * The longest partly cancelled range of new messages in which each offset is checked for a cancellation. A longer one
 * is split in half first.
 */
const EXAMINED_TOGETHER_MAX = 64

export interface DeliveryQuery {
  readonly states: readonly ('waiting' | 'retrying')[]
  readonly priority?: PriorityRange | undefined
  readonly after: DeliveryRank
  readonly isReversed: boolean
  readonly limit: number
  /** The offset at which the search ends. No message between the consumer's cursor and it may have a priority. */
  readonly end: number
  /**
   * Converts the end of a job's backoff, on the leader's clock, to the `dueAt` of its rank. A later `until` must never
   * give a lower result.
   */
  dueAtOf(until: number): number
}

/** A sort key: a rank's `dueAt`, priority and offset, with signs that make the list's order ascending. */
type Key = readonly [number, number, number]

/**
 * Finds the next jobs of a consumer in the order in which its leader delivers them, without reading a message. It visits the
 * most promising node of the lease table first, and skips each node that cannot improve the jobs found so far.
 */
export class DeliverySearch {
  readonly #query: DeliveryQuery
  readonly #priority: PriorityRange
  readonly #sign: 1 | -1
  readonly #after: Key
  readonly #now: number
  readonly #logStart: number
  readonly #leases: Iterable<Lease>
  readonly #found: Key[] = []
  /** The last key of the page, once enough jobs have been found to fill it. */
  #last: Key = [Infinity, 0, 0]

  /** Starts a search of the leases as they are during this call. Later changes do not affect its result. */
  constructor(leases: ConsumerLeases, query: DeliveryQuery) {
    this.#query = query
    this.#priority = query.priority ?? ALL_PRIORITIES
    this.#sign = query.isReversed ? -1 : 1
    this.#after = this.#keyOf(query.after)
    this.#now = leases.now
    this.#logStart = leases.logStart
    this.#leases = leases.byOffset.search(
      BACKLOGS,
      (backlog) => compareKeys(this.#firstKeyIn(backlog), this.#last) < 0,
      (a, b) => compareKeys(this.#firstKeyIn(a), this.#firstKeyIn(b)),
    )
    this.#addNew(leases, leases.cursor, query.end)
  }

  /** Returns the first `limit` ranks that follow `after`. It yields 1 for each lease, so that a `Task` can pause it. */
  *run(): Generator<number, readonly DeliveryRank[]> {
    for (const lease of this.#leases) {
      if (lease.state === 'blocked') {
        const { offsets, priorities } = lease
        for (let i = 0; i < offsets.length; i++)
          this.#add({ dueAt: 0, priority: priorities?.[i] ?? 0, offset: offsets[i]! })
      } else this.#addRange({ dueAt: this.#dueAtOf(lease.until), priority: lease.priority ?? 0 }, lease)
      yield 1
    }
    this.#keepFirst()
    // Adding 0 turns a negative zero into 0.
    return this.#found.map(([dueAt, priority, offset]) => ({
      dueAt: this.#sign * dueAt + 0,
      priority: -this.#sign * priority + 0,
      offset: this.#sign * offset + 0,
    }))
  }

  /** Adds the messages that the cursor has not reached, except the cancelled ones. */
  #addNew(leases: ConsumerLeases, from: number, to: number): void {
    if (from >= to || compareKeys(this.#firstKeyIn(untriedBacklog(from, to)), this.#last) >= 0) return
    const cancelledCount = leases.outcomeLog?.cancelled.countFrom(from, to) ?? 0
    if (cancelledCount === to - from) return
    if (cancelledCount === 0) this.#addRange({ dueAt: 0, priority: 0 }, { from, to })
    else if (to - from <= EXAMINED_TOGETHER_MAX) {
      for (let offset = from; offset < to; offset++)
        if (!leases.isCancelled(offset)) this.#add({ dueAt: 0, priority: 0, offset })
    } else {
      const middle = Math.floor((from + to) / 2)
      const halves = [[from, middle] as const, [middle, to] as const]
      for (const half of this.#query.isReversed ? halves.reverse() : halves) this.#addNew(leases, ...half)
    }
  }

  #addRange(
    { dueAt, priority }: Omit<DeliveryRank, 'offset'>,
    { from, to }: Pick<Backlog, 'from' | 'to'>,
  ): void {
    const start = Math.max(from, this.#logStart)
    const keys = [start, to - 1].map((offset) => this.#keyOf({ dueAt, priority, offset })).sort(compareKeys)
    const first = start < to ? firstAfter(this.#after, keys[0]!, keys[1]!) : undefined
    if (first === undefined) return
    const last = Math.min(keys[1]![2], first[2] + this.#query.limit - 1)
    for (let place = first[2]; place <= last; place++)
      this.#add({ dueAt, priority, offset: this.#sign * place })
  }

  #add(rank: DeliveryRank): void {
    const { min, max } = this.#priority
    if (rank.priority < min || rank.priority > max || rank.offset < this.#logStart) return
    const key = this.#keyOf(rank)
    if (compareKeys(key, this.#after) <= 0 || compareKeys(key, this.#last) >= 0) return
    if (this.#found.push(key) % this.#query.limit === 0) this.#keepFirst()
  }

  #keepFirst(): void {
    const { limit } = this.#query
    this.#found.sort(compareKeys).splice(limit)
    this.#last = this.#found[limit - 1] ?? this.#last
  }

  /**
   * Returns a lower bound of the sort keys of the backlog's jobs that match the query, or `NO_KEY` if none can match.
   */
  #firstKeyIn(backlog: Backlog): Key {
    const { states, isReversed } = this.#query
    const { from, to, firstUntil, lastUntil } = backlog
    const [min, max] = [Math.max(backlog.min, this.#priority.min), Math.min(backlog.max, this.#priority.max)]
    const isFar = hasFarExpiry(backlog, this.#now)
    const hasRetrying = states.includes('retrying') && (backlog.retryingFrom <= this.#now || isFar)
    if (min > max || !(hasRetrying || (backlog.hasWaiting && states.includes('waiting')))) return NO_KEY
    const firstDueAt = hasRetrying && !isFar ? this.#query.dueAtOf(firstUntil) : 0
    const first = this.#keyOf({ dueAt: firstDueAt, priority: max, offset: from })
    const lastDueAt = hasRetrying ? this.#query.dueAtOf(lastUntil) : 0
    const last = this.#keyOf({ dueAt: lastDueAt, priority: min, offset: to - 1 })
    return (
      (isReversed ? firstAfter(this.#after, last, first) : firstAfter(this.#after, first, last)) ?? NO_KEY
    )
  }

  #dueAtOf(until: number): number {
    return until > this.#now && isExpired(until, this.#now) ? 0 : this.#query.dueAtOf(until)
  }

  #keyOf({ dueAt, priority, offset }: DeliveryRank): Key {
    return [this.#sign * dueAt, -this.#sign * priority, this.#sign * offset]
  }
}

/** The key that stands for no job. It sorts after every other key, and equals `#last` while the page is not full. */
const NO_KEY: Key = [Infinity, 0, 0]

function compareKeys(a: Key, b: Key): number {
  // The difference of two infinities is NaN, which is falsy like 0.
  return a[0] - b[0] || a[1] - b[1] || a[2] - b[2]
}

/** Returns the first key after `after` whose numbers are each between those of `low` and `high`. */
function firstAfter(after: Key, low: Key, high: Key): Key | undefined {
  const isWithin = (i: 0 | 1): boolean => low[i] <= after[i] && after[i] <= high[i]
  const next = (i: 0 | 1 | 2): number => Math.max(low[i], after[i] + 1)
  if (isWithin(0) && isWithin(1) && after[2] < high[2]) return [after[0], after[1], next(2)]
  if (isWithin(0) && after[1] < high[1]) return [after[0], next(1), low[2]]
  return after[0] < high[0] ? [next(0), low[1], low[2]] : undefined
}
