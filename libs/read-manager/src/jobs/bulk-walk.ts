import type { MetadataFollower, PartitionClient } from '@sluice/broker-client'
import {
  type BulkCursor,
  type BulkJobsRequest,
  formatBulkCursor,
  type JobRange,
  type JobReport,
} from '@sluice/contracts'
import { BrokerError } from '@sluice/domain'
import { type Clock, hashValue, Task, type WorkKind } from '@sluice/foundation'
import type { PartitionInfo } from '@sluice/metadata'
import type { ConsumerDirectory } from '../consumer-directory.js'
import type { JobKeys } from './job-keys.js'

export interface BulkWalkParts {
  readonly metadata: Pick<MetadataFollower, 'state' | 'refresh'>
  readonly directory: ConsumerDirectory
  readonly jobKeys: Pick<JobKeys, 'scheduleLog'>
  readonly partitions: Pick<PartitionClient, 'jobsEnd' | 'delayedEnd'>
  readonly clock: Clock
  readonly timeoutMs: number
}

/** The most steps and time of one request, which starts no further step after reaching either limit. */
const REQUEST = { stepsMax: 32, msMax: 1000 } as const
/**
 * The share of time that a bulk operation may take. It includes the waits for brokers, so that an operation slows down
 * in a busy cluster.
 */
const BULK_OPERATION: WorkKind = { name: 'bulk operation', percent: 20, pauseMsMax: 100 }
const ENDS_AT_ONCE = 64

/**
 * The position of a bulk operation during one request. The cluster stores nothing about the operation, so the walk is
 * read from the request's cursor, and written to the response's.
 *
 * The first request fixes what the operation covers: the end of the schedule log, and a range of offsets in each
 * partition. The walk visits the delayed jobs first (`delayed`). It then adds the offsets that were appended meanwhile,
 * and visits the ranges in order (`range`). Where a resent request could change other jobs than its first attempt did,
 * one request only describes the next jobs in the cursor (`page`), and the following request changes them. A discard in the
 * order of finish times follows a list instead (`ranked`), and the ranges only bound its jobs.
 */
export class BulkWalk {
  delayed: BulkCursor['delayed']
  page: BulkCursor['page']
  ranked: BulkCursor['ranked']
  /**
   * How many more jobs the operation may select, if it has a limit. A job is subtracted when it is selected, which is
   * before it is changed (see `take`).
   */
  left: number | undefined
  /** Called before each step, when the response's counts cover exactly the jobs that the walk has passed. */
  onStep: (() => void) | undefined
  protected ranges: JobRange[] = []
  protected readonly request: BulkJobsRequest
  readonly #partitions: ReadonlyMap<number, PartitionInfo>
  readonly #parts: BulkWalkParts
  readonly #selection: number
  readonly #deadline: number
  #stepCount = 0
  #mayHaveChanged = false
  #task: Task | undefined

  constructor(parts: BulkWalkParts, request: BulkJobsRequest, partitions: readonly PartitionInfo[]) {
    const selection = { ...request, after: undefined, givenForAllGroups: undefined }
    const { state } = parts.metadata
    this.#parts = parts
    this.request = request
    this.left = request.limit
    this.#partitions = new Map(partitions.map((partition) => [partition.number, partition]))
    // The hash ties a cursor to its selection, and also to the cluster and topic, because offsets can belong to other jobs
    // after a restore or a forced recovery, and in a recreated topic.
    this.#selection =
      hashValue([selection, state.clusterId, state.recoveries().length, partitions[0]?.groupId]) >>> 0
    this.#deadline = parts.clock.monotonic() + REQUEST.msMax
  }

  /**
   * Begins the operation, or resumes it from the request's cursor.
   * @throws BrokerError INVALID_REQUEST
   */
  async start(): Promise<void> {
    if (this.request.after === undefined) await this.#begin()
    else this.#resume(this.request.after)
  }

  /** The next offsets to visit, once the delayed jobs are done. */
  get range(): JobRange | undefined {
    return this.delayed === undefined ? this.ranges[0] : undefined
  }

  get partition(): PartitionInfo {
    return this.#partitions.get(this.range!.partition)!
  }

