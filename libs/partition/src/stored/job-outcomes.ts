import { checkDerived, invariant } from '@sluice/foundation'
import {
  findLine,
  headOf,
  type JobOutcome,
  lineOf,
  linesOf,
  type OutcomePage,
  pageStartOf,
  parseLine,
} from '../consumer/outcome-line.js'
import { PairTree } from '../consumer/pair-tree.js'
import type { TrackedOutcomes } from '../outcomes/tracked-outcomes.js'

/** The memory of a page apart from its text. Like the following constants, it must be the same on every replica. */
const PAGE_BYTES = 160
/** One step of an eviction by size visits the oldest pages that hold this share of the outcomes. */
const EVICTED_SHARE = 1 / 16
/** Per eviction, so that a shortened retention does not block the event loop. The next eviction continues. */
const EXPIRED_PAGES_MAX = 1000

/** Unsuccessful jobs have failed or were cancelled. */
const KINDS = ['completed', 'unsuccessful'] as const
type Kind = (typeof KINDS)[number]

interface Page extends OutcomePage {
  /** The time of the oldest outcome that can be evicted, or infinity. */
  readonly oldestAt: Readonly<Record<Kind, number>>
  readonly unsuccessfulLength: number
}

const NO_TIMES: Page['oldestAt'] = { completed: Infinity, unsuccessful: Infinity }

const kindOf = (state: string): Kind =>
  state === 'failed' || state === 'cancelled' ? 'unsuccessful' : 'completed'
const sizeOf = (page: Page | undefined): number => (page === undefined ? 0 : PAGE_BYTES + page.text.length)
const unsuccessfulSizeOf = (page: Page | undefined): number =>
  page === undefined || page.unsuccessfulLength === 0 ? 0 : PAGE_BYTES + page.unsuccessfulLength

function including(oldestAt: Page['oldestAt'], kind: Kind, at: number): Page['oldestAt'] {
  return at < oldestAt[kind] ? { ...oldestAt, [kind]: at } : oldestAt
}

/** What a leader reads from the outcomes of feature level 6. Later levels read outcomes from the database. */
export type ResidentOutcomes = Pick<JobOutcomes, 'get' | 'startingAt'>

/**
 * The results, failures and cancellations of one consumer in one partition at feature level 6, all in memory. A page is
 * one string, which takes much less memory than an object for each outcome.
 */
export class JobOutcomes implements TrackedOutcomes {
  readonly #pages: PairTree<Page>
  /** The first offsets of the pages, by `oldestAt`. */
  readonly #ages: Readonly<Record<Kind, PairTree<number>>>
  /** The cancelled offsets that the cursor has not passed. They cannot be evicted. */
  readonly #ahead: PairTree<number>
  #aheadCount = 0
  #knownFrom = 0
  #bytes = 0
  #unsuccessfulBytes = 0
  /** Whether the database has a row for each changed page. `undefined` until the first `takeChanges`. */
  #changed: Map<number, boolean> | undefined

