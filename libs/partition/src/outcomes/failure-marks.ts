import { OffsetExtents, type Searchable } from '../consumer/offset-extents.js'
import { type MarkBits, PAGE_OFFSETS, pageStartOf } from '../consumer/outcome-line.js'
import { PairTree } from '../consumer/pair-tree.js'
import { bitCountOf, bitsWithin, lowestBitOf } from './page-bits.js'

/**
 * The marks that a failed job can get. A completed job can get only `discarded`. Their names are part of the stored
 * format.
 */
export const FAILURE_MARKS = ['discarded', 'dropped', 'claimed'] as const satisfies (keyof MarkBits)[]
export type FailureMark = (typeof FAILURE_MARKS)[number]

/** The marks of `PAGE_OFFSETS` consecutive offsets from `from` on, or of a run of pages. At least one bit is set. */
export interface MarkPage extends MarkBits {
  readonly from: number
}

const NONE: MarkBits = { discarded: 0, dropped: 0, claimed: 0 }
const ALL_BITS = -1

const ENDED = new OffsetExtents<MarkPage>((page) => ({
  from: page.from,
  to: endOf(page),
  count: countEndedIn(page, 0, Infinity),
  kinds: 0,
}))

/**
 * The bitmaps that record which of one consumer's jobs were discarded, have lost their dead letter, or are claimed by a
 * redrive (ADR 81). `MarkBits` defines the marks. Only `discard` joins pages into runs.
 */
export class FailureMarks {
  readonly #pages: PairTree<MarkPage>
  /**
   * The first offsets of the pages that have changed since the last `takeChanges`, or `undefined` if all pages must be
   * written.
   */
  #changed: Set<number> | undefined

  /** Copies `source` in constant time. */
  constructor(source?: FailureMarks) {
    this.#pages = source ? source.#pages.clone() : new PairTree()
  }

  /** The number of stored pages. A run counts as one. */
  get pageCount(): number {
    return this.#pages.size
  }

  get byOffset(): Searchable<MarkPage> {
    return this.#pages
  }

  /** The lowest marked offset, or infinity. */
  get first(): number {
    const page = this.#pages.first
    return page === undefined ? Infinity : page.from + lowestBitOf(anyOf(page))
  }

  has(offset: number, mark: FailureMark): boolean {
    return ((this.pageWith(offset) ?? NONE)[mark] & bitOf(offset)) !== 0
  }

  hasEnded(offset: number): boolean {
    return (endedOf(this.pageWith(offset) ?? NONE) & bitOf(offset)) !== 0
  }

