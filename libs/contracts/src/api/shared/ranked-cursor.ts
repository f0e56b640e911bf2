import { invalidField } from '../../request-fields.js'
import { formatJobCursor, type JobCursor, LIST_CURSOR } from './job-cursor.js'

/** A finished job, with what decides its place in the order of finish times. */
export interface RankedJob {
  readonly partition: number
  readonly offset: number
  readonly timestamp: number
  /** The job's finish time, or 0 if it has none. */
  readonly finishedAt: number
}

/** The position of a discard that follows the order of finish times. */
export interface RankedCursor {
  /** How many more of the newest jobs are spared. The list runs backwards until that is 0. */
  readonly spareCount: number
  /** The earliest spared job with a finish time. If it is absent beside `sparedFrom`, all such jobs are spared. */
  readonly boundary?: RankedJob | undefined
  /** For each partition, the offset from which the jobs without a finish time are spared. */
  readonly sparedFrom?: readonly number[] | undefined
  /** The cursor of the list. It is absent before the list has begun, and after it has ended. */
  readonly list?: JobCursor | undefined
  /** The jobs that the next request discards, with the id of their tally and the time at which they were named. */
  readonly page?:
    | { readonly id: number; readonly at: number; readonly jobs: readonly RankedJob[] }
    | undefined
}

export const RANKED_JOBS_MAX = 1000
const JOB_NUMBERS = 4
const OFFSETS_PREFIX = 'o'

/** The result has no underscore, which separates the parts of a bulk cursor. */
export function formatRankedCursor({ spareCount, boundary, sparedFrom, list, page }: RankedCursor): string {
  return [
    [spareCount, ...(boundary ? numbersOfJob(boundary) : [])].join('-') +
      (sparedFrom ? OFFSETS_PREFIX + sparedFrom.join('-') : ''),
    page ? [page.id, page.at, ...page.jobs.flatMap(numbersOfJob)].join('-') : '',
    list ? formatJobCursor(list).replaceAll('_', '.') : '',
  ].join('x')
}

/** @throws BrokerError INVALID_REQUEST */
export function parseRankedCursor(text: string): RankedCursor {
  const [spared = '', page = '', list, ...others] = text.split('x')
  const [counted = '', offsets, ...extra] = spared.split(OFFSETS_PREFIX)
  if (list === undefined || others.length + extra.length > 0) throw invalidCursor()
  const [spareCount, ...boundary] = numbersOf(counted)
  const [id, at, ...jobs] = page === '' ? [] : numbersOf(page)
  if (id !== undefined && at === undefined) throw invalidCursor()
  return {
    spareCount: spareCount!,
    boundary: jobsOf(boundary, 1)[0],
    sparedFrom: offsets === undefined ? undefined : numbersOf(offsets),
    list: list === '' ? undefined : LIST_CURSOR.parse(list.replaceAll('.', '_'), 'after').position,
    page: id === undefined ? undefined : { id, at: at!, jobs: jobsOf(jobs, RANKED_JOBS_MAX) },
  }
}

function numbersOfJob({ partition, offset, timestamp, finishedAt }: RankedJob): readonly number[] {
  return [partition, offset, timestamp, finishedAt]
}

function jobsOf(numbers: readonly number[], countMax: number): readonly RankedJob[] {
  const count = numbers.length / JOB_NUMBERS
  if (!Number.isInteger(count) || count > countMax) throw invalidCursor()
  return Array.from({ length: count }, (_, i) => {
    const [partition, offset, timestamp, finishedAt] = numbers.slice(i * JOB_NUMBERS, (i + 1) * JOB_NUMBERS)
    return { partition: partition!, offset: offset!, timestamp: timestamp!, finishedAt: finishedAt! }
  })
}

function numbersOf(text: string): readonly number[] {
  const numbers = text
    .split('-')
    .map((digits) => (/^[0-9]{1,16}$/.test(digits) ? Number(digits) : Number.NaN))
  if (!numbers.every(Number.isSafeInteger)) throw invalidCursor()
  return numbers
}

export function invalidCursor(): Error {
  return invalidField('after', 'must be the value of `next` in the previous response')
}
