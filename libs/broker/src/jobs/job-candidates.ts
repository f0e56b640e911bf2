import type { ScanJobsRequest } from '@sluice/contracts'
import {
  type ConsumerLeases,
  FINAL_STATES,
  type FinalState,
  isAllLeased,
  type JobStatus,
  leasesIn,
  offsetsOfLease,
  type OutcomeIndex,
  SPANNING_LISTS_MAX,
  stateOfLease,
} from '@sluice/partition'
import type { PartitionLeader } from '../replica/partition-replica.js'
import type { OutcomeReads } from './outcome-reads.js'
import { areCancellationsRanked, rankedOffsets } from './ranked-offsets.js'

/** Per call: the leases that are in another state than their search has assumed, because that ignores the clock. */
const PASSED_MAX = 20_000
/** Per call: the jobs with leases, or with cancellations, that are excluded one by one. */
const EXCLUDED_MAX = 256
/** A run of this many jobs with leases, or with cancellations, is skipped as a whole. */
const RUN_MIN = 32
const LEASED_STATES = ['waiting', 'active', 'retrying', 'failed'] as const

export interface CandidateQuery extends Pick<
  ScanJobsRequest,
  'consumerId' | 'states' | 'offsets' | 'isUnranked'
> {
  readonly from: number
  readonly to: number
  readonly countMax: number
}

/** Ascending offsets that include every job of a query before `next`. */
interface Candidates {
  readonly offsets: readonly number[]
  readonly next: number
  /** The leases and offsets that were examined and left out. */
  readonly passedCount?: number
}

export function isListed(state: JobStatus['state'], states: readonly JobStatus['state'][]): boolean {
  return states.includes(state === 'cancelling' ? 'active' : state)
}

/** Returns the offset before which only a stored outcome puts a job into this state. */
function inferredFrom({ outcomeLog, knownFrom, logStart }: ConsumerLeases, state: FinalState): number {
  if (state === 'completed') return Math.max(outcomeLog?.knownFrom ?? knownFrom, logStart)
  return state === 'cancelled' && outcomeLog !== undefined ? logStart : Infinity
}

/** Finds the offsets whose jobs may be in one of the states, without reading a message. */
export async function candidatesOf(
  leader: PartitionLeader,
  outcomes: OutcomeReads,
  query: CandidateQuery,
): Promise<Candidates> {
  const { replica } = leader
  const { consumerId, states, from, to, countMax } = query
  if (query.offsets !== undefined)
    return { offsets: query.offsets.filter((offset) => from <= offset && offset < to), next: to }
  const leases = replica.consumers.leases(consumerId)
  const parts = [amongLeases(leases, query) ?? allIn(from, replica.nextOffset, query)]
  if (states.includes('waiting')) parts.push(unmarkedIn(leases, [leases.cursor, replica.nextOffset], query))
  if (states.includes('completed')) {
    const ranked = query.isUnranked === true ? rankedOffsets(leader, consumerId) : []
    parts.push(unmarkedIn(leases, [inferredFrom(leases, 'completed'), leases.cursor], query, ranked))
  }
  if (states.includes('cancelled')) {
    const start = Math.max(from, leases.logStart)
    const isSkipped = (range: { readonly from: number; readonly to: number }): boolean =>
      query.isUnranked === true && areCancellationsRanked(leader, consumerId, range.from, range.to)
    parts.push(
      cancelledIn(leases, { ...query, from: endOfRun(start, Math.min(to, replica.nextOffset), isSkipped) }),
    )
  }
  const stored = FINAL_STATES.filter((state) => states.includes(state) && query.isUnranked !== true)
    .map((state) => ({ from, to: Math.min(to, inferredFrom(leases, state)), states: [state], countMax }))
    .filter((range) => from < range.to)
  for (const range of stored) {
    const page = await outcomes.page(range)
    parts.push({
      offsets: page.outcomes.map(({ offset }) => offset),
      next: page.next < range.to ? page.next : to,
    })
  }
  const next = Math.min(...parts.map((part) => part.next))
  const offsets = [...new Set(parts.flatMap((part) => part.offsets))].filter((offset) => offset < next)
  const passedCount = parts.reduce((sum, part) => sum + (part.passedCount ?? 0), 0)
  return { offsets: offsets.sort((a, b) => a - b), next, passedCount }
}

