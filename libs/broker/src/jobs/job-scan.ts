import type { JobPage, JobReport, ScanJobsRequest } from '@sluice/contracts'
import { previewOf } from '@sluice/domain'
import { FINAL_STATES, type JobStatus, jobStatusOf } from '@sluice/partition'
import type { JobMessages, KeyedMessage } from '../delivery/job-messages.js'
import type { PartitionLeader } from '../replica/partition-replica.js'
import { candidatesOf, isListed } from './job-candidates.js'
import { readEndOf, reportOf, RESPONSE_LIMITS, sizeOf } from './job-report.js'
import { OutcomeReads } from './outcome-reads.js'

const LISTED_MAX = 1000
/** A scan ends after this many offsets and leases, or after `RESPONSE_LIMITS.loadsMax` reads from storage. */
export const EXAMINED_MAX = 50_000
const CANDIDATES_AT_ONCE = 2048

type Filter = Pick<ScanJobsRequest, 'consumerId' | 'states' | 'key' | 'includesDeleted'>

export interface FoundJob {
  readonly offset: number
  readonly message: KeyedMessage | undefined
  readonly status: JobStatus
}

/** Finds a consumer's jobs by state and key on a partition's leader, with bounded work. It serves one request. */
export class JobScan {
  readonly #leader: PartitionLeader
  readonly #messages: JobMessages
  readonly #outcomes: OutcomeReads
  readonly #filter: Filter
  readonly #key: Buffer | undefined
  readonly #needsOutcomes: boolean
  /** In other states, a takeover may have copied the outcome of a job that the filter rejects. */
  readonly #needsMatch: boolean
  #examinedCount = 0

  constructor(leader: PartitionLeader, messages: JobMessages, filter: Filter) {
    this.#leader = leader
    this.#messages = messages
    this.#outcomes = new OutcomeReads(leader, filter.consumerId)
    this.#filter = filter
    this.#key = filter.key === undefined ? undefined : Buffer.from(filter.key)
    this.#needsOutcomes = FINAL_STATES.some((state) => filter.states.includes(state))
    this.#needsMatch = filter.states.every((state) => state === 'waiting' || state === 'completed')
  }

  async page({ from, limit, isReversed }: ScanJobsRequest): Promise<JobPage> {
    const end = this.#leader.replica.nextOffset
    const countMax = Math.min(limit, LISTED_MAX)
    if (isReversed === true) return this.#last(Math.min(from, end), countMax)
    const { jobs, next } = await this.#first(from, end, countMax)
    return next < end ? { jobs, next } : { jobs }
  }

  /**
   * Visits the matching jobs of [from, to) in offset order, until the work is used up. It always advances.
   * @param visit returns false to stop before the job. `JobMessages` is at the job's batch during the call.
   * @returns the offset at which to continue
   */
  async forEach(from: number, to: number, visit: (job: FoundJob) => boolean): Promise<number> {
    const workMax = this.#work + 1
    let position = from
    while (position < to && this.#work < workMax) {
      const query = { ...this.#filter, from: position, to, countMax: CANDIDATES_AT_ONCE }
      const { offsets, next, visitedCount } = await candidatesOf(this.#leader, this.#outcomes, query)
      this.#examinedCount += visitedCount
      for (const [place, offset] of offsets.entries()) {
        if (offset > from && this.#work >= workMax) return offset
        this.#examinedCount++
        const loading = this.#messages.seek(offset)
        if (loading !== undefined) await loading
        if (!this.#hasKey(offset) || (this.#needsMatch && this.#messages.isFilteredOut(offset))) continue
        const job = await this.#jobAt(offset, offsets, place)
        if (isListed(job.status.state, this.#filter.states) && !visit(job)) return offset
      }
      position = next
    }
    return position
  }

  /** The work so far, as a multiple of the limit. */
  get #work(): number {
    const loadCount = this.#messages.loadCount + this.#outcomes.loadCount
    return this.#examinedCount / EXAMINED_MAX + loadCount / RESPONSE_LIMITS.loadsMax
  }

  #hasKey(offset: number): boolean {
    if (this.#key === undefined) return true
    if (this.#messages.timestampAt(offset) === undefined) return this.#filter.includesDeleted === true
    return this.#messages.hasKey(offset, this.#key)
  }

  async #jobAt(offset: number, offsets: readonly number[], place: number): Promise<FoundJob> {
    const message = await this.#messages.read(offset)
    const leases = this.#leader.replica.consumers.leases(this.#filter.consumerId)
    const status = this.#needsOutcomes
      ? await this.#outcomes.withStatus({ offset, to: readEndOf(offsets, place) }, message, (statusOf) =>
          statusOf({}),
        )
      : jobStatusOf(leases, { offset }, message, undefined)
    return { offset, message, status }
  }

  async #first(from: number, to: number, countMax: number): Promise<{ jobs: JobReport[]; next: number }> {
    const jobs: JobReport[] = []
    let bytes = 0
    const next = await this.forEach(from, to, ({ offset, message, status }) => {
      if (jobs.length === countMax || bytes >= RESPONSE_LIMITS.bytesMax) return false
      const value = message && this.#messages.valueAt(offset)
      const preview = value && { preview: previewOf(value), sizeBytes: value.length }
      jobs.push({ ...reportOf(offset, status, message), ...preview })
      bytes += sizeOf(jobs.at(-1)!)
      return true
    })
    return { jobs, next }
  }

  /**
   * Messages and outcomes can only be read forwards, so this scans windows that move backwards. A window grows after one
   * that was scanned completely, and shrinks after one that was not.
   */
  async #last(before: number, countMax: number): Promise<JobPage> {
    const jobs: JobReport[] = []
    let bytes = 0
    let to = before
    for (let span = countMax; to > 0 && jobs.length < countMax && (to === before || this.#work < 1);) {
      const from = Math.max(to - span, 0)
      const window = await this.#first(from, to, LISTED_MAX)
      if (window.next < to) {
        span = Math.ceil((to - window.next) / 2)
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
