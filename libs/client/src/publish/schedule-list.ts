import { segmentOf } from '../requests/path-segment.js'
import type { Reply } from '../requests/request.js'
import { checker, ofType } from '../value-checks.js'
import { type PerJobOptions, jobOptionsOf } from './job-options.js'

/** The options of `schedules()`. */
export interface ScheduleListOptions {
  /** Lists only the schedule with this id, if it exists. */
  readonly id?: string | undefined
}

/** The state and the next tick of a schedule. Times are in milliseconds since the epoch. */
export interface ScheduleStatus {
  /** A schedule is `finished` once it has reached `endAt` or `limit`. */
  readonly state: 'active' | 'paused' | 'finished'
  /** The time of the next tick. Absent unless the schedule is active. */
  readonly nextRunAt?: number
  /** The same as `nextRunAt`, but in the year 9999 if there is no next tick. */
  readonly deliverAt: number
}

/**
 * An entry of `schedules()`. `schedule()` accepts it as its options, also after a change, and after it was stored as JSON.
 * Only the library creates a `ScheduleInfo`.
 */
export interface ScheduleInfo extends ScheduleStatus, Omit<PerJobOptions, 'backoffMs'> {
  readonly id: string
  /** The value as it is stored: a string, which may be JSON, or bytes if it is not valid UTF-8. Absent with `messageOmitted`. */
  readonly value?: string | Uint8Array
  /** Set if the ticks have a null value. `value` is then empty. */
  readonly tombstone?: true
  /** The message key: a string, or bytes if it is not valid UTF-8. */
  readonly key?: string | Uint8Array
  readonly headers?: Readonly<Record<string, string>>
  /** Set in place of `value`, `key` and `headers` if the list's messages would exceed 64 MiB. List this schedule by its `id`. */
  readonly messageOmitted?: true
  /** A copy of `cron`, `every` and `state`, from which `schedule()` tells which of them you have changed. */
  readonly listedAs: { readonly cron: string; readonly every?: number; readonly state: string }
  /** The cron expression, or an interval such as `@every 90s`. */
  readonly cron: string
  readonly timeZone: string
  /** The interval in milliseconds. */
  readonly every?: number
  readonly startAt?: number
  readonly endAt?: number
  readonly limit?: number
  readonly expiresInMs?: number
  /** Absent if it is 0. */
  readonly priority?: number
  /** The number of ticks that have counted towards `limit`. */
  readonly tickCount?: number
  /** The newest tick or extra run that was published. `job()` accepts its `jobId`. */
  readonly lastRun?: { readonly publishedAt: number; readonly jobId: string }
  /** Absent for the default, `one`. */
  readonly missed?: 'all' | 'none'
  /** Set if a tick is dropped while the previous one is unfinished. */
  readonly overlap?: 'skip'
  /** The group for `overlap`, if one was named. */
  readonly group?: string
  /** The existing groups that must finish each tick. While the group is missing, all ticks after the first are skipped. */
  readonly awaitedGroups?: readonly string[]
  /** The credential that last set the schedule. Absent if it was set without access control. */
  readonly setBy?: {
    /** Its name in the audit trail, such as `key 3fa9c1d20b7e` or `admin key`. */
    readonly name: string
    /** `keyId` and `status` are undefined for a token and for the admin key. */
    readonly keyId: string | undefined
    readonly status: KeyStatus | undefined
  }
}

type KeyStatus = 'active' | 'expired' | 'revoked'

type ListedMessage = Pick<ScheduleInfo, 'value' | 'tombstone' | 'key' | 'headers' | 'messageOmitted'>

interface Entry {
  readonly schedule_id: string
  readonly cron: string
  readonly time_zone: string
  readonly message?: string
  readonly message_base64?: string
  readonly tombstone?: true
  readonly key?: string
  readonly key_base64?: string
  readonly headers?: Readonly<Record<string, string>>
  readonly deliver_at: number
  readonly state: ScheduleStatus['state']
  readonly missed?: 'one' | 'all' | 'none'
  readonly every_ms?: number
  readonly start_at?: number
  readonly end_at?: number
  readonly limit?: number
  readonly expires_in_ms?: number
  readonly tick_count?: number
  readonly last_run?: { readonly published_at: number; readonly job_id: string }
  readonly group?: string
  readonly awaited_groups?: readonly string[]
  readonly set_by?: { readonly name: string; readonly key_id?: string; readonly status?: KeyStatus }
}

