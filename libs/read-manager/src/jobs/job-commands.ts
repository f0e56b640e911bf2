import type { PartitionClient } from '@sluice/broker-client'
import type {
  CancelJobRequest,
  DiscardJobRequest,
  JobIdRequest,
  JobReport,
  JobRetryRequest,
  JobView,
  RetriedJob,
  RetryJobRequest,
} from '@sluice/contracts'
import { afterChange, BrokerError } from '@sluice/domain'
import { Batcher } from '@sluice/foundation'
import type { ConsumerInfo } from '@sluice/metadata'
import { discardCompleted } from './completed-jobs.js'
import { jobBatcher, RESPONSE_STEPS } from './job-batcher.js'
import {
  applyCancellations,
  applyFilter,
  type DelayedJobsParts,
  delayedMessage,
  withReceiptOf,
} from './delayed-jobs.js'
import { DiscardCall, optionsFor } from './discard-call.js'
import type { FailedJobParts, FailedJobs, FailureScope, RetryGroups } from './failed-jobs.js'
import { inheritedStatus } from './inherited-status.js'
import type { LocatedJob, StoredJob } from './job-directory.js'
import type { DelayedJob } from './job-keys.js'
import { type JobOwner, ownerAmong, statusLookups } from './job-owners.js'
import { storedJobView, unstoredJobView } from './job-view.js'
import { leftBehindReason } from './left-behind.js'
import { ANY_READER, audienceOf, otherGroupsField, remainingReaders } from './other-groups.js'
import { isShared, sharedPredecessors } from './shared-jobs.js'
import type { SharingCheck } from './sharing-check.js'

interface JobCommandsParts extends FailedJobParts, DelayedJobsParts {
  readonly failedJobs: FailedJobs
  readonly sharing: SharingCheck
  readonly partitions: FailedJobParts['partitions'] &
    Pick<
      PartitionClient,
      | 'cancelJob'
      | 'retryJob'
      | 'discardCalls'
      | 'discardCompleted'
      | 'jobStatus'
      | 'countLeftJobs'
      | 'listScheduled'
      | 'kafkaReaders'
    >
}

const STATUSES_AT_ONCE = 500
const DISCARDS_AT_ONCE = 100

/** @throws BrokerError FORBIDDEN */
export type CheckScope = (verb: 'publish' | 'consume' | 'admin', topic: string) => void

export function denialOf(check: () => void): BrokerError | undefined {
  try {
    check()
    return undefined
  } catch (error) {
    if (error instanceof BrokerError) return error
    throw error
  }
}

/** Checks the scopes of a redrive, which retrying or discarding a failed job needs. @throws BrokerError FORBIDDEN */
export function checkFailureScopes(owners: readonly JobOwner[], checkScope: CheckScope): void {
  for (const { consumer, isReplaced } of owners)
    if (!isReplaced) checkScope('admin', consumer.leases!.deadLetterTopic)
  checkScope('publish', owners[0]!.consumer.topic)
}

