import type { DiscardCallRequest } from '@sluice/contracts'
import { hadFeature } from '@sluice/domain'
import { confirmAll } from '../delivery/groups/consumer-state.js'
import type { PartitionLeader } from '../replica/partition-replica.js'
import { isTallied } from './retry-tallies.js'

/** Returns the field with which a discard's operation names its call, if the feature level allows it. */
export function callField({ replica }: PartitionLeader, callId: number | undefined): { callId?: number } {
  return callId !== undefined && hadFeature(replica.featureLevel, 'discardCalls') ? { callId } : {}
}

/**
 * Returns true if a job's discard is known to belong to another call than the page of a bulk operation with this tally.
 * The leader must have applied the entries of earlier terms.
 */
export function isAnothersDiscard(
  leader: PartitionLeader,
  { consumerId, offset }: { readonly consumerId: number; readonly offset: number },
  tallyId: number,
): boolean {
  if (isTallied(leader, tallyId, offset)) return false
  const { committed, consumers } = leader.replica
  // This leader has proposed any uncommitted discard, so the page's own would be in its tally.
  if (!consumers.leases(consumerId).hasMark(offset, 'discarded')) return true
  return (committed.discardCalls?.get(consumerId, offset) ?? tallyId) !== tallyId
}

/** Returns the calls that are known to have discarded a job in any of the consumers. @throws BrokerError NOT_LEADER */
export async function readDiscardCalls(
  leader: PartitionLeader,
  { consumerIds, offset }: DiscardCallRequest,
): Promise<readonly number[]> {
  await confirmAll(leader)
  return consumerIds.flatMap((id) => leader.replica.committed.discardCalls?.get(id, offset) ?? [])
}
