import { endOf, type MarkPage } from '../outcomes/failure-marks.js'
import type { CursorRow } from '../rows.js'
import { PAGE_OFFSETS } from './outcome-line.js'
import { loadRow, wholeRow } from './stored-leases.js'

/** A consumer's marks of the offsets [from, to). The first and the last page can extend beyond that range. */
export interface MarkedRange {
  readonly from: number
  readonly to: number
  readonly marks: readonly MarkPage[]
}

/**
 * Adds later discards to a stored consumer that has an outcome log. It leaves out the jobs that this consumer has not
 * finished, which therefore run again.
 */
export function withDiscardedJobs(stored: CursorRow, ranges: readonly MarkedRange[]): CursorRow {
  const { row, table } = loadRow(stored)
  const { consumerId, cursor } = row
  const unmarked = (from: number): number => table!.outcomeLog!.marks?.nextUnended(from) ?? from
  for (const { from, to, marks } of ranges)
    for (const page of marks) {
      const end = Math.min(endOf(page), to)
      for (let offset = unmarked(Math.max(page.from, from)); offset < end; offset = unmarked(offset + 1))
        if ((page.discarded & (1 << (offset % PAGE_OFFSETS))) !== 0)
          table!.discardCompleted(
            { kind: 'discard-completed', consumerId, offset, hasOutcome: false },
            cursor,
          )
    }
  return wholeRow(row, table!)
}
