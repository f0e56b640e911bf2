import type { OutcomeSequence } from '@sluice/domain'
import type { JobOutcome, LoggedOutcome } from '../consumer/outcome-line.js'

/**
 * The states in which a job can end. The outcomes of each are stored and expire separately, so that results cannot
 * displace failures.
 */
export const FINAL_STATES = ['completed', 'failed', 'cancelled'] as const
export type FinalState = (typeof FINAL_STATES)[number]

/** The range of sequence numbers in which a consumer's outcomes are valid, at one point of its `OutcomeLog`. */
export interface OutcomeWindow {
  /** For each final state, the sequence number below which its outcomes have expired. */
  readonly keptFrom: Readonly<Record<FinalState, OutcomeSequence>>
  readonly next: OutcomeSequence
}

export type OffsetRange = readonly [from: number, to: number]

/** Removes the outcomes in [from, to) that were logged before it. */
export interface OutcomeRemoval {
  readonly sequence: OutcomeSequence
  readonly from: number
  /**
   * The end of the range. In an `OutcomeLog`, it is `from + 1` or infinity, and a removal of one offset covers all
   * states.
   */
  readonly to: number
  readonly states: readonly FinalState[]
  /** The outcomes in these parts of [from, to) stay. Disjoint, and in ascending order. */
  readonly gaps?: readonly OffsetRange[]
}

export type OutcomeChange = LoggedOutcome | OutcomeRemoval

/** What one flush changes in a consumer's outcomes. The removals come first. */
export interface OutcomeDelta {
  readonly consumerId: number
  readonly removals: readonly OutcomeRemoval[]
  readonly added: readonly LoggedOutcome[]
  /** The new `keptFrom`, if outcomes have expired since the previous flush. */
  readonly keptFrom?: OutcomeWindow['keptFrom']
}

export function finalStateOf({ state }: Pick<JobOutcome, 'state'>): FinalState {
  return state === 'no-result' ? 'completed' : state
}

export function byState<Value>(valueOf: (state: FinalState) => Value): Record<FinalState, Value> {
  return { completed: valueOf('completed'), failed: valueOf('failed'), cancelled: valueOf('cancelled') }
}

/** The part of an outcome that tells whether it has expired or been removed. */
export type OutcomeIdentity = Pick<LoggedOutcome, 'offset' | 'state' | 'sequence'>

export function isInWindow(outcome: OutcomeIdentity, { keptFrom, next }: OutcomeWindow): boolean {
  return keptFrom[finalStateOf(outcome)] <= outcome.sequence && outcome.sequence < next
}

export function isRemovedBy(
  outcome: Pick<JobOutcome, 'offset' | 'state'>,
  { from, to, states, gaps }: OutcomeRemoval,
): boolean {
  const { offset } = outcome
  if (offset < from || offset >= to || !states.includes(finalStateOf(outcome))) return false
  return gaps === undefined || !contains(gaps, offset)
}

/** Returns the parts of a removal's range that lie outside its `gaps`. */
export function removedRanges({ from, to, gaps = [] }: OutcomeRemoval): readonly OffsetRange[] {
  return [from, ...gaps.map(([, end]) => end)]
    .map((start, i): OffsetRange => [start, gaps[i]?.[0] ?? to])
    .filter(([start, end]) => start < end)
}

function contains(ranges: readonly OffsetRange[], offset: number): boolean {
  let [low, high] = [0, ranges.length]
  while (low < high) {
    const middle = (low + high) >>> 1
    if (ranges[middle]![1] <= offset) low = middle + 1
    else high = middle
  }
  return low < ranges.length && ranges[low]![0] <= offset
}

/** Estimates an outcome's size on disk. The estimate must be the same on every replica. */
export function storedSizeOf({ text, worker, progress, lastError = '' }: JobOutcome): number {
  return 100 + Buffer.byteLength(text) + worker.length + progress.length + lastError.length
}
