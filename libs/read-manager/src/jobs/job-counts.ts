import type { PartitionClient } from '@sluice/broker-client'
import type { JobCount, JobCounts, JobGroup } from '@sluice/contracts'
import type { ConsumerInfo } from '@sluice/metadata'
import type { ConsumerDirectory } from '../consumer-directory.js'
import { countDelayedJobs, type DelayedJobsParts } from './delayed-jobs.js'

interface JobCountsParts extends DelayedJobsParts {
  readonly directory: ConsumerDirectory
  readonly partitions: Pick<PartitionClient, 'countJobs' | 'listScheduled'>
}

/** A sum is only as accurate as its least accurate part, which comes first here. */
const INEXACT = ['estimate', 'at_least'] as const

export async function countJobs(
  parts: JobCountsParts,
  group: JobGroup,
): Promise<JobCounts & { readonly delayed: JobCount }> {
  const consumer = await parts.jobDirectory.current(group)
  const partitions = await parts.directory.freshPartitions(group.topic)
  const { settings } = await parts.directory.topic(group.topic)
  const isSparse = settings.retentionByKey === true || settings.retentionAckedMs !== undefined
  const countsOf = ({ id: consumerId }: ConsumerInfo): Promise<JobCounts>[] =>
    partitions.map(({ groupId }) => parts.partitions.countJobs(groupId, { consumerId, isSparse }, parts))
  const [delayed, own, earlier] = await Promise.all([
    countDelayedJobs(parts, consumer),
    Promise.all(countsOf(consumer)),
    Promise.all(parts.jobDirectory.predecessors(consumer).flatMap(countsOf)),
  ])
  const sum = (state: keyof JobCounts, all = own): JobCount => ({
    count: all.reduce((total, counts) => total + counts[state].count, 0),
    accuracy:
      INEXACT.find((accuracy) => all.some((counts) => counts[state].accuracy === accuracy)) ?? 'exact',
  })
  const mayInherit = (state: keyof JobCounts): boolean =>
    earlier.some((counts) => counts[state].count > 0 || counts[state].accuracy !== 'exact')
  // A takeover copies these jobs, unless their messages were deleted.
  const copied = (state: 'failed' | 'cancelled'): JobCount =>
    mayInherit(state) ? { ...sum(state), accuracy: 'at_least' } : sum(state)
  return {
    delayed,
    waiting: sum('waiting'),
    active: sum('active'),
    retrying: sum('retrying'),
    // After a seek, a job can have completed in two groups.
    completed: mayInherit('completed')
      ? { ...sum('completed', [...own, ...earlier]), accuracy: 'estimate' }
      : sum('completed'),
    failed: copied('failed'),
    cancelled: copied('cancelled'),
  }
}
