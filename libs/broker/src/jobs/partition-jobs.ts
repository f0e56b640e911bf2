import type {
  CancelKeyRequest,
  CancelledJobs,
  CancelRangeRequest,
  ChangedJob,
  CompletedDiscard,
  CountJobsRequest,
  DiscardCompletedRequest,
  CountPrioritiesRequest,
  JobCount,
  JobCounts,
  JobPage,
  JobReport,
  JobRequest,
  JobStatusRequest,
  LeftJobs,
  LeftJobsRequest,
  RankedJobs,
  RankedWaitingJobs,
  RankJobsRequest,
  RankWaitingJobsRequest,
  RetriedJob,
  RetryJobRequest,
  ScanJobsRequest,
  RpcRequest,
} from '@sluice/contracts'
import { BrokerError, type FilterMatcher, type LeaseTerms } from '@sluice/domain'
import { type Clock, Task } from '@sluice/foundation'
import {
  availableOf,
  CONSUMER_LEASE_BYTES_MAX,
  isDead,
  isFailing,
  jobStatusOf,
  type Lease,
  placementOf,
  type LeaseOperation,
} from '@sluice/partition'
import { confirmAll, confirmConsumer } from '../delivery/groups/consumer-state.js'
import { exemptionOf } from '../delivery/leasing/job-expiry.js'
import { awaitOutcomeRoom } from '../delivery/acks/outcome-room.js'
import type { PartitionReader } from '../delivery/reading/partition-reader.js'
import type { PartitionLeader } from '../replica/partition-replica.js'
import { checkRemovable, pagesAround } from '../replica/removable-outcomes.js'
import { discardCompleted } from './completed-discard.js'
import { type DeliveryParts, rankWaitingJobs } from './delivery-ranks.js'
import { cancellationOf, cancelRange, endCancelledLease } from './job-cancellation.js'
import { countFilteredJobs, countJobs } from './job-counts.js'
import { JobMessages, type KeyedMessage } from '../delivery/reading/job-messages.js'
import { JobPoll } from './job-poll.js'
import { OutcomeReads } from './outcome-reads.js'
import { reportOf } from './job-report.js'
import { JobScan } from './job-scan.js'
import { countLeftJobs } from './left-jobs.js'
import { countPriorities } from './priority-counts.js'
import { rankJobs } from './rank-jobs.js'
import { indexRanked } from './ranked-offsets.js'
import { tallyRetry } from './retry-tallies.js'

type RetryTerms = Pick<LeaseTerms, 'order' | 'keyRateLimit'> & Partial<Pick<LeaseTerms, 'deliveriesMax'>>

interface Caller {
  /** Aborts when the request has been abandoned. */
  readonly signal: AbortSignal
}

/** Serves one request about jobs on a partition's leader. */
export class PartitionJobs {
  readonly #leader: PartitionLeader
  readonly #messages: JobMessages
  readonly #reader: PartitionReader
  readonly #isFiltered: boolean
  readonly #clock: Clock
  readonly #caller: Caller | undefined

  constructor(
    leader: PartitionLeader,
    parts: { readonly reader: PartitionReader; readonly clock: Clock },
    matcher?: FilterMatcher,
    caller?: Caller,
  ) {
    this.#leader = leader
    this.#messages = new JobMessages(leader.replica, parts.reader, matcher)
    this.#reader = parts.reader
    this.#isFiltered = matcher !== undefined
    this.#clock = parts.clock
    this.#caller = caller
  }

