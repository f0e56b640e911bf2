import type { DiscardCallRequest } from '@sluice/contracts'
import { hadFeature } from '@sluice/domain'
import { confirmAll } from '../delivery/groups/consumer-state.js'
import type { PartitionLeader } from '../replica/partition-replica.js'

/** Returns the field with which a discard's operation names its call, if the feature level allows it. */
export function callField({ replica }: PartitionLeader, callId: number | undefined): { callId?: number } {
  return callId !== undefined && hadFeature(replica.featureLevel, 'discardCalls') ? { callId } : {}
}

/** Returns the calls that are known to have discarded a job in any of the consumers. @throws BrokerError NOT_LEADER */
export async function readDiscardCalls(
  leader: PartitionLeader,
  { consumerIds, offset }: DiscardCallRequest,
): Promise<readonly number[]> {
  await confirmAll(leader)
  return consumerIds.flatMap((id) => leader.replica.committed.discardCalls?.get(id, offset) ?? [])
}
