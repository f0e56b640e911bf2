import type { RankJobsRequest } from '@sluice/contracts'
import { type FinalState, PAGE_OFFSETS, type Segment } from '@sluice/partition'
import type { PartitionLeader } from '../replica/partition-replica.js'

/** Small neighbouring ranges share a read. */
const JOINED_OFFSETS_MAX = 256
/**
 * A segment is scattered if others cover more than `overlapMax` of its offsets, as when one old job has finished late. A
 * ranking divides its first `countMax` such segments into the `piecesMax` ranges that have their outcomes.
 */
const SCATTERED = { overlapMax: 4096, countMax: 8, piecesMax: 16 } as const

/** Offsets that a ranking has yet to read. */
export interface Unread {
  /** `leases` stands for the failed jobs that have a lease instead of an outcome. */
  readonly state: FinalState | 'leases'
  from: number
  readonly to: number
  /** No job in this range or a later one is ranked before this time. */
  readonly firstAt: number
}

/** The finish times that a ranking includes, with both ends, and its direction. */
export interface Period {
  readonly oldestAt: number
  readonly newestAt: number
  readonly isReversed: boolean
}

export function periodOf(
  { replica }: PartitionLeader,
  { before: [time], isReversed = false, cutoffAt = Infinity }: RankJobsRequest,
): Period {
  // While the append time is ahead, the cutoff cannot be compared with the times of segments.
  const newestAt = replica.appendLead === undefined ? cutoffAt : Infinity
  return isReversed
    ? { oldestAt: time, newestAt, isReversed }
    : { oldestAt: 0, newestAt: Math.min(time, newestAt), isReversed }
}

/** Returns the states in which the leader's `CountIndex` would spare a ranking some reads. */
export function scatteredStates(leader: PartitionLeader, request: RankJobsRequest): readonly FinalState[] {
  const { outcomeLog } = leader.replica.consumers.leases(request.consumerId)
  const period = periodOf(leader, request)
  return request.states.filter(
    (state) => scatteredAmong(outcomeLog?.summary.segments[state] ?? [], period).length > 0,
  )
}

/** Returns offset ranges with every job that a ranking includes. Those of one state are disjoint. */
export function unreadRanges(leader: PartitionLeader, request: RankJobsRequest): Unread[] {
  const { consumerId, states } = request
  const { outcomeLog, counts, unmovedCount } = leader.replica.consumers.leases(consumerId)
  const period = periodOf(leader, request)
  const ranges = states.flatMap((state) => {
    // Outcomes that have not moved to an `OutcomeLog` yet have no segments.
    if (outcomeLog === undefined) return everything(state, period)
    const all = outcomeLog.summary.segments[state]
    const scattered = scatteredAmong(all, period)
    const pieces = all.flatMap((segment, i) => {
      if (!scattered.includes(segment)) return segment
      const index = leader.countIndex.use(consumerId).outcomes[state]
      if (index.coveredTo < segment.to) return segment
      const pages = index.pagesOf(segment.firstSequence, all[i + 1]?.firstSequence ?? Infinity)
      return piecesOf(segment, pages)
    })
    return rangesOf(
      pieces.filter((piece) => isIn(period, piece)),
      state,
      period,
    )
  })
  if (states.includes('failed') && counts.parked + unmovedCount > 0) ranges.push(everything('leases', period))
  return ranges
}

function everything(state: Unread['state'], { isReversed }: Period): Unread {
  return { state, from: 0, to: Infinity, firstAt: isReversed ? 0 : Number.MAX_SAFE_INTEGER - 1 }
}

function isIn(period: Period, { oldestAt, newestAt }: Segment): boolean {
  return oldestAt <= period.newestAt && newestAt >= period.oldestAt
}

function scatteredAmong(all: readonly Segment[], period: Period): readonly Segment[] {
  const segments = all.filter((segment) => isIn(period, segment))
  const overlapOf = (own: Segment): number =>
    segments
      .filter((other) => other !== own)
      .reduce((sum, { from, to }) => sum + Math.max(Math.min(to, own.to) - Math.max(from, own.from), 0), 0)
  return segments
    .filter((segment) => overlapOf(segment) > SCATTERED.overlapMax)
    .sort((a, b) => (period.isReversed ? a.oldestAt - b.oldestAt : b.newestAt - a.newestAt))
    .slice(0, SCATTERED.countMax)
}

/** Cuts the widest gaps between its pages out of a segment. */
function piecesOf(segment: Segment, pages: readonly number[]): readonly Segment[] {
  const gaps = pages.slice(1).map((to, i) => ({ from: pages[i]! + PAGE_OFFSETS, to }))
  const widest = gaps
    .filter(({ from, to }) => to - from > JOINED_OFFSETS_MAX)
    .sort((a, b) => b.to - b.from - (a.to - a.from))
    .slice(0, SCATTERED.piecesMax - 1)
    .sort((a, b) => a.from - b.from)
  return [...pages.slice(0, 1), ...widest.map(({ to }) => to)].map((from, i) => ({
    ...segment,
    from,
    to: widest[i]?.from ?? pages.at(-1)! + PAGE_OFFSETS,
  }))
}

/** Returns disjoint ranges with every offset of the segments. */
function rangesOf(segments: readonly Segment[], state: FinalState, { isReversed }: Period): Unread[] {
  const firstOf = isReversed ? Math.min : Math.max
  const edges = [...new Set(segments.flatMap(({ from, to }) => [from, to]))].sort((a, b) => a - b)
  const ranges: Unread[] = []
  for (const [i, to] of edges.slice(1).entries()) {
    const from = edges[i]!
    const covering = segments.filter((segment) => segment.from <= from && to <= segment.to)
    if (covering.length === 0) continue
    const firstAt = firstOf(...covering.map(({ oldestAt, newestAt }) => firstOf(oldestAt, newestAt)))
    const last = ranges.at(-1)
    if (last !== undefined && (last.firstAt === firstAt || to - last.from <= JOINED_OFFSETS_MAX))
      ranges[ranges.length - 1] = { ...last, to, firstAt: firstOf(last.firstAt, firstAt) }
    else ranges.push({ state, from, to, firstAt })
  }
  return ranges
}
