import type { MoveCommand, PlanCommand } from '../command/command.js'
import type { AuditEvent } from '../entities/audit-trail.js'
import type { PartitionInfo } from '../entities/entities.js'

// Without the feature `detailedAudit`, the audit trail must match that of older brokers, which record only these events.

type BriefEvent = Pick<AuditEvent, 'kind' | 'reason'>

export function briefMoveEvent(after: PartitionInfo, { kind }: MoveCommand): BriefEvent | undefined {
  if (kind !== 'move-done') return undefined
  return { kind: 'replicas-moved', reason: `replicas are ${after.replicas.join(', ')}` }
}

export function briefPlanEvents(command: PlanCommand): readonly BriefEvent[] {
  if (command.kind === 'start-plan')
    return [{ kind: 'plan-started', reason: `${command.reason}: ${command.moves.length} moves` }]
  return command.kind === 'cancel-plan' ? [{ kind: 'plan-cancelled', reason: 'asked for' }] : []
}
