import { DELAY_MS_MAX, PLAUSIBLE_TIME_MIN_MS } from '@sluice/domain'
import { integer, TIME, type ValueType } from '../definition/value-types.js'
import { invalidField, type RequestFields, shown } from '../request-fields.js'

/** When a delayed message is due, as the client requested it. It has `delayMs`, `deliverAt` or `cancels`. */
export interface DelayInput {
  readonly delayMs?: number
  readonly deliverAt?: number
  /** Set if the message only removes the waiting one with its `scheduleId`. */
  readonly cancels?: true
  /** A later message with this id replaces this one while it waits. */
  readonly scheduleId: string | undefined
}

const SCHEDULE_ID_BYTES_MAX = 200

export const DELAY = integer({ min: -Number.MAX_SAFE_INTEGER, max: DELAY_MS_MAX })

export const DELIVER_AT: ValueType<number> = {
  schema: TIME.schema,
  parse(value, field) {
    const ms = TIME.parse(value, field)
    if (ms > 0 && ms < PLAUSIBLE_TIME_MIN_MS && Number(value) === ms)
      throw invalidField(
        field,
        `must be in milliseconds since the epoch, but ${ms} is before 1980. If it is in seconds, multiply it by 1000.`,
      )
    return ms
  },
}

/** The id of a delayed message or a schedule. It must be usable as a segment of a URL path. */
export const SCHEDULE_ID: ValueType<string> = {
  schema: { type: 'string', minLength: 1, maxLength: SCHEDULE_ID_BYTES_MAX },
  parse(value, field) {
    if (
      typeof value === 'string' &&
      !/^\.{0,2}$|\p{Cc}|\p{Cs}/u.test(value) &&
      Buffer.byteLength(value) <= SCHEDULE_ID_BYTES_MAX
    )
      return value
    throw invalidField(
      field,
      `must be a string of 1 to ${SCHEDULE_ID_BYTES_MAX} bytes without control characters, other than "." and "..", not ${shown(value)}`,
    )
  },
}

/** Returns the delay of a message, or `undefined` if it is published at once. @throws BrokerError INVALID_REQUEST */
export function parseDelay(fields: RequestFields, path: string): DelayInput | undefined {
  const delayMs = fields.value('delay_ms')
  const deliverAt = fields.value('deliver_at')
  const id = fields.value('schedule_id')
  if (delayMs === undefined && deliverAt === undefined) {
    if (id !== undefined) throw invalidField(`${path}schedule_id`, 'needs delay_ms or deliver_at')
    return undefined
  }
  if (delayMs !== undefined && deliverAt !== undefined)
    throw invalidField(`${path}deliver_at`, 'cannot be combined with delay_ms')
  if (id !== undefined && fields.value('dedup_key') !== undefined)
    throw invalidField(
      `${path}dedup_key`,
      'cannot be combined with schedule_id: a dedup key keeps the waiting message, and schedule_id replaces it',
    )
  const scheduleId = id === undefined ? undefined : SCHEDULE_ID.parse(id, `${path}schedule_id`)
  if (deliverAt !== undefined)
    return { deliverAt: DELIVER_AT.parse(deliverAt, `${path}deliver_at`), scheduleId }
  if (typeof delayMs === 'number' && delayMs > DELAY_MS_MAX) throw tooLate(`${path}delay_ms`, `${delayMs} ms`)
  return { delayMs: DELAY.parse(delayMs, `${path}delay_ms`), scheduleId }
}

/** Returns when a delayed message is due, in milliseconds since the epoch. A time in the past means now. */
export function dueTimeOf({ delayMs = 0, deliverAt }: DelayInput, now: number): number {
  return Math.max(deliverAt ?? now + delayMs, now)
}

/** Rejects a due time that is too far ahead. @throws BrokerError INVALID_REQUEST */
export function checkDueTime(delay: DelayInput, now: number, path: string): void {
  const dueAt = dueTimeOf(delay, now)
  if (dueAt - now > DELAY_MS_MAX) throw tooLate(`${path}deliver_at`, new Date(dueAt).toISOString())
}

function tooLate(field: string, given: string): Error {
  return invalidField(field, `must be at most 366 days from now, not ${given}`)
}
