import type { ScheduledKey } from '@sluice/domain'
import type { ValueType } from '../../definition/value-types.js'
import { formatRankedCursor, invalidCursor, parseRankedCursor, type RankedCursor } from './ranked-cursor.js'

/** The offsets [from, to) of a partition. */
export interface JobRange {
  readonly partition: number
  readonly from: number
  readonly to: number
  /** Selects only the jobs that entered the schedule log before this offset, which is positive. */
  readonly delayedBefore?: number | undefined
}

/** Lets a resent request count the jobs that its earlier attempts have changed. */
interface PageTally {
  readonly id: number
  /** The number of the page's jobs that could be changed, the term of their leader and the time, when the page was described. */
  readonly jobCount: number
  readonly term: number
  readonly at: number
  /** Those jobs, as the ascending bounds [from, to) of consecutive offsets. */
  readonly bounds: readonly number[]
}

/** The remaining work of a bulk operation. The cluster stores nothing about one. */
export interface BulkCursor {
  /** A hash of the operation and its selection. */
  readonly selection: number
  /** The position among the delayed jobs, the end of their log when the operation began, and how far it was searched for moves. */
  readonly delayed?:
    | {
        readonly from: ScheduledKey
        readonly sequenceEnd: number
        readonly checkedTo: number
        /** Under a limit, the jobs that the next request changes. */
        readonly keys?: readonly ScheduledKey[] | undefined
        /** Identifies a promotion to the log's leader, and tells how much of that leader's tally has been reported. */
        readonly tally?: { readonly id: number; readonly count: number } | undefined
      }
    | undefined
  /** The end of the page that the next request changes, and the latest attempt of its jobs before any of them was changed. */
  readonly page?:
    | {
        readonly to: number
        readonly attemptAt: number
        readonly tally?: PageTally | undefined
        /** Under a limit, the only jobs to change, in ascending order. */
        readonly offsets?: readonly number[] | undefined
      }
    | undefined
  /** The remainder of the operation's limit, after the jobs that this cursor names. */
  readonly left?: number | undefined
  readonly cutoffAt?: number | undefined
  /** With it, the ranges only bound the jobs, and are not visited. */
  readonly ranked?: RankedCursor | undefined
  readonly ranges: readonly JobRange[]
}

const LENGTH_MAX = 1024 * 1024
/** The numbers with which a cursor names its jobs. */
const NAMES_MAX = 1000
const LIMIT_PREFIX = 'l'
const BOUNDS_PREFIX = 'j'
const CUTOFF_PREFIX = 't'
const RANKED_PREFIX = 'r'
/** A tally has the form of two ranges of this partition, which no topic has. */
const NO_PARTITION = 0

export const BULK_CURSOR: ValueType<BulkCursor> = {
  schema: { type: 'string', minLength: 1, maxLength: LENGTH_MAX },
  parse(value) {
    if (typeof value !== 'string' || !value.startsWith('b') || value.length > LENGTH_MAX)
      throw invalidCursor()
    return parseBulkCursor(value)
  },
}

/** The selection comes last, so that a truncated cursor is rejected. */
export function formatBulkCursor(cursor: BulkCursor): string {
  const { selection, delayed, page, left, cutoffAt, ranked, ranges } = cursor
  const { tally } = page ?? {}
  const delayedTally = delayed?.tally ? [delayed.tally.id, delayed.tally.count] : []
  const parts = [
    delayed ? [...delayed.from, delayed.sequenceEnd, delayed.checkedTo, ...delayedTally] : [],
    page ? [page.to, page.attemptAt] : [],
    ...ranges.map(({ partition, from, to, delayedBefore = 0 }) => [partition, from, to, delayedBefore]),
    ...(tally
      ? [
          [NO_PARTITION, tally.id, tally.jobCount, tally.term],
          [NO_PARTITION, tally.at, 0, 0],
        ]
      : []),
  ].map((numbers) => numbers.join('-'))
  if (tally?.bounds[0] !== undefined) parts.push(BOUNDS_PREFIX + distancesOf(tally.bounds).join('-'))
  if (left !== undefined) {
    const names = delayed?.keys?.flat() ?? distancesOf(page?.offsets ?? [])
    parts.push(LIMIT_PREFIX + [left, ...names].join('-'))
  }
  if (cutoffAt !== undefined) parts.push(`${CUTOFF_PREFIX}${cutoffAt}`)
  if (ranked !== undefined) parts.push(RANKED_PREFIX + formatRankedCursor(ranked))
  return `b${[...parts, selection].join('_')}`
}

