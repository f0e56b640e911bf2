import type { CallOptions, ClusterCalls } from '../calls/cluster-calls.js'
import { isCode } from '../sluice-error.js'
import { type ConsumerIdentity, lagOf } from './consumer-identity.js'

/**
 * Seeks a new consumer to an offset in every partition. In a shorter partition it seeks to the end. If retention has
 * deleted the offset, the consumer stays at the oldest message.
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
