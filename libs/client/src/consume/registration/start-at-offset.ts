import type { RequestOptions, ClusterRequests } from '../../requests/cluster-requests.js'
import { isCode } from '../../sluice-error.js'
import { type ConsumerIdentity, lagOf } from './consumer-identity.js'

export interface Cursor {
  readonly partition: string
  readonly cursor: number
}

/**
 * Seeks a new consumer to an offset in every partition. In a shorter partition it seeks to the end. If retention has
 * deleted the offset, the consumer stays at the oldest message.
 * @returns the positions that were set
 */
export async function startAtOffset(
  requests: ClusterRequests,
  consumer: ConsumerIdentity,
  offset: number,
  options: RequestOptions,
): Promise<readonly Cursor[]> {
  const { partitions } = await lagOf(requests, consumer, options)
  const cursors: Cursor[] = []
  for (const { partition, end } of partitions) {
    const cursor = Math.min(offset, end)
    try {
      await requests.post('consumer/seek', { ...consumer, partition, offset: cursor }, options)
      cursors.push({ partition, cursor })
    } catch (error) {
      if (!isCode(error, 'OFFSET_OUT_OF_RANGE')) throw error
    }
  }
  return cursors
}