/** With too many interleaved lists of blocked jobs, it returns `undefined`, and any offset before the cursor may be waiting. */
function amongLeases(
  leases: ConsumerLeases,
  query: Omit<CandidateQuery, 'consumerId'>,
): Candidates | undefined {
  const { states, from, countMax } = query
  let offsets: number[] = []
  let next = query.to
  let passedCount = 0
  let spanningCount = 0
  const keepFirst = (): void => {
    offsets = offsets.filter((offset) => offset < next).sort((a, b) => a - b)
    next = offsets.splice(countMax)[0] ?? next
  }
  for (const lease of leasesIn(leases, states, query)) {
    if (passedCount === PASSED_MAX) next = Math.min(next, lease.from)
    if (lease.from >= next) break
    if (lease.from < from && ++spanningCount > SPANNING_LISTS_MAX) return undefined
    if (isListed(stateOfLease(lease, leases.now), states))
      offsets.push(...offsetsOfLease(lease, { from, to: next }, countMax + 1))
    else passedCount++
    if (offsets.length > (next === query.to ? 1 : 2) * countMax) keepFirst()
  }
  keepFirst()
  return { offsets, next, passedCount }
}

/**
 * Returns the offsets of [start, end) that have no lease, cancellation or mark, so that their position decides their state.
 * @param excluded further offsets to leave out
 */
function unmarkedIn(
  leases: ConsumerLeases,
  [start, end]: readonly [number, number],
  query: CandidateQuery,
  excluded: readonly OutcomeIndex[] = [],
): Candidates {
  const { cancelled, marks } = leases.outcomeLog ?? {}
  const last = Math.min(end, query.to)
  const countLeftOut = (from: number, to: number): number =>
    excluded.reduce(
      (sum, index) => sum + index.countIn(from, to),
      (cancelled?.countFrom(from, to) ?? 0) + (marks?.countEnded(from, to) ?? 0),
    )
  const from = endOfRun(
    Math.max(start, query.from),
    last,
    (range) => isAllLeased(leases, range) || countLeftOut(range.from, range.to) === range.to - range.from,
  )
  if (from >= last) return { offsets: [], next: query.to }
  const unended: number[] = []
  let next = marks?.nextUnended(from) ?? from
  const ranked: number[] = []
  // The window ends where a run of excluded offsets begins, because the next call skips that run as a whole.
  for (let runLength = 0; next < last && unended.length < query.countMax && runLength < RUN_MIN;) {
    const offset = next
    unended.push(offset)
    runLength = excluded.some((index) => index.has(offset)) ? runLength + 1 : 0
    if (runLength > 0) ranked.push(offset)
    next = marks?.nextUnended(offset + 1) ?? offset + 1
  }
  const window = { ...query, from, to: Math.min(next, last), countMax: EXCLUDED_MAX }
  const parts = [amongLeases(leases, { ...window, states: LEASED_STATES }), cancelledIn(leases, window)]
  const to = Math.min(...parts.map((part) => part?.next ?? window.to))
  const marked = new Set(parts.flatMap((part) => part?.offsets ?? []))
  for (const offset of ranked) if (offset < to) marked.add(offset)
  return {
    offsets: unended.filter((offset) => offset < to && !marked.has(offset)),
    next: to < last ? to : query.to,
    passedCount: marked.size,
  }
}

/** Returns the offset up to which `isInRun` holds, or one shortly before it, with a logarithmic number of calls. */
function endOfRun(
  start: number,
  end: number,
  isInRun: (range: { readonly from: number; readonly to: number }) => boolean,
): number {
  let from = start
  for (let span = RUN_MIN; span >= RUN_MIN && from < end;) {
    const to = Math.min(from + span, end)
    if (isInRun({ from, to })) [from, span] = [to, 2 * span]
    else span = Math.floor((to - from) / 2)
  }
  return from
}

function allIn(start: number, end: number, { from, to, countMax }: CandidateQuery): Candidates {
  const first = Math.max(start, from)
  const count = Math.max(Math.min(end, to) - first, 0)
  const offsets = Array.from({ length: Math.min(count, countMax) }, (_, i) => first + i)
  return { offsets, next: count > countMax ? first + countMax : to }
}

function cancelledIn(
  { outcomeLog, logStart }: ConsumerLeases,
  { from, to, countMax }: CandidateQuery,
): Candidates {
  const offsets: number[] = []
  let offset = outcomeLog?.cancelled.next(Math.max(from, logStart)) ?? to
  for (; offset < to && offsets.length < countMax; offset = outcomeLog!.cancelled.next(offset + 1))
    offsets.push(offset)
  return { offsets, next: Math.min(offset, to) }
}
