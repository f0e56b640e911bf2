import type { PartitionClient } from '@sluice/broker-client'
import {
  type FoundLetter,
  type JobView,
  parseJobId,
  type JobGroup,
  type ResolvedFailure,
  type ResolveFailuresRequest,
} from '@sluice/contracts'
import { afterChange, BrokerError, type FilterJson, FilterMatcher, type GroupId } from '@sluice/domain'
import type { ConsumerInfo, PartitionInfo } from '@sluice/metadata'
import { DeadLetterLog } from '../redrive/dead-letter-log.js'
import { JobClaimed } from '../redrive/job-claimed.js'
import type { RedriveParts } from '../redrive/redrive-parts.js'
import { type DiscardCall, optionsFor } from './discard-call.js'
import { jobBatcher, RESPONSE_STEPS } from './job-batcher.js'
import type { JobDirectory, StoredJob } from './job-directory.js'
import { filtersOf, findOwners, type JobOwner } from './job-owners.js'
import { missingMessageText } from './missing-message.js'

export interface FailedJobParts extends RedriveParts {
  readonly jobDirectory: JobDirectory
  readonly partitions: RedriveParts['partitions'] &
    Pick<PartitionClient, 'findLetters' | 'jobStatus' | 'countLeftJobs'>
}

/** @throws BrokerError FORBIDDEN */
type CheckScope = (verb: 'consume' | 'admin', topic: string) => void

/**
 * The groups of a retry. `consumer` runs the job again, and `failedIn` records the job as failed. `failedIn` is
 * `consumer` itself, or a group that `consumer` has replaced.
 */
export type RetryGroups = Readonly<Record<'consumer' | 'failedIn', ConsumerInfo>>

interface DiscardGroups extends Pick<RetryGroups, 'failedIn'>, Pick<JobOwner, 'predecessors'> {
  /** The groups that the request names. */
  readonly owners: readonly JobOwner[]
}

/** What a retry or a discard knows about a job. */
export interface FailureScope {
  /** Only for the discard of a single job. A bulk operation has a `tallyId` instead. */
  readonly call?: DiscardCall | undefined
  /** The id under which the leader counts the changed jobs. See RETRY_TALLY. */
  readonly tallyId?: number | undefined
  /**
   * The time of the job's latest attempt when it was listed. A job with a later attempt has been retried and has failed
   * again since, and is left alone.
   */
  readonly attemptAtMax?: number | undefined
}

interface Failure extends StoredJob {
  readonly consumerId: number
}

type Resolution = Failure & FailureScope & Pick<Letter, 'attemptAt'> & Pick<ResolveFailuresRequest, 'action'>
type Letter = FoundLetter & { readonly partition: PartitionInfo }
type FilteredLetter = Letter & { readonly filters: readonly FilterJson[] }

/**
 * The timeout for reading a failed job's error and stack, which is how long an unavailable dead-letter topic delays a
 * status.
 */
const STACK_MS = 2000
/**
 * The most jobs in one batch. A batch that reads errors for a status (`described`) is smaller, because an error and its
 * stack take several kilobytes.
 */
const AT_ONCE = { retried: 500, described: 100 } as const

/**
 * Finds, retries and discards failed jobs through their dead letters. A retry or a discard has three steps: it finds
 * the job's dead letter, has the job's leader reopen or discard the job, and then removes the dead letter. Each step
 * has a batcher, so that concurrent calls for one partition share their requests.
 */
