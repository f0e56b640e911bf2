import type { BrokerId } from '@sluice/domain'
import type { AuditEvent } from '../entities/audit-trail.js'
import { type BrokerInfo, isLeaving, type PartitionInfo, type RecoveryInfo } from '../entities/entities.js'
import { forceReplicas } from '../entities/replica-move.js'
import { type MetadataOutcome, rejected } from './outcome.js'
import type { ClusterTables } from './tables.js'
import { renewTicketBases } from './ticket-bases.js'
import { fixKeys } from './topic-commands.js'
import type { CommandOf } from '../command/command.js'

/** Maximum number of forced recoveries. Their records are kept permanently, and each requires an operator. */
export const RECOVERIES_MAX = 1000
/**
 * Number of Raft group, producer and consumer ids that a forced recovery leaves unused, because lost log entries may
 * have assigned them. It is more than the metadata leader can assign while its followers lag.
 */
const IDS_SKIPPED = 1000
const BROKER_IDS_SKIPPED = 10
/**
 * Number of producer and consumer ids that a restore from a backup leaves unused. It is more than clients can register
 * between the backup and the loss of the cluster.
 */
const IDS_SKIPPED_BY_RESTORE = 1_000_000

/**
 * The lost brokers are marked as evicted, so that their replicas are rebuilt elsewhere, and their ids can never rejoin
 * the cluster. A restore from a backup is a recovery without lost brokers.
 */
export function beginRecovery(tables: ClusterTables, command: CommandOf<'begin-recovery'>): MetadataOutcome {
  const { planId, operator, at } = command
  const known = tables.recoveries.get(planId)
  if (known !== undefined) return { result: { planId }, changes: {} }
  if (tables.recoveries.size >= RECOVERIES_MAX)
    return rejected(
      'RECOVERY_REFUSED',
      `this cluster has reached its limit of ${RECOVERIES_MAX} forced recoveries`,
    )
  const lost = command.lost as readonly BrokerId[]
  const stay = [...tables.brokers.values()].filter((it) => !lost.includes(it.id) && !isLeaving(it))
  if (stay.length === 0) return rejected('LAST_BROKER', 'no broker would remain after this recovery', 'lost')
  tables.putRecovery({ planId, operator, at, lost })
  const asked = { at, by: operator }
  const auditEvents = [tables.record(asked, 'recovery-begun', `recovery/${planId}`, command.summary)]
  const brokers: BrokerInfo[] = []
  for (const id of lost) {
    auditEvents.push(tables.record(asked, 'broker-lost', `broker/${id}`, `given up with plan ${planId}`))
    const broker = tables.brokers.get(id)
    if (broker === undefined) continue
    const evicted = { ...broker, state: 'evicted' } as const
    tables.brokers.set(id, evicted)
    brokers.push(evicted)
  }
  if (command.skipsIds) skipIds(tables, lost.length === 0 ? IDS_SKIPPED_BY_RESTORE : IDS_SKIPPED)
  // A schedule log that has lost its last entries assigns their sequences again.
  const logs = renewTicketBases(tables, `recovery ${planId} ${at}`)
  // The metadata may have lost the record that a topic's keys have been hashed.
  const topics = [...logs, ...fixKeys(tables, [...tables.topics.values()])]
  return { result: { planId }, changes: { brokers, topics, auditEvents } }
}

/** A partition that has reached the command's move id is left unchanged, so the command is safe to retry. */
export function recoverPartitions(
  tables: ClusterTables,
  command: CommandOf<'recover-partitions'>,
): MetadataOutcome {
  const { planId } = command
  const recovery = tables.recoveries.get(planId)
  if (recovery === undefined) return unknownPlan(planId)
  const unfit = command.partitions
    .flatMap(({ replicas }) => replicas)
    .find((id) => !tables.brokers.has(id) || tables.lost.has(id))
  if (unfit !== undefined)
    return rejected(
      'RECOVERY_REFUSED',
      `broker ${unfit} is not a surviving broker of this cluster`,
      'replicas',
    )
  const asked = { at: command.at, by: recovery.operator }
  const partitions: PartitionInfo[] = []
  const auditEvents: AuditEvent[] = []
  for (const { groupId, moveId, replicas, loss } of command.partitions) {
    const partition = tables.partitions.get(groupId)
    if (partition === undefined || partition.moveId >= moveId) continue
    const target = { replicas: replicas as readonly BrokerId[], moveId }
    // The partition can lose its tail, and then reuses those offsets.
    const { claims: _, ...forced } = forceReplicas(partition, target, (id) => tables.lost.has(id))
    tables.replacePartition(partition, forced)
    partitions.push(forced)
    const subject = `partition/${partition.name}`
    auditEvents.push(tables.record(asked, 'partition-recovered', subject, `plan ${planId}: ${loss}`))
  }
  return { result: { planId, recovered: partitions.length }, changes: { partitions, auditEvents } }
}

export function endRecovery(tables: ClusterTables, command: CommandOf<'end-recovery'>): MetadataOutcome {
  const { planId, at, summary } = command
  const recovery = tables.recoveries.get(planId)
  if (recovery === undefined) return unknownPlan(planId)
  if (recovery.endedAt !== undefined) return { result: { planId }, changes: {} }
  const ended: RecoveryInfo = { ...recovery, endedAt: at }
  tables.putRecovery(ended)
  const asked = { at, by: recovery.operator }
  const event = tables.record(asked, 'recovery-ended', `recovery/${planId}`, summary)
  return { result: { planId }, changes: { auditEvents: [event] } }
}

/**
 * Advances the id counters past the ids that lost metadata log entries may have assigned. Producer and consumer ids
 * advance by `clientIds`, so that an id that a client still uses is not assigned again. Clients never hold Raft group
 * ids, so those advance only by a small fixed step, as do broker ids.
 */
function skipIds({ nextIds }: ClusterTables, clientIds: number): void {
  nextIds.group += IDS_SKIPPED
  nextIds.producer += clientIds
  nextIds.consumer += clientIds
  nextIds.broker += BROKER_IDS_SKIPPED
}

function unknownPlan(planId: string): MetadataOutcome {
  return rejected('RECOVERY_REFUSED', `no recovery has been started with plan ${planId}`, 'planId')
}
