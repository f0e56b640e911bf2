import { FIRST_OUTCOME_SEQUENCE, OUTCOME_SEQUENCES_END, type OutcomeSequence } from '@sluice/domain'
import { checkDerived, invariant } from '@sluice/foundation'
import type { LeaseRange } from '../consumer/lease.js'
import type { JobOutcome, OutcomePage } from '../consumer/outcome-line.js'
import type { CancelledOffsets } from './cancelled-offsets.js'
import { endOf, type FailureMark, type FailureMarks, type MarkPage } from './failure-marks.js'
import { OutcomePages } from './outcome-pages.js'
import { cutAt, type Segment, withOutcome } from './outcome-segments.js'
import {
  byState,
  FINAL_STATES,
  type FinalState,
  finalStateOf,
  type OffsetRange,
  type OutcomeChange,
  type OutcomeWindow,
  storedSizeOf,
} from './outcome-window.js'
import type { TrackedOutcomes } from './tracked-outcomes.js'

/**
 * The most `skipped` ranges that a summary keeps. Beyond it, `knownFrom` rises past the lowest ones instead. It must be
 * the same on every replica.
 */
const SKIPPED_RANGES_MAX = 64

/** The outcomes that a seek drops, whether or not it clears cancellations. */
const REPLAYED_STATES = ['completed', 'failed'] as const

/** The stored form of an `OutcomeLog`, apart from `knownFrom` and its pages. */
export interface OutcomeSummary extends OutcomeWindow {
  /**
   * The sequence number after the latest removal, or 0. Backups and checks compare it to notice that an outcome was
   * removed while they were reading.
   */
  readonly removedTo: OutcomeSequence
  readonly segments: Readonly<Record<FinalState, readonly Segment[]>>
  /**
   * The ranges of jobs that a seek passed unfinished, or whose outcomes were dropped. Those jobs are `unknown`, unless
   * they have an outcome. The ranges are disjoint, and in ascending order.
   */
  readonly skipped: readonly OffsetRange[]
  /**
   * Cancellations before this offset were forgotten while their messages were stored. A seek to an earlier offset would
   * run those jobs, so it requires `clear_cancellations`.
   */
  readonly forgottenTo: number
  /**
   * The end of the last gap in which a seek has kept the outcomes, because it found no messages to replay. Before this
   * offset, a job can have an outcome although the cursor has not passed it, and a new outcome first removes that one.
   */
  readonly keptTo: number
  /** The leases that seeks have ended, until they expire or are settled. Their handlers may still be running. */
  readonly revoked?: readonly LeaseRange[] | undefined
}

const EMPTY: OutcomeSummary = {
  keptFrom: byState(() => FIRST_OUTCOME_SEQUENCE),
  next: FIRST_OUTCOME_SEQUENCE,
  removedTo: FIRST_OUTCOME_SEQUENCE,
  segments: byState(() => []),
  skipped: [],
  forgottenTo: 0,
  keptTo: 0,
}

/**
 * The replicated state of one consumer's outcomes in one partition (ADR 52).
 *
 * The log does not hold the outcomes themselves. It gives each outcome and each removal the next sequence number, and
 * passes it to `record`, from where a flush stores it. It keeps only a summary, the cancelled offsets and the failure
 * marks. The summary groups the outcomes of each final state into segments, which tell where outcomes may be, and
 * expire as a whole. Nothing in the log depends on flushes, so all but `unmarkedTo` is the same on every replica.
 * `docs/internals/jobs.md` says which events move its watermarks.
 */
export class OutcomeLog implements TrackedOutcomes {
  readonly #record: (change: OutcomeChange) => void
  readonly #pages: OutcomePages
  readonly #cancelled: CancelledOffsets
  #summary: OutcomeSummary
  #knownFrom: number
  /** The cursor has passed the cancelled offsets before this offset, and has yet to pass the others. */
  #aheadFrom: number
  #aheadCount: number
  #unmarkedTo: OutcomeSequence

