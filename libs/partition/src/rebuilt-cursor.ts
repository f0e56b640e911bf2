import { FIRST_OUTCOME_SEQUENCE, type OutcomeSequence } from '@sluice/domain'
import type { Lease } from './consumer/lease.js'
import {
  decodeOutcomes,
  headOf,
  linesOf,
  type LoggedOutcome,
  type OutcomePage,
  pageStartOf,
} from './consumer/outcome-line.js'
import { CancelledOffsets as OffsetSet } from './outcomes/cancelled-offsets.js'
import { FailureMarks } from './outcomes/failure-marks.js'
import { OutcomePages } from './outcomes/outcome-pages.js'
import { RebuiltSegments } from './outcomes/outcome-segments.js'
import {
  byState,
  FINAL_STATES,
  finalStateOf,
  type OutcomeDelta,
  type OutcomeRemoval,
  storedSizeOf,
} from './outcomes/outcome-window.js'
import type { CursorRow } from './rows.js'

/** A consumer's rows in the tables next to its cursor. Each is `undefined` if it may be incomplete. */
export interface JobRows {
  readonly leases: readonly Lease[] | undefined
  readonly pages: readonly OutcomePage[] | undefined
}

/**
 * Derives the lost cursor of a consumer with leases from its other rows. The cursor passes a job only if those rows show
 * that the job is leased or finished.
 */
export class RebuiltCursor {
  readonly #consumerId: number
  readonly #logStart: number
  readonly #rows: JobRows
  /** At feature level 6, the pages have whole outcomes. */
  readonly #hasResidentOutcomes: boolean
  readonly #leases: Lease[] = []
  readonly #unfinished = new OffsetSet()
  readonly #finished = new OffsetSet()
  readonly #cancelled = new OffsetSet()
  readonly #marks = new FailureMarks()
  readonly #segments = byState(() => new RebuiltSegments())
  readonly #removals: OutcomeRemoval[] = []
  readonly #added: LoggedOutcome[] = []
  #next = FIRST_OUTCOME_SEQUENCE
  #leasedTo = 0
  #finishedTo = 0

