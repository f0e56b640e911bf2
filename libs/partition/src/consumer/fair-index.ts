import type { LeaseRange } from './lease.js'
import { PairTree } from './pair-tree.js'

/**
 * The part of a lease index that only fair keys need: each key's number of unexpired leases, and its due redeliveries.
 * Both depend on the clock. A copy takes constant time.
 */
export class FairIndex {
  /** The number of unexpired leases of each key that has any. */
  readonly #active: PairTree<number>
  /** The messages that are due for redelivery. */
  readonly #due: PairTree<LeaseRange>
  #activeCount: number

  constructor(source?: FairIndex) {
    this.#active = source === undefined ? new PairTree() : source.#active.clone()
    this.#due = source === undefined ? new PairTree() : source.#due.clone()
    this.#activeCount = source?.activeCount ?? 0
  }

  get activeCount(): number {
    return this.#activeCount
  }

  activeOf(key: number): number {
    return this.#active.get(key, 0) ?? 0
  }

  /**
   * Adds a lease to its key's number of active messages, or subtracts it. A backoff, or a lease for the move to the
   * dead-letter topic, is ignored.
   */
  countActive({ state, isDead, key }: LeaseRange, sign: 1 | -1): void {
    if (state !== 'leased' || isDead === true) return
    const count = this.activeOf(key!) + sign
    if (count === 0) this.#active.delete(key!, 0)
    else this.#active.set(key!, 0, count)
    this.#activeCount += sign
  }

  /** Returns the index's contents, for comparison with a recomputed index. */
  contents(): readonly unknown[] {
    return [this.#activeCount, ...this.#active.values(), ...this.#due.values()]
  }

  addDue(lease: LeaseRange): void {
    this.#due.set(lease.key!, lease.from, lease)
  }

  removeDue(lease: LeaseRange): void {
    this.#due.delete(lease.key!, lease.from)
  }

  dueAfter(key: number, from: number): LeaseRange | undefined {
    const lease = this.#due.atOrAfter(key, from + 1)
    return lease?.key === key ? lease : undefined
  }
}