  /** Copies `source` in constant time. */
  constructor(record: (change: OutcomeChange) => void, source?: OutcomeLog) {
    this.#record = record
    this.#pages = new OutcomePages(source ? source.#pages : undefined)
    this.#cancelled = this.#pages.cancelled
    this.#summary = source ? source.#summary : EMPTY
    this.#knownFrom = source ? source.#knownFrom : 0
    this.#aheadFrom = source ? source.#aheadFrom : 0
    this.#aheadCount = source ? source.#aheadCount : 0
    this.#unmarkedTo = source ? source.#unmarkedTo : FIRST_OUTCOME_SEQUENCE
  }

  get summary(): OutcomeSummary {
    return this.#summary
  }

  get pageCount(): number {
    return this.#pages.count
  }

  get cancelled(): Pick<CancelledOffsets, 'next' | 'pageCount' | 'endOfPages' | 'countFrom' | 'byOffset'> {
    return this.#cancelled
  }

  get marks():
    | Omit<FailureMarks, 'add' | 'addPage' | 'discard' | 'delete' | 'takeChanges' | 'touchAll'>
    | undefined {
    return this.#pages.marks
  }

  /**
   * From this offset on, a finished job that has a stored message and no outcome has completed, unless it is in a
   * `skipped` range, or is marked as `discarded` or `dropped`.
   */
  get knownFrom(): number {
    return this.#knownFrom
  }

  /**
   * The sequence number from which on every removal was a discard, whose mark shows its job. It is not stored, so it is
   * higher on a replica that has loaded the log since.
   */
  get unmarkedTo(): OutcomeSequence {
    return this.#unmarkedTo
  }

  get aheadCount(): number {
    return this.#aheadCount
  }

  get revoked(): readonly LeaseRange[] | undefined {
    return this.#summary.revoked
  }

  setRevoked(leases: readonly LeaseRange[]): void {
    if (leases.length > 0) this.#summary = { ...this.#summary, revoked: leases }
    else if (this.revoked !== undefined) this.#summary = { ...this.#summary, revoked: undefined }
  }

  get isEmpty(): boolean {
    if (this.revoked !== undefined) return false
    const { completed, failed, cancelled } = this.#summary.segments
    return completed.length + failed.length + cancelled.length + this.#pages.count === 0
  }

  isKnown(offset: number): boolean {
    return (
      offset >= this.#knownFrom &&
      this.#pages.marks?.hasEnded(offset) !== true &&
      !this.#summary.skipped.some(([from, to]) => from <= offset && offset < to)
    )
  }

