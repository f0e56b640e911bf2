import { type MarkBits, PAGE_OFFSETS, pageStartOf } from '../consumer/outcome-line.js'
import { PairTree } from '../consumer/pair-tree.js'
import { bitCountOf, bitsWithin, lowestBitOf } from './page-bits.js'

/** The marks that a failed job can get. Their names are part of the stored format. */
export const FAILURE_MARKS = ['discarded', 'dropped', 'claimed'] as const satisfies (keyof MarkBits)[]
export type FailureMark = (typeof FAILURE_MARKS)[number]

/** The marks of `PAGE_OFFSETS` consecutive offsets from `from` on. At least one bit is set. */
export interface MarkPage extends MarkBits {
  readonly from: number
}

const NONE: MarkBits = { discarded: 0, dropped: 0, claimed: 0 }

/** The bitmaps that record how one consumer's failures have ended (ADR 81). `MarkBits` defines the marks. */
export class FailureMarks {
  readonly #pages: PairTree<MarkPage>
  #pageCount: number
  /**
   * The first offsets of the pages that have changed since the last `takeChanges`, or `undefined` if all pages must be
   * written.
   */
  #changed: Set<number> | undefined

  /** Copies `source` in constant time. */
  constructor(source?: FailureMarks) {
    this.#pages = source ? source.#pages.clone() : new PairTree()
    this.#pageCount = source ? source.#pageCount : 0
  }

  get pageCount(): number {
    return this.#pageCount
  }

  /** The lowest marked offset, or infinity. */
  get first(): number {
    const page = this.#pages.atOrAfter(0, 0)
    return page === undefined ? Infinity : page.from + lowestBitOf(anyOf(page))
  }

  has(offset: number, mark: FailureMark): boolean {
    const from = pageStartOf(offset)
    return ((this.pageAt(from) ?? NONE)[mark] & (1 << (offset - from))) !== 0
  }

  hasEnded(offset: number): boolean {
    return this.has(offset, 'discarded') || this.has(offset, 'dropped')
  }

  countEnded(from: number, to: number): number {
    let count = 0
    for (const page of this.pages(from, to))
      count += bitCountOf((page.discarded | page.dropped) & bitsWithin(page.from, from, to))
    return count
  }

  pageAt(from: number): MarkPage | undefined {
    return this.#pages.get(from, 0)
  }

  /** Returns the pages that overlap [from, to). */
  pages(from = 0, to = Infinity): readonly MarkPage[] {
    return this.#pages.collect(pageStartOf(from), to)
  }

  /** Returns the offset after the first `count` pages. */
  endOfPages(count: number): number {
    let left = count
    for (const { from } of this.#pages.values()) if (--left <= 0) return from + PAGE_OFFSETS
    return Infinity
  }

  /** Returns the lowest offset below `to` with a mark that an earlier copy lacks, or else `to`. */
  firstAddedSince(earlier: FailureMarks, to: number): number {
    for (const page of this.pages(0, to)) {
      const old = earlier.pageAt(page.from) ?? NONE
      const added = FAILURE_MARKS.reduce((bits, mark) => bits | (page[mark] & ~old[mark]), 0)
      if (added !== 0) return Math.min(page.from + lowestBitOf(added), to)
    }
    return to
  }

  copy(): FailureMarks {
    return new FailureMarks(this)
  }

  add(offset: number, mark: FailureMark): void {
    const from = pageStartOf(offset)
    this.addPage({ ...NONE, from, [mark]: 1 << (offset - from) })
  }

  addPage(page: MarkPage): void {
    const old = this.pageAt(page.from) ?? NONE
    this.#set(page.from, (mark) => old[mark] | page[mark])
  }

  delete(from: number, to: number, marks: readonly FailureMark[] = FAILURE_MARKS): void {
    for (const page of this.pages(from, to)) {
      const kept = ~bitsWithin(page.from, from, to)
      this.#set(page.from, (mark) => (marks.includes(mark) ? page[mark] & kept : page[mark]))
    }
  }

  /** Returns the first offsets of the changed pages. The first call returns all pages. */
  takeChanges(): Iterable<number> {
    const changed = this.#changed ?? this.pages().map(({ from }) => from)
    this.#changed = new Set()
    return changed
  }

  /** Makes the next `takeChanges` return all pages. */
  touchAll(): void {
    this.#changed = undefined
  }

  #set(from: number, bitsOf: (mark: FailureMark) => number): void {
    const page = {
      from,
      discarded: bitsOf('discarded'),
      dropped: bitsOf('dropped'),
      claimed: bitsOf('claimed'),
    }
    const isEmpty = anyOf(page) === 0
    this.#pageCount += Number(!isEmpty) - Number(this.pageAt(from) !== undefined)
    this.#changed?.add(from)
    if (isEmpty) this.#pages.delete(from, 0)
    else this.#pages.set(from, 0, page)
  }
}

function anyOf({ discarded, dropped, claimed }: MarkBits): number {
  return discarded | dropped | claimed
}