export class FailedJobs {
  readonly #parts: FailedJobParts
  readonly #descriptions = jobBatcher<Failure, Letter | undefined>(
    'job status',
    AT_ONCE.described,
    (failures) => lettersOf({ ...this.#parts, timeoutMs: STACK_MS }, failures, { includesErrors: true }),
    RESPONSE_STEPS,
  )
  readonly #searches = jobBatcher<Failure, Letter | undefined>('job retry', AT_ONCE.retried, (failures) =>
    lettersOf(this.#parts, failures, { includesErrors: false }),
  )
  readonly #resolutions = jobBatcher<Resolution, ResolvedFailure>(
    'job retry',
    AT_ONCE.retried,
    (failures) => {
      const [{ partition, consumerId, action, tallyId }] = failures
      const letters = failures.map(({ position: { offset }, attemptAt, call }) => ({
        offset,
        attemptAt,
        callId: action === 'discard' ? (call?.id ?? tallyId) : undefined,
      }))
      const request = { consumerId, action, letters, tallyId, reportsEndings: true }
      const calls = failures.map(({ call }) => call)
      return this.#parts.leaseClient.resolveFailures(
        partition.groupId,
        request,
        optionsFor(this.#parts, calls),
      )
    },
  )
  readonly #removals = jobBatcher<Letter, undefined>('job retry', AT_ONCE.retried, async (letters) => {
    await DeadLetterLog.removeStale(
      this.#parts,
      letters[0].partition,
      letters.map(({ offset }) => offset),
    )
    return []
  })
  readonly #discards = jobBatcher<Letter, undefined>('job discard', AT_ONCE.retried, async (letters) => {
    await DeadLetterLog.removeAll(
      this.#parts,
      letters[0].partition,
      letters.map(({ offset }) => offset),
    )
    return []
  })
  readonly #matches = jobBatcher<FilteredLetter, boolean>('job discard', AT_ONCE.retried, (letters) =>
    matchEach(this.#parts, letters),
  )

  constructor(parts: FailedJobParts) {
    this.#parts = parts
  }

  /**
   * Adds the error and stack from a failed job's dead letter to the job's status. The status is returned unchanged if
   * the caller may not consume the dead-letter topic, or the dead letter cannot be looked up.
   * @returns `undefined` if the job is no longer failed
   */
  async withDeadLetter(group: JobGroup, view: JobView, checkScope: CheckScope): Promise<JobView | undefined> {
    const { jobDirectory } = this.#parts
    if (view.state !== 'failed') return view
    try {
      const job = await jobDirectory.locate(group.topic, parseJobId(view.job_id, group.topic))
      if (job.kind !== 'stored') return view
      const owners = await jobDirectory.owners(group)
      const [owner] = await findOwners(this.#parts, owners, job.partition.groupId, [job.position])
      const failure = { ...job, consumerId: owner!.consumer.id }
      const letter = await this.#descriptions.call(keyOf(failure), failure)
      if (letter === undefined) return undefined
      checkScope('consume', letter.partition.topic)
      const { error, stack } = letter
      return { ...view, ...(error !== undefined && { error }), ...(stack !== undefined && { stack }) }
    } catch (error) {
      if (error instanceof BrokerError) return view
      throw error
    }
  }

  /** Returns a job's dead letter, or `undefined` if the job is not failed. */
  letterOf({ id }: ConsumerInfo, job: StoredJob): Promise<Letter | undefined> {
    const failure = { ...job, consumerId: id }
    return this.#searches.call(keyOf(failure), failure)
  }

  /**
   * Redelivers a failed job, and then removes its dead letter. Returns false if the job is no longer failed, or has
   * failed again after `attemptAtMax`.
   * @throws BrokerError FORBIDDEN, OFFSET_OUT_OF_RANGE, JOB_LIMIT
   */
  async retry(
    { consumer, failedIn }: RetryGroups,
    job: StoredJob,
    checkScope: CheckScope,
    { tallyId, attemptAtMax = Infinity }: FailureScope,
  ): Promise<boolean> {
    const failure = { ...job, consumerId: failedIn.id }
    const letter = await this.#searches.call(keyOf(failure), failure)
    if (letter === undefined || letter.attemptAt > attemptAtMax) return false
    const { partition, attemptAt } = letter
    checkScope('admin', partition.topic)
    const outcome = await this.#resolve({
      ...job,
      consumerId: consumer.id,
      action: 'redrive',
      attemptAt,
      tallyId,
    })
    if (outcome === 'deleted')
      throw new BrokerError(
        'OFFSET_OUT_OF_RANGE',
        `The job cannot be retried, because ${missingMessageText(consumer, partition.topic)}`,
        { field: 'job_id' },
      )
    if (outcome === 'full')
      throw new BrokerError(
        'JOB_LIMIT',
        `in ${job.partition.name}, the group has reached its limit of unfinished jobs; let its workers finish some`,
        { outcome: 'no' },
      )
    // `dropped` means that the leader has removed the job's failed outcome because it found no dead letter. The dead
    // letter is not removed then, because if it is stored after all, it makes the job failed again.
    if (outcome === 'dropped') return false
    await afterChange(this.#removals.call(String(partition.groupId), letter))
    return outcome === 'done'
  }

  /**
   * Records a failed job's discard, which unblocks its key or partition, and then removes its dead letter. Returns
   * false if the job is no longer failed, or has failed again after `attemptAtMax`.
   * @throws BrokerError FORBIDDEN, GROUP_MISMATCH, OVERLOADED
   */
  async discard(
    { owners, predecessors, failedIn }: DiscardGroups,
    job: StoredJob,
    checkScope: CheckScope,
    { call, tallyId, attemptAtMax = Infinity }: FailureScope,
  ): Promise<boolean> {
    const failure = { ...job, consumerId: failedIn.id }
    const letter = await this.#searches.call(keyOf(failure), failure)
    if (letter === undefined || letter.attemptAt > attemptAtMax) return false
    const { partition, attemptAt } = letter
    checkScope('admin', partition.topic)
    if (predecessors.length > 0) await this.#checkOwner(owners, letter)
    const outcome = await this.#resolve({ ...failure, action: 'discard', attemptAt, call, tallyId })
    if (outcome === 'claimed') throw new JobClaimed()
    if (outcome !== 'done' && outcome !== 'discarded') return false
    await afterChange(this.#discards.call(String(partition.groupId), letter))
    // The job would now show as failed if a group that this one has replaced still records the failure. A search for
    // the removed dead letter in each such group removes the failed outcome there too.
    for (const { id } of predecessors) {
      const inherited = { ...job, consumerId: id }
      await afterChange(this.#searches.call(keyOf(inherited), inherited))
    }
    return outcome === 'done'
  }

  /**
   * Records the discard of a job that has just become `unknown` because it has lost its dead letter. Returns false if
   * the job was republished, or is already discarded.
   */
  async confirmDiscard(
    { id }: ConsumerInfo,
    job: StoredJob,
    { call, tallyId }: FailureScope,
  ): Promise<boolean> {
    // `attemptAt: 1` is earlier than any attempt, so the discard is stale, and changes nothing, if the job has failed again.
    const outcome = await this.#resolve({
      ...job,
      consumerId: id,
      action: 'discard',
      attemptAt: 1,
      call,
      tallyId,
    })
    return outcome === 'done'
  }

  /**
   * Returns the offsets of the jobs whose discard is recorded.
   * @param tallyId omits the jobs that are known to have been discarded under another id
   */
  async discardedAmong(
    { id }: ConsumerInfo,
    raftGroupId: GroupId,
    offsets: readonly number[],
    tallyId: number | undefined,
  ): Promise<readonly number[]> {
    const letters = offsets.map((offset) => ({ offset, attemptAt: 0 }))
    const request = { consumerId: id, action: 'check', letters, tallyId, reportsEndings: true } as const
    const outcomes = await this.#parts.leaseClient.resolveFailures(raftGroupId, request, this.#parts)
    return offsets.filter((_, i) => outcomes[i] === 'discarded')
  }

  /**
   * Throws `GROUP_MISMATCH` unless the dead letter matches the filter of one of these groups. After a group is split by
   * filters, every successor has the failed jobs whose messages were deleted, so only the dead letter shows whose job
   * it is.
   */
  async #checkOwner(owners: readonly JobOwner[], letter: Letter): Promise<void> {
    const filters = filtersOf(owners)
    const key = [letter.partition.groupId, ...owners.map(({ consumer }) => consumer.id)].join('/')
    if (filters === undefined || (await this.#matches.call(key, { ...letter, filters }))) return
    throw new BrokerError(
      'GROUP_MISMATCH',
      `The job's dead letter in ${letter.partition.topic} does not match the group's filter. Discard the job in the group whose filter matches it.`,
      { field: 'job_id', outcome: 'no' },
    )
  }

  #resolve(resolution: Resolution): Promise<ResolvedFailure> {
    const { action, tallyId = '' } = resolution
    return this.#resolutions.call(`${keyOf(resolution)}/${action}/${tallyId}`, resolution)
  }
}

