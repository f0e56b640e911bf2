import type {
  CancelDelayedCall,
  CancelForGroupCall,
  CancelledDelayed,
  CancelledSelection,
  CancelSelectedCall,
} from '@sluice/contracts'
import {
  CANCELLED_FROM,
  delayedMatcher,
  type FilterJson,
  lastOfFullPage,
  type ScheduleEntry,
  topicOfScheduleLog,
} from '@sluice/domain'
import { type IndexedMessage, scheduledKeyOf } from '@sluice/partition'
import { findWaiting } from './delayed-jobs.js'
import { isCancelledFor, PAGE_MESSAGES_MAX, selectDelayed } from './delayed-selection.js'
import { partialCancellation } from './partial-cancellation.js'
import type { ScheduleDecision } from './schedule-decision.js'
import type { SchedulingParts } from './scheduling-parts.js'

type Matcher = (message: IndexedMessage) => boolean

interface OwnCancellation {
  readonly jobs: readonly IndexedMessage[]
  readonly others: readonly Matcher[]
  readonly consumerIds: readonly number[]
}

/** Cancels a key's matching delayed messages in one page of the index, with one record batch. */
export async function cancelPage(
  decision: ScheduleDecision,
  { messages }: SchedulingParts,
  { from, key, filter, isDryRun }: CancelDelayedCall,
): Promise<CancelledDelayed> {
  const query = { from, until: CANCELLED_FROM - 1, countMax: PAGE_MESSAGES_MAX }
  const page = await messages.waiting(decision.state, query)
  // A replacement has the same name, but may have another key or other headers.
  const cancelled = decision.withoutReplaced(
    page.filter(delayedMatcher(key, filter as FilterJson | undefined)),
  )
  if (!isDryRun) await cancelAll(decision, cancelled)
  const last = lastOfFullPage(page, PAGE_MESSAGES_MAX)
  return {
    count: cancelled.length,
    headers: cancelled.map(({ details }) => details.headers ?? {}),
    ...(last && { next: [last.dueAt, last.sequence + 1] }),
  }
}

/** Commits the first calls as one batch. Each concerns only the message at its `from`. */
export async function cancelEach(
  decision: ScheduleDecision,
  parts: SchedulingParts,
  calls: readonly CancelDelayedCall[],
): Promise<readonly CancelledDelayed[]> {
  const wanted = calls.map(({ from }) => ({ key: from }))
  const found = await findWaiting(decision, parts, wanted)
  const waiting = new Set(decision.withoutReplaced(found.filter((message) => message !== undefined)))
  const cancelled: IndexedMessage[] = []
  const results = found.map((message, i) => {
    const { filter, isDryRun } = calls[i]!
    const matches = delayedMatcher(undefined, filter as FilterJson | undefined)
    if (message === undefined || !waiting.has(message) || !matches(message)) return { count: 0 }
    if (!isDryRun) {
      waiting.delete(message)
      cancelled.push(message)
    }
    return { count: 1 }
  })
  await cancelAll(decision, cancelled)
  return results
}

/** Like `cancelPage`, for the next page that has messages from before a bulk operation began. */
export async function cancelSelected(
  decision: ScheduleDecision,
  parts: SchedulingParts,
  call: CancelSelectedCall,
): Promise<CancelledSelection> {
  const others = receiversOf(call)
  const { selected: found, ...position } = await selectDelayed(decision, parts, call)
  const matching = decision.withoutReplaced(
    found.filter((message) => call.isForAllGroups || !isCancelledFor(message, call.lineages?.own)),
  )
  const { consumerIds, countMax } = call
  const cancelled = matching
    .filter(
      (message) =>
        consumerIds !== undefined || call.isForAllGroups || !others.some((matches) => matches(message)),
    )
    .slice(0, countMax)
  const result = {
    ...position,
    cancelled: cancelled.length,
    ...(countMax !== undefined && { keys: cancelled.map(scheduledKeyOf) }),
  }
  if (consumerIds !== undefined) {
    if (!call.isDryRun) await cancelOwn(decision, parts, [{ jobs: cancelled, others, consumerIds }])
    return { ...result, skipped: 0, sharing: [] }
  }
  if (!call.isDryRun) await cancelAll(decision, cancelled)
  const selected =
    cancelled.length === countMax ? matching.slice(0, matching.indexOf(cancelled.at(-1)!) + 1) : matching
  return {
    ...result,
    skipped: selected.length - cancelled.length,
    sharing: others.flatMap((matches, index) => (selected.some(matches) ? index : [])),
  }
}

