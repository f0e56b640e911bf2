import type { JobOutcome, OutcomePage } from '../consumer/outcome-line.js'
import type { OutcomeChange } from './outcome-window.js'

/**
 * What a consumer's cursor and leases need from its job outcomes at every feature level. `LeaseTable` chooses the
 * implementation: an `OutcomeLog`, or the in-memory store of level 6.
 */
export interface TrackedOutcomes {
  /** Before this offset, a finished job without an outcome is `unknown`, because it may not have completed. */
  readonly knownFrom: number
  /** The number of cancelled offsets that the cursor has not passed. */
  readonly aheadCount: number
  readonly pageCount: number
  readonly isEmpty: boolean

  /**
   * Returns whether the lack of an outcome proves that the job at this offset has completed. The caller must check that
   * the job is finished and has no outcome, and that its message is still stored.
   */
  isKnown(offset: number): boolean
  raiseKnownFrom(offset: number): void

  /** Returns the first cancelled offset at or after `offset` that the cursor has not passed, or infinity. */
  nextAhead(offset?: number): number
  /** Returns the cancelled offsets in [from, to), in ascending order. */
  cancelledIn(from: number, to: number): Iterable<number>
  /** Records that the cursor has passed the next cancelled offset. */
  pass(offset: number): void

  /**
   * Records how a job has ended.
   * @param isAhead true for a cancelled job that the cursor has not passed
   */
  add(outcome: JobOutcome, isAhead?: boolean): void
  /** Removes the outcome of a job before the cursor that will run again. */
  remove(offset: number): void

  /** Returns the rows of the table `job_outcomes`. */
  pages(): readonly OutcomePage[]
  /** Returns the pages that have changed since the last call. The first call returns all pages. */
  takeChanges(): readonly OutcomePage[]

  /**
   * Returns an independent copy, in constant time.
   * @param record receives each outcome and each removal that the copy logs, if it is an `OutcomeLog`
   */
  copy(record: (change: OutcomeChange) => void): TrackedOutcomes
  checkConsistency(cursor: number): void
}
