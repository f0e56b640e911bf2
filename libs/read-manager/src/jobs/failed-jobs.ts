import type { PartitionClient } from '@sluice/broker-client'
import { type FoundLetter, type JobView, parseJobId, type JobGroup } from '@sluice/contracts'
import { BrokerError, hasFeature } from '@sluice/domain'
import type { ConsumerInfo, PartitionInfo } from '@sluice/metadata'
import { DeadLetterLog } from '../redrive/dead-letter-log.js'
import type { RedriveParts } from '../redrive/redrive-parts.js'
import type { JobDirectory, StoredJob } from './job-directory.js'
import { findOwners } from './job-owners.js'
import { missingMessageText } from './missing-message.js'

export interface FailedJobParts extends RedriveParts {
  readonly jobDirectory: JobDirectory
  readonly partitions: RedriveParts['partitions'] &
    Pick<PartitionClient, 'findLetter' | 'jobStatus' | 'countLeftJobs'>
}

/** @throws BrokerError FORBIDDEN */
type CheckScope = (verb: 'consume' | 'admin', topic: string) => void

/** The group that runs a job again, and the one that has its failure, which can be a predecessor. */
export type RetryGroups = Readonly<Record<'consumer' | 'failedIn', ConsumerInfo>>

/** How long an unavailable dead-letter topic delays a status. */
const STACK_MS = 2000

/**
 * Adds what its dead letter records to the status of a failed job, unless the caller may not read that, or it is unavailable.
 * @returns `undefined` if the job is no longer failed
 */
export async function withDeadLetter(
  parts: FailedJobParts,
  group: JobGroup,
  view: JobView,
  checkScope: CheckScope,
): Promise<JobView | undefined> {
  const { metadata, jobDirectory } = parts
  if (view.state !== 'failed' || !hasFeature(metadata.state.settings.featureLevel, 'storedFailures'))
    return view
  try {
    const job = await jobDirectory.locate(group.topic, parseJobId(view.job_id, group.topic))
    if (job.kind !== 'stored') return view
    const [owner] = await findOwners(parts, await jobDirectory.owners(group), job.partition.groupId, [
      job.position,
    ])
    const letter = await letterOf({ ...parts, timeoutMs: STACK_MS }, owner!.consumer, job)
    if (letter === undefined) return undefined
    checkScope('consume', letter.partition.topic)
    const { error, stack } = letter
    return { ...view, ...(error !== undefined && { error }), ...(stack !== undefined && { stack }) }
  } catch (error) {
    if (error instanceof BrokerError) return view
    throw error
  }
}

/**
 * Redelivers a failed job, and then removes its dead letter. Returns false if the job is no longer failed.
 * @throws BrokerError FORBIDDEN, OFFSET_OUT_OF_RANGE, JOB_LIMIT
 */
export async function retryFailed(
  parts: FailedJobParts,
  { consumer, failedIn }: RetryGroups,
  job: StoredJob,
  checkScope: CheckScope,
): Promise<boolean> {
  const letter = await letterOf(parts, failedIn, job)
  if (letter === undefined) return false
  const { partition, offset, attemptAt } = letter
  checkScope('admin', partition.topic)
  const [outcome] = await parts.leaseClient.resolveFailures(
    job.partition.groupId,
    { consumerId: consumer.id, action: 'redrive', letters: [{ offset: job.position.offset, attemptAt }] },
    parts,
  )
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
  await DeadLetterLog.removeStale(parts, partition, offset)
  return outcome === 'done'
}

async function letterOf(
  parts: FailedJobParts,
  { id }: ConsumerInfo,
  { partition, position }: StoredJob,
): Promise<(FoundLetter & { readonly partition: PartitionInfo }) | undefined> {
  const { partitions, metadata } = parts
  const { letter } = await partitions.findLetter(partition.groupId, { consumerId: id, ...position }, parts)
  if (letter === undefined) return undefined
  if (metadata.state.partitionByGroup(letter.raftGroupId) === undefined) await metadata.refresh()
  const stored = metadata.state.partitionByGroup(letter.raftGroupId)
  return stored && { ...letter, partition: stored }
}
