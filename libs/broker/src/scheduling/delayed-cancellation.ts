import type { CancelDelayedCall, CancelledDelayed } from '@sluice/contracts'
import { delayedMatcher, type FilterJson, lastOfFullPage, type ScheduleEntry } from '@sluice/domain'
import { scheduledKeyOf } from '@sluice/partition'
import type { ScheduleTurn } from './schedule-turn.js'
import type { SchedulingParts } from './scheduling-parts.js'

const PAGE_MESSAGES_MAX = 1000

/** Cancels the matching delayed messages of one page of the index, with one record batch. */
export async function cancelPage(
  turn: ScheduleTurn,
  { messages }: SchedulingParts,
  { from, key, filter, isDryRun }: CancelDelayedCall,
): Promise<CancelledDelayed> {
  const countMax = key === undefined ? 1 : PAGE_MESSAGES_MAX
  const page = await messages.waiting(turn.state, { from, until: Number.MAX_SAFE_INTEGER, countMax })
  const matching = page
    .filter(delayedMatcher(key, filter as FilterJson | undefined))
    .filter(({ dueAt, sequence }) => key !== undefined || (dueAt === from[0] && sequence === from[1]))
  // A replacement has the same name, but may have another key or other headers.
  const cancelled = turn.withoutReplaced(matching)
  const entries = cancelled.map((message): ScheduleEntry =>
    message.name === undefined
      ? { kind: 'remove', key: scheduledKeyOf(message) }
      : { kind: 'cancel', name: message.name },
  )
  if (entries.length > 0 && !isDryRun) await turn.append(entries)
  const last = key === undefined ? undefined : lastOfFullPage(page, countMax)
  return {
    count: entries.length,
    ...(key !== undefined && { headers: cancelled.map(({ details }) => details.headers ?? {}) }),
    ...(last && { next: [last.dueAt, last.sequence + 1] }),
  }
}