  /** Copies `source` in constant time. */
  constructor(source?: JobOutcomes) {
    this.#pages = source ? source.#pages.clone() : new PairTree()
    const agesOf = (kind: Kind): PairTree<number> => (source ? source.#ages[kind].clone() : new PairTree())
    this.#ages = { completed: agesOf('completed'), unsuccessful: agesOf('unsuccessful') }
    this.#ahead = source ? source.#ahead.clone() : new PairTree()
    if (source === undefined) return
    this.#knownFrom = source.#knownFrom
    this.#aheadCount = source.#aheadCount
    this.#bytes = source.#bytes
    this.#unsuccessfulBytes = source.#unsuccessfulBytes
  }

  /** From this offset on, a stored message that is finished and has no outcome was acknowledged by a worker. */
  get knownFrom(): number {
    return this.#knownFrom
  }

  get bytes(): number {
    return this.#bytes
  }

  get pageCount(): number {
    return this.#pages.size
  }

  get isEmpty(): boolean {
    return this.#bytes === 0
  }

  get aheadCount(): number {
    return this.#aheadCount
  }

  nextAhead(offset = 0): number {
    return this.#ahead.isEmpty ? Infinity : (this.#ahead.atOrAfter(offset, 0) ?? Infinity)
  }

  get(offset: number): JobOutcome | undefined {
    const page = this.#pageOf(offset)
    const line = page && findLine(page.text, offset)
    return line === undefined ? undefined : parseLine(line)
  }

  /** Yields the outcomes from an offset on, in offset order. */
  *startingAt(from: number): Generator<JobOutcome> {
    for (const { text } of this.#pages.values(pageStartOf(from)))
      yield* linesOf(text)
        .map(parseLine)
        .filter(({ offset }) => offset >= from)
        .sort((a, b) => a.offset - b.offset)
  }

  isKnown(offset: number): boolean {
    return offset >= this.#knownFrom
  }

  *cancelledIn(from: number, to: number): Generator<number> {
    for (const page of this.#pages.values(pageStartOf(from))) {
      if (page.from >= to) return
      if (page.unsuccessfulLength === 0) continue
      const heads = linesOf(page.text).map(headOf)
      const found = heads.filter(
        (head) => head.state === 'cancelled' && from <= head.offset && head.offset < to,
      )
      yield* found.map(({ offset }) => offset).sort((a, b) => a - b)
    }
  }

  raiseKnownFrom(offset: number): void {
    this.#knownFrom = Math.max(this.#knownFrom, offset)
  }

  /** The offset must not have an outcome yet. */
  add(outcome: JobOutcome, isAhead = false): void {
    const from = pageStartOf(outcome.offset)
    const page = this.#pageOf(from)
    const line = lineOf(outcome)
    const kind = kindOf(outcome.state)
    if (isAhead) {
      invariant(
        this.nextAhead(outcome.offset) > outcome.offset,
        'a job after the cursor is cancelled only once',
      )
      this.#addAhead(outcome.offset)
    }
    this.#replace(page, {
      from,
      text: (page?.text ?? '') + line,
      oldestAt: including(page?.oldestAt ?? NO_TIMES, kind, isAhead ? Infinity : outcome.at),
      unsuccessfulLength: (page?.unsuccessfulLength ?? 0) + (kind === 'unsuccessful' ? line.length : 0),
    })
  }

