import type { PartitionClient } from '@sluice/broker-client'
import type { DiscardCompletedRequest } from '@sluice/contracts'
import type { GroupId } from '@sluice/domain'
import type { JobOwner } from './job-owners.js'

export interface CompletedJobParts {
  readonly partitions: Pick<PartitionClient, 'discardCompleted'>
  readonly timeoutMs: number
}

type Job = DiscardCompletedRequest['jobs'][number]

/**
 * Discards completed jobs of one owner in one partition, and returns those that it has discarded. A job that the owner does not
 * know is discarded in the newest predecessor that does, which is where its status comes from.
 */
export async function discardCompleted<Named extends Job>(
  parts: CompletedJobParts,
  { consumer, predecessors }: JobOwner,
  raftGroupId: GroupId,
  { jobs, tally }: { readonly jobs: readonly Named[] } & Pick<DiscardCompletedRequest, 'tally'>,
): Promise<readonly Named[]> {
  const discarded: Named[] = []
  let left = jobs.toSorted((a, b) => a.offset - b.offset)
  for (const { id: consumerId } of [consumer, ...predecessors]) {
    if (left.length === 0) break
    const named = left.map(({ offset, timestamp, finishedBy }) => ({ offset, timestamp, finishedBy }))
    const results = await parts.partitions.discardCompleted(
      raftGroupId,
      { consumerId, jobs: named, tally },
      parts,
    )
    discarded.push(...left.filter((_, i) => results[i] === 'done'))
    left = left.filter((_, i) => results[i] === 'unknown')
  }
  return discarded
}
