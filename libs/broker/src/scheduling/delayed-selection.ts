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
import type { IndexedMessage } from '@sluice/partition'
import { findWaiting } from './delayed-jobs.js'
import { missedMoves } from './missed-moves.js'
import type { ScheduleTurn } from './schedule-turn.js'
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

/** Finds a bulk operation's jobs in the next page that has messages from before it began. Some may have been replaced. */
export async function selectDelayed(
  turn: ScheduleTurn,
  parts: SchedulingParts,
  call: DelayedSelection,
): Promise<Position & { readonly selected: readonly IndexedMessage[] }> {
  const owners = call.owners.map((filter) =>
    delayedMatcher(call.key, (filter ?? undefined) as FilterJson | undefined),
  )
  const search = new SearchMatcher(call)
  const { candidates, ...position } = await (call.keys === undefined
    ? nextCandidates(turn, parts, call)
    : namedCandidates(turn, parts, call))
  const selected = candidates
    .filter((message) => message.dueAt > (call.dueAfter ?? -Infinity) && search.matchesDelayed(message))
    .filter((message) => owners.some((matches) => matches(message)))
  return { ...position, selected }
}

export function isCancelledFor({ details }: IndexedMessage, lineage: readonly number[] | undefined): boolean {
  return cancelledAtFor(details.cancelledFor, lineage) !== undefined
}

async function nextCandidates(
  turn: ScheduleTurn,
  parts: SchedulingParts,
  call: DelayedSelection,
): Promise<Candidates> {
  const { moved, checkedTo } = await missedMoves(turn, parts, call)
  // A promotion copies the values, and one batch has no room for two pages.
  const { page, next } =
    checkedTo < turn.state.indexedTo || (call.dueAfter !== undefined && moved.length > 0)
      ? { page: [], next: call.from }
      : await olderPage(turn, parts, call)
  return { candidates: [...moved, ...page], checkedTo, next }
}

async function namedCandidates(
  turn: ScheduleTurn,
  parts: SchedulingParts,
  { keys = [], from, checkedTo }: DelayedSelection,
): Promise<Candidates> {
  const found = await findWaiting(
    turn,
    parts,
    keys.map((key) => ({ key })),
  )
  return { candidates: [...new Set(found)].filter((job) => job !== undefined), checkedTo, next: from }
}

async function olderPage(
  turn: ScheduleTurn,
  { messages }: SchedulingParts,
  { from, sequenceEnd }: DelayedSelection,
): Promise<{ readonly page: readonly IndexedMessage[]; readonly next: ScheduledKey | undefined }> {
  let next: ScheduledKey | undefined = from
  for (let count = 0; count < PASSED_PAGES_MAX && next !== undefined; count++) {
    const all = await messages.waiting(turn.state, {
      from: next,
      until: CANCELLED_FROM - 1,
      countMax: PAGE_MESSAGES_MAX,
    })
    const last: IndexedMessage | undefined = lastOfFullPage(all, PAGE_MESSAGES_MAX)
    next = last && [last.dueAt, last.sequence + 1]
    const page = all.filter((message) => firstSequenceOf(message) < sequenceEnd)
    if (page.length > 0 || turn.delaysRelease) return { page, next }
  }
  return { page: [], next }
}
