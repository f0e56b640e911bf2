import type { ConsumerLeases } from '@sluice/partition'
import type { PartitionReplica } from '../replica/partition-replica.js'

/**
 * Returns a consumer's leases as the partition's leader sees them, including changes that are not committed yet.
 * @throws BrokerError NOT_LEADER
 */
export function proposedLeases(replica: PartitionReplica, consumerId: number): ConsumerLeases {
  return replica.projection().leases(consumerId, replica.appendTime)
}

/**
 * Confirms that this replica is still the partition's leader, and waits until the consumer's cursor and lease operations
 * in flight are committed.
 * @throws BrokerError NOT_LEADER
 */
export async function confirmConsumer(replica: PartitionReplica, consumerId: number): Promise<void> {
  const inFlight = replica.projection().cursorIndex(consumerId)
  await replica.barrier()
  await replica.appliedTo(inFlight)
}

/** Returns a consumer's committed leases, after confirming leadership and waiting for its in-flight operations. */
export async function confirmedLeases(
  replica: PartitionReplica,
  consumerId: number,
): Promise<ConsumerLeases> {
  await confirmConsumer(replica, consumerId)
  return replica.consumers.leases(consumerId)
}

/** Returns true if committed state, read after confirming leadership, shows that the consumer has no message to lease. */
export async function confirmEmpty(replica: PartitionReplica, consumerId: number): Promise<boolean> {
  return (await confirmedLeases(replica, consumerId)).next().from >= replica.nextOffset
}
