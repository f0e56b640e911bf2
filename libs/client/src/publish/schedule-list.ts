import { segmentOf } from '../requests/path-segment.js'

/** An entry of `schedules()`. */
export interface ScheduleInfo {
  readonly id: string
  readonly cron: string
  readonly timeZone: string
  /** The time of the next tick, in milliseconds since the epoch. */
  readonly deliverAt: number
  /** Set if a tick is dropped while the previous one is unfinished. */
  readonly overlap?: 'skip'
  /** The group for `overlap`, if one was named. */
  readonly group?: string
  /** The existing groups that must finish each tick. While the group is missing, all ticks after the first are skipped. */
  readonly awaitedGroups?: readonly string[]
  /** The credential that last set the schedule. Absent if it was set without access control, or below feature level 6. */
  readonly setBy?: {
    /** Its name in the audit trail, such as `key 3fa9c1d20b7e` or `admin key`. */
    readonly name: string
    /** `keyId` and `status` are undefined for a token and for the admin key. */
    readonly keyId: string | undefined
    readonly status: KeyStatus | undefined
  }
}

type KeyStatus = 'active' | 'expired' | 'revoked'

interface Entry {
  readonly schedule_id: string
  readonly cron: string
  readonly time_zone: string
  readonly deliver_at: number
  readonly group?: string
  readonly awaited_groups?: readonly string[]
  readonly set_by?: { readonly name: string; readonly key_id?: string; readonly status?: KeyStatus }
}

/** @throws SluiceError */
export async function listSchedules(
  get: (path: string) => Promise<Readonly<Record<string, unknown>>>,
  topic: string,
): Promise<ScheduleInfo[]> {
  const path = `/topics/${segmentOf(topic, 'topic')}/schedules?limit=1000`
  const all: ScheduleInfo[] = []
  for (let after = ''; ;) {
    const { schedules, next } = await get(path + after)
    all.push(...(schedules as readonly Entry[]).map(infoOf))
    if (typeof next !== 'string') return all
    after = `&after=${encodeURIComponent(next)}`
  }
}

function infoOf({
  schedule_id,
  cron,
  time_zone,
  deliver_at,
  group,
  awaited_groups,
  set_by,
}: Entry): ScheduleInfo {
  return {
    id: schedule_id,
    cron,
    timeZone: time_zone,
    deliverAt: deliver_at,
    ...(awaited_groups && { overlap: 'skip', awaitedGroups: awaited_groups }),
    ...(group !== undefined && { group }),
    ...(set_by && { setBy: { name: set_by.name, keyId: set_by.key_id, status: set_by.status } }),
  }
}
