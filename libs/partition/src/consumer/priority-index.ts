import { binarySearch } from '@sluice/foundation'
import { type BlockedMessages, type Lease, type LeaseRange, NO_REQUEST } from './lease.js'
import { PairTree } from './pair-tree.js'

/** The `key` of the lists in which jobs wait by priority (ADR 83). No message key has it. */
export const PRIORITY_KEY = 2 ** 34

/** A job's place in the order of delivery. */
export interface Rank {
  readonly priority: number
  readonly offset: number
}

export type PriorityList = Required<BlockedMessages>

/**
 * The jobs of a list that `listed` has not returned yet: those with at most this priority. At least one has exactly
 * this priority.
 */
interface Rest {
  readonly list: PriorityList
  readonly priority: number
  readonly isWhole: boolean
}

export function isPriorityList(lease: Lease): lease is PriorityList {
  return lease.key === PRIORITY_KEY
}

export function byRank(a: Rank, b: Rank): number {
  return b.priority - a.priority || a.offset - b.offset
}

export function rankOf({ priority = 0, from }: LeaseRange): Rank {
  return { priority, offset: from }
}

/** Returns the index of an offset in a list, or -1 if the list lacks it. */
export function placeIn({ offsets }: BlockedMessages, offset: number): number {
  const place = binarySearch(offsets, (other) => other < offset)
  return offsets[place] === offset ? place : -1
}

/**
 * Indexes the available leases that have a priority, most urgent first. It keeps three kinds apart: lists of jobs that
 * have only been filed, other ranges that were never delivered, and redeliveries. A list is in offset order and mixes
 * priorities, so it is indexed by its highest one. A copy takes constant time.
 */
export class PriorityIndex {
  /** The lists by their first offset. They never overlap, so an offset alone finds its list. */
  readonly #listsByOffset: PairTree<PriorityList>
  /** The lists by their highest priority, most urgent first. */
  readonly #lists: PairTree<PriorityList>
  readonly #undelivered: PairTree<LeaseRange>
  readonly #redeliveries: PairTree<LeaseRange>
  #listedCount: number

  constructor(source?: PriorityIndex) {
    this.#listsByOffset = source ? source.#listsByOffset.clone() : new PairTree()
    this.#lists = source ? source.#lists.clone() : new PairTree()
    this.#undelivered = source ? source.#undelivered.clone() : new PairTree()
    this.#redeliveries = source ? source.#redeliveries.clone() : new PairTree()
    this.#listedCount = source ? source.#listedCount : 0
  }

  get isEmpty(): boolean {
    return this.#lists.isEmpty && this.#undelivered.isEmpty && this.#redeliveries.isEmpty
  }

  /** The number of jobs in lists. */
  get listedCount(): number {
    return this.#listedCount
  }

  get lastList(): PriorityList | undefined {
    return this.#listsByOffset.last
  }

  /** Returns the last list that begins at or before the offset. */
  listAround(offset: number): PriorityList | undefined {
    return this.#listsByOffset.before(offset + 1, 0)
  }

  listOf(offset: number): PriorityList | undefined {
    const list = this.listAround(offset)
    return list !== undefined && placeIn(list, offset) >= 0 ? list : undefined
  }

  /** Returns an available lease, which need not be the most urgent one. */
  any({ onlyRedeliveries }: { readonly onlyRedeliveries: boolean }): Lease | undefined {
    return (
      this.#redeliveries.first ??
      (onlyRedeliveries ? undefined : (this.#undelivered.first ?? this.#lists.first))
    )
  }

  undelivered(): Iterable<LeaseRange> {
    return this.#undelivered.values()
  }

  redeliveries(): Iterable<LeaseRange> {
    return this.#redeliveries.values()
  }

  /**
   * Returns the most urgent jobs in the lists, in order. It merges the lists, and reads only those that it needs.
   * @param before if given, only the jobs that are delivered before this rank are returned
   */
  listed(countMax: number, before?: Rank): readonly Rank[] {
    const found: Rank[] = []
    const unopened = this.#lists.values()[Symbol.iterator]()
    /** The jobs not yet returned of each list that has been read, and all jobs of the next list. */
    const rests = new PairTree<Rest>()
    const add = (rest: Rest): void => rests.set(-rest.priority, rest.list.from, rest)
    const open = (): void => {
      const { done, value: list } = unopened.next()
      if (done !== true) add({ list, priority: highestOf(list), isWhole: true })
    }
    open()
    for (let rest = rests.first; rest !== undefined; rest = rests.first) {
      const { list, priority } = rest
      const { offsets, priorities } = list
      let next = -Infinity
      for (let i = 0; i < offsets.length; i++) {
        const other = priorities[i]!
        if (other === priority) {
          const job = { priority, offset: offsets[i]! }
          if (found.length >= countMax || (before !== undefined && byRank(job, before) >= 0)) return found
          found.push(job)
        } else if (other < priority && other > next) next = other
      }
      rests.delete(-priority, list.from)
      if (next > -Infinity) add({ list, priority: next, isWhole: false })
      if (rest.isWhole) open()
    }
    return found
  }

  addList(list: PriorityList): void {
    this.#listsByOffset.set(list.from, 0, list)
    this.#lists.set(-highestOf(list), list.from, list)
    this.#listedCount += list.offsets.length
  }

  replaceList(list: PriorityList, next: PriorityList): void {
    this.#lists.delete(-highestOf(list), list.from)
    this.#listedCount -= list.offsets.length
    this.addList(next)
  }

  removeList(list: PriorityList): void {
    this.#listsByOffset.delete(list.from, 0)
    this.#lists.delete(-highestOf(list), list.from)
    this.#listedCount -= list.offsets.length
  }

  has(range: LeaseRange): boolean {
    return this.#treeOf(range).get(-range.priority!, range.from) === range
  }

  add(range: LeaseRange): void {
    this.#treeOf(range).set(-range.priority!, range.from, range)
  }

  /** Removes a range. Returns false if it was not available. */
  remove(range: LeaseRange): boolean {
    return this.#treeOf(range).delete(-range.priority!, range.from)
  }

  /** Returns the index's contents, for comparison with a rebuilt index. */
  contents(): object {
    const trees = [this.#listsByOffset, this.#lists, this.#undelivered, this.#redeliveries]
    return [this.#listedCount, trees.map((tree) => [...tree.values()])]
  }

  #treeOf({ requestId }: LeaseRange): PairTree<LeaseRange> {
    return requestId === NO_REQUEST ? this.#undelivered : this.#redeliveries
  }
}

function highestOf({ priorities }: PriorityList): number {
  let highest = priorities[0]!
  for (let i = 1; i < priorities.length; i++) if (priorities[i]! > highest) highest = priorities[i]!
  return highest
}
