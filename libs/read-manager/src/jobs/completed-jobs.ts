import type { PartitionClient } from '@sluice/broker-client'
import type { CompletedDiscard, DiscardCompletedRequest } from '@sluice/contracts'
import { afterChange, type GroupId } from '@sluice/domain'
import type { JobOwner } from './job-owners.js'

interface CompletedJobParts {
  readonly partitions: Pick<PartitionClient, 'discardCompleted'>
  readonly timeoutMs: number
  readonly onDoubt?: () => void
}

type Job = DiscardCompletedRequest['jobs'][number]

/**
 * Discards completed jobs of one owner in one partition, and returns the result for each. A job that the owner does not
 * know is discarded in the newest predecessor that does, which is where its status comes from. A discarded job is also
 * discarded in all older predecessors, because the status of an earlier run there would otherwise reappear when the
 * newer group is deleted.
 */
export async function discardCompleted<Named extends Job>(
  parts: CompletedJobParts,
  { consumer, predecessors }: JobOwner,
  raftGroupId: GroupId,
  {
    jobs,
    ...options
  }: { readonly jobs: readonly Named[] } & Pick<
    DiscardCompletedRequest,
    'tally' | 'cutoffAt' | 'includesHeaders'
  >,
): Promise<ReadonlyMap<Named, CompletedDiscard>> {
  const all = new Map<Named, CompletedDiscard>()
  let left = jobs.toSorted((a, b) => a.offset - b.offset)
  for (const { id: consumerId } of [consumer, ...predecessors]) {
    const discarded = [...all].flatMap(([{ offset, timestamp }, { result }]) =>
      result === 'done' ? { offset, timestamp } : [],
    )
    if (discarded.length > 0)
      await afterChange(
        parts.partitions.discardCompleted(raftGroupId, { consumerId, jobs: discarded }, parts),
      )
    if (left.length === 0) continue
    const named = left.map(({ offset, timestamp, finishedAt, callId }) => ({
      offset,
      timestamp,
      finishedAt,
      callId,
    }))
    const results = await parts.partitions.discardCompleted(
      raftGroupId,
      { consumerId, jobs: named, ...options },
      parts,
    )
    for (const [i, job] of left.entries()) all.set(job, results[i]!)
    left = left.filter((_, i) => results[i]!.result === 'unknown')
  }
  return all
}