  pass(offset: number): void {
    const page = this.#pageOf(offset)!
    invariant(this.#ahead.delete(offset, 0), 'the cursor passes a cancelled job only once')
    this.#aheadCount--
    const { at } = headOf(findLine(page.text, offset)!)
    const oldestAt = including(page.oldestAt, 'unsuccessful', at)
    if (oldestAt !== page.oldestAt) this.#replace(page, { ...page, oldestAt })
  }

  remove(offset: number): void {
    const page = this.#pageOf(offset)
    if (page !== undefined) this.#rebuild(page, (other) => other !== offset)
  }

  /**
   * Evicts the outcomes from before the time `before`, and then the oldest ones of the larger kind until `bytesMax` are
   * left. A busy group's results therefore do not push out the failures that an operator has yet to see.
   */
  evict({ before, bytesMax }: { readonly before: number; readonly bytesMax: number }): void {
    let count = 0
    for (const kind of KINDS)
      for (; count < EXPIRED_PAGES_MAX && this.#oldestAtOf(kind) < before; count++)
        this.#evictFrom(this.#pageOf(this.#ages[kind].first!)!, kind, before)
    while (this.#bytes > bytesMax) {
      const largerFirst = this.#unsuccessfulBytes > this.#bytes / 2 ? KINDS.toReversed() : KINDS
      const kind = largerFirst.find((one) => !this.#ages[one].isEmpty)
      if (kind === undefined) return
      this.#evictOldest(kind)
    }
  }

  load(pages: readonly OutcomePage[], cursor: number): void {
    for (const page of pages)
      this.#rebuild(page, (offset) => {
        if (offset >= cursor) this.#addAhead(offset)
        return true
      })
  }

  pages(): readonly OutcomePage[] {
    return this.#pages.collect(0, Infinity).map(({ from, text }) => ({ from, text }))
  }

  takeChanges(): readonly OutcomePage[] {
    const changed = this.#changed
    this.#changed = new Map()
    if (changed === undefined) return this.pages()
    return Array.from(changed.keys(), (from) => ({ from, text: this.#pageOf(from)?.text ?? '' }))
  }

  copy(): JobOutcomes {
    return new JobOutcomes(this)
  }

  checkConsistency(cursor: number): void {
    const pages = this.pages()
    const offsets = pages.flatMap(({ text }) => linesOf(text).map((line) => headOf(line).offset))
    invariant(new Set(offsets).size === offsets.length, 'a job has at most one outcome')
    const reloaded = new JobOutcomes()
    reloaded.load(pages, cursor)
    checkDerived('the sizes and indexes of job outcomes', this.#derived(), reloaded.#derived())
  }

  #derived(): object {
    return {
      pages: [...this.#pages.values()],
      ages: KINDS.map((kind) => [...this.#ages[kind].values()]),
      ahead: [this.#aheadCount, ...this.#ahead.values()],
      bytes: [this.#bytes, this.#unsuccessfulBytes],
    }
  }

  #oldestAtOf(kind: Kind): number {
    const from = this.#ages[kind].first
    return from === undefined ? Infinity : this.#pageOf(from)!.oldestAt[kind]
  }

  #pageOf(offset: number): Page | undefined {
    return this.#pages.get(pageStartOf(offset), 0)
  }

  #addAhead(offset: number): void {
    this.#ahead.set(offset, 0, offset)
    this.#aheadCount++
  }

  #evictOldest(kind: Kind): void {
    const oldest: Page[] = []
    let leftBytes = this.#bytes * EVICTED_SHARE
    for (const from of this.#ages[kind].values()) {
      oldest.push(this.#pageOf(from)!)
      leftBytes -= sizeOf(oldest.at(-1))
      if (leftBytes <= 0) break
    }
    for (const page of oldest) this.#evictFrom(page, kind, oldest.at(-1)!.oldestAt[kind] + 1)
  }

  #evictFrom(page: Page, evicted: Kind, before: number): void {
    this.#rebuild(page, (offset, at, kind) => {
      if (kind !== evicted || at >= before || this.nextAhead(offset) === offset) return true
      // A forgotten failure must not look like an ordinary ack.
      this.raiseKnownFrom(offset + 1)
      return false
    })
  }

  #rebuild({ from, text }: OutcomePage, isKept: (offset: number, at: number, kind: Kind) => boolean): void {
    const kept = ['']
    let oldestAt = NO_TIMES
    let unsuccessfulLength = 0
    for (const line of linesOf(text)) {
      const { offset, at, state } = headOf(line)
      const kind = kindOf(state)
      if (!isKept(offset, at, kind)) continue
      kept.push(line)
      if (kind === 'unsuccessful') unsuccessfulLength += 1 + line.length
      if (this.nextAhead(offset) !== offset) oldestAt = including(oldestAt, kind, at)
    }
    this.#replace(this.#pageOf(from), { from, text: kept.join('\n'), oldestAt, unsuccessfulLength })
  }

  #replace(old: Page | undefined, page: Page): void {
    const { from, text, oldestAt } = page
    if (this.#changed?.has(from) === false) this.#changed.set(from, old !== undefined)
    if (old?.oldestAt !== oldestAt)
      for (const kind of KINDS) {
        if (old !== undefined && old.oldestAt[kind] < Infinity)
          invariant(
            this.#ages[kind].delete(old.oldestAt[kind], from),
            'a page of outcomes is indexed by its age',
          )
        if (oldestAt[kind] < Infinity) this.#ages[kind].set(oldestAt[kind], from, from)
      }
    this.#unsuccessfulBytes += unsuccessfulSizeOf(page) - unsuccessfulSizeOf(old)
    this.#bytes -= sizeOf(old)
    if (text === '') {
      this.#pages.delete(from, 0)
      if (this.#changed?.get(from) === false) this.#changed.delete(from)
      return
    }
    this.#pages.set(from, 0, page)
    this.#bytes += sizeOf(page)
  }
}
