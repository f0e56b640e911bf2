import type { OutcomeSequence } from '@sluice/domain'
import { binarySearch } from '@sluice/foundation'
import { OffsetExtents, type Searchable } from '../consumer/offset-extents.js'
import { type LoggedOutcome, PAGE_OFFSETS, pageStartOf } from '../consumer/outcome-line.js'
import { PairTree, type Summaries } from '../consumer/pair-tree.js'
import type { Segment } from '../outcomes/outcome-segments.js'
import {
  type FinalState,
  finalStateOf,
  type OutcomeChange,
  removedRanges,
} from '../outcomes/outcome-window.js'
import { bitCountOf, bitsWithin } from '../outcomes/page-bits.js'

/** The most parts of one index, which take about 25 MB. Each stands for up to 32 outcomes. */
export const INDEXED_PARTS_MAX = 250_000
/** The parts that one step of `expire` removes. */
const EXPIRED_AT_ONCE = 512

/** The outcomes of one page that are in the same segment. Segments are joined but never split, so they expire together. */
interface Part {
  readonly from: number
  readonly bits: number
  /** The sequence number of one of them. */
  readonly sequence: OutcomeSequence
}

const SEQUENCES: Summaries<Part, { readonly oldest: number; readonly newest: number }> = {
  of: ({ sequence }) => ({ oldest: sequence, newest: sequence }),
  join: (a, b) => ({ oldest: Math.min(a.oldest, b.oldest), newest: Math.max(a.newest, b.newest) }),
  byNode: new WeakMap(),
}

const EXTENTS = new OffsetExtents<Part>(({ from, bits }) => ({
  from,
  to: from + PAGE_OFFSETS,
  count: bitCountOf(bits),
  kinds: 0,
}))

/**
 * The offsets of one consumer's outcomes in one final state, which a leader keeps for counts and lists (ADR 88). It has exactly the
 * outcomes before `coveredTo`, provided that it gets every change of the `OutcomeLog`, and `expire` has run.
 */
export class OutcomeIndex {
  readonly #state: FinalState
  readonly #parts = new PairTree<Part>()
  readonly #partsMax: number
  #coveredTo = 0
  #count = 0

  constructor(state: FinalState, partsMax = INDEXED_PARTS_MAX) {
    this.#state = state
    this.#partsMax = partsMax
  }

  get coveredTo(): number {
    return this.#coveredTo
  }

  get count(): number {
    return this.#count
  }

  get isFull(): boolean {
    return this.#parts.size + PAGE_OFFSETS >= this.#partsMax
  }

  get pages(): Searchable<Pick<Part, 'from' | 'bits'>> {
    return this.#parts
  }

  has(offset: number): boolean {
    const from = pageStartOf(offset)
    return this.#parts.collect(from, from + 1).some(({ bits }) => (bits & (1 << (offset - from))) !== 0)
  }

  countIn(from: number, to: number): number {
    return EXTENTS.count(this.#parts, { from, to }, (part) =>
      bitCountOf(part.bits & bitsWithin(part.from, from, to)),
    )
  }

  /** Returns the first offset of each page with an outcome of the segment whose sequence numbers are [from, to), in order. */
  pagesOf(from: number, to: number): readonly number[] {
    const parts = this.#parts.search(SEQUENCES, ({ oldest, newest }) => oldest < to && newest >= from)
    return Array.from(parts, (part) => part.from)
  }

  /**
   * Covers further offsets.
   * @param outcomes all current outcomes of this state in [coveredTo, to)
   */
  extend(
    outcomes: Iterable<Pick<LoggedOutcome, 'offset' | 'sequence'>>,
    to: number,
    segments: readonly Segment[],
  ): void {
    this.#coveredTo = to
    for (const outcome of outcomes) this.#add(outcome, segments)
  }

  apply(change: OutcomeChange, segments: readonly Segment[]): void {
    if ('states' in change) {
      if (change.states.includes(this.#state))
        for (const [from, to] of removedRanges(change)) this.#delete(from, to)
    } else if (change.offset < this.#coveredTo) {
      this.#delete(change.offset, change.offset + 1)
      if (finalStateOf(change) === this.#state) this.#add(change, segments)
    }
  }

  /** Removes the outcomes with sequence numbers below `keptFrom`, in the steps of a task. */
  *expire(keptFrom: () => number): Generator<number, void> {
    for (;;) {
      const expired: Part[] = []
      const before = keptFrom()
      for (const part of this.#parts.search(SEQUENCES, ({ oldest }) => oldest < before))
        if (expired.push(part) === EXPIRED_AT_ONCE) break
      for (const part of expired) this.#replace(part, 0)
      if (expired.length < EXPIRED_AT_ONCE) return
      yield EXPIRED_AT_ONCE
    }
  }

  #add({ offset, sequence }: Pick<LoggedOutcome, 'offset' | 'sequence'>, segments: readonly Segment[]): void {
    if (offset >= this.#coveredTo) return
    const from = pageStartOf(offset)
    const added = { from, bits: 1 << (offset - from), sequence }
    // The page's earlier parts are joined too, as far as their segments have been joined since.
    const bySegment = new Map<number, Part>()
    for (const part of [...this.#parts.collect(from, from + 1), added]) {
      const segment = binarySearch(segments, ({ firstSequence }) => firstSequence <= part.sequence)
      const other = bySegment.get(segment)
      bySegment.set(segment, other === undefined ? part : { ...other, bits: other.bits | part.bits })
      if (other !== undefined) this.#parts.delete(from, part.sequence)
    }
    for (const part of bySegment.values()) this.#parts.set(from, part.sequence, part)
    this.#count++
    if (this.#parts.size <= this.#partsMax) return
    this.#coveredTo = this.#parts.last!.from
    this.#delete(this.#coveredTo, Infinity)
  }

  #delete(from: number, to: number): void {
    for (const part of this.#parts.collect(pageStartOf(from), to))
      this.#replace(part, part.bits & ~bitsWithin(part.from, from, to))
  }

  #replace(part: Part, bits: number): void {
    if (bits === part.bits) return
    this.#count += bitCountOf(bits) - bitCountOf(part.bits)
    if (bits === 0) this.#parts.delete(part.from, part.sequence)
    else this.#parts.set(part.from, part.sequence, { ...part, bits })
  }
}
