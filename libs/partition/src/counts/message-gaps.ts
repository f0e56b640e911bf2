import { OffsetExtents } from '../consumer/offset-extents.js'
import { PAGE_OFFSETS, pageStartOf } from '../consumer/outcome-line.js'
import { PairTree } from '../consumer/pair-tree.js'
import { bitCountOf, bitsWithin } from '../outcomes/page-bits.js'

/** Consecutive whole pages with the same gaps. Bit n stands for each page's offset n, and at least one is set. */
interface Run {
  readonly from: number
  readonly to: number
  readonly bits: number
}

const ALL = -1
const EXTENTS = new OffsetExtents<Run>((run) => ({ ...run, count: countBefore(run, run.to), kinds: 0 }))

/**
 * The offsets of a partition that have no message any more, as a run-length encoded bitmap. A deleted message never
 * returns, so the set only grows, and gaps can be added repeatedly and in any order.
 */
export class MessageGaps {
  /** Rises with every change. */
  version = 0
  readonly #runs = new PairTree<Run>()
  #end = 0

  get runCount(): number {
    return this.#runs.size
  }

  /** The offset after the last gap. */
  get end(): number {
    return this.#end
  }

  bitsAt(pageStart: number): number {
    const run = pageStart < this.#end ? this.#runs.before(pageStart + 1, 0) : undefined
    return run !== undefined && pageStart < run.to ? run.bits : 0
  }

  has(offset: number): boolean {
    return (this.bitsAt(pageStartOf(offset)) & (1 << (offset % PAGE_OFFSETS))) !== 0
  }

  count(from: number, to: number): number {
    if (from >= Math.min(to, this.#end)) return 0
    if (to === from + 1) return Number(this.has(from))
    return EXTENTS.count(this.#runs, { from, to }, (run) => countBefore(run, to) - countBefore(run, from))
  }

  /** Adds every offset of [from, to). */
  add(from: number, to: number): void {
    if (from >= to) return
    const [first, last] = [pageStartOf(from), pageStartOf(to - 1)]
    this.addPages(first, first + PAGE_OFFSETS, bitsWithin(first, from, to))
    this.addPages(first + PAGE_OFFSETS, last, ALL)
    this.addPages(last, last + PAGE_OFFSETS, bitsWithin(last, from, to))
  }

  /**
   * Adds the offsets [from, to) of a compacted batch, apart from those of its messages.
   * @param offsetDeltas the messages' distances from `from`, in ascending order
   */
  addBatch(from: number, to: number, offsetDeltas: readonly number[]): void {
    for (let [start, at] = [from, 0]; start < to;) {
      const page = at < offsetDeltas.length ? pageStartOf(from + offsetDeltas[at]!) : Infinity
      this.add(start, Math.min(page, to))
      if (page >= to) return
      let bits = bitsWithin(page, from, to)
      start = page + PAGE_OFFSETS
      for (; from + (offsetDeltas[at] ?? Infinity) < start; at++)
        bits &= ~(1 << (from + offsetDeltas[at]! - page))
      this.addPages(page, start, bits)
    }
  }

  /** Adds the same bits to each of the whole pages [from, to). */
  addPages(from: number, to: number, bits: number): void {
    if (from >= to || bits === 0) return
    // The neighbours are replaced too, so that runs with equal bits are joined.
    const before = this.#runs.before(from, 0)
    const old = this.#runs.collect(from, to + 1, before !== undefined && before.to >= from ? [before] : [])
    if (old.some((run) => run.from <= from && to <= run.to && (bits & ~run.bits) === 0)) return
    const runs: Run[] = []
    let next = from
    for (const run of old) {
      const [start, end] = [Math.max(run.from, from), Math.min(run.to, to)]
      append(runs, { ...run, to: start })
      append(runs, { from: next, to: start, bits: bits | 0 })
      append(runs, { from: start, to: end, bits: run.bits | bits })
      append(runs, { ...run, from: end })
      next = end
      this.#runs.delete(run.from, 0)
    }
    append(runs, { from: next, to, bits: bits | 0 })
    for (const run of runs) this.#runs.set(run.from, 0, run)
    this.#end = Math.max(this.#end, to - Math.clz32(bits))
    this.version++
  }
}

function append(runs: Run[], run: Run): void {
  if (run.from >= run.to) return
  const last = runs.at(-1)
  if (last?.to === run.from && last.bits === run.bits) runs[runs.length - 1] = { ...last, to: run.to }
  else runs.push(run)
}

function countBefore({ from, to, bits }: Run, end: number): number {
  const length = Math.max(Math.min(end, to) - from, 0)
  const partBits = bits & ~(ALL << (length % PAGE_OFFSETS))
  return Math.floor(length / PAGE_OFFSETS) * bitCountOf(bits) + bitCountOf(partBits)
}
