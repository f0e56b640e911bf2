import type { CallOptions, ClusterCalls } from '../calls/cluster-calls.js'
import { isCode } from '../sluice-error.js'
import { type ConsumerIdentity, lagOf } from './consumer-identity.js'

/**
 * Moves a new consumer to an offset in every partition: to the end of one that is shorter. It stays at the oldest message of a
 * partition that has deleted the offset.
 */
export async function startAtOffset(
  calls: ClusterCalls,
  consumer: ConsumerIdentity,
  offset: number,
  options: CallOptions,
): Promise<void> {
  const { partitions } = await lagOf(calls, consumer, options)
  for (const { partition, end } of partitions) {
    const body = { ...consumer, partition, offset: Math.min(offset, end) }
    await calls.post('consumer/seek', body, options).catch((error: unknown) => {
      if (!isCode(error, 'OFFSET_OUT_OF_RANGE')) throw error
    })
  }
}
