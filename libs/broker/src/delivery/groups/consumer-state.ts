import type { ConsumerLeases } from '@sluice/partition'
import type { PartitionLeader } from '../../replica/partition-replica.js'

/**
 * Confirms leadership, and waits until the consumer's operations in flight are committed.
 * @throws BrokerError NOT_LEADER
 */
export async function confirmConsumer(leader: PartitionLeader, consumerId: number): Promise<void> {
  const inFlight = leader.projection.cursorIndex(consumerId)
  await leader.barrier()
  await leader.appliedTo(inFlight)
}

/** Like `confirmConsumer`, but also waits for batches, because `acks: leader` returns an offset before its commit. */
export async function confirmAll(leader: PartitionLeader): Promise<void> {
  const inFlight = leader.projection.newestIndex
  await leader.barrier()
  await leader.appliedTo(inFlight)
}

export async function confirmedLeases(leader: PartitionLeader, consumerId: number): Promise<ConsumerLeases> {
  await confirmConsumer(leader, consumerId)
  return leader.replica.consumers.leases(consumerId)
}

export async function confirmEmpty(leader: PartitionLeader, consumerId: number): Promise<boolean> {
  return (await confirmedLeases(leader, consumerId)).next().from >= leader.replica.stableOffset
}
