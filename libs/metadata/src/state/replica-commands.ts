import { type BrokerId, hadFeature } from '@sluice/domain'
import { unreachable } from '@sluice/foundation'
import type { CommandOf, MetadataCommand, MoveCommand, MoveReport, PlanCommand } from '../command/command.js'
import type { AuditEvent, AuditKind } from '../entities/audit-trail.js'
import type { PartitionInfo } from '../entities/entities.js'
import {
  copyDropped,
  finishMove,
  isRejection,
  type MoveRejection,
  settleMove,
  startMove,
} from '../entities/replica-move.js'
import { planEvents } from '../plan/plan-events.js'
import type { PlanChange } from '../plan/live-plan.js'
import type { EndedMove } from './plan-record.js'
import { type MetadataOutcome, rejected } from './outcome.js'
import type { ClusterTables } from './tables.js'
import { briefMoveEvent, briefPlanEvents } from '../stored/brief-audit.js'

interface ReplicaChanges {
  readonly partitions: PartitionInfo[]
  readonly auditEvents: AuditEvent[]
}

export function changeReplicas(tables: ClusterTables, command: MoveCommand): MetadataOutcome {
  const changes: ReplicaChanges = { partitions: [], auditEvents: [] }
  const changed = changePartition(tables, command, changes)
  if (changed === undefined)
    return rejected('PARTITION_NOT_FOUND', `no partition has Raft group id ${command.groupId}`, 'groupId')
  if (isRejection(changed)) return rejected(changed.code, changed.message)
  if (command.kind === 'move-done') changes.auditEvents.push(...endPlannedMoves(tables, command, [command]))
  return { result: { moveId: changed.moveId }, changes }
}

export function reportMoves(tables: ClusterTables, command: CommandOf<'report-moves'>): MetadataOutcome {
  const { at, done, settled, dropped } = command
  const reports: readonly MoveReport[] = [
    ...done.map((move) => ({ kind: 'move-done' as const, at, ...move })),
    ...dropped.map((drop) => ({ kind: 'replica-dropped' as const, at, ...drop })),
    ...settled.map((move) => ({ kind: 'move-settled' as const, at, ...move })),
  ]
  const changes: ReplicaChanges = { partitions: [], auditEvents: [] }
  const ended: EndedMove[] = []
  for (const report of reports) {
    const changed = changePartition(tables, report, changes)
    if (report.kind === 'move-done' && changed !== undefined && !isRejection(changed)) ended.push(report)
  }
  changes.auditEvents.push(...endPlannedMoves(tables, command, ended))
  return { result: {}, changes }
}

/** Adds the command's effects to `changes`. Returns `undefined` if the partition does not exist. */
function changePartition(
  tables: ClusterTables,
  command: MoveCommand,
  changes: ReplicaChanges,
): PartitionInfo | MoveRejection | undefined {
  const partition = tables.partitions.get(command.groupId)
  if (partition === undefined) return undefined
  const changed = afterMoveCommand(tables, partition, command)
  if (isRejection(changed) || changed === partition) return changed
  tables.replacePartition(partition, changed)
  changes.partitions.push(changed)
  const event = tellsEveryStep(tables)
    ? moveEvent(partition, changed, command)
    : briefMoveEvent(changed, command)
  if (event !== undefined)
    changes.auditEvents.push(tables.record(command, event.kind, `partition/${partition.name}`, event.reason))
  return changed
}

function endPlannedMoves(
  tables: ClusterTables,
  command: MetadataCommand,
  ended: readonly EndedMove[],
): AuditEvent[] {
  const change = tables.plans.movesEnded(ended, command.at)
  return tellsEveryStep(tables) ? recordPlan(tables, command, change) : []
}

function tellsEveryStep({ settings }: ClusterTables): boolean {
  return hadFeature(settings.featureLevel, 'detailedAudit')
}

