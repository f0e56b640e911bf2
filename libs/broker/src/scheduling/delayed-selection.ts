import type { CancelledSelection, PromoteSelectedCall } from '@sluice/contracts'
import {
  CANCELLED_FROM,
  cancelledAtFor,
  delayedMatcher,
  type FilterJson,
  firstSequenceOf,
  lastOfFullPage,
  type ScheduledKey,
  SearchMatcher,
} from '@sluice/domain'
import { processLocal, TurnBudget } from '@sluice/foundation'
import type { IndexedMessage } from '@sluice/partition'
import { findWaiting } from './delayed-jobs.js'
import { missedMoves } from './missed-moves.js'
import type { ScheduleDecision } from './schedule-decision.js'
import type { SchedulingParts } from './scheduling-parts.js'

interface DelayedSelection extends Omit<PromoteSelectedCall, 'lineage' | 'tallyId'> {
  /** Omits the jobs that are due by this time. */
  readonly dueAfter?: number
}

type Position = Pick<CancelledSelection, 'checkedTo' | 'next'>

interface Candidates extends Position {
  readonly candidates: readonly IndexedMessage[]
}

export const PAGE_MESSAGES_MAX = 500
/** Pages of newer messages that one call passes. Producers wait before they have added as many, so an operation ends. */
const PASSED_PAGES_MAX = 32
const searchedKilobytes = processLocal(() => new TurnBudget(128))

/** Finds a bulk operation's jobs in the next page that has messages from before it began. Some may have been replaced. */
export async function selectDelayed(
  decision: ScheduleDecision,
  parts: SchedulingParts,
  call: DelayedSelection,
): Promise<Position & { readonly selected: readonly IndexedMessage[] }> {
  const owners = call.owners.map((filter) =>
    delayedMatcher(call.key, (filter ?? undefined) as FilterJson | undefined),
  )
  const search = new SearchMatcher(call)
  const { candidates, ...position } = await (call.keys === undefined
    ? nextCandidates(decision, parts, call)
    : namedCandidates(decision, parts, call))
  const owned = candidates.filter(
    (message) => message.dueAt > (call.dueAfter ?? -Infinity) && owners.some((matches) => matches(message)),
  )
  return { ...position, selected: await searchInTurns(owned, search) }
}

/** The decision holds the index's lock. A `Task` could wait much longer than a turn, and so would the due messages. */
async function searchInTurns(
  messages: readonly IndexedMessage[],
  search: SearchMatcher,
): Promise<readonly IndexedMessage[]> {
  const found: IndexedMessage[] = []
  for (const message of messages) {
    const steps = search.matchesDelayed(message)
    let step = steps.next()
    for (; step.done !== true; step = steps.next()) await searchedKilobytes().spend(step.value)
    if (step.value) found.push(message)
  }
  return found
}

export function isCancelledFor({ details }: IndexedMessage, lineage: readonly number[] | undefined): boolean {
  return cancelledAtFor(details.cancelledFor, lineage) !== undefined
}

async function nextCandidates(
  decision: ScheduleDecision,
  parts: SchedulingParts,
  call: DelayedSelection,
): Promise<Candidates> {
  const { moved, checkedTo } = await missedMoves(decision, parts, call)
  // A promotion copies the values, and one batch has no room for two pages.
  const { page, next } =
    checkedTo < decision.state.indexedTo || (call.dueAfter !== undefined && moved.length > 0)
      ? { page: [], next: call.from }
      : await olderPage(decision, parts, call)
  return { candidates: [...moved, ...page], checkedTo, next }
}

async function namedCandidates(
  decision: ScheduleDecision,
  parts: SchedulingParts,
  { keys = [], from, checkedTo }: DelayedSelection,
): Promise<Candidates> {
  const found = await findWaiting(
    decision,
    parts,
    keys.map((key) => ({ key })),
  )
  return { candidates: [...new Set(found)].filter((job) => job !== undefined), checkedTo, next: from }
}

async function olderPage(
  decision: ScheduleDecision,
  { messages }: SchedulingParts,
  { from, sequenceEnd }: DelayedSelection,
): Promise<{ readonly page: readonly IndexedMessage[]; readonly next: ScheduledKey | undefined }> {
  let next: ScheduledKey | undefined = from
  for (let count = 0; count < PASSED_PAGES_MAX && next !== undefined; count++) {
    const all = await messages.waiting(decision.state, {
      from: next,
      until: CANCELLED_FROM - 1,
      countMax: PAGE_MESSAGES_MAX,
    })
    const last: IndexedMessage | undefined = lastOfFullPage(all, PAGE_MESSAGES_MAX)
    next = last && [last.dueAt, last.sequence + 1]
    const page = all.filter((message) => firstSequenceOf(message) < sequenceEnd)
    if (page.length > 0 || decision.delaysRound) return { page, next }
  }
  return { page: [], next }
}
