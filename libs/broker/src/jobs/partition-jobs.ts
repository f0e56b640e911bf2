import type {
  ChangedJob,
  JobPage,
  JobReport,
  JobRequest,
  JobStatusRequest,
  ListJobsRequest,
  RetriedJob,
  RetryJobRequest,
} from '@sluice/contracts'
import { BrokerError, type LeaseTerms, requireFeature } from '@sluice/domain'
import type { Clock } from '@sluice/foundation'
import { CONSUMER_LEASE_BYTES_MAX, jobStatusOf, leaseKeyOf, type LeaseOperation } from '@sluice/partition'
import { confirmAll, confirmConsumer, confirmedLeases } from '../delivery/consumer-state.js'
import type { PartitionReader } from '../delivery/partition-reader.js'
import type { PartitionLeader } from '../replica/partition-replica.js'
import { isListed, listedOffsets } from './job-listing.js'
import { JobMessages, type KeyedMessage } from '../delivery/job-messages.js'
import { JobPoll } from './job-poll.js'
import { reportOf, RESPONSE_LIMITS, sizeOf } from './job-report.js'

/** Cancelled jobs that the cursor has not reached, per consumer and partition. */
export const CANCELLED_AHEAD_MAX = 10_000

/** Serves one request about jobs on a partition's leader. */
export class PartitionJobs {
  readonly #leader: PartitionLeader
  readonly #messages: JobMessages
  readonly #clock: Clock

  /** @throws BrokerError UNSUPPORTED_VERSION */
  constructor(leader: PartitionLeader, parts: { readonly reader: PartitionReader; readonly clock: Clock }) {
    requireFeature(leader.replica.featureLevel, 'jobs', 'The status of a job')
    this.#leader = leader
    this.#messages = new JobMessages(leader.replica, parts.reader)
    this.#clock = parts.clock
  }

  status(request: JobStatusRequest): Promise<readonly ChangedJob[]> {
    return new JobPoll(this.#leader, this.#messages, request).run(this.#clock)
  }

  /** @throws BrokerError JOB_LIMIT */
  async cancel(job: JobRequest): Promise<JobReport> {
    const { consumerId, offset } = job
    await confirmAll(this.#leader)
    const message = await this.#messages.read(offset)
    const leases = this.#leader.proposedLeases(consumerId)
    const { state } = jobStatusOf(leases, job, message)
    if (message === undefined || state === 'unknown' || leases.isFinished(offset, message.keyHash))
      return this.#reportAfter(undefined, job, message)
    if (offset > leases.cursor && leases.cancelledAheadCount >= CANCELLED_AHEAD_MAX)
      throw this.#full(
        `${CANCELLED_AHEAD_MAX} cancelled jobs that its workers have not reached; cancel older jobs first, or seek past them`,
      )
    const key = leases.find(offset, message.keyHash)?.key
    const { timestamp } = message
    return this.#reportAfter(
      { kind: 'cancel', consumerId, offset, timestamp, at: leases.now, ...(key !== undefined && { key }) },
      job,
      message,
    )
  }

  /** @throws BrokerError JOB_LIMIT */
  async retry(job: RetryJobRequest, terms: Pick<LeaseTerms, 'order' | 'keyRateLimit'>): Promise<RetriedJob> {
    const { consumerId, offset, redrives = false } = job
    await confirmAll(this.#leader)
    const message = await this.#messages.read(offset)
    const leases = this.#leader.proposedLeases(consumerId)
    const { state } = jobStatusOf(leases, job, message)
    let operation: LeaseOperation | undefined
    if (state === 'retrying') operation = { kind: 'end-backoff', consumerId, offset }
    else if (state === 'failed' && redrives && message !== undefined && offset >= leases.logStart) {
      if (leases.counts.bytes >= CONSUMER_LEASE_BYTES_MAX)
        throw this.#full('unfinished jobs; let its workers finish some')
      const key = leaseKeyOf(terms, message.keyHash)
      operation = { kind: 'redrive', consumerId, offset, ...(key !== undefined && { key }) }
    }
    return { job: await this.#reportAfter(operation, job, message), isRetried: operation !== undefined }
  }

  async list(request: ListJobsRequest): Promise<JobPage> {
    const { consumerId } = request
    const { offsets, next } = listedOffsets(await confirmedLeases(this.#leader, consumerId), request)
    const jobs: JobReport[] = []
    let bytes = 0
    for (const offset of offsets) {
      if (bytes >= RESPONSE_LIMITS.bytesMax || this.#messages.loadCount >= RESPONSE_LIMITS.loadsMax)
        return { jobs, next: offset }
      const job = this.#report({ consumerId, offset }, await this.#messages.read(offset))
      if (isListed(job.state, request)) jobs.push(job)
      bytes += sizeOf(job)
    }
    return next < Infinity ? { jobs, next } : { jobs }
  }

  /** Without an operation, it waits for the proposals that made one unnecessary. */
  async #reportAfter(
    operation: LeaseOperation | undefined,
    job: JobRequest,
    message: KeyedMessage | undefined,
  ): Promise<JobReport> {
    await (operation ? this.#leader.updateConsumer(operation) : confirmConsumer(this.#leader, job.consumerId))
    return this.#report(job, message)
  }

  #report(job: JobRequest, message: KeyedMessage | undefined): JobReport {
    const leases = this.#leader.replica.consumers.leases(job.consumerId)
    return reportOf(job.offset, jobStatusOf(leases, job, message), message?.key)
  }

  #full(limit: string): BrokerError {
    return new BrokerError(
      'JOB_LIMIT',
      `in ${this.#leader.replica.info.name}, the group has reached its limit of ${limit}`,
      {
        component: 'broker',
        outcome: 'no',
      },
    )
  }
}
