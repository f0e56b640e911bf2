import type { RankedJobs, RankJobsRequest } from '@sluice/contracts'
import { compareRanks, type FinishRank, rankBeforeTime } from '@sluice/domain'
import type { Task } from '@sluice/foundation'
import { type FinalState, isFailed, leasesIn } from '@sluice/partition'
import type { PartitionLeader } from '../replica/partition-replica.js'
import { type Period, periodOf, type Unread, unreadRanges } from './finish-ranges.js'
import { type OutcomePage, OutcomeReads } from './outcome-reads.js'

/** Per request. A read from the database has up to 1 MiB. */
const WORK = { examinedMax: 50_000, loadsMax: 16 } as const
/** A list that needs more ranks starts another ranking. */
export const RANKS_MAX = 10_000
/** The most outcomes that a search for the end of the discarded jobs reads. */
const SWEPT_MAX = 256

/**
 * Sorts a consumer's finished jobs by finish time, over several requests if necessary. Outcomes are stored by offset, so it
 * reads the offset range of each segment, from the newest or from the oldest. A rank is settled once no unread segment can precede it.
 */
export class FinishRanking {
  /** The work of all requests so far, as a multiple of the limit. */
  work = 0
  readonly #leader: PartitionLeader
  readonly #period: Period
  #unread: Unread[]
  #before: FinishRank
  /** In the order of the list. */
  #ranks: FinishRank[] = []
  /** The ranks after this one were dropped for lack of room. */
  #floor: FinishRank | undefined

  constructor(leader: PartitionLeader, request: RankJobsRequest) {
    this.#leader = leader
    this.#before = request.before
    this.#period = periodOf(leader, request)
    this.#unread = unreadRanges(leader, request).sort((a, b) => this.#compare([a.firstAt, 0], [b.firstAt, 0]))
  }

  canContinueAt(before: FinishRank): boolean {
    return (
      this.#compare(this.#before, before) <= 0 &&
      (this.#floor === undefined || this.#compare(before, this.#floor) < 0)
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
      if (range.state === 'leases') range.from = this.#readLeases(consumerId, range.from, countMax)
      else {
        const page = await this.#readOutcomes(outcomes, { ...range, states: [range.state], countMax }, task)
        range.from = page.next
        if (page.outcomes.length === 0 && page.next >= range.to)
          await this.#sweep(outcomes, range.state, task)
      }
      this.#unread = this.#unread.filter(({ from, to }) => from < to)
      if (task.isDue()) await task.yield()
    }
    const ranks = this.#ranks.slice(0, limit).filter((rank) => this.#isSettled(rank))
    if (ranks.length === limit) return { ranks, next: ranks.at(-1) }
    if (this.#isSettled(this.#floor)) return { ranks, next: this.#floor }
    const [unread] = this.#unread
    return { ranks, next: unread && rankBeforeTime(unread.firstAt, this.#period.isReversed) }
  }

  #isSettled(rank: FinishRank | undefined): boolean {
    const [unread] = this.#unread
    return (
      rank !== undefined && (unread === undefined || this.#compare([rank[0], 0], [unread.firstAt, 0]) < 0)
    )
  }

  #compare(a: FinishRank, b: FinishRank): number {
    return compareRanks(a, b, this.#period.isReversed)
  }

  /** Skips the lowest ranges with one read, if they have few outcomes. A segment still covers the jobs that were discarded. */
  async #sweep(reads: OutcomeReads, state: FinalState, task: Task): Promise<void> {
    const ranges = this.#unread.filter((range) => range.state === state && range.from < range.to)
    if (ranges.length < 2) return
    const from = Math.min(...ranges.map((range) => range.from))
    const to = Math.max(...ranges.map((range) => range.to))
    const { next } = await this.#readOutcomes(reads, { from, to, states: [state], countMax: SWEPT_MAX }, task)
    for (const range of ranges) range.from = Math.max(range.from, next)
  }

  async #readOutcomes(
    reads: OutcomeReads,
    query: Parameters<OutcomeReads['page']>[0],
    task: Task,
  ): Promise<OutcomePage> {
    const { loadCount } = reads
    const { outcomes, next } = await reads.page(query)
    if (task.isDue(outcomes.length)) await task.yield()
    this.work += (outcomes.length + 1) / WORK.examinedMax + (reads.loadCount - loadCount) / WORK.loadsMax
    this.#add(outcomes.map(({ at, offset }) => [at, offset]))
    return { outcomes, next }
  }

  /** Returns the offset at which to continue. */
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
      .filter((rank) => rank[0] <= this.#period.newestAt)
      .filter(
        (rank) => this.#compare(this.#before, rank) < 0 && this.#compare(rank, this.#floor ?? rank) <= 0,
      )
      .sort((a, b) => this.#compare(a, b))
      // A sweep can read an outcome for the second time.
      .filter((rank, i, sorted) => i === 0 || this.#compare(sorted[i - 1]!, rank) < 0)
    if (this.#ranks.splice(RANKS_MAX).length > 0) this.#floor = this.#ranks.at(-1)
  }
}
