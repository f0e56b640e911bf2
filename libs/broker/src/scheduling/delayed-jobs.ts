import type { KeyedJob, RpcRequest, RpcResponse } from '@sluice/contracts'
import {
  dedupKeyHash,
  labelOf,
  type ScheduledKey,
  scheduledName,
  type ScheduleEntry,
  ticketOf,
} from '@sluice/domain'
import type { IndexedMessage } from '@sluice/partition'
import { type MovedKey, moveOf } from './moved-delay.js'
import type { ScheduleDecision } from './schedule-decision.js'
import type { SchedulingParts } from './scheduling-parts.js'

/** A delayed job is looked up at `key`. If it is not there, `job` finds it by the names that a move can give it. */
export interface WantedJob {
  readonly key?: ScheduledKey | undefined
  readonly job?: { readonly ticket: string; readonly label: string } | undefined
}

const NAMES_MAX = 3

export type MoveCall = RpcRequest<'MOVE_DELAYED'>['request']
export type MoveResult = RpcResponse<'MOVE_DELAYED'>

/**
 * Looks up delayed jobs that are not in a round yet, with at most four queries.
 * @returns the messages of the first jobs: all of them, unless they exceed one page
 */
export async function findWaiting(
  { state, leader }: ScheduleDecision,
  { messages }: SchedulingParts,
  wanted: readonly WantedJob[],
): Promise<readonly (IndexedMessage | undefined)[]> {
  const publishing = new Set(state.round?.keys.map(([, sequence]) => sequence))
  const found: (IndexedMessage | undefined)[] = wanted.map(() => undefined)
  /** Looks for each missing job in one place, and gives up the jobs that the page does not cover. */
  const search = async <Place extends ScheduledKey | string>(
    placeOf: (one: WantedJob) => Place | undefined,
    read: (places: readonly Place[]) => Promise<ReadonlyMap<Place, IndexedMessage | undefined>>,
  ): Promise<void> => {
    const places = found.map((message, i) => (message === undefined ? placeOf(wanted[i]!) : undefined))
    const distinct = [...new Set(places)].filter((place) => place !== undefined)
    if (distinct.length === 0) return
    const page = await read(distinct)
    for (const [i, place] of places.entries()) {
      if (place === undefined) continue
      if (!page.has(place)) return void found.splice(i)
      const message = page.get(place)
      if (message && !publishing.has(message.sequence) && isWanted(message, wanted[i]!)) found[i] = message
    }
  }
  // A key that the database rejects would fail the other lookups too.
  const keys = new Map(
    wanted.map(({ key }) => [key?.join(), key?.every(Number.isSafeInteger) ? key : undefined]),
  )
  await search<ScheduledKey>(
    ({ key }) => keys.get(key?.join()),
    async (some) => new Map((await messages.atKeys(state, some)).map((message, i) => [some[i]!, message])),
  )
  const names = new Map<WantedJob, readonly string[]>()
  for (const [i, one] of wanted.slice(0, found.length).entries())
    if (found[i] === undefined)
      names.set(
        one,
        namesOf(one, (hash) => leader.replica.heldKeys.get(hash) !== undefined),
      )
  for (let rank = 0; rank < NAMES_MAX; rank++)
    await search<string>(
      (one) => names.get(one)![rank],
      (some) => messages.named(state, some),
    )
  return found
}

/** Returns a test for the jobs that may be in the newest round. */
export function publishingTest({ state: { round } }: ScheduleDecision): (wanted: WantedJob) => boolean {
  const sequences = new Set(round?.keys.map(([, sequence]) => sequence))
  const names = new Set(Object.values(round?.names ?? {}))
  return (wanted) =>
    sequences.has(wanted.key?.[1] ?? -1) ||
    (names.size > 0 && namesOf(wanted).some((name) => names.has(name)))
}

/** Adds the groups that have cancelled the jobs of held keys. A job may have moved since the index was read. */
export function withCancelledFor(decision: ScheduleDecision, jobs: readonly KeyedJob[]): readonly KeyedJob[] {
  let unindexed: ReturnType<ScheduleDecision['unindexed']> | undefined
  return jobs.map((job) => {
    if (!job.isHeld) return job
    const cancelledFor =
      job.offset < decision.state.indexedTo
        ? decision.groupCancellations.of(job.offset)
        : (unindexed ??= decision.unindexed()).get(scheduledName('keyed', job.hash))?.details.cancelledFor
    return { ...job, cancelledFor }
  })
}

/**
 * Commits the first moves as one batch. Several moves of one job all succeed, and only the last one is logged. A retry
 * changes nothing, and has the result of its first attempt.
 */
export async function moveWaiting(
  decision: ScheduleDecision,
  parts: SchedulingParts,
  queued: readonly MoveCall[],
): Promise<readonly (MoveResult | Error)[]> {
  const found = await findWaiting(decision, parts, queued)
  const calls = queued.slice(0, found.length)
  const waiting = new Set(decision.withoutReplaced(found.filter((message) => message !== undefined)))
  const moves = new Map<number, { message: IndexedMessage; dueAt: number; first: number }>()
  const requestIds = new Map<string, number>()
  for (const [i, { dueAt, requestId }] of calls.entries()) {
    const message = found[i]
    const isRetry =
      requestIds.has(requestId) || decision.leader.projection.keyOutcome(requestId) !== undefined
    if (message === undefined || !waiting.has(message) || isRetry) continue
    const first = moves.get(message.sequence)?.first ?? 2 * moves.size
    moves.set(message.sequence, { message, dueAt, first })
    requestIds.set(requestId, first)
  }
  const entries: ScheduleEntry[] = []
  const keys: MovedKey[] = []
  for (const { message, dueAt, first } of moves.values()) {
    const move = moveOf(message, dueAt, first)
    entries.push(...move.entries)
    keys.push(...move.keys)
  }
  if (entries.length > 0) await decision.append(entries, requestIds, keys)
  const offsets = await decision.resolve(calls.map(({ requestId }) => requestId))
  return calls.map(({ requestId }) => {
    const offset = offsets.get(requestId)
    return typeof offset === 'number' ? { sequence: offset + 1 } : (offset ?? {})
  })
}

function isWanted(message: IndexedMessage, { job }: WantedJob): boolean {
  const { recurrence, cancelled, ticket } = message.details
  if ((recurrence ?? cancelled) !== undefined) return false
  if (job === undefined) return true
  // A lookup by ticket alone has no label.
  const hasLabel = job.label === labelOf(message) || job.label === ''
  return hasLabel && (job.ticket === ticketOf(message) || job.ticket === ticket)
}

/** Returns the names that a moved job can have. The likeliest comes first, because proving that one is absent costs a read. */
function namesOf({ job }: WantedJob, isHeld: (hash: string) => boolean = () => false): readonly string[] {
  if (job === undefined) return []
  const { ticket, label } = job
  // A unique job that has given up its key is also named after its ticket.
  const moved = scheduledName('moved', ticket)
  if (label === '') return [moved]
  const hash = dedupKeyHash(label)
  const keyed = scheduledName('keyed', hash)
  // Only a dedup key can have this character, which PostgreSQL rejects.
  const delayed = label.includes('\0') ? [] : [scheduledName('delayed', label.toWellFormed())]
  return isHeld(hash) ? [keyed, ...delayed, moved] : [...delayed, moved, keyed]
}