  status(request: JobStatusRequest): Promise<readonly ChangedJob[]> {
    return new JobPoll(this.#leader, this.#messages, request, this.#task('job status')).run(this.#clock)
  }

  /** @throws BrokerError JOB_LIMIT, OVERLOADED */
  async cancel(job: RpcRequest<'CANCEL_JOB'>['request']): Promise<JobReport> {
    const { consumerId, offset } = job
    await confirmAll(this.#leader)
    await awaitOutcomeRoom(this.#leader, consumerId, 'acknowledge')
    const message = await this.#messages.readWithOpen(offset)
    if (job.includesSkipped === true && message !== undefined) await this.#cancelSkipped(job, message)
    const leases = this.#leader.proposedLeases(consumerId)
    // A job with an outcome is finished.
    const { state, retryAt } = jobStatusOf(leases, job, message, undefined)
    const isReady = state === 'waiting' || (state === 'retrying' && retryAt === undefined)
    const isSpared =
      state === 'unknown' ||
      (state === 'active' && job.sparesActive === true) ||
      (isReady && job.sparesReady === true) ||
      (retryAt !== undefined && job.sparesDelayed === true)
    const operation =
      message === undefined || isSpared ? undefined : cancellationOf(this.#leader, job, message)
    if (operation === undefined || job.endsLease !== true) return this.#reportAfter(operation, job, message)
    await Promise.all([
      this.#leader.updateConsumer(operation),
      endCancelledLease(this.#leader, job, message!),
    ])
    return this.#report(job, message)
  }

  cancelKey(request: CancelKeyRequest): Promise<CancelledJobs> {
    const states = ['waiting', 'active', 'retrying'] as const
    return this.cancelRange({ ...request, states, to: Infinity, isDryRun: false })
  }

  cancelRange(request: CancelRangeRequest): Promise<CancelledJobs> {
    return cancelRange(this.#leader, this.#messages, request, this.#task('bulk cancellation'))
  }

  /** @throws BrokerError JOB_LIMIT, OVERLOADED */
  async retry(job: RetryJobRequest, terms: RetryTerms): Promise<RetriedJob> {
    const { consumerId, offset, redrives = false, redrivesUnmoved = false } = job
    if (redrives) await checkRemovable(this.#leader.replica, consumerId, pagesAround([job]))
    await confirmAll(this.#leader)
    const message = await this.#messages.readWithOpen(offset)
    const reopen = (operation: LeaseOperation): Promise<unknown> =>
      tallyRetry(this.#leader, job, this.#leader.updateConsumer(operation))
    const decided = await new OutcomeReads(this.#leader, consumerId).withStatus(
      job,
      message,
      async (statusOf) => {
        const leases = this.#leader.proposedLeases(consumerId)
        const { state, isUnmoved = false } = jobStatusOf(leases, job, message, undefined)
        const lease = state === 'unknown' ? undefined : leases.find(offset, message!.keyHash)
        if (state !== 'cancelling' && lease !== undefined && isFailing(lease)) return this.#failEarly(job)
        if (state === 'retrying') checkHasAttempt(lease!, terms)
        if (state === 'retrying')
          return reopen({ kind: 'end-backoff', consumerId, offset, ...exemptionOf(message) })
        const hasFailed =
          state === 'failed' ||
          (statusOf(job).state === 'failed' && !this.#leader.projection.removesOutcome(consumerId, offset))
        const mayRedrive = redrives ? hasFailed : redrivesUnmoved && isUnmoved
        if (!mayRedrive || message === undefined || offset < leases.logStart) return undefined
        if (leases.counts.bytes >= CONSUMER_LEASE_BYTES_MAX)
          throw this.#full('unfinished jobs; let its workers finish some')
        return reopen({
          kind: 'redrive',
          consumerId,
          offset,
          ...placementOf(terms, message),
          ...exemptionOf(message),
        })
      },
    )
    if (decided === undefined) await confirmConsumer(this.#leader, consumerId)
    return { job: await this.#report(job, message), isRetried: decided !== undefined }
  }

  discardCompleted(request: DiscardCompletedRequest): Promise<readonly CompletedDiscard[]> {
    return discardCompleted(this.#leader, this.#messages, request, this.#task('job discard'))
  }

  async list(request: ScanJobsRequest): Promise<JobPage> {
    await confirmAll(this.#leader)
    if (request.isUnranked === true) await indexRanked(this.#leader, this.#reader, request)
    return new JobScan(this.#leader, this.#messages, request, this.#query('job list')).page(request)
  }

  rank(request: RankJobsRequest): Promise<RankedJobs> {
    return rankJobs({ leader: this.#leader, reader: this.#reader, task: this.#query('job ranking') }, request)
  }

  rankWaiting(request: RankWaitingJobsRequest, delivery: DeliveryParts): Promise<RankedWaitingJobs> {
    return rankWaitingJobs(this.#leader, delivery, request, this.#query('job ranking'))
  }

  countLeft(request: LeftJobsRequest): Promise<LeftJobs> {
    return countLeftJobs(this.#leader, this.#messages, request, this.#query('job count'))
  }

  count(request: CountJobsRequest): Promise<JobCounts> {
    const parts = { leader: this.#leader, reader: this.#reader, task: this.#query('job count') }
    return this.#isFiltered ? countFilteredJobs(parts, this.#messages, request) : countJobs(parts, request)
  }

  countPriorities(request: CountPrioritiesRequest, delivery: DeliveryParts): Promise<readonly JobCount[]> {
    const parts = { leader: this.#leader, reader: this.#reader, task: this.#query('job count'), ...delivery }
    return countPriorities(parts, request, this.#isFiltered ? this.#messages : undefined)
  }

  #task(name: string, signal?: AbortSignal): Task {
    return new Task(name, { owner: this.#leader.replica.info.topic, signal })
  }

  /** Returns a task that ends when its request is abandoned. */
  #query(name: string): Task {
    return this.#task(name, this.#caller?.signal)
  }

  /** Marks a dead job as `failed` without its dead letter, so that the read manager retries it like any other failure. */
  async #failEarly({ consumerId, offset }: JobRequest): Promise<undefined> {
    await this.#leader.updateConsumer({ kind: 'fail', consumerId, from: offset, to: offset + 1 })
    return undefined
  }

  /** Only an unfinished job can be cancelled, so a skipped one is reopened in the same turn of the event loop. */
  async #cancelSkipped(job: JobRequest, message: KeyedMessage): Promise<void> {
    const [leader, { consumerId, offset }, { timestamp }] = [this.#leader, job, message]
    if (timestamp !== Math.max(job.timestamp ?? timestamp, 0)) return
    await new OutcomeReads(leader, consumerId).withStatus(job, message, async (statusOf) => {
      const leases = leader.proposedLeases(consumerId)
      const statuses = [statusOf(job), jobStatusOf(leases, job, message, undefined)]
      if (statuses.some(({ state }) => state !== 'unknown')) return
      await Promise.all([
        leader.updateConsumer({ kind: 'redrive', consumerId, offset }),
        leader.updateConsumer({ kind: 'cancel', consumerId, offset, timestamp, at: leases.now }),
      ])
    })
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

  #report(job: JobRequest, message: KeyedMessage | undefined): Promise<JobReport> {
    const isRejected = message === undefined && this.#messages.isRejected(job.offset)
    return new OutcomeReads(this.#leader, job.consumerId).withStatus(job, message, (statusOf) => ({
      ...reportOf(job.offset, statusOf(job), message, this.#leader.replica.appendLead),
      ...(isRejected && { isRejected }),
    }))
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

/** @throws BrokerError OVERLOADED if the lease of the job's last attempt has expired, so that there is no backoff to end */
function checkHasAttempt(lease: Lease, { deliveriesMax = Infinity }: RetryTerms): void {
  if (lease.state === 'leased' && isDead(availableOf(lease).earlier, deliveriesMax))
    throw new BrokerError(
      'OVERLOADED',
      "The lease of the job's last attempt has expired, and the job is about to fail. Retry it in a few seconds.",
      { component: 'broker', outcome: 'no' },
    )
}
