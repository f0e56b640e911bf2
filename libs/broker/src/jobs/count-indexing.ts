import { BrokerError } from '@sluice/domain'
import { Task } from '@sluice/foundation'
import { erasedOf } from '@sluice/metadata'
import { type FinalState, INDEXED_PARTS_MAX, type JobCensus } from '@sluice/partition'
import type { PartitionReader } from '../delivery/reading/partition-reader.js'
import type { CountIndex, IndexedConsumer } from '../replica/count-index.js'
import type { PartitionLeader } from '../replica/partition-replica.js'
import { OutcomeReads } from './outcome-reads.js'

/** How long a request waits for the leader's index. A count is inexact after that, and the indexing continues. */
export const INDEXING_WAIT_MS = 1000

/** Failures come first, because the count of completed jobs needs them too. */
const INDEXED_STATES = ['failed', 'cancelled', 'completed'] as const
/** The outcomes that one step adds to an index. */
const OUTCOMES_AT_ONCE = 1024

/** Fills a leader's `CountIndex` from the database. Its tasks are shared, and outlast the request that has started them. */
export class CountIndexing {
  readonly #leader: PartitionLeader
  readonly #reader: PartitionReader
  readonly #index: CountIndex

  constructor(leader: PartitionLeader, reader: PartitionReader) {
    this.#leader = leader
    this.#reader = reader
    this.#index = leader.countIndex
  }

  /** True if the index has every gap from the log start on. */
  get hasAllGaps(): boolean {
    const { unread, erasedRuns } = this.#index
    const { runs } = erasedOf(this.#leader.replica.info)
    return unread?.length === 0 && (runs.length === 0 || runs === erasedRuns)
  }

  /**
   * Returns the search for gaps, or `undefined` if there is nothing that it could add.
   * @throws BrokerError NOT_LEADER, STORAGE_FAILED; any error of the database
   */
  findGaps(): Promise<void> | undefined {
    const index = this.#index
    if (this.hasAllGaps || !this.#hasRoomForGaps()) return undefined
    return (index.searching ??= this.#findGaps().finally(() => (index.searching = undefined)))
  }

  /**
   * Returns the task that extends a consumer's indexes, or `undefined` if there is nothing that it could add.
   * @throws BrokerError NOT_LEADER, STORAGE_FAILED; any error of the database
   */
  indexOutcomes(consumerId: number, census: Pick<JobCensus, 'neededTo'>): Promise<void> | undefined {
    if (this.#leader.replica.consumers.leases(consumerId).outcomeLog === undefined) return undefined
    const consumer = this.#index.use(consumerId)
    const ends = INDEXED_STATES.map((state) => [state, census.neededTo(state)] as const)
    if (!ends.some(([state, end]) => canExtend(consumer, state, end))) return undefined
    const build = async (): Promise<void> => {
      for (const [state, end] of ends) await this.#extend(consumerId, consumer, state, end)
    }
    return (consumer.building ??= build().finally(() => (consumer.building = undefined)))
  }

  async #findGaps(): Promise<void> {
    const [index, { replica }, task] = [this.#index, this.#leader, this.#task()]
    const { gaps } = index.tallies
    if (index.unread === undefined) {
      // From here on, the index notes each replacement, so the search cannot miss one that overtakes it.
      const stored = { from: 0, to: replica.flushedOffset }
      index.unread = [stored]
      if (!(await this.#reader.mayHaveGaps(replica))) stored.from = stored.to
    }
    const { runs } = erasedOf(replica.info)
    for (const [from, to, bits] of runs === index.erasedRuns ? [] : runs) {
      if (task.isDue()) await task.yield()
      gaps.addPages(from, to, bits)
    }
    index.erasedRuns = runs
    while (index.unread.length > 0 && this.#hasRoomForGaps() && !index.isClosed) {
      const range = index.unread[0]!
      range.from = Math.max(range.from, replica.logStart)
      if (range.from >= range.to) index.unread.shift()
      else range.from = await this.#findFirstGaps(range, task)
    }
  }

  /** Returns the offset at which to continue. */
  async #findFirstGaps({ from, to }: { readonly from: number; readonly to: number }, task: Task) {
    const { replica } = this.#leader
    if (task.isDue()) await task.yield()
    const page = await this.#reader.sparseBatches(replica, { from, to })
    if (page.to <= from && from >= replica.logStart)
      throw new BrokerError(
        'STORAGE_FAILED',
        `offset ${from} of partition ${replica.info.name} is missing from the database`,
        { component: 'broker' },
      )
    for (const { baseOffset, lastOffset, offsetDeltas } of page.batches) {
      if (task.isDue(offsetDeltas.length + 1)) await task.yield()
      this.#index.tallies.gaps.addBatch(baseOffset, lastOffset + 1, offsetDeltas)
    }
    return page.to
  }

  async #extend(
    consumerId: number,
    consumer: IndexedConsumer,
    state: FinalState,
    end: number,
  ): Promise<void> {
    const [index, task] = [consumer.outcomes[state], this.#task()]
    const reads = new OutcomeReads(this.#leader, consumerId, task, { isBrief: true })
    while (canExtend(consumer, state, end) && this.#index.has(consumerId, consumer)) {
      if (task.isDue(OUTCOMES_AT_ONCE)) await task.yield()
      const query = { from: index.coveredTo, states: [state], countMax: OUTCOMES_AT_ONCE }
      await reads.withLogged(query, ({ outcomes, next }, { outcomeLog }) => {
        // At its limit, the index may have dropped some offsets meanwhile.
        if (index.coveredTo === query.from)
          index.extend(outcomes, next, outcomeLog?.summary.segments[state] ?? [])
      })
    }
  }

  #hasRoomForGaps(): boolean {
    return this.#index.tallies.gaps.runCount < INDEXED_PARTS_MAX
  }

  #task(): Task {
    return new Task('indexing of jobs for counts', { owner: this.#leader.replica.info.topic })
  }
}

function canExtend({ outcomes }: IndexedConsumer, state: FinalState, end: number): boolean {
  return outcomes[state].coveredTo < end && !outcomes[state].isFull
}