  /**
   * The offset at which the operation ends in each partition, or 0 if it has no range left there. The partitions are in
   * the order in which a job list's cursor has their offsets.
   */
  get ends(): ReadonlyMap<PartitionInfo, number> {
    const ends = new Map(this.ranges.map(({ partition, to }) => [partition, to]))
    return new Map(Array.from(this.#partitions, ([number, partition]) => [partition, ends.get(number) ?? 0]))
  }

  get cutoffAt(): number | undefined {
    return this.request.cutoffAt
  }

  /**
   * The response's fields for the walk's position: the next request's cursor, or the unused part of any `limit` once
   * the operation has ended. A selection by age also has its cutoff time.
   */
  get rest(): { readonly next?: string; readonly limit_left?: number; readonly cutoff_at?: number } {
    const isDone = this.#hasReachedLimit || (this.delayed === undefined && this.range === undefined)
    const age = this.cutoffAt === undefined ? {} : { cutoff_at: this.cutoffAt }
    if (!isDone) return { ...age, next: this.#cursor() }
    return this.left === undefined ? age : { ...age, limit_left: this.left }
  }

  /** Whether this request may have changed a job. */
  get mayHaveChanged(): boolean {
    return this.#mayHaveChanged
  }

  /** Awaits a command, and notes whether it may have changed a job. */
  async track<Result>(command: Promise<Result>, isChange: (result: Result) => boolean): Promise<Result> {
    try {
      const result = await command
      this.#mayHaveChanged ||= isChange(result)
      return result
    } catch (error) {
      this.#mayHaveChanged ||= !(error instanceof BrokerError) || error.outcome !== 'no'
      throw error
    }
  }

  /**
   * Waits until the next step may start. Returns false if the operation has reached its `limit`, or the request has
   * used up its steps or its time. A request's first step is allowed however much time has passed.
   */
  async pace(): Promise<boolean> {
    const { clock } = this.#parts
    if (this.#hasReachedLimit) return false
    this.#task ??= new Task(BULK_OPERATION, { owner: this.request.topic, clock })
    this.onStep?.()
    if (this.#stepCount++ === 0) return true
    await this.#task.pause()
    return this.#stepCount <= REQUEST.stepsMax && clock.monotonic() < this.#deadline
  }

  /**
   * Returns as many of the jobs as the operation's limit allows, and subtracts those for which `isCharged` is true from
   * `left`.
   */
  take<Job>(jobs: readonly Job[], isCharged: (job: Job) => boolean = () => true): readonly Job[] {
    if (this.left === undefined) return jobs
    let count = 0
    for (; count < jobs.length && this.left > 0; count++) if (isCharged(jobs[count]!)) this.left--
    return jobs.slice(0, count)
  }

  /**
   * Sets the page that the next request changes. If the operation has a `limit`, the page has only the given jobs, even
   * if other jobs in its range match by then.
   */
  describe(jobs: readonly JobReport[], page: NonNullable<BulkCursor['page']>): void {
    this.page = this.left === undefined ? page : { ...page, offsets: jobs.map(({ offset }) => offset) }
  }

  /**
   * Moves to the offset `from`, or to the next range if `from` is omitted or at or after the current range's end. It
   * clears `page` once the walk has passed that page.
   */
  advance(from = Infinity): void {
    const range = this.range!
    if (from >= Math.min(this.page?.to ?? 0, range.to)) this.page = undefined
    if (from < range.to) this.ranges[0] = { ...range, from }
    else this.ranges.shift()
  }

  /**
   * Ends the operation by dropping its ranges. A discard by finish time needs this, because it never advances through
   * them.
   */
  end(): void {
    this.ranges = []
  }

  /**
   * Ends the visit of the delayed jobs. It adds the offsets that were appended meanwhile, because delayed jobs may have
   * become due and been published there before the walk reached them.
   */
  async endDelayed(): Promise<void> {
    const delayedBefore = this.delayed!.sequenceEnd
    this.delayed = undefined
    const ends = new Map(this.ranges.map(({ partition, to }) => [partition, to]))
    const appended = (await this.#currentRanges())
      .map((range) => ({ ...range, from: ends.get(range.partition) ?? 0, delayedBefore }))
      .filter(({ from, to }) => from < to && delayedBefore > 0)
    this.ranges = [...(this.#selectsStored ? this.ranges : []), ...appended]
  }

  #cursor(): string {
    const { delayed, page, left, cutoffAt, ranked, ranges } = this
    return formatBulkCursor({
      selection: this.#selection,
      delayed,
      page,
      left,
      cutoffAt,
      ranked,
      ranges,
    })
  }

  get #hasReachedLimit(): boolean {
    return this.left === 0 && (this.page ?? this.ranked?.page ?? this.delayed?.keys) === undefined
  }

  get #selectsStored(): boolean {
    return this.request.states.some((state) => state !== 'delayed')
  }

  async #begin(): Promise<void> {
    const { jobKeys, partitions } = this.#parts
    const { topic, states } = this.request
    const log = states.includes('delayed') ? await jobKeys.scheduleLog(topic) : undefined
    if (log !== undefined) {
      const sequenceEnd = await partitions.delayedEnd(log.groupId, {}, this.#parts)
      this.delayed = { from: [0, 0], sequenceEnd, checkedTo: sequenceEnd }
    }
    if (log !== undefined || this.#selectsStored) this.ranges = await this.#currentRanges()
  }

  #resume(after: BulkCursor): void {
    if (after.selection !== this.#selection) throw foreignCursor()
    if (after.delayed !== undefined && !this.request.states.includes('delayed')) throw foreignCursor()
    if (!fitsLimit(after, this.request.limit)) throw foreignCursor()
    this.left = after.left
    this.delayed = after.delayed
    this.ranked = after.ranked
    // The ranges of missing partitions are dropped, because a closing partition may have been removed since the previous
    // request.
    this.ranges = after.ranges.filter(({ partition }) => this.#partitions.has(partition))
    if (this.ranges[0] === after.ranges[0]) this.page = after.page
  }

  async #currentRanges(): Promise<JobRange[]> {
    const rangeOf = async ({ number, groupId }: PartitionInfo): Promise<JobRange> => {
      const to = await this.#parts.partitions.jobsEnd(groupId, {}, this.#parts)
      return { partition: number, from: 0, to }
    }
    const ranges: JobRange[] = []
    for (const left = [...this.#partitions.values()]; left.length > 0;)
      ranges.push(...(await Promise.all(left.splice(0, ENDS_AT_ONCE).map(rangeOf))))
    return ranges.filter(({ to }) => to > 0)
  }
}

function fitsLimit({ left, page }: BulkCursor, limit: number | undefined): boolean {
  if (limit === undefined || left === undefined) return limit === left
  return left <= limit && (page === undefined || page.offsets !== undefined)
}

function foreignCursor(): BrokerError {
  return new BrokerError(
    'INVALID_REQUEST',
    'after must be the value of `next` in the previous response to the same request',
    { field: 'after' },
  )
}
