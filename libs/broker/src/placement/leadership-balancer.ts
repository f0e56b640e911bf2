import type { NodeId, RaftGroup } from '@sluice/raft'
import type { PartitionReplica } from '../replica/partition-replica.js'

/** Maximum number of leadership transfers per round, so that a restarted broker is not overloaded. */
const TRANSFERS_PER_ROUND = 4

/**
 * Transfers each partition's leadership to its preferred leader, if that broker is reachable and caught up. If the
 * preferred leader may not lead, for example during maintenance, the next eligible replica is used. Called once a
 * second.
 */
export function returnLeaderships(
  replicas: Iterable<PartitionReplica>,
  brokers: { readonly self: number; readonly mayLead: (brokerId: number) => boolean },
): number {
  let started = 0
  for (const { info, group } of replicas) {
    if (!group.isLeader) continue
    const eligible = info.replicas.filter((id) => brokers.mayLead(id))
    const successors = brokers.mayLead(brokers.self) ? eligible.slice(0, 1) : eligible
    const successor = successors.find((id) => id === brokers.self || isCaughtUp(group, id))
    if (successor === undefined || successor === brokers.self) continue
    if (group.transferLeadership(successor as number as NodeId)) started++
    if (started === TRANSFERS_PER_ROUND) break
  }
  return started
}

function isCaughtUp(group: RaftGroup, peer: number): boolean {
  const progress = group.progress(peer as NodeId)
  return progress?.recentActive === true && progress.match >= group.commit && group.commit > 0
}
