import type { PairTree, Summaries } from './pair-tree.js'

/** Summarises one value of a tree, or all values below one of its nodes. */
export interface Extent {
  /** Every offset is in [from, to). */
  readonly from: number
  readonly to: number
  /** The number of offsets. */
  readonly count: number
  /** The kinds of the values, with one bit for each. The owner of the tree defines the bits. */
  readonly kinds: number
}

export type Searchable<Value> = Pick<PairTree<Value>, 'search' | 'summarise'>

/**
 * Searches and counts in trees whose values each stand for some offsets. It skips the values outside a range, or of
 * other kinds, in logarithmic time. Only a search computes extents, for the nodes that have changed since the last one,
 * so writing to a tree costs nothing extra.
 */
export class OffsetExtents<Value> {
  readonly #summaries: Summaries<Value, Extent>

  constructor(extentOf: (value: Value) => Extent) {
    this.#summaries = { of: extentOf, join: joined, byNode: new WeakMap() }
  }

  /** Yields the values of any of the kinds whose extents overlap [from, to), in the tree's order. */
  overlapping(tree: Searchable<Value>, { from, to, kinds }: Omit<Extent, 'count'>): Iterable<Value> {
    return tree.search(this.#summaries, (one) => one.from < to && from < one.to && (one.kinds & kinds) !== 0)
  }

  /**
   * Counts the offsets in [from, to).
   * @param countPart counts the offsets within the range, for a value that lies partly outside it
   * @param partsMax the most such values to count. With more, the result is a lower bound.
   */
  count(
    tree: Searchable<Value>,
    { from, to }: Pick<Extent, 'from' | 'to'>,
    countPart: (value: Value) => number,
    partsMax = Infinity,
  ): number {
    let count = 0
    let partCount = 0
    const isPartial = (one: Extent): boolean => {
      const isWhole = from <= one.from && one.to <= to
      if (isWhole) count += one.count
      return !isWhole && one.from < to && from < one.to
    }
    for (const value of tree.search(this.#summaries, isPartial)) {
      if (++partCount > partsMax) break
      count += countPart(value)
    }
    return count
  }
}

function joined(a: Extent, b: Extent): Extent {
  return {
    from: Math.min(a.from, b.from),
    to: Math.max(a.to, b.to),
    count: a.count + b.count,
    kinds: a.kinds | b.kinds,
  }
}
