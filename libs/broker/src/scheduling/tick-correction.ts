import { scheduledName, type ScheduleEntry, tickAfter, withNextTick } from '@sluice/domain'
import { laterTime } from '@sluice/foundation'
import { CORRECTION_MS_MIN } from './schedule-transitions.js'
import type { ScheduleDecision } from './schedule-decision.js'
import type { SchedulingParts } from './scheduling-parts.js'

/** Small, because computing a next tick blocks the event loop briefly. */
const PAGE_SCHEDULES = 50

/**
 * Moves the next ticks that were planned while the clock was ahead back to the present, for one page of schedules.
 * @param after the id of the last schedule of the previous page, or an empty string
 * @returns that id for the next page, or `undefined` after the last page
 */
export async function correctTicks(
  decision: ScheduleDecision,
  { messages, clock }: SchedulingParts,
  after: string,
): Promise<string | undefined> {
  const page = await messages.recurring(decision.state, { after, countMax: PAGE_SCHEDULES })
  const now = laterTime(clock)
  const corrections = decision.withoutReplaced(page).flatMap((message): ScheduleEntry[] => {
    if (message.dueAt <= tickAfter(message, now + CORRECTION_MS_MIN)) return []
    const corrected = withNextTick(message, tickAfter(message, now))
    return corrected.dueAt === message.dueAt ? [] : [{ kind: 'add', message: corrected }]
  })
  if (corrections.length > 0) await decision.append(corrections)
  return page.at(-1)?.name!.slice(scheduledName('recurring', '').length)
}
