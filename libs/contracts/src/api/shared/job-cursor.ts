import { ALL_PRIORITIES, type DeliveryRank, type FinishRank, type ScheduledKey } from '@sluice/domain'
import { invariant } from '@sluice/foundation'
import { converted, matching } from '../../definition/value-types.js'
import { invalidField } from '../../request-fields.js'

/** The last place that a list by finish time has passed. */
export interface FinishCursor {
  readonly kind: 'finished' | 'earliest-finished'
  readonly listId: number
  readonly rank: FinishRank
  readonly partition: number
}

/** The place that a list in the order of delivery has reached. */
export interface DeliveryCursor {
  readonly kind: 'delivery' | 'reverse-delivery'
  /** The cluster time of the first request. */
  readonly startedAt: number
  readonly urgency: Omit<DeliveryRank, 'offset'>
  /** The last offset that the list has passed with that urgency in each partition, if there is one. */
  readonly offsets: readonly (number | undefined)[]
}

/** The position at which a list of jobs continues. */
export type JobCursor =
  | FinishCursor
  | DeliveryCursor
  | { readonly kind: 'partition'; readonly partition: number; readonly offset: number }
  | { readonly kind: 'delayed'; readonly from: ScheduledKey }
  | { readonly kind: 'cancelled'; readonly from: ScheduledKey }
  /** A position for each partition, or `undefined` for one that has no more jobs. */
  | { readonly kind: 'oldest' | 'newest'; readonly offsets: readonly (number | undefined)[] }

interface ListProgress {
  /** The number of jobs that are still to be skipped. */
  readonly skipCount: number
  readonly cutoffAt?: number | undefined
}

const EXPECTED = 'the value of `next` in the previous response'

const POSITION = '[0-9]{1,9}-[0-9]{1,15}|d[0-9]{1,15}-[0-9]{1,15}'
const FINISHED = '[fe][0-9]{1,10}-[0-9]{1,16}-[0-9]{1,15}-[0-9]{1,9}'
const CANCELLED = 'c[0-9]{1,15}-[0-9]{1,15}'
const MERGED = '(?:[no]|[wr](?:[0-9]{1,15}-){3})[0-9]{0,16}_(?:[0-9]{0,16}_){0,999}'
const PROGRESS = '(?:s[0-9]{1,5})?(?:t[0-9]{1,15})?'

export const LIST_CURSOR = converted(
  matching(new RegExp(`^(?:${POSITION}|${FINISHED}|${CANCELLED}|${MERGED})${PROGRESS}$`), EXPECTED),
  parseListCursor,
)

function parseListCursor(text: string): ListProgress & { readonly position: JobCursor } {
  const [rest, cutoffAt] = text.split('t')
  const [position, skipCount = 0] = rest!.split('s')
  return {
    position: parseJobCursor(position!),
    skipCount: Number(skipCount),
    cutoffAt: cutoffAt === undefined ? undefined : Number(cutoffAt),
  }
}

/** @param position the result of `formatJobCursor` */
export function formatListCursor(position: string, { skipCount, cutoffAt }: ListProgress): string {
  return position + (skipCount > 0 ? `s${skipCount}` : '') + (cutoffAt === undefined ? '' : `t${cutoffAt}`)
}

function parseJobCursor(text: string): JobCursor {
  if (/^[fe]/.test(text)) {
    const [listId, time, offset, partition] = text.slice(1).split('-').map(Number)
    const kind = text.startsWith('f') ? 'finished' : 'earliest-finished'
    return { kind, listId: listId!, rank: [time!, offset!], partition: partition! }
  }
  if (/^[wr]/.test(text)) {
    const [startedAt, dueAt, level, offsets] = text.slice(1).split('-')
    return {
      kind: text.startsWith('w') ? 'delivery' : 'reverse-delivery',
      startedAt: Number(startedAt),
      urgency: { dueAt: Number(dueAt), priority: Number(level) + ALL_PRIORITIES.min },
      offsets: parseOffsets(offsets!),
    }
  }
  const [first, second] = text.replace(/^[cd]/, '').split('-').map(Number)
  if (text.startsWith('c')) return { kind: 'cancelled', from: [first!, second!] }
  if (text.startsWith('d')) return { kind: 'delayed', from: [first!, second!] }
  if (second !== undefined) return { kind: 'partition', partition: first!, offset: second }
  return { kind: text.startsWith('n') ? 'newest' : 'oldest', offsets: parseOffsets(text.slice(1)) }
}

function parseOffsets(text: string): readonly (number | undefined)[] {
  return text
    .slice(0, -1)
    .split('_')
    .map((digits) => (digits === '' ? undefined : Math.min(Number(digits), Number.MAX_SAFE_INTEGER)))
}

export function formatJobCursor(cursor: JobCursor): string {
  if (cursor.kind === 'partition') return `${cursor.partition}-${cursor.offset}`
  if ('rank' in cursor)
    return `${cursor.kind.charAt(0)}${[cursor.listId, ...cursor.rank, cursor.partition].join('-')}`
  if ('from' in cursor) return `${cursor.kind.charAt(0)}${cursor.from.join('-')}`
  if ('urgency' in cursor) {
    const { kind, startedAt, urgency, offsets } = cursor
    // The priority is shifted, because a minus sign would look like a separator.
    const numbers = [startedAt, urgency.dueAt, urgency.priority - ALL_PRIORITIES.min, offsets.join('_')]
    return `${kind === 'delivery' ? 'w' : 'r'}${numbers.join('-')}_`
  }
  // An empty list would be read back as one partition that has ended.
  invariant(cursor.offsets.length > 0, 'a cursor by publish time has a position')
  return `${cursor.kind.charAt(0)}${cursor.offsets.join('_')}_`
}

/** @throws BrokerError INVALID_REQUEST if the cursor belongs to another kind of request */
export function checkCursor(cursor: JobCursor | undefined, ...kinds: readonly JobCursor['kind'][]): void {
  if (cursor !== undefined && !kinds.includes(cursor.kind))
    throw invalidField('after', `must be ${EXPECTED} to the same request`)
}
