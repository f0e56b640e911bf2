import { OffsetExtents, type Searchable } from '../consumer/offset-extents.js'
import { type OutcomePage, PAGE_OFFSETS, pageStartOf } from '../consumer/outcome-line.js'
import { PairTree } from '../consumer/pair-tree.js'
import { bitCountOf, bitsWithin, lowestBitOf } from './page-bits.js'

/**
 * The cancelled offsets among `PAGE_OFFSETS` consecutive ones. Bit n stands for the offset `from + n`, and at least one
 * is set.
 */
interface Page {
  readonly from: number
  readonly bits: number
}

const EXTENTS = new OffsetExtents<Page>(({ from, bits }) => ({
  from,
  to: from + PAGE_OFFSETS,
  count: bitCountOf(bits),
  kinds: 0,
}))

/** A set of offsets with one bit for each. It is stored as pages whose text is those bits as a decimal integer. */
export class CancelledOffsets {
  readonly #pages: PairTree<Page>
  #pageCount: number
  /**
   * The first offsets of the pages that have changed since the last `takeChanges`, or `undefined` if all pages must be
   * written.
   */
  #changed: Set<number> | undefined

  /** Copies `source` in constant time. */
  constructor(source?: CancelledOffsets) {
    this.#pages = source ? source.#pages.clone() : new PairTree()
    this.#pageCount = source ? source.#pageCount : 0
  }

  get pageCount(): number {
    return this.#pageCount
  }

  get byOffset(): Searchable<Page> {
    return this.#pages
  }

  /** Returns the set's first offset at or after `from`, or infinity. */
  next(from: number): number {
    if (this.#pageCount === 0 || from === Infinity) return Infinity
    const start = pageStartOf(from)
    const bits = this.bitsAt(start) & (-1 << (from - start))
    const page = bits === 0 ? this.#pages.atOrAfter(start + PAGE_OFFSETS, 0) : { from: start, bits }
    return page === undefined ? Infinity : page.from + lowestBitOf(page.bits)
  }

  /** Returns the first offset at or after `from` that is not in the set. */
  endOfRun(from: number): number {
    let end = from
    for (const page of this.#pages.values(pageStartOf(from))) {
      if (page.from > end) break
      const absent = ~page.bits & (-1 << (end - page.from))
      if (absent !== 0) return page.from + lowestBitOf(absent)
      end = page.from + PAGE_OFFSETS
    }
    return end
  }

  /** Like `next`, but skips the offsets of another set. */
  nextNotIn(other: CancelledOffsets, from: number): number {
    for (const page of this.#pages.values(pageStartOf(from))) {
      const bits = page.bits & ~other.bitsAt(page.from) & (-1 << Math.max(from - page.from, 0))
      if (bits !== 0) return page.from + lowestBitOf(bits)
    }
    return Infinity
  }

  *within(from: number, to: number): Generator<number> {
    for (let offset = this.next(from); offset < to; offset = this.next(offset + 1)) yield offset
  }

  countFrom(from: number, to = Infinity): number {
    return EXTENTS.count(this.#pages, { from, to }, (page) =>
      bitCountOf(page.bits & bitsWithin(page.from, from, to)),
    )
  }

  /** Returns the offset after the first `count` pages. */
  endOfPages(count: number): number {
    let left = count
    for (const { from } of this.#pages.values()) if (--left <= 0) return from + PAGE_OFFSETS
    return Infinity
  }

  add(offset: number): void {
    const from = pageStartOf(offset)
    this.#set(from, this.bitsAt(from) | (1 << (offset - from)))
  }

  delete(from: number, to: number): void {
    for (const page of this.#pages.collect(pageStartOf(from), to))
      this.#set(page.from, page.bits & ~bitsWithin(page.from, from, to))
  }

  load(pages: readonly OutcomePage[]): void {
    for (const { from, text } of pages) this.#set(from, Number(text))
  }

  pages(): readonly OutcomePage[] {
    return this.#pages.collect(0, Infinity).map(({ from, bits }) => ({ from, text: String(bits) }))
  }

  /**
   * Returns the pages that have changed since the last call. A deleted page has an empty text. The first call returns
   * all pages.
   */
  takeChanges(): readonly OutcomePage[] {
    const changed = this.#changed
    this.#changed = new Set()
    if (changed === undefined) return this.pages()
    return Array.from(changed, (from) => ({ from, text: this.#pages.get(from, 0)?.bits.toString() ?? '' }))
  }

  /** Makes the next `takeChanges` return all pages. */
  touchAll(): void {
    this.#changed = undefined
  }

  bitsAt(from: number): number {
    return this.#pages.get(from, 0)?.bits ?? 0
  }

  #set(from: number, bits: number): void {
    this.#pageCount += Number(bits !== 0) - Number(this.bitsAt(from) !== 0)
    this.#changed?.add(from)
    if (bits === 0) this.#pages.delete(from, 0)
    else this.#pages.set(from, 0, { from, bits })
  }
}
