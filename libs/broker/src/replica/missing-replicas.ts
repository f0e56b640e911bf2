import type { BrokerStats } from '@sluice/contracts'
import type { RaftGroup } from '@sluice/raft'
import type { PartitionReplica } from './partition-replica.js'

/** Returns the brokers whose replica of a partition is unreachable or is catching up, as its leader sees them. */
export function missingReplicas({ group, info }: PartitionReplica): readonly number[] {
  return missingMembers(group, info.replicas)
}

/** Makes an idle leader that has lost its majority step down. It sends no heartbeats, so it would not notice. */
export function confirmIfCutOff(replica: PartitionReplica): void {
  const { group } = replica
  if (!group.isLeader || !group.isQuiesced) return
  const { voters } = group.configuration
  if (2 * missingMembers(group, voters).length >= voters.length)
    replica.confirmedLeader().catch(() => undefined)
}

/** Returns `undefined` on a follower, and while the voters are changing. */
export function voterStats(group: RaftGroup): BrokerStats['metadataGroup'] {
  const { voters, votersOutgoing } = group.configuration
  if (!group.isLeader || !group.isConfigurationCommitted || votersOutgoing.length > 0) return undefined
  return { voters, missing: missingMembers(group, voters) }
}

export function missingMembers(group: RaftGroup, members: readonly number[]): readonly number[] {
  return members.filter((id) => {
    if (id === group.state.leader) return false
    const progress = group.progress(id as never)
    if (progress === undefined || progress.isLost) return true
    // After a reconnect, a replica that has every entry stays in `probe` until the next append.
    return progress.state !== 'replicate' && progress.match < group.commit
  })
}
