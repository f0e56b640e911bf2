import type { PartitionInfo } from '@sluice/metadata'
import type { PartitionClient } from './partition-client.js'

/** Asks the leaders how many offsets the partitions retain. @throws BrokerError if a partition is unavailable */
export async function countStored(
  client: Pick<PartitionClient, 'position'>,
  partitions: readonly PartitionInfo[],
  timeoutMs: number,
): Promise<number> {
  const positions = await Promise.all(
    partitions.map(({ groupId }) => client.position(groupId, 0, { timeoutMs })),
  )
  return positions.reduce((sum, { end, logStart }) => sum + end - logStart, 0)
}