/** Commits the first calls as one batch, and returns for each whether its job was waiting at its key. */
export async function cancelForGroups(
  decision: ScheduleDecision,
  parts: SchedulingParts,
  calls: readonly CancelForGroupCall[],
): Promise<readonly boolean[]> {
  const wanted = calls.map(({ key }) => ({ key }))
  const found = await findWaiting(decision, parts, wanted)
  const waiting = new Set(decision.withoutReplaced(found.filter((job) => job !== undefined)))
  const cancellations = new Map<IndexedMessage, OwnCancellation>()
  const results: boolean[] = []
  for (const [i, job] of found.entries()) {
    const call = calls[i]!
    // A second call for one job must see the effect of the first.
    if (job !== undefined && cancellations.has(job)) break
    const isWaiting = job !== undefined && waiting.has(job)
    results.push(isWaiting)
    if (isWaiting && !isCancelledFor(job, call.lineages.own))
      cancellations.set(job, { jobs: [job], others: receiversOf(call), consumerIds: call.consumerIds })
  }
  await cancelOwn(decision, parts, [...cancellations.values()])
  return results
}

/** Returns a test for each of the other consumers: whether it will receive a message. */
function receiversOf({
  others,
  lineages,
}: Pick<CancelSelectedCall, 'others' | 'lineages'>): readonly Matcher[] {
  return others.map((filter, i) => {
    const matches = delayedMatcher(undefined, (filter ?? undefined) as FilterJson | undefined)
    return (message) => matches(message) && !isCancelledFor(message, lineages?.others[i])
  })
}

/** Cancels jobs for some consumers, and removes the messages that no other one will receive. */
async function cancelOwn(
  decision: ScheduleDecision,
  { metadata, clock }: SchedulingParts,
  cancellations: readonly OwnCancellation[],
): Promise<void> {
  const topic = topicOfScheduleLog(decision.leader.replica.info.topic)!
  const canceller = { state: metadata(), topic, at: Math.round(clock.now()) }
  const unshared: IndexedMessage[] = []
  let addedCount = 0
  const partial = cancellations.map(({ jobs, others, consumerIds }) => {
    const shared: IndexedMessage[] = []
    for (const job of jobs) (others.some((receives) => receives(job)) ? shared : unshared).push(job)
    addedCount += shared.length * consumerIds.length
    return partialCancellation(shared, { ...canceller, consumerIds })
  })
  if (unshared.length + addedCount === 0) return
  decision.groupCancellations.checkRoom(addedCount)
  const entries = [...removalsOf(decision, unshared), ...partial.flatMap((one) => one.entries)]
  await decision.appendAs(
    'cancellations',
    entries,
    undefined,
    [],
    partial.flatMap(({ freed }) => freed),
  )
}

async function cancelAll(decision: ScheduleDecision, cancelled: readonly IndexedMessage[]): Promise<void> {
  if (cancelled.length > 0) await decision.appendAs('cancellations', removalsOf(decision, cancelled))
}

function removalsOf(
  decision: ScheduleDecision,
  cancelled: readonly IndexedMessage[],
): readonly ScheduleEntry[] {
  const entries = cancelled.map((message): ScheduleEntry =>
    message.name === undefined
      ? { kind: 'remove', key: scheduledKeyOf(message) }
      : { kind: 'cancel', name: message.name },
  )
  return [...entries, ...decision.recordsOfCancelled(cancelled)]
}
