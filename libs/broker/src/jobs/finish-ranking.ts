import type { RankedJobs, RankJobsRequest } from '@sluice/contracts'
import { compareRanks, type FinishRank } from '@sluice/domain'
import type { Task } from '@sluice/foundation'
import { type ConsumerLeases, type FinalState, isFailed, leasesIn } from '@sluice/partition'
import type { PartitionLeader } from '../replica/partition-replica.js'
import { OutcomeReads } from './outcome-reads.js'

/** Per request. A read from the database has up to 1 MiB. */
const WORK = { examinedMax: 50_000, loadsMax: 16 } as const
/** A list that needs more ranks starts another ranking. */
export const RANKS_MAX = 10_000
/** Small neighbouring ranges share a read. */
const JOINED_OFFSETS_MAX = 256

/** Offsets that a ranking has yet to read. */
interface Unread {
  /** `leases` stands for the failed jobs that have a lease instead of an outcome. */
  readonly state: FinalState | 'leases'
  from: number
  readonly to: number
  /** No job in this range or a later one has finished after this time. */
  readonly newestAt: number
}

/**
 * Sorts a consumer's finished jobs by finish time, over several requests if necessary. Outcomes are stored by offset, so it
 * reads the offset range of each segment, newest first. A rank is settled once no unread segment can have a later one.
 */
export class FinishRanking {
  /** The work of all requests so far, as a multiple of the limit. */
  work = 0
  readonly #leader: PartitionLeader
  readonly #unread: Unread[]
  #before: FinishRank
  /** Latest first. */
  #ranks: FinishRank[] = []
  /** Earlier ranks were dropped for lack of room. */
  #floor: FinishRank | undefined

  constructor(leader: PartitionLeader, { consumerId, states, before }: RankJobsRequest) {
    this.#leader = leader
    this.#before = before
    const leases = leader.replica.consumers.leases(consumerId)
    this.#unread = states.flatMap((state) => rangesOf(leases, state, before[0]))
    if (states.includes('failed') && leases.counts.parked + leases.unmovedCount > 0)
      this.#unread.push(everything('leases'))
    this.#unread.sort((a, b) => b.newestAt - a.newestAt)
  }

  canContinueAt(before: FinishRank): boolean {
    return (
      compareRanks(this.#before, before) <= 0 &&
      (this.#floor === undefined || compareRanks(before, this.#floor) < 0)
    )
  }

  /** Calls must not overlap. */
  async page({ consumerId, before, limit, workDivisor }: RankJobsRequest, task: Task): Promise<RankedJobs> {
    this.#before = before
    this.#add([])
    const workMax = this.work + 1 / workDivisor
    const countMax = Math.ceil(WORK.examinedMax / Math.max(workDivisor, 16))
    const outcomes = new OutcomeReads(this.#leader, consumerId, task)
    while (
      this.#unread.length > 0 &&
      this.work < workMax &&
      !this.#isSettled(this.#ranks[limit - 1] ?? this.#floor)
    ) {
      const range = this.#unread[0]!
      range.from =
        range.state === 'leases'
          ? this.#readLeases(consumerId, range.from, countMax)
          : await this.#readOutcomes(outcomes, { ...range, states: [range.state], countMax }, task)
      if (range.from >= range.to) this.#unread.shift()
      if (task.isDue()) await task.yield()
    }
    const ranks = this.#ranks.slice(0, limit).filter((rank) => this.#isSettled(rank))
    if (ranks.length === limit) return { ranks, next: ranks.at(-1) }
    if (this.#isSettled(this.#floor)) return { ranks, next: this.#floor }
    const [unread] = this.#unread
    return { ranks, next: unread && [unread.newestAt + 1, 0] }
  }

  #isSettled(rank: FinishRank | undefined): boolean {
    return rank !== undefined && rank[0] > (this.#unread[0]?.newestAt ?? -1)
  }

  /** Like the next method, it returns the offset at which to continue. */
  async #readOutcomes(
    reads: OutcomeReads,
    query: Parameters<OutcomeReads['page']>[0],
    task: Task,
  ): Promise<number> {
    const { loadCount } = reads
    const { outcomes, next } = await reads.page(query)
    if (task.isDue(outcomes.length)) await task.yield()
    this.work += (outcomes.length + 1) / WORK.examinedMax + (reads.loadCount - loadCount) / WORK.loadsMax
    this.#add(outcomes.map(({ at, offset }) => [at, offset]))
    return next
  }

  #readLeases(consumerId: number, from: number, countMax: number): number {
    const ranks: FinishRank[] = []
    let count = 0
    let next = Infinity
    const leases = this.#leader.replica.consumers.leases(consumerId)
    for (const lease of leasesIn(leases, ['failed'], { from, to: Infinity })) {
      if (count++ >= countMax && lease.from > from) {
        next = lease.from
        break
      }
      if (lease.state === 'blocked' || !isFailed(lease) || lease.deliveredAt.length === 0) continue
      for (let offset = Math.max(lease.from, from); offset < lease.to; offset++)
        ranks.push([lease.deliveredAt.at(-1)!, offset])
    }
    this.work += count / WORK.examinedMax
    this.#add(ranks)
    return next
  }

  #add(ranks: readonly FinishRank[]): void {
    this.#ranks = [...this.#ranks, ...ranks]
      .filter((rank) => compareRanks(this.#before, rank) < 0 && compareRanks(rank, this.#floor ?? rank) <= 0)
      .sort(compareRanks)
    if (this.#ranks.splice(RANKS_MAX).length > 0) this.#floor = this.#ranks.at(-1)
  }
}

function everything(state: Unread['state']): Unread {
  return { state, from: 0, to: Infinity, newestAt: Number.MAX_SAFE_INTEGER - 1 }
}

/** Returns disjoint ranges with every outcome up to a time. Feature level 6 has no segments. */
function rangesOf({ outcomeLog }: ConsumerLeases, state: FinalState, until: number): Unread[] {
  if (outcomeLog === undefined) return [everything(state)]
  const segments = outcomeLog.summary.segments[state].filter(({ oldestAt }) => oldestAt <= until)
  const edges = [...new Set(segments.flatMap(({ from, to }) => [from, to]))].sort((a, b) => a - b)
  const ranges: Unread[] = []
  for (const [i, to] of edges.slice(1).entries()) {
    const from = edges[i]!
    const covering = segments.filter((segment) => segment.from <= from && to <= segment.to)
    if (covering.length === 0) continue
    const newestAt = Math.max(...covering.map((segment) => segment.newestAt))
    const last = ranges.at(-1)
    if (last !== undefined && (last.newestAt === newestAt || to - last.from <= JOINED_OFFSETS_MAX))
      ranges[ranges.length - 1] = { ...last, to, newestAt: Math.max(last.newestAt, newestAt) }
    else ranges.push({ state, from, to, newestAt })
  }
  return ranges
}
