import type { ScheduledPage, ScheduledQuery } from '@sluice/contracts'
import { CANCELLED_FROM, lastOfFullPage, type ScheduledKey } from '@sluice/domain'
import { type IndexedMessage, scheduledKeyOf } from '@sluice/partition'
import { cancelledRecordOf } from './cancelled-delays.js'
import type { GroupCancellation } from './group-cancellations.js'
import type { ScheduleTurn } from './schedule-turn.js'
import type { SchedulingParts } from './scheduling-parts.js'

type WaitingQuery = Extract<ScheduledQuery, { readonly kind: 'waiting' }>

/** These reads return whole messages, whatever their size. */
const READ_AT_ONCE = 100

export async function listScheduled(
  { state, groupCancellations }: ScheduleTurn,
  { messages }: SchedulingParts,
  query: ScheduledQuery,
): Promise<Pick<ScheduledPage, 'messages' | 'groupCancelledCount'>> {
  if (query.kind === 'named')
    return { messages: [(await messages.named(state, [query.name])).get(query.name) ?? []].flat() }
  const own = groupCancellations.waiting(state, query.lineage)
  const counts = own.length === 0 ? {} : { groupCancelledCount: own.length }
  if (query.kind === 'recurring') return { ...counts, messages: await messages.recurring(state, query) }
  const until = query.isCancelled === true ? Number.MAX_SAFE_INTEGER : CANCELLED_FROM - 1
  const page = await messages.waiting(state, { ...query, until })
  if (query.isCancelled !== true || own.length === 0) return { ...counts, messages: page }
  return {
    ...counts,
    messages: await withGroupRecords(page, own, query, (keys) => messages.withKeys(state, keys)),
  }
}

/** Merges a page of the records of cancelled jobs with records for the jobs that one group has cancelled. */
async function withGroupRecords(
  page: readonly IndexedMessage[],
  own: readonly GroupCancellation[],
  { from, countMax }: WaitingQuery,
  read: (keys: readonly ScheduledKey[]) => Promise<readonly IndexedMessage[]>,
): Promise<readonly IndexedMessage[]> {
  const last = lastOfFullPage(page, countMax)
  const wanted = own
    .filter(({ rank }) => compare(rank, from) >= 0 && (!last || compare(rank, scheduledKeyOf(last)) < 0))
    .sort((a, b) => compare(a.rank, b.rank))
    .slice(0, countMax)
  const records = [...page]
  while (wanted.length > 0) {
    const times = new Map(wanted.slice(0, READ_AT_ONCE).map(({ key, at }) => [key[1], at]))
    for (const message of await read(wanted.splice(0, READ_AT_ONCE).map(({ key }) => key)))
      records.push({
        ...cancelledRecordOf(message, times.get(message.sequence)!),
        sequence: message.sequence,
      })
  }
  return records.sort((a, b) => compare(scheduledKeyOf(a), scheduledKeyOf(b))).slice(0, countMax)
}

function compare(a: ScheduledKey, b: ScheduledKey): number {
  return a[0] - b[0] || a[1] - b[1]
}