  /**
   * Returns whether an offset in [from, to) may have an outcome in one of the states, with a sequence number below
   * `sequenceEnd`. Only false is certain, because the segments record only ranges of offsets.
   */
  mayHave(
    from: number,
    to: number,
    states: readonly FinalState[],
    sequenceEnd = OUTCOME_SEQUENCES_END,
  ): boolean {
    return states.some((state) =>
      this.#summary.segments[state].some(
        (one) => one.from < to && from < one.to && one.firstSequence < sequenceEnd,
      ),
    )
  }

  nextAhead(offset = 0): number {
    return this.#aheadCount === 0 ? Infinity : this.#cancelled.next(Math.max(offset, this.#aheadFrom))
  }

  /** Like `nextAhead`, but skips the offsets that another consumer has cancelled too. */
  nextAheadNotIn(other: OutcomeLog, offset: number): number {
    return this.#cancelled.nextNotIn(other.#cancelled, Math.max(offset, this.#aheadFrom))
  }

  cancelledIn(from: number, to: number): Iterable<number> {
    return this.#cancelled.within(from, to)
  }

  raiseKnownFrom(offset: number): void {
    this.#knownFrom = Math.max(this.#knownFrom, offset)
  }

  /** Numbers and records an outcome. Its offset must not have an outcome yet, unless a seek has kept that one. */
  add(outcome: JobOutcome, isAhead = false): void {
    // A new log begins by removing everything, because the database may have outcomes of a deleted consumer with this id.
    if (this.#summary.next === 0) this.#remove(0, Infinity, FINAL_STATES)
    // An outcome that a seek has kept is replaced. Its job can run again, because another leader may still have had the
    // compacted message, and delivered it.
    else if (outcome.offset < this.#summary.keptTo) {
      this.#remove(outcome.offset, outcome.offset + 1, FINAL_STATES)
      this.#clearEnding(outcome.offset)
    }
    const { offset, at, timestamp, state, attempts, text, worker, progress, startedAt, lastError } = outcome
    const {
      keptFrom,
      next: sequence,
      removedTo,
      segments,
      skipped,
      forgottenTo,
      keptTo,
      revoked,
    } = this.#summary
    // Every replica runs this for every result, and a literal is much faster than a spread.
    const plain = { offset, at, timestamp, state, attempts, text, worker, progress, startedAt, sequence }
    const logged = lastError === undefined ? plain : { ...plain, lastError }
    const changed = { completed: segments.completed, failed: segments.failed, cancelled: segments.cancelled }
    const finalState = finalStateOf(logged)
    changed[finalState] = withOutcome(segments[finalState], logged, storedSizeOf(logged))
    this.#summary = {
      keptFrom,
      next: (sequence + 1) as OutcomeSequence,
      removedTo,
      segments: changed,
      skipped,
      forgottenTo,
      keptTo,
    }
    if (revoked !== undefined) this.setRevoked(revoked)
    this.#record(logged)
    if (state !== 'cancelled') return
    this.#pages.addCancelled(offset)
    if (isAhead) this.#aheadCount++
    else this.#aheadFrom = Math.max(this.#aheadFrom, offset + 1)
  }

  pass(offset: number): void {
    this.#aheadFrom = offset + 1
    this.#aheadCount--
  }

  /** Like `pass`, but includes the consecutive cancelled offsets that follow. Returns their end. */
  passRun(offset: number): number {
    this.#aheadFrom = this.#cancelled.endOfRun(offset)
    this.#aheadCount -= this.#aheadFrom - offset
    return this.#aheadFrom
  }

  /** Makes the cursor skip a job that is still being cancelled, and so has no outcome yet. */
  markAhead(offset: number): void {
    this.#pages.addCancelled(offset)
    this.#aheadCount++
  }

  /** Undoes `markAhead`. Returns true if the cursor had yet to pass the job. */
  unmark(offset: number): boolean {
    const isAhead = this.nextAhead(offset) === offset
    if (isAhead) this.#aheadCount--
    this.#pages.deleteCancelled(offset, offset + 1)
    return isAhead
  }

  remove(offset: number): void {
    this.#pages.deleteCancelled(offset, offset + 1)
    this.#clearEnding(offset)
    if (this.mayHave(offset, offset + 1, FINAL_STATES)) this.#remove(offset, offset + 1, FINAL_STATES)
  }

  /** Like `remove`, for a job that gets the mark `discarded` next. */
  removeDiscarded(offset: number): void {
    const unmarkedTo = this.#unmarkedTo
    this.remove(offset)
    this.#unmarkedTo = unmarkedTo
  }

  /** Makes a finished job `unknown`, unless it was cancelled. Only stored logs need it, because `mark` has replaced it. */
  drop(offset: number): void {
    if (this.#cancelled.next(offset) === offset) return
    this.remove(offset)
    this.#skip([[offset, offset + 1]])
  }

  /**
   * Marks a failed job. Any mark but `claimed` also removes its outcome, which makes it `unknown`. A job that is
   * cancelled or already discarded does not change.
   */
  mark(offset: number, mark: FailureMark): void {
    if (this.#cancelled.next(offset) === offset || this.marks?.has(offset, 'discarded') === true) return
    if (mark === 'discarded') this.removeDiscarded(offset)
    if (mark === 'dropped') this.remove(offset)
    this.#pages.changeMarks(offset, offset + 1, (marks) => {
      if (mark === 'discarded') marks.delete(offset, offset + 1)
      marks.add(offset, mark)
    })
  }

  /**
   * Makes the completed jobs of [from, to) `unknown`. They must have no outcome, unless a seek has kept one. The mark
   * `claimed` stays, because the redrive that set it may still republish the dead letter.
   */
  discard(from: number, to: number): void {
    for (let offset = from; offset < Math.min(to, this.#summary.keptTo); offset++)
      if (this.marks?.hasEnded(offset) !== true) this.removeDiscarded(offset)
    this.#pages.changeMarks(from, to, (marks) => marks.discard(from, to))
  }

  /** Makes an `unknown` job failed, unless it was discarded. */
  restoreFailure(outcome: JobOutcome): void {
    if (this.marks?.has(outcome.offset, 'discarded') === true) return
    this.#clearEnding(outcome.offset)
    this.add(outcome)
  }

  inheritMarks(pages: readonly MarkPage[]): void {
    for (const page of pages) this.#pages.changeMarks(page.from, endOf(page), (marks) => marks.addPage(page))
  }

  forgetMarks(before: number): void {
    this.#deleteMarks(0, before)
    this.raiseKnownFrom(before)
  }

  /** Expires the segments that begin before the sequence number `before`. */
  expire(state: FinalState, before: OutcomeSequence): void {
    const { segments, keptFrom, next } = this.#summary
    const kept = segments[state].filter(({ firstSequence }) => firstSequence >= before)
    // `knownFrom` rises past the expired offsets, because a forgotten failure would otherwise look like an ordinary ack.
    if (state !== 'cancelled')
      for (const { firstSequence, to } of segments[state]) if (firstSequence < before) this.raiseKnownFrom(to)
    this.#summary = {
      ...this.#summary,
      segments: { ...segments, [state]: kept },
      keptFrom: { ...keptFrom, [state]: kept[0]?.firstSequence ?? next },
    }
  }

  /**
   * Forgets the cancelled offsets below `before`, which makes their jobs `unknown`.
   * @param before must not be after the cursor
   */
  forgetCancelled(before: number, logStart: number): void {
    this.#pages.deleteCancelled(0, before)
    this.raiseKnownFrom(before)
    if (before > Math.max(logStart, this.#summary.forgottenTo))
      this.#summary = { ...this.#summary, forgottenTo: before }
  }

  /**
   * Applies a seek to `offset`. The jobs from there on lose their results, failures and marks. Cancelled jobs stay
   * cancelled, unless `clearsCancellations` is true.
   * @param unfinished the jobs that the consumer has not finished. Those before `offset` become `skipped`.
   * @param gaps offsets from `offset` on that have no message to replay, and keep their results and failures
   */
  seek(
    offset: number,
    unfinished: readonly OffsetRange[],
    clearsCancellations: boolean,
    gaps?: readonly OffsetRange[],
  ): void {
    if (this.mayHave(offset, Infinity, REPLAYED_STATES)) this.#remove(offset, Infinity, REPLAYED_STATES, gaps)
    if (clearsCancellations && this.mayHave(offset, Infinity, ['cancelled']))
      this.#remove(offset, Infinity, ['cancelled'])
    const { segments, skipped, forgottenTo, keptTo } = this.#summary
    const gapsEnd = gaps?.at(-1)?.[1] ?? 0
    this.#summary = {
      ...this.#summary,
      segments: {
        completed: cutAt(segments.completed, Math.max(offset, gapsEnd)),
        failed: cutAt(segments.failed, Math.max(offset, gapsEnd)),
        cancelled: clearsCancellations ? cutAt(segments.cancelled, offset) : segments.cancelled,
      },
      skipped: [],
      forgottenTo: Math.min(forgottenTo, offset),
      keptTo: Math.max(Math.min(keptTo, offset), gapsEnd),
    }
    // `knownFrom` rises to the end of the gaps now, as it would when the cursor passes them.
    this.#knownFrom = Math.max(Math.min(this.#knownFrom, offset), gapsEnd)
    this.#skip([...skipped, ...unfinished].map(([from, to]) => [from, Math.min(to, offset)]))
    if (clearsCancellations) this.#pages.deleteCancelled(offset, Infinity)
    this.#deleteMarks(offset, Infinity)
    this.#unmarkedTo = this.#summary.removedTo
    this.#pages.touchAll()
    this.placeCursor(offset)
  }

  /** Removes all outcomes from storage. The log must not be used afterwards. */
  close(): void {
    if (this.#summary.next > 0) this.#remove(0, Infinity, FINAL_STATES)
  }

  load(summary: OutcomeSummary, pages: readonly OutcomePage[], cursor: number): void {
    this.#summary = summary
    this.#unmarkedTo = summary.removedTo
    this.#pages.load(pages)
    this.placeCursor(cursor)
  }

  placeCursor(cursor: number): void {
    this.#aheadFrom = cursor
    this.#aheadCount = this.#cancelled.countFrom(cursor)
  }

  pages(): readonly OutcomePage[] {
    return this.#pages.all()
  }

  takeChanges(): readonly OutcomePage[] {
    return this.#pages.takeChanges()
  }

  copy(record: (change: OutcomeChange) => void): OutcomeLog {
    return new OutcomeLog(record, this)
  }

  checkConsistency(cursor: number): void {
    const cancelled = this.#cancelled
    checkDerived(
      'the counts of cancelled offsets',
      [this.#aheadCount, this.nextAhead(), cancelled.pageCount, this.pageCount],
      [cancelled.countFrom(cursor), cancelled.next(cursor), cancelled.pages().length, this.pages().length],
    )
    this.#checkOffsets(cursor)
    this.#checkSequences()
  }

  #checkOffsets(cursor: number): void {
    const { forgottenTo, keptTo, skipped } = this.#summary
    invariant(this.#aheadFrom <= cursor, 'the cursor has passed the cancellations that are not ahead')
    invariant(forgottenTo <= cursor, 'only cancellations before the cursor are forgotten')
    invariant(forgottenTo <= this.#knownFrom, 'a forgotten cancellation does not look like an ack')
    invariant(keptTo <= this.#knownFrom, 'a job that a seek could not replay does not look like an ack')
    invariant(
      skipped.length <= SKIPPED_RANGES_MAX &&
        skipped.every(([from, to], i) => from < to && to <= (skipped[i + 1]?.[0] ?? Infinity)),
      'the skipped ranges are limited, disjoint and in ascending order',
    )
  }

  #checkSequences(): void {
    const { keptFrom, removedTo, next, segments } = this.#summary
    invariant(removedTo <= next, 'the latest removal has been numbered')
    for (const state of FINAL_STATES) {
      const starts = segments[state].map(({ firstSequence }) => firstSequence)
      invariant(keptFrom[state] <= (starts[0] ?? next), 'no stored or future outcome has expired')
      invariant(
        starts.every((start, i) => start < (starts[i + 1] ?? next)),
        'the segments are in ascending order, and begin before the next sequence number',
      )
    }
  }

  #remove(from: number, to: number, states: readonly FinalState[], gaps?: readonly OffsetRange[]): void {
    const { next: sequence } = this.#summary
    const next = (sequence + 1) as OutcomeSequence
    this.#summary = { ...this.#summary, next, removedTo: next }
    this.#unmarkedTo = next
    this.#record({ sequence, from, to, states, ...(gaps && { gaps }) })
  }

  /**
   * Removes the marks `discarded` and `dropped` of an offset. The mark `claimed` stays, because the redrive that set it
   * may still republish the dead letter.
   */
  #clearEnding(offset: number): void {
    if (this.marks?.hasEnded(offset) === true) this.#deleteMarks(offset, offset + 1, ['discarded', 'dropped'])
  }

  #deleteMarks(from: number, to: number, only?: readonly FailureMark[]): void {
    if (this.marks !== undefined) this.#pages.changeMarks(from, to, (marks) => marks.delete(from, to, only))
  }

  #skip(ranges: readonly OffsetRange[]): void {
    const skipped: OffsetRange[] = []
    for (const [from, to] of [...this.#summary.skipped, ...ranges].sort(([a], [b]) => a - b)) {
      if (to <= Math.max(from, this.#knownFrom)) continue
      const last = skipped.at(-1)
      if (last === undefined || from > last[1]) skipped.push([from, to])
      else skipped[skipped.length - 1] = [last[0], Math.max(last[1], to)]
    }
    this.raiseKnownFrom(skipped.at(-SKIPPED_RANGES_MAX - 1)?.[1] ?? 0)
    this.#summary = { ...this.#summary, skipped: skipped.slice(-SKIPPED_RANGES_MAX) }
  }
}
