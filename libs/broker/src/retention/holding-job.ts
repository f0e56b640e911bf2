import type { HoldingJob } from '@sluice/contracts'
import { readBatchHeader } from '@sluice/domain'
import { timestampIn } from '../delivery/batch-timestamps.js'
import type { PartitionReplica } from '../replica/partition-replica.js'
import type { ReadBatches } from './batch-rewrites.js'

/** A job that fewer have overtaken is not worth the reads. */
const FINISHED_MIN = 1000
/** The batches at these fractions of the way from the job to the cursor give the mean size of a message. */
const SAMPLED = [0.25, 0.5, 0.75]

/**
 * Describes a consumer's oldest unfinished job, if the consumer has finished many later ones.
 * @returns `undefined` also if the job is not flushed yet
 */
export async function holdingJobOf(
  { consumers, info }: PartitionReplica,
  readBatches: ReadBatches,
  { consumerId, offset }: { readonly consumerId: number; readonly offset: number },
): Promise<HoldingJob | undefined> {
  const leases = consumers.leases(consumerId)
  const { cursor, counts } = leases
  const unfinishedCount =
    counts.ready + counts.leased + counts.blocked + counts.parked + counts['backing-off']
  const finishedCount = cursor - offset - unfinishedCount
  // Without a lease, the offset is from a sample that the consumer has passed since.
  if (finishedCount < FINISHED_MIN || leases.within(offset, offset + 1).length === 0) return undefined
  // Other health checks report a failing database.
  const batchAt = async (at: number): Promise<Uint8Array | undefined> =>
    (await readBatches(info.groupId, at, 1).catch(() => []))[0]
  const batch = await batchAt(offset)
  const timestamp = batch && timestampIn(batch, offset - readBatchHeader(batch).baseOffset)
  if (batch === undefined || timestamp === undefined) return undefined
  let [bytes, count] = [0, 0]
  for (const share of SAMPLED) {
    const sample = (await batchAt(Math.floor(offset + share * (cursor - offset)))) ?? batch
    bytes += sample.length
    count += readBatchHeader(sample).lastOffsetDelta + 1
  }
  return { timestamp, finishedCount, estimatedBytes: Math.round((finishedCount * bytes) / count) }
}
