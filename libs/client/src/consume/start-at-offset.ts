import type { RequestOptions, ClusterRequests } from '../requests/cluster-requests.js'
import { isCode } from '../sluice-error.js'
import { type ConsumerIdentity, lagOf } from './consumer-identity.js'

/**
 * Seeks a new consumer to an offset in every partition. In a shorter partition it seeks to the end. If retention has
 * deleted the offset, the consumer stays at the oldest message.
 */
export async function startAtOffset(
  requests: ClusterRequests,
  consumer: ConsumerIdentity,
  offset: number,
  options: RequestOptions,
): Promise<void> {
  const { partitions } = await lagOf(requests, consumer, options)
  for (const { partition, end } of partitions) {
    const body = { ...consumer, partition, offset: Math.min(offset, end) }
    await requests.post('consumer/seek', body, options).catch((error: unknown) => {
      if (!isCode(error, 'OFFSET_OUT_OF_RANGE')) throw error
    })
  }
}