function parseBulkCursor(text: string): BulkCursor {
  const [delayed, page, ...ranges] = text.slice(1).split('_')
  const [selection] = numbersOf(ranges.pop() ?? '', 1)
  const ranked =
    ranges.at(-1)?.startsWith(RANKED_PREFIX) === true
      ? parseRankedCursor(ranges.pop()!.slice(RANKED_PREFIX.length))
      : undefined
  const [cutoffAt] =
    ranges.at(-1)?.startsWith(CUTOFF_PREFIX) === true
      ? numbersOf(ranges.pop()!.slice(CUTOFF_PREFIX.length), 1)
      : []
  const [left, ...names] = ranges.at(-1)?.startsWith(LIMIT_PREFIX) === true ? parseLimit(ranges.pop()!) : []
  const bounds = ranges.at(-1)?.startsWith(BOUNDS_PREFIX) === true ? parseBounds(ranges.pop()!) : []
  const tally =
    ranges.at(-1)?.startsWith(`${NO_PARTITION}-`) === true ? parseTally(ranges.splice(-2), bounds) : undefined
  const [pageEnd, attemptAt] = page ? numbersOf(page, 2) : []
  return {
    selection: selection!,
    delayed: delayed ? parseDelayed(delayed, page ? [] : names) : undefined,
    page:
      attemptAt === undefined
        ? undefined
        : { to: pageEnd!, attemptAt, tally, offsets: left === undefined ? undefined : offsetsOf(names) },
    left,
    cutoffAt,
    ...(ranked && { ranked }),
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

function parseDelayed(part: string, names: readonly number[]): BulkCursor['delayed'] {
  const [dueAt, sequence, sequenceEnd, checkedTo, id, count] = numbersOf(
    part,
    part.split('-').length === 6 ? 6 : 4,
  )
  return {
    from: [dueAt!, sequence!],
    sequenceEnd: sequenceEnd!,
    checkedTo: checkedTo!,
    keys: keysOf(names),
    ...(id !== undefined && { tally: { id, count: count! } }),
  }
}

/** Returns the remainder of the limit, and then the numbers that name the next jobs. */
function parseLimit(part: string): readonly number[] {
  const text = part.slice(LIMIT_PREFIX.length)
  return numbersOf(text, Math.min(text.split('-').length, NAMES_MAX + 1))
}

function parseBounds(part: string): readonly number[] {
  const text = part.slice(BOUNDS_PREFIX.length)
  const distances = numbersOf(text, 2 * Math.min(text.split('-').length >> 1, NAMES_MAX))
  const bounds = offsetsOf(distances)
  const jobCount = distances.reduce((sum, distance, i) => sum + (i % 2) * distance, 0)
  if (bounds.length < distances.length || jobCount > NAMES_MAX) throw invalidCursor()
  return bounds
}

function distancesOf(offsets: readonly number[]): readonly number[] {
  return offsets.map((offset, i) => offset - (offsets[i - 1] ?? 0))
}

function keysOf(names: readonly number[]): readonly ScheduledKey[] | undefined {
  if (names.length === 0) return undefined
  return Array.from({ length: Math.floor(names.length / 2) }, (_, i) => [names[2 * i]!, names[2 * i + 1]!])
}

function offsetsOf(distances: readonly number[]): readonly number[] {
  let offset = 0
  return [...new Set(distances.map((distance) => (offset += distance)))].filter(Number.isSafeInteger)
}

function parseTally(parts: readonly string[], bounds: PageTally['bounds']): PageTally {
  const [, id, jobCount, term, , at] = numbersOf(parts.join('-'), 8)
  return { id: id!, jobCount: jobCount!, term: term!, at: at!, bounds }
}

function numbersOf(text: string, count: number): readonly number[] {
  const numbers = text.split('-')
  if (numbers.length !== count || !numbers.every((digits) => /^[0-9]{1,15}$/.test(digits)))
    throw invalidCursor()
  return numbers.map(Number)
}