  /** Counts the offsets in [from, to) that are marked as `discarded` or `dropped`, in logarithmic time. */
  countEnded(from: number, to: number): number {
    return from < to ? ENDED.count(this.#pages, { from, to }, (page) => countEndedIn(page, from, to)) : 0
  }

  /** Returns the first offset at or after `from` that is marked as neither `discarded` nor `dropped`. */
  nextUnended(from: number): number {
    return this.#nextWithout(from, endedOf)
  }

  /** Returns the page or the run that begins exactly at this offset. */
  pageAt(from: number): MarkPage | undefined {
    return this.#pages.get(from, 0)
  }

  /** Returns the page or the run that includes an offset. */
  pageWith(offset: number): MarkPage | undefined {
    const page = this.#pages.before(offset + 1, 0)
    return page !== undefined && offset < endOf(page) ? page : undefined
  }

  /** Returns the pages and runs that overlap [from, to). */
  pages(from = 0, to = Infinity): readonly MarkPage[] {
    return this.#pages.collect(this.pageWith(from)?.from ?? from, to)
  }

  /** Returns the offset after the first `count` pages. */
  endOfPages(count: number): number {
    let left = count
    for (const page of this.#pages.values()) if (--left <= 0) return endOf(page)
    return Infinity
  }

  /** Returns the lowest offset below `to` with a mark that an earlier copy lacks, or else `to`. */
  firstAddedSince(earlier: FailureMarks, to: number): number {
    for (const page of this.pages(0, to)) {
      if (page.runEnd !== undefined) {
        const first = earlier.#nextWithout(page.from, ({ discarded }) => discarded)
        if (first < page.runEnd) return Math.min(first, to)
        continue
      }
      const old = earlier.pageWith(page.from) ?? NONE
      const added = FAILURE_MARKS.reduce((bits, mark) => bits | (page[mark] & ~old[mark]), 0)
      if (added !== 0) return Math.min(page.from + lowestBitOf(added), to)
    }
    return to
  }

  copy(): FailureMarks {
    return new FailureMarks(this)
  }

  add(offset: number, mark: FailureMark): void {
    this.addPage({ ...NONE, from: pageStartOf(offset), [mark]: bitOf(offset) })
  }

  addPage(page: MarkPage): void {
    const { from, runEnd } = page
    if (runEnd !== undefined) {
      if (this.pages(from, runEnd).length === 0) this.#put(page)
      else this.discard(from, runEnd)
      return
    }
    const old = this.pageWith(from) ?? NONE
    if (FAILURE_MARKS.every((mark) => (page[mark] & ~old[mark]) === 0)) return
    this.#isolate(from)
    this.#set(from, (mark) => old[mark] | page[mark])
  }

  /**
   * Marks the offsets [from, to) as discarded. Adjacent pages in which every offset then has that mark, and no other,
   * are joined into a run.
   */
  discard(from: number, to: number): void {
    for (let start = pageStartOf(from); start < to; start = endOf(this.pageWith(start)!)) {
      const { discarded, dropped, claimed, runEnd } = this.pageWith(start) ?? NONE
      if (runEnd !== undefined) continue
      const page = { from: start, discarded: discarded | bitsWithin(start, from, to), dropped, claimed }
      this.#put(isFull(page) ? this.#joined(page) : page)
    }
  }

  delete(from: number, to: number, marks: readonly FailureMark[] = FAILURE_MARKS): void {
    this.#isolate(from)
    this.#isolate(to - 1)
    for (const page of this.pages(from, to)) {
      // A run of pages has only the mark `discarded`. After `#isolate`, it lies wholly within the range.
      if (page.runEnd !== undefined && !marks.includes('discarded')) continue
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

  #nextWithout(from: number, bitsOf: (page: MarkBits) => number): number {
    for (let offset = from; ;) {
      const page = this.pageWith(offset)
      if (page === undefined) return offset
      const absent = ~bitsOf(page) & -bitOf(offset)
      if (absent !== 0) return page.from + lowestBitOf(absent)
      offset = endOf(page)
    }
  }

  /**
   * Returns a wholly discarded page joined with any adjacent pages or runs that are wholly discarded too. It removes
   * the replaced pages, except the first, which the caller overwrites.
   */
  #joined(page: MarkPage): MarkPage {
    const [before, after] = [this.pageWith(page.from - 1), this.pageAt(endOf(page))]
    const first = before !== undefined && isFull(before) ? before : page
    const last = after !== undefined && isFull(after) ? after : page
    if (first !== page) this.#remove(page.from)
    if (last !== page) this.#remove(last.from)
    return runOf(first.from, endOf(last))
  }

  /** Splits any run that includes an offset, so that the offset's page is stored alone. */
  #isolate(offset: number): void {
    const run = this.pageWith(offset)
    if (run?.runEnd === undefined) return
    const start = pageStartOf(offset)
    const bounds = [run.from, start, start + PAGE_OFFSETS, run.runEnd]
    for (const [i, from] of bounds.slice(0, -1).entries())
      if (from < bounds[i + 1]!) this.#put(runOf(from, bounds[i + 1]!))
  }

  #set(from: number, bitsOf: (mark: FailureMark) => number): void {
    const page = {
      from,
      discarded: bitsOf('discarded'),
      dropped: bitsOf('dropped'),
      claimed: bitsOf('claimed'),
    }
    if (anyOf(page) === 0) this.#remove(from)
    else this.#put(page)
  }

  #put(page: MarkPage): void {
    this.#changed?.add(page.from)
    this.#pages.set(page.from, 0, page)
  }

  #remove(from: number): void {
    if (this.#pages.delete(from, 0)) this.#changed?.add(from)
  }
}

/** Returns the offset after a page or a run. */
export function endOf({ from, runEnd }: MarkPage): number {
  return runEnd ?? from + PAGE_OFFSETS
}

/** Returns the marks for whole pages [from, to) whose jobs are all discarded. A single page gets no `runEnd`. */
function runOf(from: number, to: number): MarkPage {
  const page = { from, discarded: ALL_BITS, dropped: 0, claimed: 0 }
  return to === from + PAGE_OFFSETS ? page : { ...page, runEnd: to }
}

function countEndedIn(page: MarkPage, from: number, to: number): number {
  if (page.runEnd === undefined) return bitCountOf(endedOf(page) & bitsWithin(page.from, from, to))
  return Math.min(page.runEnd, to) - Math.max(page.from, from)
}

function isFull({ discarded, dropped, claimed }: MarkBits): boolean {
  return discarded === ALL_BITS && (dropped | claimed) === 0
}

function bitOf(offset: number): number {
  return 1 << (offset % PAGE_OFFSETS)
}

export function endedOf({ discarded, dropped }: MarkBits): number {
  return discarded | dropped
}

function anyOf({ discarded, dropped, claimed }: MarkBits): number {
  return discarded | dropped | claimed
}
