import type { PartitionClient } from '@sluice/broker-client'
import type { JobCount, JobGroup } from '@sluice/contracts'
import type { PriorityRange } from '@sluice/domain'
import { totalOf } from './job-counts.js'
import { checkFollowsPriorities } from './job-filter.js'
import type { JobListParts } from './job-list.js'

interface Parts extends Pick<JobListParts, 'directory' | 'jobDirectory' | 'timeoutMs'> {
  readonly partitions: Pick<PartitionClient, 'countPriorities'>
}

/**
 * Counts a group's jobs that could start now, for each range of priorities.
 * @throws BrokerError GROUP_MISMATCH
 */
export async function countPriorities(
  parts: Parts,
  group: JobGroup,
  ranges: readonly PriorityRange[],
): Promise<readonly JobCount[]> {
  const owners = await parts.jobDirectory.owners(group)
  const consumers = owners.flatMap(({ consumer, isReplaced }) => (isReplaced ? [] : consumer))
  checkFollowsPriorities(consumers, 'priorities')
  const partitions = await parts.directory.freshPartitions(group.topic)
  const all = await Promise.all(
    partitions.flatMap(({ groupId }) =>
      consumers.map(({ id }) => parts.partitions.countPriorities(groupId, { consumerId: id, ranges }, parts)),
    ),
  )
  return ranges.map((_, i) => totalOf(all.map((counts) => counts[i]!)))
}