/** `move-settled` is internal bookkeeping, and has no event. */
function moveEvent(
  before: PartitionInfo,
  after: PartitionInfo,
  command: MoveCommand,
): { readonly kind: AuditKind; readonly reason: string } | undefined {
  const replicas = `replicas are ${after.replicas.join(', ')}`
  switch (command.kind) {
    case 'move-replicas':
      if (after.move === undefined) return { kind: 'replicas-moved', reason: replicas }
      return {
        kind: 'move-started',
        reason: `from ${before.replicas.join(', ')} to ${after.move.target.join(', ')}`,
      }
    case 'cancel-move':
      // The reason is replicated state, so 0.3.0 brokers must compute the same text.
      // Clients of the earlier system match on this wording.
      return { kind: 'move-undoing', reason: 'called off' }
    case 'move-done':
      return { kind: isUndone(before) ? 'move-undone' : 'replicas-moved', reason: replicas }
    case 'replica-dropped':
      return { kind: 'replica-dropped', reason: `nothing is left of it on broker ${command.brokerId}` }
    case 'move-settled':
      return undefined
    default:
      return unreachable(command)
  }
}

/** A rollback is a move to the current replicas. */
function isUndone({ replicas, move }: PartitionInfo): boolean {
  return move?.target.length === replicas.length && replicas.every((id) => move.target.includes(id))
}

function afterMoveCommand(
  tables: ClusterTables,
  partition: PartitionInfo,
  command: MoveCommand,
): PartitionInfo | MoveRejection {
  switch (command.kind) {
    case 'move-replicas': {
      const unknown = command.target.find((id) => !tables.brokers.has(id))
      if (unknown !== undefined)
        return { code: 'BROKER_NOT_FOUND', message: `broker ${unknown} does not exist` }
      return startMove(partition, command.target as readonly BrokerId[], command.at)
    }
    case 'move-done':
      return finishMove(partition, command.moveId)
    case 'move-settled':
      return settleMove(partition, command.moveId)
    case 'cancel-move':
      if (partition.move === undefined || partition.moveId !== command.moveId)
        return {
          code: 'MOVE_CONFLICT',
          message: `replica move ${command.moveId} of partition ${partition.name} is not in progress`,
        }
      return startMove(partition, partition.replicas, command.at)
    case 'replica-dropped':
      return copyDropped(partition, command.brokerId as BrokerId)
    default:
      return unreachable(command)
  }
}

export function changePlan(tables: ClusterTables, command: PlanCommand): MetadataOutcome {
  const partitions: PartitionInfo[] = []
  const outcome = tables.plans.carryOut(command, {
    partition: (groupId) => tables.partitions.get(groupId),
    knowsBroker: (id) => tables.brokers.has(id),
    replace: (known, changed) => {
      tables.replacePartition(known, changed)
      partitions.push(changed)
    },
  })
  if ('code' in outcome) return rejected(outcome.code, outcome.message)
  const planId = outcome.plan.id
  const auditEvents = tellsEveryStep(tables)
    ? recordPlan(tables, command, outcome)
    : briefPlanEvents(command).map(({ kind, reason }) =>
        tables.record(command, kind, `plan/${planId}`, reason),
      )
  return { result: { planId }, changes: { partitions, auditEvents } }
}

/** Ends the rebalance plan's replica moves for deleted partitions, which would otherwise run until they time out. */
export function endMoves(
  tables: ClusterTables,
  command: MetadataCommand,
  deleted: readonly PartitionInfo[],
): AuditEvent[] {
  // Older versions let these moves time out, and every version must compute the same state.
  if (!tellsEveryStep(tables)) return []
  const groupIds = deleted.map(({ groupId }) => groupId)
  return recordPlan(tables, command, tables.plans.partitionsGone(groupIds, command.at), deleted)
}

function recordPlan(
  tables: ClusterTables,
  command: MetadataCommand,
  change: PlanChange | undefined,
  deleted: readonly PartitionInfo[] = [],
): AuditEvent[] {
  if (change === undefined) return []
  const gone = new Map<number, PartitionInfo>(deleted.map((partition) => [partition.groupId, partition]))
  const events = planEvents(change, {
    nameOf: (groupId) => (tables.partitions.get(groupId) ?? gone.get(groupId))?.name,
    ...(command.kind === 'cancel-plan' && command.reason !== undefined ? { why: command.reason } : {}),
  })
  return events.map(({ kind, subject, reason }) => tables.record(command, kind, subject, reason))
}
