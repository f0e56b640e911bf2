import { types } from 'node:util'
import { shown } from '../shown.js'
import { checker, oneOf } from '../value-checks.js'
import { JOB_HINTS } from './job-hints.js'

/** The options of `job.promote()`. */
export interface MoveOptions {
  /** All groups share a delayed message, so in a topic with several groups it moves only with `true`. */
  readonly forAllGroups?: boolean | undefined
}

/** The new due time of a delayed job. Give either `delayMs` or `deliverAt`. */
export type RescheduleOptions = MoveOptions &
  (
    | {
        /** The delay from now, in milliseconds. */
        readonly delayMs: number
      }
    | {
        /** The due time, as a `Date` or in milliseconds since the epoch. */
        readonly deliverAt: Date | number
      }
  )

const MOVE_CHECKS = { forAllGroups: oneOf(true, false) }
export const checkPromoteOptions: (options: object) => void = checker('job.promote()', MOVE_CHECKS, JOB_HINTS)
const checkOptions = checker(
  'job.reschedule()',
  { ...MOVE_CHECKS, delayMs: undefined, deliverAt: undefined },
  JOB_HINTS,
)

/**
 * Validates the options of `job.reschedule()`, and returns the due time as a field of the request.
 * @throws TypeError
 */
export function dueFieldsOf(options: RescheduleOptions): object {
  checkOptions(options)
  const { delayMs, deliverAt } = options as { readonly delayMs?: unknown; readonly deliverAt?: unknown }
  if ((delayMs === undefined) === (deliverAt === undefined))
    throw new TypeError('job.reschedule() needs either delayMs or deliverAt')
  const ms = delayMs ?? (types.isDate(deliverAt) ? deliverAt.getTime() : deliverAt)
  if (typeof ms !== 'number' || !Number.isFinite(ms))
    throw new TypeError(
      delayMs === undefined
        ? `deliverAt must be a Date or milliseconds since the epoch, not ${shown(deliverAt)}`
        : `delayMs must be a number of milliseconds, not ${shown(delayMs)}`,
    )
  return { [delayMs === undefined ? 'deliver_at' : 'delay_ms']: Math.ceil(ms) }
}
