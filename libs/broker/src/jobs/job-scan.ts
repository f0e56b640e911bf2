import type { JobPage, JobReport, ScanJobsRequest } from '@sluice/contracts'
import {
  dedupKeyOf,
  type ErrorTest,
  previewOf,
  rankTimeOf,
  type RecordData,
  recordNameOf,
  searchesContent,
  SearchMatcher,
  wasDelayedBefore,
} from '@sluice/domain'
import type { Task } from '@sluice/foundation'
import { type ConsumerLeases, FINAL_STATES, type JobStatus, jobStatusOf } from '@sluice/partition'
import { timestampIn } from '../delivery/reading/batch-timestamps.js'
import type { JobMessages, KeyedMessage } from '../delivery/reading/job-messages.js'
import { toClusterTime } from '../replica/append-clock.js'
import type { PartitionLeader } from '../replica/partition-replica.js'
import { candidatesOf, isListed } from './job-candidates.js'
import { reportOf, RESPONSE_LIMITS, sizeOf } from './job-report.js'
import { OutcomeReads } from './outcome-reads.js'

const LISTED_MAX = 1000
/** A scan ends after this many offsets and leases, or after `RESPONSE_LIMITS.loadsMax` reads from storage. */
export const EXAMINED_MAX = 50_000
/** It also ends after searching messages of this total size. */
const SEARCHED_BYTES_MAX = 4 * 1024 * 1024
const CANDIDATES_AT_ONCE = 2048

type Filter = Omit<ScanJobsRequest, 'from' | 'limit' | 'isReversed'>

export interface FoundJob {
  readonly offset: number
  readonly message: KeyedMessage | undefined
  readonly status: JobStatus
}

/** Finds a consumer's jobs by state and content on a partition's leader, with bounded work. It serves one request. */
export class JobScan {
  readonly #leader: PartitionLeader
  readonly #messages: JobMessages
  readonly #outcomes: OutcomeReads
  readonly #filter: Filter
  readonly #task: Task
  readonly #key: Buffer | undefined
  readonly #search: SearchMatcher | undefined
  readonly #workMax: number
  readonly #needsOutcomes: boolean
  /** In other states, a takeover may have copied the outcome of a job that the filter rejects. */
  readonly #needsMatch: boolean
  #examinedCount = 0
  #searchedBytes = 0

  constructor(leader: PartitionLeader, messages: JobMessages, filter: Filter, task: Task) {
    this.#leader = leader
    this.#messages = messages
    this.#outcomes = new OutcomeReads(leader, filter.consumerId, task)
    this.#filter = filter
    this.#task = task
    this.#key = filter.key === undefined ? undefined : Buffer.from(filter.key)
    this.#search = searchesContent(filter) ? new SearchMatcher(filter) : undefined
    this.#workMax = 1 / (filter.workDivisor ?? 1)
    this.#needsOutcomes = FINAL_STATES.some((state) => filter.states.includes(state))
    this.#needsMatch = filter.states.every((state) => state === 'waiting' || state === 'completed')
  }

