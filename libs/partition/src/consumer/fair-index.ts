import sortedBTree from 'sorted-btree'
import type { LeaseRange } from './lease.js'

const BTree = sortedBTree.default
type Place = Pick<LeaseRange, 'key' | 'from'>

const byNumber = (a: number, b: number): number => a - b
const byPlace = (a: Place, b: Place): number => a.key! - b.key! || a.from - b.from

/** The part of a lease index that only fair keys need. It depends on the clock, and a copy takes constant time. */
export class FairIndex {
  /** The number of unexpired leases of each key that has any. */
  readonly #active: InstanceType<typeof BTree<number, number>>
  /** The messages that are due for redelivery. */
  readonly #due: InstanceType<typeof BTree<Place, LeaseRange>>
  #activeCount: number

  constructor(source?: FairIndex) {
    this.#active = source === undefined ? new BTree(undefined, byNumber) : source.#active.clone()
    this.#due = source === undefined ? new BTree(undefined, byPlace) : source.#due.clone()
    this.#activeCount = source?.activeCount ?? 0
  }

  get activeCount(): number {
    return this.#activeCount
  }

  activeOf(key: number): number {
    return this.#active.get(key) ?? 0
  }

  /** Counts the start or the end of a lease. Backoff and the move to the dead-letter topic occupy no slot. */
  countActive({ state, isDead, key }: LeaseRange, sign: 1 | -1): void {
    if (state !== 'leased' || isDead === true) return
    const count = this.activeOf(key!) + sign
    if (count === 0) this.#active.delete(key!)
    else this.#active.set(key!, count)
    this.#activeCount += sign
  }

  addDue(lease: LeaseRange): void {
    this.#due.set(lease, lease)
  }

  removeDue(lease: LeaseRange): void {
    this.#due.delete(lease)
  }

  dueAfter(key: number, from: number): LeaseRange | undefined {
    const lease = this.#due.isEmpty ? undefined : this.#due.nextHigherPair({ key, from })?.[1]
    return lease?.key === key ? lease : undefined
  }
}
