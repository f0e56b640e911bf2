import type { ScheduleInfo, ScheduleOptions } from '@sluice/client'
import { isIntervalText, isUtc } from '@sluice/domain'
import { JOB_FLAGS } from './job-option-flags.js'

/** The options that `sluice schedule set` keeps unless they are given or cleared, by their names in `--clear`. */
export const CLEARABLE: Readonly<Record<string, keyof ScheduleOptions & keyof ScheduleInfo>> = {
  value: 'value',
  key: 'key',
  headers: 'headers',
  'time-zone': 'timeZone',
  'start-at': 'startAt',
  'end-at': 'endAt',
  limit: 'limit',
  'expires-in': 'expiresInMs',
  missed: 'missed',
  overlap: 'overlap',
  group: 'group',
  ...Object.fromEntries(JOB_FLAGS.map(({ name, option }) => [name, option])),
}

export type Clearable = keyof typeof CLEARABLE

interface Change {
  readonly options: ScheduleOptions
  /** What happened to the fields that the command did not name. */
  readonly notices: readonly string[]
}

/**
 * Applies the flags of `sluice schedule set` to the existing schedule, if any. A header replaces the one with its name.
 * A finished schedule that is given its times again loses the omitted bounds that it has reached, and so continues.
 * @throws Error if the schedule would have no times
 */
export function changedSchedule(
  known: ScheduleInfo | undefined,
  given: ScheduleOptions,
  cleared: readonly Clearable[],
  now: number,
): Change {
  const { cron = given.every === undefined ? known?.cron : undefined, every } = given
  if ((cron ?? every) === undefined) throw new Error('a schedule needs --cron or --every')
  if (known === undefined) return { options: given, notices: [] }
  const isInterval = cron === undefined || isIntervalText(cron.trim())
  const skips = (given.overlap ?? (cleared.includes('overlap') ? 'allow' : known.overlap)) === 'skip'
  const omitted = Object.keys(CLEARABLE).filter((name) => {
    const isNamed = name !== 'headers' && given[CLEARABLE[name]!] !== undefined
    return !isNamed && !cleared.includes(name) && known[CLEARABLE[name]!] !== undefined
  })
  // A command without --cron or --every only edits fields, and must not restart the schedule.
  const reached =
    (given.cron ?? every) === undefined
      ? []
      : reachedBoundsOf(known, now).filter((name) => omitted.includes(name))
  const excluded = omitted.filter(
    (name) => (name === 'time-zone' && isInterval) || (name === 'group' && !skips),
  )
  const kept = omitted.filter((name) => !excluded.includes(name) && !reached.includes(name))
  const options: ScheduleOptions = {
    ...given,
    ...Object.fromEntries(kept.map((name) => [CLEARABLE[name]!, known[CLEARABLE[name]!]])),
    ...(kept.includes('headers') && { headers: { ...known.headers, ...given.headers } }),
    ...(kept.includes('value') && { tombstone: known.tombstone }),
    cron,
  }
  const isNotable = (name: Clearable): boolean => hasOwnSetting(name, known, given)
  const [keptNames, removedNames, reachedNames] = [kept, excluded, reached].map((names) =>
    names.filter(isNotable).join(', '),
  )
  const notices = [
    keptNames && `kept from the existing schedule: ${keptNames}. To remove a field, use --clear or --replace`,
    removedNames && `removed because the new options exclude it: ${removedNames}`,
    reachedNames && `removed because the finished schedule had reached it: ${reachedNames}`,
  ]
  return { options, notices: notices.flatMap((notice) => notice || []) }
}

function reachedBoundsOf(
  { state, tickCount = 0, limit = Infinity, endAt = Infinity }: ScheduleInfo,
  now: number,
): readonly Clearable[] {
  if (state !== 'finished') return []
  // A schedule finishes with its last tick, which can be long before its end.
  if (tickCount < limit) return ['end-at']
  return endAt <= now ? ['end-at', 'limit'] : ['limit']
}

/** Returns whether a schedule's field has anything beyond its default and the given headers. */
function hasOwnSetting(name: Clearable, known: ScheduleInfo, { headers = {} }: ScheduleOptions): boolean {
  if (name === 'value') return known.value !== '' || known.tombstone === true
  if (name === 'time-zone') return !isUtc(known.timeZone)
  return name !== 'headers' || Object.keys(known.headers!).some((header) => !Object.hasOwn(headers, header))
}
