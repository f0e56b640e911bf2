import type { HoldingJob } from '@sluice/contracts'
import { readBatchHeader } from '@sluice/domain'
import type { Stores } from '@sluice/persistence'
import { timestampIn } from '../delivery/reading/batch-timestamps.js'
import type { PartitionReplica } from '../replica/partition-replica.js'
import type { ReadBatches } from './batch-rewrites.js'

export interface HoldingJobParts {
  readonly readBatches: ReadBatches
  readonly batchAt: Stores['batches']['batchAt']
  /** The shortest period for which this broker keeps finished messages. */
  readonly periodMsMin: number
}

/** How many later jobs must have finished before a job is described, which takes three queries. */
const FINISHED_MIN = 1000

/**
 * Describes a consumer's oldest unfinished job, if the consumer has finished many later ones.
 * @returns `undefined` also if the job is not flushed yet
 */
export async function holdingJobOf(
  { consumers, info, flushedOffset }: PartitionReplica,
  parts: HoldingJobParts,
  { consumerId, offset }: { readonly consumerId: number; readonly offset: number },
): Promise<HoldingJob | undefined> {
  const leases = consumers.leases(consumerId)
  const { cursor, counts } = leases
  const unfinishedCount =
    counts.ready + counts.leased + counts.blocked + counts.parked + counts['backing-off']
  const finishedCount = cursor - offset - unfinishedCount
  // Without a lease, the offset is from a sample that the consumer has passed since.
  if (finishedCount < FINISHED_MIN || leases.within(offset, offset + 1).length === 0) return undefined
  const { groupId } = info
  // Other health checks report a failing database.
  const [batch] = await parts.readBatches(groupId, offset, 1).catch(() => [])
  const timestamp = batch && timestampIn(batch, offset - readBatchHeader(batch).baseOffset)
  if (batch === undefined || timestamp === undefined) return undefined
  const [first, last] = await Promise.all(
    [offset, Math.min(cursor, flushedOffset) - 1].map((at) =>
      parts.batchAt(groupId, at).catch(() => undefined),
    ),
  )
  if (first === undefined || last === undefined) return undefined
  // The mean size of the stored messages from the job's batch to the cursor also applies to those that are not flushed yet.
  const meanBytes = (last.endBytes - first.endBytes + batch.length) / (last.lastOffset - first.baseOffset + 1)
  const estimatedBytes = Math.round(finishedCount * meanBytes)
  return { timestamp, finishedCount, estimatedBytes, periodMsMin: parts.periodMsMin }
}
