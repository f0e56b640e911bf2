import { invalidMessage } from '../sluice-error.js'
import type { ScheduleInfo } from './schedule-list.js'
import type { ScheduleOptions } from './schedule-options.js'

type Report = Omit<ScheduleInfo, keyof ScheduleOptions>

/** The fields of a listed schedule that are not options. */
const REPORT_FIELDS: Readonly<Record<keyof Report, true>> = {
  id: true,
  state: true,
  nextRunAt: true,
  deliverAt: true,
  tickCount: true,
  lastRun: true,
  awaitedGroups: true,
  setBy: true,
  messageOmitted: true,
  listedAs: true,
}

/**
 * Converts an entry of `schedules()` to options. The caller may have changed it, and stored it as JSON.
 * @param hasValue whether the caller has passed a value beside the entry
 * @returns the argument itself if it is not such an entry
 * @throws SluiceError INVALID_MESSAGE if the entry lacks its message, which would be erased; TypeError
 */
export function optionsOfListed(given: ScheduleOptions, hasValue: boolean): ScheduleOptions {
  const { id, state, listedAs, messageOmitted } = Object(given) as Partial<Report>
  if (listedAs === undefined) return given
  if (messageOmitted === true && !hasValue && given.value === undefined)
    throw invalidMessage(
      `schedule ${JSON.stringify(id)} was listed without its value, key and headers, so setting it would erase them. Read it with schedules(topic, { id }), or pass them again.`,
    )
  if (state !== undefined && state !== listedAs.state)
    throw new TypeError('schedule() cannot change "state". Use pauseSchedule() or resumeSchedule().')
  const keepsCron = given.cron === listedAs.cron
  const keepsEvery = given.every === listedAs.every
  return {
    ...Object.fromEntries(Object.entries(given).filter(([name]) => !Object.hasOwn(REPORT_FIELDS, name))),
    // Whichever of the two has changed replaces the other.
    ...(keepsCron && !keepsEvery && typeof given.every === 'number' && { cron: undefined }),
    ...(keepsEvery && !keepsCron && typeof given.cron === 'string' && { every: undefined }),
    key: bufferOfJson(given.key) ?? given.key,
    value: bufferOfJson(given.value) ?? given.value,
  }
}

/** Reverses `Buffer.prototype.toJSON`. */
function bufferOfJson(json: unknown): Buffer | undefined {
  const { type, data } = Object(json) as { readonly type?: unknown; readonly data?: unknown }
  return type === 'Buffer' && Array.isArray(data) ? Buffer.from(data as number[]) : undefined
}
