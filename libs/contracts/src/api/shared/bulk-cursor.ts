import type { ScheduledKey } from '@sluice/domain'
import type { ValueType } from '../../definition/value-types.js'
import { invalidField } from '../../request-fields.js'
import { type JobCursor, KEY_CURSOR } from './job-cursor.js'

/** The offsets [from, to) of a partition. */
export interface JobRange {
  readonly partition: number
  readonly from: number
  readonly to: number
  /** Selects only the jobs that entered the schedule log before this offset, which is positive. */
  readonly delayedBefore?: number | undefined
}

/** Lets a resent request count the jobs that its earlier attempts have retried. */
interface PageTally {
  readonly id: number
  /** The number of the page's jobs that could be retried, the term of their leader and the time, when the page was described. */
  readonly jobCount: number
  readonly term: number
  readonly at: number
}

/** The remaining work of a bulk operation. The cluster stores nothing about one. */
export interface BulkCursor {
  readonly kind: 'bulk'
  /** A hash of the operation and its selection. */
  readonly selection: number
  /** The position among the delayed jobs, the end of their log when the operation began, and how far it was searched for moves. */
  readonly delayed?:
    | { readonly from: ScheduledKey; readonly sequenceEnd: number; readonly checkedTo: number }
    | undefined
  /** The end of a retry's next page, and the latest attempt of its jobs before any of them was retried. */
  readonly page?:
    | { readonly to: number; readonly attemptAt: number; readonly tally?: PageTally | undefined }
    | undefined
  readonly ranges: readonly JobRange[]
}

const LENGTH_MAX = 1024 * 1024
/** A tally has the form of two ranges of this partition, which no topic has. Version 0.7.0 therefore ignores it. */
const NO_PARTITION = 0

/** Also accepts the cursors of operations by key below feature level 8. */
export const BULK_CURSOR: ValueType<BulkCursor | JobCursor> = {
  schema: { type: 'string', minLength: 1, maxLength: LENGTH_MAX },
  parse: (value, field) =>
    typeof value === 'string' && value.startsWith('b') && value.length <= LENGTH_MAX
      ? parseBulkCursor(value)
      : KEY_CURSOR.parse(value, field),
}

/** The selection comes last, so that a truncated cursor is rejected. */
export function formatBulkCursor({ selection, delayed, page, ranges }: BulkCursor): string {
  const { tally } = page ?? {}
  const parts = [
    delayed ? [...delayed.from, delayed.sequenceEnd, delayed.checkedTo] : [],
    page ? [page.to, page.attemptAt] : [],
    ...ranges.map(({ partition, from, to, delayedBefore = 0 }) => [partition, from, to, delayedBefore]),
    ...(tally
      ? [
          [NO_PARTITION, tally.id, tally.jobCount, tally.term],
          [NO_PARTITION, tally.at, 0, 0],
        ]
      : []),
    [selection],
  ]
  return `b${parts.map((numbers) => numbers.join('-')).join('_')}`
}

function parseBulkCursor(text: string): BulkCursor {
  const [delayed, page, ...ranges] = text.slice(1).split('_')
  const [selection] = numbersOf(ranges.pop() ?? '', 1)
  const [dueAt, sequence, sequenceEnd, checkedTo] = delayed ? numbersOf(delayed, 4) : []
  const tally =
    ranges.at(-1)?.startsWith(`${NO_PARTITION}-`) === true ? parseTally(ranges.splice(-2)) : undefined
  const [pageEnd, attemptAt] = page ? numbersOf(page, 2) : []
  return {
    kind: 'bulk',
    selection: selection!,
    delayed:
      sequenceEnd === undefined
        ? undefined
        : { from: [dueAt!, sequence!], sequenceEnd, checkedTo: checkedTo! },
    page: attemptAt === undefined ? undefined : { to: pageEnd!, attemptAt, tally },
    ranges: ranges.map((range) => {
      const [partition, from, to, delayedBefore] = numbersOf(range, 4)
      return {
        partition: partition!,
        from: from!,
        to: to!,
        delayedBefore: delayedBefore === 0 ? undefined : delayedBefore,
      }
    }),
  }
}

function parseTally(parts: readonly string[]): PageTally {
  const [, id, jobCount, term, , at] = numbersOf(parts.join('-'), 8)
  return { id: id!, jobCount: jobCount!, term: term!, at: at! }
}

function numbersOf(text: string, count: number): readonly number[] {
  const numbers = text.split('-')
  if (numbers.length !== count || !numbers.every((digits) => /^[0-9]{1,15}$/.test(digits)))
    throw invalidField('after', 'must be the value of `next` in the previous response')
  return numbers.map(Number)
}