/** Cancels, retries and discards jobs. A command needs the scopes of any other route that has the same effect. */
export class JobCommands {
  readonly #parts: JobCommandsParts
  /**
   * Finds the other consumers for which a cancelled delayed message must stay. The search asks every group coordinator,
   * so concurrent cancellations of one group share the search.
   */
  readonly #readers = new Batcher({
    name: 'job cancellation',
    serve: async (all: readonly (readonly JobOwner[])[]) => {
      const readers = await remainingReaders(this.#parts, all[0]!)
      return all.map(() => readers)
    },
  })
  readonly #statuses = jobBatcher<readonly [ConsumerInfo, StoredJob], JobReport>(
    'job status',
    STATUSES_AT_ONCE,
    (jobs) => {
      const [[consumer, { partition }]] = jobs
      const positions = jobs.map(([, { position }]) => position)
      return Promise.all(
        statusLookups(this.#parts, partition.groupId, positions).map((statusIn) => statusIn(consumer)),
      )
    },
    RESPONSE_STEPS,
  )
  /** Returns for each call whether the leader has responded that it discarded the job. */
  readonly #completedDiscards = jobBatcher<readonly [JobOwner, StoredJob, DiscardCall | undefined], boolean>(
    'job discard',
    DISCARDS_AT_ONCE,
    async (all) => {
      const [[owner, { partition }]] = all
      const calls = all.map(([, , call]) => call)
      const parts = { partitions: this.#parts.partitions, ...optionsFor(this.#parts, calls) }
      const jobs = all.map(([, { position }, call]) => ({ ...position, callId: call?.id }))
      const results = await discardCompleted(parts, owner, partition.groupId, { jobs })
      return jobs.map((job) => results.get(job)!.result === 'done')
    },
  )

  constructor(parts: JobCommandsParts) {
    this.#parts = parts
  }

  async cancel(request: CancelJobRequest, checkScope: CheckScope): Promise<JobView> {
    const { jobDirectory } = this.#parts
    const {
      topic,
      id,
      sparesActive = false,
      sparesReady = false,
      sparesDelayed = false,
      endsLease = false,
    } = request
    const conditions = {
      ...(sparesActive && { sparesActive }),
      ...(sparesReady && { sparesReady }),
      ...(sparesDelayed && { sparesDelayed }),
      ...(endsLease && { endsLease }),
    }
    const owners = await jobDirectory.owners(request)
    let job = await this.#locate(owners, request)
    if (job.kind === 'delayed' && sparesDelayed)
      return unstoredJobView(request, applyCancellations(owners, job) as typeof job)
    if (job.kind === 'delayed' && id.kind === 'key') {
      const isForOwnGroup = request.isForAllGroups === false
      if (!isForOwnGroup) {
        checkScope('publish', topic)
        const rejection = await this.#parts.sharing.rejectionOf('cancel', request, request.isForAllGroups)
        if (rejection !== undefined) throw rejection
      }
      const message = await delayedMessage(this.#parts, topic, job)
      job = await (isForOwnGroup
        ? this.#cancelForGroup(owners, { key: id.key, job }, checkScope)
        : jobDirectory.cancelDelayed(topic, id.key, job))
      if (job.kind === 'cancelled' && message !== undefined) {
        const { headers, cancelledFor } = message.details
        const cancelled = { key: message.key, headers, cancelledFor }
        return {
          ...withReceiptOf(unstoredJobView(request, job), message),
          ...(!isForOwnGroup && (await otherGroupsField(this.#parts.metadata, owners, cancelled))),
        }
      }
    }
    if (job.kind !== 'stored') return unstoredJobView(request, job)
    const { partition } = job
    const owner = await this.#ownerOf(owners, job)
    const report = await this.#cancelIn(owner.consumer, job, conditions)
    // The job is also cancelled in the other groups that have taken over from the request's group, because one of them
    // may have a wider filter, or be replaced by a group that has one.
    if (report.state === 'cancelled' || report.state === 'cancelling')
      for (const { consumer } of owners.filter((one) => one !== owner && !one.isReplaced))
        await afterChange<unknown>(
          owner.isReplaced
            ? this.#cancelLeftBehind(consumer, job)
            : this.#cancelIn(consumer, job, conditions),
        )
    return storedJobView(request, partition, (await this.#orInherited(report, owner, job)).report)
  }

  /**
   * Cancels a delayed job for the owners only. Its message is removed if no other consumer would receive it, but only
   * with the scope `publish`.
   */
  async #cancelForGroup(
    owners: readonly JobOwner[],
    { key, job }: { readonly key: string; readonly job: DelayedJob },
    checkScope: CheckScope,
  ): Promise<LocatedJob> {
    const { jobDirectory } = this.#parts
    const { topic } = owners[0]!.consumer
    const mayPublish = denialOf(() => checkScope('publish', topic)) === undefined
    const consumerIds = owners.map(({ consumer }) => consumer.id)
    const readers = mayPublish ? await this.#readers.call(consumerIds.join(), owners) : [ANY_READER]
    const { others, lineages } = audienceOf(owners, readers)
    return jobDirectory.cancelDelayed(topic, key, job, { others, lineages, consumerIds })
  }

  /**
   * Cancels, in a successor, a job that has stayed in the replaced group. The successor's filter may match the job now,
   * or be widened later.
   */
  async #cancelLeftBehind({ id }: ConsumerInfo, { partition, position }: StoredJob): Promise<void> {
    for (const option of [{ includesSkipped: true }, { ignoresFilter: true }])
      await this.#parts.partitions.cancelJob(
        partition.groupId,
        { consumerId: id, ...position, ...option },
        this.#parts,
      )
  }

  async #cancelIn(
    consumer: ConsumerInfo,
    { partition, position }: StoredJob,
    conditions: Pick<CancelJobRequest, 'sparesActive' | 'sparesReady' | 'sparesDelayed' | 'endsLease'>,
  ): Promise<JobReport> {
    const { jobDirectory, partitions } = this.#parts
    const cancelIn = ({ id: consumerId }: ConsumerInfo): Promise<JobReport> =>
      partitions.cancelJob(partition.groupId, { consumerId, ...position, ...conditions }, this.#parts)
    let report = await cancelIn(consumer)
    if (report.state === 'cancelled')
      for (const successor of await afterChange(jobDirectory.successors(consumer))) {
        const later = await afterChange(cancelIn(successor))
        if (later.state !== 'unknown' && later.isRejected !== true) report = later
      }
    return report
  }

  /**
   * Ends a retrying job's backoff, or redelivers a failed job.
   * @throws BrokerError GROUP_MISMATCH if the job's group was replaced, and no successor has taken the job over
   */
  async retry(
    request: JobRetryRequest,
    checkScope: CheckScope,
    scope: FailureScope = {},
  ): Promise<{ readonly retried: boolean; readonly job: JobView }> {
    const owners = await this.#parts.jobDirectory.owners(request)
    const job = applyCancellations(owners, await this.#locate(owners, request))
    if (job.kind !== 'stored') return { retried: false, job: unstoredJobView(request, job) }
    const owner = await this.#ownerOf(owners, job)
    const { consumer } = owner
    const { tallyId } = scope
    // The status is read first, so that a failed job skips the request that ends a backoff. Status reads are batched,
    // and that request is not.
    let outcome = { isRetried: false, job: await this.#statusIn(consumer, job) }
    if (outcome.job.state !== 'failed' && request.states.includes('retrying'))
      outcome = await this.#retry(consumer, job, { redrives: false, tallyId })
    if (owner.isReplaced && ['failed', 'retrying'].includes(outcome.job.state))
      throw new BrokerError('GROUP_MISMATCH', `The job ${leftBehindReason(consumer)}`, {
        field: 'job_id',
        outcome: 'no',
      })
    // `isRejected` is cleared so that a predecessor's failure is found even if the filter rejects the job. The retry then
    // fails with an error that says so.
    const status = await this.#orInherited({ ...outcome.job, isRejected: false }, owner, job)
    let { report } = status
    if (!outcome.isRetried && report.state === 'failed' && request.states.includes('failed')) {
      checkScope('publish', request.topic)
      if (outcome.job.isUnmoved === true) {
        checkScope('admin', consumer.leases!.deadLetterTopic)
        outcome = await this.#retry(consumer, job, { redrivesUnmoved: true, tallyId })
      }
      if (!outcome.isRetried)
        outcome = await this.#redrive(
          { consumer, failedIn: status.predecessor ?? consumer },
          job,
          checkScope,
          scope,
        )
      report = (await afterChange(this.#orInherited(outcome.job, owner, job))).report
    }
    return { retried: outcome.isRetried, job: storedJobView(request, job.partition, report) }
  }

  /**
   * Discards a job in one of the request's states, and removes the dead letter of a failed one. The job's leader decides
   * which one of several concurrent calls has `discarded` it.
   * @throws BrokerError OVERLOADED if the job's dead letter is not stored yet, GROUP_MISMATCH if the job may belong to
   * another group, TIMEOUT if it is unknown which call has discarded the job
   */
  async discard(
    request: DiscardJobRequest,
    checkScope: CheckScope,
    scope: FailureScope = { call: new DiscardCall() },
  ): Promise<{ readonly discarded: boolean; readonly job: JobView }> {
    const { jobDirectory, failedJobs } = this.#parts
    const owners = await jobDirectory.owners(request)
    if (request.states.includes('failed')) checkFailureScopes(owners, checkScope)
    const job = applyCancellations(owners, await this.#locate(owners, request))
    if (job.kind !== 'stored') return { discarded: false, job: unstoredJobView(request, job) }
    const owner = await this.#ownerOf(owners, job)
    const statusOf = async (): ReturnType<typeof inheritedStatus> =>
      this.#orInherited(await this.#statusIn(owner.consumer, job), owner, job)
    const wasFirst = async (consumers: readonly ConsumerInfo[]): Promise<boolean> =>
      (await scope.call?.wasFirst(this.#parts, consumers, job)) === true
    const own = await this.#statusIn(owner.consumer, job)
    const { report, predecessor } = await this.#orInherited(own, owner, job)
    if (!request.states.some((state) => state === report.state))
      return { discarded: false, job: storedJobView(request, job.partition, report) }
    if (report.state === 'completed') {
      if (isShared(sharedPredecessors(request, owners), own, predecessor))
        throw new BrokerError(
          'GROUP_MISMATCH',
          `The job's message was deleted, so it cannot be compared with the group's filter. Discard the job in group ${predecessor!.groupName!}, which has completed it.`,
          { field: 'job_id', outcome: 'no' },
        )
      const key = `${job.partition.groupId}/${owner.consumer.id}`
      const isDone = await this.#completedDiscards.call(key, [owner, job, scope.call])
      const { report: after } = await afterChange(statusOf())
      const discarded =
        isDone || (after.state === 'unknown' && (await wasFirst([owner.consumer, ...owner.predecessors])))
      return { discarded, job: storedJobView(request, job.partition, after) }
    }
    if (report.isUnmoved === true)
      throw new BrokerError(
        'OVERLOADED',
        `The job's dead letter has not reached ${owner.consumer.leases!.deadLetterTopic} yet. Discard the job later.`,
        { outcome: 'no' },
      )
    const groups = { owners, predecessors: owner.predecessors, failedIn: predecessor ?? owner.consumer }
    const isDiscarded = await failedJobs.discard(groups, job, checkScope, scope)
    const { report: after } = await afterChange(statusOf())
    // The job can also count as discarded if its dead letter was already gone, because the search for that dead letter
    // has then removed the job's failed outcome.
    const discarded =
      isDiscarded ||
      (after.state === 'unknown' &&
        ((await afterChange(failedJobs.confirmDiscard(groups.failedIn, job, scope))) ||
          (await wasFirst([groups.failedIn]))))
    return { discarded, job: storedJobView(request, job.partition, after) }
  }

  #ownerOf(owners: readonly JobOwner[], job: StoredJob): Promise<JobOwner> {
    return ownerAmong(this.#parts, owners, job.partition.groupId, (consumer) => this.#statusIn(consumer, job))
  }

  #statusIn(consumer: ConsumerInfo, job: StoredJob): Promise<JobReport> {
    return this.#statuses.call(`${job.partition.groupId}/${consumer.id}`, [consumer, job])
  }

  async #locate(owners: readonly JobOwner[], { topic, id }: JobIdRequest): Promise<LocatedJob> {
    return applyFilter(this.#parts, owners, id, await this.#parts.jobDirectory.locate(topic, id))
  }

  #orInherited(
    report: JobReport,
    { predecessors }: JobOwner,
    job: StoredJob,
  ): ReturnType<typeof inheritedStatus> {
    return inheritedStatus(report, predecessors, (predecessor) => this.#statusIn(predecessor, job))
  }

  async #redrive(
    groups: RetryGroups,
    job: StoredJob,
    checkScope: CheckScope,
    scope: FailureScope,
  ): Promise<RetriedJob> {
    const isRetried = await this.#parts.failedJobs.retry(groups, job, checkScope, scope)
    const status = this.#statusIn(groups.consumer, job)
    return { isRetried, job: await (isRetried ? afterChange(status) : status) }
  }

  #retry(
    { id }: ConsumerInfo,
    { partition, position }: StoredJob,
    scope: Pick<RetryJobRequest, 'redrives' | 'redrivesUnmoved' | 'tallyId'>,
  ): Promise<RetriedJob> {
    return this.#parts.partitions.retryJob(
      partition.groupId,
      { consumerId: id, ...scope, ...position },
      this.#parts,
    )
  }
}