const MESSAGES_BYTES_MAX = 64 * 1024 * 1024

const checkOptions = checker('schedules()', { id: ofType('string') }, {})

/** @throws TypeError, SluiceError */
export async function listSchedules(
  get: (path: string) => Promise<Reply>,
  topic: string,
  options: ScheduleListOptions,
): Promise<ScheduleInfo[]> {
  // A program may use the method as a callback of `map`, which passes an index.
  const selection: ScheduleListOptions = Object(options) === options ? options : {}
  checkOptions(selection)
  const id = selection.id ?? undefined
  const path = `/topics/${segmentOf(topic, 'topic')}/schedules?limit=1000`
  return readPages(get, id === undefined ? path : `${path}&schedule_id=${segmentOf(id, 'id')}`)
}

async function readPages(get: (path: string) => Promise<Reply>, path: string): Promise<ScheduleInfo[]> {
  const all: ScheduleInfo[] = []
  let roomBytes = MESSAGES_BYTES_MAX
  for (let after = ''; ;) {
    const { schedules, next } = await get(path + after)
    for (const entry of schedules as readonly Entry[]) {
      const message = messageOf(entry)
      const sizeBytes = sizeOf(message)
      const fits = sizeBytes <= roomBytes
      if (fits) roomBytes -= sizeBytes
      all.push(infoOf(entry, fits ? message : { messageOmitted: true }))
    }
    if (typeof next !== 'string') return all
    after = `&after=${encodeURIComponent(next)}`
  }
}

export function scheduleStatusOf(response: object): ScheduleStatus {
  const { state, deliver_at: deliverAt } = response as Entry
  return { state, ...(state === 'active' && { nextRunAt: deliverAt }), deliverAt }
}

function messageOf(entry: Entry): ListedMessage {
  const { message, message_base64, tombstone, key_base64, headers } = entry
  const key = key_base64 === undefined ? entry.key : Buffer.from(key_base64, 'base64')
  return {
    value: message ?? Buffer.from(message_base64!, 'base64'),
    ...(tombstone && { tombstone }),
    ...(key !== undefined && { key }),
    ...(headers && { headers }),
  }
}

function sizeOf({ value = '', key = '', headers = {} }: ListedMessage): number {
  return [value, key, ...Object.entries(headers).flat()].reduce(
    (sum, part) => sum + Buffer.byteLength(part),
    0,
  )
}

function infoOf(entry: Entry, message: ListedMessage): ScheduleInfo {
  const { schedule_id, cron, time_zone, missed = 'one', group, awaited_groups, set_by } = entry
  const { every_ms, start_at, end_at, limit, tick_count, last_run } = entry
  const status = scheduleStatusOf(entry)
  return {
    id: schedule_id,
    cron,
    timeZone: time_zone,
    ...message,
    ...status,
    ...(every_ms !== undefined && { every: every_ms }),
    ...(start_at !== undefined && { startAt: start_at }),
    ...(end_at !== undefined && { endAt: end_at }),
    ...(limit !== undefined && { limit }),
    ...(entry.expires_in_ms !== undefined && { expiresInMs: entry.expires_in_ms }),
    ...jobOptionsOf(entry),
    ...(tick_count !== undefined && { tickCount: tick_count }),
    ...(last_run && { lastRun: { publishedAt: last_run.published_at, jobId: last_run.job_id } }),
    ...(missed !== 'one' && { missed }),
    ...(awaited_groups && { overlap: 'skip', awaitedGroups: awaited_groups }),
    ...(group !== undefined && { group }),
    ...(set_by && { setBy: { name: set_by.name, keyId: set_by.key_id, status: set_by.status } }),
    listedAs: { cron, state: status.state, ...(every_ms !== undefined && { every: every_ms }) },
  }
}
