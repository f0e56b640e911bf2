import type { PartitionReplica } from './partition-replica.js'

/** Adds the lag of a leader's followers, in log entries, to the totals by broker id. */
export function addReplicationLags(totals: Map<number, number>, { group, info }: PartitionReplica): void {
  for (const id of info.replicas as readonly number[]) {
    if (id === group.state.leader) continue
    const progress = group.progress(id as never)
    // The lag of a replica is unknown until it has responded to this leader.
    const missing = progress === undefined || progress.match === 0 ? 0 : group.commit - progress.match
    totals.set(id, (totals.get(id) ?? 0) + Math.max(missing, 0))
  }
}
