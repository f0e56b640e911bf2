import { type OutcomePage, PAGE_OFFSETS } from '../consumer/outcome-line.js'
import { CancelledOffsets } from './cancelled-offsets.js'
import { FailureMarks } from './failure-marks.js'

/** A consumer's cancelled offsets and failure marks, which share its rows of the table `job_outcomes`. */
export class OutcomePages {
  readonly #cancelled: CancelledOffsets
  #marks: FailureMarks | undefined
  /** The number of pages that have both cancelled offsets and marks, which `count` must not count twice. */
  #sharedCount: number

  /** Copies `source` in constant time. */
  constructor(source?: OutcomePages) {
    this.#cancelled = new CancelledOffsets(source ? source.#cancelled : undefined)
    this.#marks = source ? source.#marks?.copy() : undefined
    this.#sharedCount = source ? source.#sharedCount : 0
  }

  /** The cancelled offsets. Only this class may change them or the marks, because it counts the pages that they share. */
  get cancelled(): CancelledOffsets {
    return this.#cancelled
  }

  /** The failure marks, or `undefined` until the first mark. */
  get marks(): FailureMarks | undefined {
    return this.#marks
  }

  get count(): number {
    return this.#cancelled.pageCount + (this.#marks?.pageCount ?? 0) - this.#sharedCount
  }

  addCancelled(offset: number): void {
    this.#change(offset, offset + 1, () => this.#cancelled.add(offset))
  }

  deleteCancelled(from: number, to: number): void {
    this.#change(from, to, () => this.#cancelled.delete(from, to))
  }

  /**
   * Applies a change to the failure marks.
   * @param change must change only the marks of the pages that overlap [from, to)
   */
  changeMarks(from: number, to: number, change: (marks: FailureMarks) => void): void {
    const marks = (this.#marks ??= new FailureMarks())
    this.#change(from, to, () => change(marks))
  }

  load(pages: readonly OutcomePage[]): void {
    this.#cancelled.load(pages)
    for (const { from, marks } of pages)
      if (marks !== undefined) this.changeMarks(from, from + 1, (all) => all.addPage({ ...marks, from }))
  }

  all(): readonly OutcomePage[] {
    const marked = this.#marks?.pages().map(({ from }) => from)
    return this.#join(this.#cancelled.pages(), marked)
  }

  /** Returns the pages that have changed since the last call. The first call returns all pages. */
  takeChanges(): readonly OutcomePage[] {
    return this.#join(this.#cancelled.takeChanges(), this.#marks?.takeChanges())
  }

  /** Makes the next `takeChanges` return all pages. */
  touchAll(): void {
    this.#cancelled.touchAll()
    this.#marks?.touchAll()
  }

  #join(cancelled: readonly OutcomePage[], marked: Iterable<number> | undefined): readonly OutcomePage[] {
    if (marked === undefined) return cancelled
    const starts = new Set([...cancelled.map(({ from }) => from), ...marked])
    return [...starts].sort((a, b) => a - b).map((from) => this.#pageAt(from))
  }

  #pageAt(from: number): OutcomePage {
    const bits = this.#cancelled.bitsAt(from)
    const page = this.#marks?.pageAt(from)
    if (page === undefined) return { from, text: bits === 0 ? '' : String(bits) }
    const { from: _, ...marks } = page
    return { from, text: String(bits), marks }
  }

  #change(from: number, to: number, change: () => void): void {
    this.#sharedCount -= this.#countShared(from, to)
    change()
    this.#sharedCount += this.#countShared(from, to)
  }

  /**
   * Counts the pages around [from, to) that have both marks and cancelled offsets. It includes the neighbouring pages,
   * because a change can join them with a run of discarded pages, or split them from one.
   */
  #countShared(from: number, to: number): number {
    if (this.#marks === undefined || this.#cancelled.pageCount === 0) return 0
    const pages = this.#marks.pages(Math.max(from - PAGE_OFFSETS, 0), to + PAGE_OFFSETS)
    return pages.filter((page) => this.#cancelled.bitsAt(page.from) !== 0).length
  }
}
