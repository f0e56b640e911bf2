import type { ScanJobsRequest } from '@sluice/contracts'
import {
  type ConsumerLeases,
  FINAL_STATES,
  type FinalState,
  type JobStatus,
  stateOfLease,
} from '@sluice/partition'
import type { PartitionLeader } from '../replica/partition-replica.js'
import type { OutcomeReads } from './outcome-reads.js'

/** Leases visited per call. */
const VISITED_MAX = 20_000
/** Leases passed in search of the first blocked message. */
const PASSED_MAX = 1000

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
}

export function isListed(state: JobStatus['state'], states: readonly JobStatus['state'][]): boolean {
  return states.includes(state === 'cancelling' ? 'active' : state)
}

/** Returns the offset before which only a stored outcome puts a job into this state. */
export function inferredFrom({ outcomeLog, knownFrom, logStart }: ConsumerLeases, state: FinalState): number {
  if (state === 'completed') return Math.max(outcomeLog?.knownFrom ?? knownFrom, logStart)
  return state === 'cancelled' && outcomeLog !== undefined ? logStart : Infinity
}

/** Finds the offsets whose jobs may be in one of the states, without reading a message. */
export async function candidatesOf(
  { replica }: PartitionLeader,
  outcomes: OutcomeReads,
  query: CandidateQuery,
): Promise<Candidates & { readonly visitedCount: number }> {
  const { consumerId, states, from, to, countMax } = query
  if (query.offsets !== undefined)
    return {
      offsets: query.offsets.filter((offset) => from <= offset && offset < to),
      next: to,
      visitedCount: 0,
    }
  const leases = replica.consumers.leases(consumerId)
  const leased = amongLeases(leases, query)
  const parts: Candidates[] = [leased]
  if (states.includes('waiting')) parts.push(allIn(firstBlocked(leases), replica.nextOffset, query))
  if (states.includes('completed')) parts.push(allIn(inferredFrom(leases, 'completed'), leases.cursor, query))
  if (states.includes('cancelled')) parts.push(cancelledIn(leases, query))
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
  return { offsets: offsets.sort((a, b) => a - b), next, visitedCount: leased.visitedCount }
}

function amongLeases(
  leases: ConsumerLeases,
  { states, from, to, countMax }: CandidateQuery,
): Candidates & { readonly visitedCount: number } {
  const offsets: number[] = []
  let visitedCount = 0
  const { ready, leased, parked, 'backing-off': backingOff } = leases.counts
  const counts = {
    waiting: ready,
    active: ready + leased,
    retrying: ready + leased + backingOff,
    failed: parked + leases.unmovedCount,
    completed: 0,
    cancelled: 0,
  }
  for (const lease of states.some((state) => counts[state] > 0) ? leases.startingAt(from) : []) {
    if (lease.from >= to) break
    if (++visitedCount > VISITED_MAX) return { offsets, next: lease.from, visitedCount }
    if (lease.state === 'blocked' || !isListed(stateOfLease(lease, leases.now), states)) continue
    for (let offset = Math.max(lease.from, from); offset < Math.min(lease.to, to); offset++) {
      if (offsets.length === countMax) return { offsets, next: offset, visitedCount }
      offsets.push(offset)
    }
  }
  return { offsets, next: to, visitedCount }
}

/** A list of blocked messages is indexed only by its first offset, so any offset from the returned one on may be in one. */
function firstBlocked(leases: ConsumerLeases): number {
  let count = 0
  for (const { state, from } of leases.counts.blocked + (leases.priorities?.listedCount ?? 0) > 0
    ? leases.startingAt(0)
    : [])
    if (state === 'blocked' || ++count > PASSED_MAX) return from
  return leases.cursor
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
