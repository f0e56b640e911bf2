import type { ScheduledPage, ScheduledQuery } from '@sluice/contracts'
import { CANCELLED_FROM, lastOfFullPage, type PublishRound, type ScheduledKey } from '@sluice/domain'
import { type IndexedMessage, scheduledKeyOf } from '@sluice/partition'
import { cancelledRecordOf } from './cancelled-delays.js'
import type { GroupCancellation } from './group-cancellations.js'
import type { ScheduleIndex } from './schedule-index.js'
import type { RunDecision, ScheduleDecision } from './schedule-decision.js'
import type { SchedulingParts } from './scheduling-parts.js'

type WaitingQuery = Extract<ScheduledQuery, { readonly kind: 'waiting' }>
type Listed = Pick<ScheduledPage, 'messages' | 'groupCancelledCount'>
/** `next` is set if the page needs another decision, because the jobs that one group has cancelled are large. */
type Part = Listed & { readonly next?: ScheduledKey }
type View = Pick<ScheduleDecision, 'state' | 'groupCancellations'>

interface Log {
  readonly index: Pick<ScheduleIndex, 'waitingCount' | 'cancelled'>
  isUnsent(round: PublishRound | undefined): boolean
}

export async function listScheduled(
  runDecision: RunDecision,
  log: Log,
  parts: SchedulingParts,
  query: ScheduledQuery,
): Promise<ScheduledPage> {
  const { next, ...page } = await runDecision((decision) => readCounted(decision, log, parts, query))
  if (next === undefined || query.kind !== 'waiting') return page
  const countMax = query.countMax - page.messages.length
  const rest = await listScheduled(runDecision, log, parts, { ...query, from: next, countMax })
  return { ...rest, messages: [...page.messages, ...rest.messages] }
}

/** Reads a part and the log's counts from the same state of the index. */
async function readCounted(
  decision: ScheduleDecision,
  log: Log,
  parts: SchedulingParts,
  query: ScheduledQuery,
): Promise<ScheduledPage & Part> {
  const { state, groupCancellations } = decision
  const { waitingCount, cancelled } = log.index
  const counts = { waitingCount, cancelledCount: cancelled.count }
  if (query.kind === 'waiting' && query.rewinds === true)
    return { ...counts, messages: [], rewoundTo: rewind(decision, cancelled.keys, query) }
  if (query.kind === 'named' || query.includesUnsent !== true || !log.isUnsent(state.round))
    return { ...counts, ...(await readPart(decision, parts, query)) }
  // The index keeps the messages of its newest round, but only the round has their names.
  const { keys, names } = state.round!
  const part = await readPart({ state: { ...state, round: undefined }, groupCancellations }, parts, query)
  return {
    ...counts,
    ...part,
    waitingCount: waitingCount + keys.length,
    hasUnsent: true,
    messages: part.messages.map((message) => ({
      ...message,
      name: message.name ?? names?.[message.sequence],
    })),
  }
}

async function readPart(view: View, parts: SchedulingParts, query: ScheduledQuery): Promise<Part> {
  const { state, groupCancellations } = view
  const { messages } = parts
  if (query.kind === 'named')
    return { messages: [(await messages.named(state, [query.name])).get(query.name) ?? []].flat() }
  if (query.kind === 'waiting' && query.isCancelled === true) return readCancelled(view, parts, query)
  const counts = countFieldOf(groupCancellations.forEachWaiting(state, query.lineage))
  if (query.kind === 'recurring') return { ...counts, messages: await messages.recurring(state, query) }
  return { ...counts, messages: await messages.waiting(state, { ...query, until: CANCELLED_FROM - 1 }) }
}

/** Merges a page of the records of cancelled jobs with records for the jobs that one group has cancelled. */
async function readCancelled(
  { state, groupCancellations }: View,
  { messages }: SchedulingParts,
  { from, countMax, lineage }: WaitingQuery,
): Promise<Part> {
  const page = await messages.waiting(state, { from, countMax, until: Number.MAX_SAFE_INTEGER })
  const last = lastOfFullPage(page, countMax)
  let end = last && scheduledKeyOf(last)
  const wanted: GroupCancellation[] = []
  const keepFirst = (): void => {
    end = wanted.sort((a, b) => compare(a.rank, b.rank)).splice(countMax)[0]?.rank ?? end
  }
  const count = groupCancellations.forEachWaiting(state, lineage, (one) => {
    if (compare(one.rank, from) < 0 || (end !== undefined && compare(one.rank, end) >= 0)) return
    if (wanted.push(one) > 2 * countMax) keepFirst()
  })
  keepFirst()
  const keys = wanted.map(({ key }) => key)
  const jobs = keys.length === 0 ? [] : await messages.atKeys(state, keys)
  const next = wanted[jobs.length]?.rank
  const own = jobs.flatMap((job, i): IndexedMessage[] =>
    job === undefined ? [] : [{ ...cancelledRecordOf(job, wanted[i]!.at), sequence: job.sequence }],
  )
  const records = [...page, ...own]
    .filter((record) => next === undefined || compare(scheduledKeyOf(record), next) < 0)
    .sort((a, b) => compare(scheduledKeyOf(a), scheduledKeyOf(b)))
    .slice(0, countMax)
  return { ...countFieldOf(count), messages: records, ...(next && records.length < countMax && { next }) }
}

/** The index can only be read forwards, so a list that runs backwards first asks where its page begins. */
function rewind(
  { state, groupCancellations }: View,
  recordKeys: Iterable<ScheduledKey>,
  { from, countMax, lineage }: WaitingQuery,
): ScheduledKey | undefined {
  const nearest: ScheduledKey[] = []
  let first: ScheduledKey | undefined
  const keepNearest = (): void => {
    first = nearest.sort((a, b) => compare(b, a)).splice(countMax + 1).length > 0 ? nearest.at(-1) : first
  }
  const add = (key: ScheduledKey): void => {
    if (compare(key, from) >= 0 || (first !== undefined && compare(key, first) < 0)) return
    if (nearest.push(key) > 2 * countMax + 2) keepNearest()
  }
  for (const key of recordKeys) add(key)
  groupCancellations.forEachWaiting(state, lineage, ({ rank }) => add(rank))
  keepNearest()
  return nearest.length > countMax ? nearest[countMax - 1] : undefined
}

function countFieldOf(count: number): Pick<Listed, 'groupCancelledCount'> {
  return count === 0 ? {} : { groupCancelledCount: count }
}

function compare(a: ScheduledKey, b: ScheduledKey): number {
  return a[0] - b[0] || a[1] - b[1]
}