function keyOf({ partition, consumerId }: Failure): string {
  return `${partition.groupId}/${consumerId}`
}

/**
 * Returns for each dead letter whether it matches any of its filters, or is gone. All of the dead letters must have the
 * same partition and filters.
 */
async function matchEach(
  parts: FailedJobParts,
  letters: readonly FilteredLetter[],
): Promise<readonly boolean[]> {
  const { partition, filters } = letters[0]!
  const log = await DeadLetterLog.open(parts, partition)
  const matchers = filters.map((filter) => new FilterMatcher(filter))
  const rejected = new Set<number>()
  let readTo = log.from
  for (const { offset } of letters.toSorted((a, b) => a.offset - b.offset)) {
    if (offset < readTo) continue
    const page = await log.read(offset, letters.length)
    for (const { record } of page.letters)
      if (!matchers.some((matcher) => matcher.matchesRecord(record))) rejected.add(record.offset)
    readTo = page.next
  }
  return letters.map(({ offset }) => !rejected.has(offset))
}

/**
 * Returns the dead letter of each failed job, or `undefined` for a job that has none.
 * @param failures jobs of one consumer in one partition
 */
async function lettersOf(
  parts: FailedJobParts,
  failures: readonly [Failure, ...Failure[]],
  { includesErrors }: { readonly includesErrors: boolean },
): Promise<readonly (Letter | undefined)[]> {
  const { partitions, metadata } = parts
  const [{ partition, consumerId }] = failures
  const request = { consumerId, offsets: failures.map(({ position }) => position.offset), includesErrors }
  const letters = await partitions.findLetters(partition.groupId, request, parts)
  if (
    letters.some(
      (letter) => letter !== null && metadata.state.partitionByGroup(letter.raftGroupId) === undefined,
    )
  )
    await metadata.refresh()
  return letters.map((letter) => {
    const stored = letter === null ? undefined : metadata.state.partitionByGroup(letter.raftGroupId)
    return stored && { ...letter!, partition: stored }
  })
}