  async page({ from, limit, isReversed }: ScanJobsRequest): Promise<JobPage> {
    const end = this.#leader.replica.nextOffset
    const countMax = Math.min(limit, LISTED_MAX)
    const { jobs, next } = await (isReversed === true
      ? this.#last(Math.min(from, end), countMax)
      : this.#first(from, end, countMax))
    if (next === undefined || (isReversed !== true && next >= end)) return { jobs, work: this.#work }
    const nextTimestamp =
      jobs.length < countMax ? await this.#timestampAt(isReversed === true ? next - 1 : next) : undefined
    return { jobs, next, nextTimestamp, work: this.#work }
  }

  /**
   * Visits the matching jobs of [from, to) in offset order, until the work is used up. It always advances.
   * @param visit returns false to stop before the job. `JobMessages` is at the job's batch during the call.
   * @param firstCountMax limits the first read of candidates, which may already suffice
   * @returns the offset at which to continue
   */
  async forEach(
    from: number,
    to: number,
    visit: (job: FoundJob) => boolean,
    firstCountMax = Infinity,
  ): Promise<number> {
    const workMax = this.#work + this.#workMax
    const countMax = Math.ceil(CANDIDATES_AT_ONCE * Math.max(this.#workMax, 1 / 4))
    const task = this.#task
    let position = from
    while (position < to && this.#work < workMax) {
      if (task.isDue()) await task.yield()
      const query = {
        ...this.#filter,
        from: position,
        to,
        countMax: position === from ? Math.min(countMax, firstCountMax) : countMax,
      }
      const { offsets, next, passedCount = 0 } = await candidatesOf(this.#leader, this.#outcomes, query)
      this.#examinedCount += passedCount
      this.#outcomes.expect(offsets)
      for (const offset of offsets) {
        if (offset > from && this.#work >= workMax) return offset
        this.#examinedCount++
        const loading = this.#messages.seek(offset)
        if (loading !== undefined) await loading
        if (task.isDue(this.#stepsPerMessage)) {
          await task.yield()
          await this.#messages.seek(offset)
        }
        const matching = this.#matches(offset)
        const match = typeof matching === 'boolean' ? matching : await task.run(matching)
        if (match === false || (this.#needsMatch && this.#messages.isFilteredOut(offset))) continue
        const job = await this.#jobAt(offset)
        if ((match !== true && !match(job.status)) || !this.#isOldEnough(job)) continue
        if (this.#filter.isUnranked === true && rankTimeOf(job.status) !== undefined) continue
        if (isListed(job.status.state, this.#filter.states) && !visit(job)) return offset
      }
      position = next
    }
    return position
  }

  /** The work so far, as a multiple of the limit. */
  get #work(): number {
    const loadCount = this.#messages.loadCount + this.#outcomes.loadCount
    return (
      this.#examinedCount / EXAMINED_MAX +
      this.#searchedBytes / SEARCHED_BYTES_MAX +
      loadCount / RESPONSE_LIMITS.loadsMax
    )
  }

  /** A search also counts the average kilobytes of the current batch's messages. */
  get #stepsPerMessage(): number {
    const { batch } = this.#messages
    if (this.#search === undefined || batch === undefined) return 1
    return Math.ceil(batch.bytes.length / (batch.lastOffset + 1 - batch.baseOffset) / 1024)
  }

  /** Returns the steps of a search if the message's content decides. */
  #matches(offset: number): boolean | Generator<number, boolean | ErrorTest> {
    const { delayedBefore } = this.#filter
    if (delayedBefore !== undefined) {
      if (this.#messages.timestampAt(offset) === undefined) return false
      if (!wasDelayedBefore(this.#messages.recordAt(offset), delayedBefore)) return false
    }
    if (this.#key === undefined && this.#search === undefined) return true
    if (this.#messages.timestampAt(offset) === undefined) return this.#filter.includesDeleted === true
    if (this.#key !== undefined && !this.#messages.hasKey(offset, this.#key)) return false
    if (this.#search === undefined) return true
    const record = this.#messages.recordAt(offset)
    for (const { key, value } of record.headers) this.#searchedBytes += key.length + (value?.length ?? 0)
    if ((this.#filter.text ?? this.#filter.search) !== undefined)
      this.#searchedBytes += record.value?.length ?? 0
    return this.#search.matchesRecord(record)
  }

  /** A job of unknown age is not: it has finished without a stored time, or a Kafka producer gave it no timestamp. */
  #isOldEnough({ offset, status: { state, timestamp = 0, finishedAt } }: FoundJob): boolean {
    const { consumerId, cutoffAt, isAgeFromPublish, agesAcks } = this.#filter
    if (cutoffAt === undefined) return true
    if (agesAcks === true && state === 'completed' && finishedAt === undefined)
      return this.#leader.replica.ackTimes.ackedBy(consumerId, offset) <= cutoffAt
    const since =
      isAgeFromPublish !== true && isListed(state, FINAL_STATES)
        ? toClusterTime(finishedAt ?? 0, this.#leader.replica.appendLead)
        : timestamp
    return since > 0 && since <= cutoffAt
  }

  /** Includes the messages that are not the consumer's jobs. */
  async #timestampAt(offset: number): Promise<number | undefined> {
    await this.#messages.seek(offset)
    const { batch } = this.#messages
    return batch && timestampIn(batch.bytes, offset - batch.baseOffset)
  }

  async #jobAt(offset: number): Promise<FoundJob> {
    const message = await this.#messages.read(offset)
    const leases = this.#leader.replica.consumers.leases(this.#filter.consumerId)
    const status = this.#needsOutcomes
      ? await this.#outcomes.withStatus({ offset }, message, (statusOf) => statusOf({}))
      : jobStatusOf(leases, { offset }, message, undefined)
    const isDeleted =
      message === undefined && status.state === 'unknown' && this.#filter.includesDeleted === true
    return { offset, message, status: (isDeleted ? parkedStatusOf(leases, offset) : undefined) ?? status }
  }

  async #first(from: number, to: number, countMax: number): Promise<{ jobs: JobReport[]; next: number }> {
    const jobs: JobReport[] = []
    let bytes = 0
    const visit = (job: FoundJob): boolean => {
      if (jobs.length === countMax || bytes >= RESPONSE_LIMITS.bytesMax) return false
      jobs.push(this.#reportOf(job))
      bytes += sizeOf(jobs.at(-1)!)
      return true
    }
    const isSearch = this.#key !== undefined || this.#search !== undefined
    return {
      jobs,
      next: await this.forEach(
        from,
        to,
        visit,
        isSearch ? Infinity : Math.max(countMax + 1, CANDIDATES_AT_ONCE / 4),
      ),
    }
  }

  #reportOf({ offset, message, status }: FoundJob): JobReport {
    const record = message && this.#messages.recordAt(offset)
    if (this.#filter.isBrief !== true)
      return {
        ...reportOf(offset, status, message, this.#leader.replica.appendLead),
        ...(record && summaryOf(record)),
      }
    const { state, attempts, timestamp, retryAt, startedAt, finishedAt, isUnmoved } = status
    const [key, sizeBytes] = [message?.key, record?.value?.length]
    return {
      offset,
      state,
      attempts,
      timestamp,
      retryAt,
      startedAt,
      finishedAt,
      isUnmoved,
      expiresAt: message?.expiresAt,
      key,
      sizeBytes,
      version: '',
    }
  }

  /**
   * Messages and outcomes can only be read forwards, so this scans windows that move backwards. A window grows after one
   * that was scanned completely, and shrinks after one that was not.
   */
  async #last(before: number, countMax: number): Promise<JobPage> {
    const jobs: JobReport[] = []
    let bytes = 0
    let to = before
    for (
      let span = countMax;
      to > 0 && jobs.length < countMax && (to === before || this.#work < this.#workMax);
    ) {
      const from = Math.max(to - span, 0)
      const window = await this.#first(from, to, LISTED_MAX)
      if (window.next < to) {
        span = Math.min(Math.ceil((to - window.next) / 2), window.next - from)
        continue
      }
      for (const job of window.jobs.reverse()) {
        if (jobs.length === countMax || bytes >= RESPONSE_LIMITS.bytesMax)
          return { jobs, next: job.offset + 1 }
        jobs.push(job)
        bytes += sizeOf(job)
      }
      to = from
      span *= 2
    }
    return to > 0 ? { jobs, next: to } : { jobs }
  }
}

/** Compaction can remove the message of a failed job that still blocks its key, and that still counts as failed. */
function parkedStatusOf(leases: ConsumerLeases, offset: number): JobStatus | undefined {
  const [lease] = leases.within(offset, offset + 1)
  if (lease?.state !== 'parked') return undefined
  return { state: 'failed', attempts: lease.deliveries, startedAt: lease.deliveredAt.at(-1) }
}

function summaryOf(record: RecordData): Pick<JobReport, 'name' | 'dedupKey' | 'preview' | 'sizeBytes'> {
  const { value } = record
  return {
    name: recordNameOf(record),
    dedupKey: dedupKeyOf(record),
    ...(value && { preview: previewOf(value), sizeBytes: value.length }),
  }
}
