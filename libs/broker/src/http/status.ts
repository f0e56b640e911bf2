import { METADATA_GROUP } from '@sluice/domain'
import { Role } from '@sluice/raft'
import type { ClusterMember } from '../cluster-member.js'
import type { Membership } from '../membership.js'
import type { PartitionReplica } from '../replica/partition-replica.js'
import type { Storage } from '../storage.js'

export function statusOf({ member, info }: Membership, { log, disk }: Storage): Record<string, unknown> {
  return {
    status: 'success',
    ...info,
    partitions: Array.from(member?.partitions.replicas.values() ?? [], replicaStatus),
    database: databaseState(member),
    database_failure: member?.databaseFailure ?? null,
    disk_shortage: disk.shortage ?? null,
    metadata: member?.metadataProgress,
    elections: member?.elections.status,
    replica_checks: replicaChecks(member),
    catch_up: member?.copying.catchUp.counters,
    recovering: member?.copying.recovery.recoveries ?? [],
    lost_state:
      member?.copying.losses.partitions.map(({ name, topic }) => ({ partition: name, topic })) ?? [],
    ...(member && unrepaired(member)),
    log: log.wal.stats(),
    lostLog: lostLog(member, log.lost) ?? null,
  }
}

function replicaStatus(replica: PartitionReplica): Record<string, unknown> {
  const { state, commit, log } = replica.group
  return {
    name: replica.info.name,
    group_id: replica.info.groupId,
    role: state.role === Role.LEADER ? 'leader' : 'follower',
    leader: state.leader,
    term: state.term,
    start: replica.logStart,
    end: replica.nextOffset,
    materialised: replica.flushedOffset,
    commit,
    compacted: log.compactedIndex,
    applied: replica.appliedIndex,
  }
}

/** The findings that health reports as open, except those of deleted partitions. */
function unrepaired({ copying, verification, metadataSource }: ClusterMember): Record<string, unknown> {
  const nameOf = (groupId: number): string | undefined =>
    groupId === (METADATA_GROUP as number) ? 'metadata' : metadataSource.state.partitionByGroup(groupId)?.name
  const damage = copying.repair.findings.stats.flatMap(({ state, groupId, table, from = 0, to = 0 }) => {
    const partition = groupId === undefined ? undefined : nameOf(groupId)
    const isDeleted = groupId !== undefined && partition === undefined
    if (state === 'repaired' || state === 'skipped' || isDeleted) return []
    const subject = table === undefined ? `offsets ${from} to ${to - 1}` : `rows of ${table}`
    return { partition, reason: `${subject} are ${state === 'lost' ? 'lost' : 'not repaired yet'}` }
  })
  const differences = [
    ...verification.findings.rangeStats.filter(({ isRepaired }) => !isRepaired),
    ...verification.findings.stateStats.filter(({ state }) => state !== 'repaired'),
  ]
  return {
    damage,
    different_partitions: [...new Set(differences.flatMap(({ groupId }) => nameOf(groupId) ?? []))],
  }
}

function databaseState(member: ClusterMember | undefined): string {
  if (member === undefined) return 'ok'
  if (member.databaseFailure !== undefined) return 'failing'
  return member.copying.recovery.recoveries.length > 0 ? 'recovering' : 'ok'
}

function replicaChecks(member: ClusterMember | undefined): Record<string, unknown> {
  const findings = member?.verification.findings
  return {
    ranges_checked: findings?.counts.rangesChecked ?? 0,
    differences: findings?.counts.differences ?? 0,
    repairs: findings?.counts.repairs ?? 0,
    alarms: findings?.alarms ?? [],
  }
}

/** During startup no Raft group is open yet, so the count of recovering groups is 0. */
function lostLog(
  member: ClusterMember | undefined,
  lost: string | undefined,
): { readonly lost: string; readonly groups: number } | undefined {
  if (member !== undefined) return member.copying.logRecovery.status
  return lost === undefined ? undefined : { lost, groups: 0 }
}
