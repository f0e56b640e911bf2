import type { MoveCommand, PlanCommand } from '../command/command.js'
import type { AuditEvent } from '../entities/audit-trail.js'
import type { PartitionInfo } from '../entities/entities.js'

// A command from before the feature `detailedAudit` is replayed with only the events that it had.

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
