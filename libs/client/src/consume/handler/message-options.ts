import { hasTransaction } from '../../database/transaction-guard.js'
import { parseRetryAfter } from '../../retry-after.js'
import { shown } from '../../shown.js'
import { hintsFor, rejectUnknownOptions } from '../../unknown-options.js'
import { checker, number, oneOf } from '../../value-checks.js'
import type { ExtendOptions, NackOptions, ReleaseOptions } from '../message.js'

const DAY_MS = 86_400_000
/** The delay before a redelivery when a handler asked for one without a usable duration. */
export const FALLBACK_DELAY_MS = 30_000
/** The shortest delay for a `Retry-After` header, whose precision is one second. */
const RETRY_AFTER_MS_MIN = 1000
const USE_RETRY_AFTER = 'Pass a Retry-After header as "retryAfter".'

const ACK_OPTIONS: ReadonlySet<string> = new Set(['result', 'discard'])

const checkDelay = number(0, DAY_MS)
const DELAY = { delayMs: undefined, retryAfter: undefined }
const checkNack = messageChecker(
  'message.nack()',
  { ...DELAY, error: undefined },
  hintsFor({
    '"error"': ['reason'],
    '"delayMs"': ['delay'],
    'an UnrecoverableError to end the attempts': ['requeue', 'retry'],
  }),
)
const checkRelease = messageChecker('message.release()', DELAY, {})
const checkExtend = messageChecker('message.extend()', { leaseMs: number(1, DAY_MS) }, {})

/**
 * Validates the options of `message.nack()`, and returns their delay in whole milliseconds, or undefined if they have
 * none.
 * @throws TypeError, RangeError
 */
export function nackDelayOf(options: NackOptions): number | undefined {
  checkNack(options)
  return delayOf(options.delayMs ?? undefined, options.retryAfter)
}

/**
 * Validates the options of `message.release()`, and returns their delay in whole milliseconds.
 * @throws TypeError, RangeError
 */
export function releaseDelayOf(options: ReleaseOptions): number {
  checkRelease(options)
  return delayOf(options.delayMs, options.retryAfter) ?? ('retryAfter' in options ? FALLBACK_DELAY_MS : 0)
}

/**
 * Validates the options of `message.extend()`, and returns their lease duration in whole milliseconds, or 0 if they
 * have none.
 * @throws TypeError, RangeError
 */
export function leaseMsOf(options: ExtendOptions): number {
  checkExtend(options)
  return Math.ceil(options.leaseMs ?? 0)
}

/**
 * Rejects an ack's unknown options. Only a plain object counts as options, because a program may use the method
 * as a callback, which receives any value.
 */
export function checkAckOptions(method: string, options: object): void {
  if (Object.getPrototypeOf(options) === Object.prototype)
    rejectUnknownOptions(options, { method, known: ACK_OPTIONS, hints: {} })
}

/** Validates the option `discard` of an ack. @throws TypeError */
export function isDiscard(value: unknown): boolean {
  if (value !== undefined && value !== null) oneOf(true, false)(value, 'discard')
  return value === true
}

/** @throws TypeError if the options of a message's method include a database transaction */
export function checkNoTransaction(method: string, options: unknown): void {
  if (typeof options === 'object' && options !== null && hasTransaction(options))
    throw new TypeError(`${method} cannot join a transaction. Pass "database" to work() instead.`)
}

function messageChecker(...[method, checks, hints]: Parameters<typeof checker>): (options: unknown) => void {
  const check = checker(method, checks, hints)
  return (options) => {
    checkNoTransaction(method, options)
    if (Array.isArray(options) || options instanceof Date)
      throw new TypeError(`${method} expects an options object, not ${shown(options)}.`)
    check(options)
  }
}

/** Returns the delay of a `Retry-After` header, or else `delayMs`, in whole milliseconds. */
function delayOf(delayMs: unknown, retryAfter: unknown): number | undefined {
  if (typeof delayMs === 'string')
    throw new RangeError(
      `delayMs must be a number of milliseconds, not ${shown(delayMs)}. ${USE_RETRY_AFTER}`,
    )
  if (delayMs !== undefined) checkDelay(delayMs, 'delayMs')
  if (retryAfter === undefined || retryAfter === null)
    return delayMs === undefined ? undefined : Math.ceil(Number(delayMs))
  const ms = typeof retryAfter === 'string' ? parseRetryAfter(retryAfter, Date.now()) : Number.NaN
  if (Number.isNaN(ms))
    throw new RangeError(
      `retryAfter must be a string with seconds or an HTTP date, not ${shown(retryAfter)}.`,
    )
  return Math.min(Math.max(Math.ceil(ms), RETRY_AFTER_MS_MIN), DAY_MS)
}
