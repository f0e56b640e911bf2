import type {
  CancelDelayedCall,
  CancelledDelayed,
  CancelledSelection,
  CancelSelectedCall,
} from '@sluice/contracts'
import {
  CANCELLED_FROM,
  delayedMatcher,
  type FilterJson,
  firstSequenceOf,
  lastOfFullPage,
  type ScheduledKey,
  type ScheduleEntry,
} from '@sluice/domain'
import { type IndexedMessage, scheduledKeyOf } from '@sluice/partition'
import { missedMoves } from './missed-moves.js'
import type { ScheduleTurn } from './schedule-turn.js'
import type { SchedulingParts } from './scheduling-parts.js'

const PAGE_MESSAGES_MAX = 1000
/** Pages of newer messages that one call passes. Producers wait before they have added as many, so an operation ends. */
const PASSED_PAGES_MAX = 16

/** Cancels the matching delayed messages of one page of the index, with one record batch. */
export async function cancelPage(
  turn: ScheduleTurn,
  { messages }: SchedulingParts,
  { from, key, filter, isDryRun }: CancelDelayedCall,
): Promise<CancelledDelayed> {
  const countMax = key === undefined ? 1 : PAGE_MESSAGES_MAX
  const page = await messages.waiting(turn.state, { from, until: CANCELLED_FROM - 1, countMax })
  const matching = page
    .filter(delayedMatcher(key, filter as FilterJson | undefined))
    .filter(({ dueAt, sequence }) => key !== undefined || (dueAt === from[0] && sequence === from[1]))
  // A replacement has the same name, but may have another key or other headers.
  const cancelled = turn.withoutReplaced(matching)
  if (!isDryRun) await cancelAll(turn, cancelled)
  const last = key === undefined ? undefined : lastOfFullPage(page, countMax)
  return {
    count: cancelled.length,
    ...(key !== undefined && { headers: cancelled.map(({ details }) => details.headers ?? {}) }),
    ...(last && { next: [last.dueAt, last.sequence + 1] }),
  }
}

/** Like `cancelPage`, for the next page that has messages from before a bulk operation began. */
export async function cancelSelected(
  turn: ScheduleTurn,
  parts: SchedulingParts,
  call: CancelSelectedCall,
): Promise<CancelledSelection> {
  const matcherOf = (filter: string | null | undefined): ((message: IndexedMessage) => boolean) =>
    delayedMatcher(call.key, (filter ?? undefined) as FilterJson | undefined)
  const [owners, others] = [call.owners.map(matcherOf), call.others.map(matcherOf)]
  const { moved, checkedTo } = await missedMoves(turn, parts, call)
  const { page, next } =
    checkedTo < turn.state.indexedTo ? { page: [], next: call.from } : await olderPage(turn, parts, call)
  const selected = turn.withoutReplaced(
    [...moved, ...page]
      .filter(matcherOf(call.filter))
      .filter((message) => owners.some((matches) => matches(message))),
  )
  const cancelled = selected.filter(
    (message) => call.isForAllGroups || !others.some((matches) => matches(message)),
  )
  if (!call.isDryRun) await cancelAll(turn, cancelled)
  return {
    cancelled: cancelled.length,
    skipped: selected.length - cancelled.length,
    sharing: others.flatMap((matches, index) => (selected.some(matches) ? index : [])),
    checkedTo,
    next,
  }
}

async function olderPage(
  { state }: ScheduleTurn,
  { messages }: SchedulingParts,
  { from, sequenceEnd }: CancelSelectedCall,
): Promise<{ readonly page: readonly IndexedMessage[]; readonly next: ScheduledKey | undefined }> {
  let next: ScheduledKey | undefined = from
  for (let count = 0; count < PASSED_PAGES_MAX && next !== undefined; count++) {
    const all = await messages.waiting(state, {
      from: next,
      until: CANCELLED_FROM - 1,
      countMax: PAGE_MESSAGES_MAX,
    })
    const last: IndexedMessage | undefined = lastOfFullPage(all, PAGE_MESSAGES_MAX)
    next = last && [last.dueAt, last.sequence + 1]
    const page = all.filter((message) => firstSequenceOf(message) < sequenceEnd)
    if (page.length > 0) return { page, next }
  }
  return { page: [], next }
}

async function cancelAll(turn: ScheduleTurn, cancelled: readonly IndexedMessage[]): Promise<void> {
  const entries = cancelled.map((message): ScheduleEntry =>
    message.name === undefined
      ? { kind: 'remove', key: scheduledKeyOf(message) }
      : { kind: 'cancel', name: message.name },
  )
  if (entries.length > 0)
    await turn.appendAs('cancellations', [...entries, ...turn.recordsOfCancelled(cancelled)])
}
