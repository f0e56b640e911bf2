import type { API, ResponseOf } from '@sluice/contracts'
import { scheduleIdOf, scheduleStateOf } from '@sluice/domain'
import { type ScanParts, scanSchedules } from './schedule-scan.js'
import { nextRunOf } from './scheduled-views.js'

type Request = ReturnType<typeof API.listKeySchedules.request.parse>
type Page = Omit<ResponseOf<'listKeySchedules'>, 'status'>

const PAGE_SCHEDULES_MAX = 1000

/** Returns a page of the schedules that an access key set. */
export async function keySchedules(parts: ScanParts, request: Request): Promise<Page> {
  const { found, ...page } = await scanSchedules(parts, { ...request, countMax: PAGE_SCHEDULES_MAX })
  const schedules = found.map(({ topic, schedule }) => ({
    topic,
    schedule_id: scheduleIdOf(schedule.name!),
    cron: schedule.details.recurrence!.cron,
    time_zone: schedule.details.recurrence!.timeZone,
    ...nextRunOf({ dueAt: schedule.dueAt, state: scheduleStateOf(schedule, parts.clock.now()) }),
  }))
  return { schedules, ...page }
}