  constructor(consumerId: number, logStart: number, rows: JobRows) {
    this.#consumerId = consumerId
    this.#logStart = logStart
    this.#rows = rows
    const { leases = [], pages = [] } = rows
    this.#hasResidentOutcomes = pages[0]?.text.startsWith('\n') === true
    if (!this.#hasResidentOutcomes) this.#cancelled.load(pages)
    else for (const { text } of pages) for (const outcome of decodeOutcomes(text)) this.#noteEnded(outcome)
    for (const lease of leases) this.#addLease(lease)
    for (const { from, marks } of pages) if (marks !== undefined) this.#marks.addPage({ ...marks, from })
  }

  /** Adds stored outcomes. They can include expired ones, so one call must have all those of an offset. */
  add(outcomes: readonly LoggedOutcome[]): void {
    const byOffset = new Map<number, LoggedOutcome[]>()
    for (const one of outcomes.toSorted((a, b) => b.sequence - a.sequence))
      byOffset.set(one.offset, [...(byOffset.get(one.offset) ?? []), one])
    for (const [offset, all] of byOffset) {
      const newest = all[0]!
      const isCurrent = this.#isCurrent(newest)
      this.#next = Math.max(this.#next, newest.sequence + 1) as OutcomeSequence
      if (!isCurrent || all.length > 1)
        this.#removals.push({ sequence: newest.sequence, from: offset, to: offset + 1, states: FINAL_STATES })
      if (!isCurrent) continue
      if (all.length > 1) this.#added.push(newest)
      this.#segments[finalStateOf(newest)].add(newest, storedSizeOf(newest))
      this.#noteEnded(newest)
    }
  }

  /** @param mayHaveGaps true for a compacted partition, in which a seek can keep outcomes after the cursor */
  finish({ mayHaveGaps }: { readonly mayHaveGaps: boolean }): {
    readonly row: CursorRow
    readonly delta: OutcomeDelta
  } {
    // Any seek can leave expired outcomes after the cursor, but only within its page.
    const reached =
      mayHaveGaps || this.#rows.leases === undefined ? 0 : pageStartOf(Math.max(this.#finishedTo - 1, 0))
    let cursor = this.#marks.nextUnended(Math.max(this.#logStart, this.#leasedTo, reached))
    while (has(this.#finished, cursor) || has(this.#cancelled, cursor))
      cursor = this.#marks.nextUnended(cursor + 1)
    const consumerId = this.#consumerId
    return {
      row: { consumerId, cursor, grants: [], leases: this.#leases, ...this.#outcomeFields(cursor) },
      delta: { consumerId, removals: this.#removals, added: this.#added },
    }
  }

  #outcomeFields(cursor: number): Pick<CursorRow, 'knownFrom' | 'outcomes' | 'outcomeLog'> {
    const { pages = [] } = this.#rows
    if (this.#hasResidentOutcomes) {
      const isKept = (line: string): boolean => {
        const { offset, state } = headOf(line)
        return offset < cursor || state === 'cancelled'
      }
      const kept = pages.map(({ from, text }) => ({
        from,
        text: ['', ...linesOf(text).filter(isKept)].join('\n'),
      }))
      return { knownFrom: cursor, outcomes: kept.filter(({ text }) => text !== '') }
    }
    // Nothing shows that the feature level has an outcome log.
    if (pages.length === 0 && this.#next === 0)
      return this.#leases.some(isCancelling) ? { knownFrom: cursor, outcomes: [] } : {}
    const keptTo = this.#finishedTo > cursor ? this.#finishedTo : 0
    return {
      knownFrom: Math.max(cursor, keptTo),
      outcomes: this.#pagesBefore(cursor),
      outcomeLog: {
        keptFrom: byState(() => FIRST_OUTCOME_SEQUENCE),
        next: this.#next,
        removedTo: this.#next,
        segments: byState((state) => this.#segments[state].all()),
        skipped: [],
        forgottenTo: 0,
        keptTo,
      },
    }
  }

  /** The jobs from the cursor on are replayed, so they lose their marks, as after a seek. */
  #pagesBefore(cursor: number): readonly OutcomePage[] {
    const pages = new OutcomePages()
    pages.load([...(this.#rows.pages ?? []), ...this.#cancelled.pages()])
    pages.changeMarks(cursor, Infinity, (marks) => marks.delete(cursor, Infinity))
    return pages.all()
  }

  #addLease(lease: Lease): void {
    // A seek can leave such a lease after the cursor, and marks its offset.
    if (isCancelling(lease) && (this.#rows.pages === undefined || has(this.#cancelled, lease.from))) {
      this.#cancelled.add(lease.from)
      return
    }
    this.#leases.push(lease)
    const offsets =
      lease.state === 'blocked'
        ? lease.offsets
        : Array.from({ length: lease.to - lease.from }, (_, i) => lease.from + i)
    for (const offset of offsets) this.#unfinished.add(offset)
    this.#leasedTo = Math.max(this.#leasedTo, offsets.at(-1)! + 1)
  }

  #isCurrent({ offset, state }: LoggedOutcome): boolean {
    if (has(this.#unfinished, offset)) return false
    if (this.#rows.pages === undefined || offset < this.#logStart) return true
    return has(this.#cancelled, offset) === (state === 'cancelled')
  }

  #noteEnded({ offset, state }: LoggedOutcome): void {
    if (state === 'cancelled') this.#cancelled.add(offset)
    else {
      this.#finished.add(offset)
      this.#finishedTo = Math.max(this.#finishedTo, offset + 1)
    }
  }
}

function has(offsets: OffsetSet, offset: number): boolean {
  return offsets.next(offset) === offset
}

function isCancelling(lease: Lease): boolean {
  return lease.state !== 'blocked' && lease.cancellation !== undefined
}
