import { unreachable } from '@sluice/foundation'
import type { AuditKind } from '../entities/audit-trail.js'
import type { PlanChange } from './live-plan.js'
import { type BalancePlan, isRunning, type PlannedMove } from './plan.js'

export interface PlanEvent {
  readonly kind: AuditKind
  readonly subject: string
  readonly reason: string
}

/**
 * Returns the audit events for a change to the newest rebalance plan. There is no event for a replica move that goes
 * from `moving` to `done`, because the command that updates the partition's replicas records that event.
 * @param nameOf returns the name of a Raft group's partition, or `undefined` if it was deleted
 * @param why the reason why the plan was cancelled
 */
export function planEvents(
  { stateBefore, plan: after, moves }: PlanChange,
  { nameOf, why }: { readonly nameOf: (groupId: number) => string | undefined; readonly why?: string },
): readonly PlanEvent[] {
  const subject = `plan/${after.id}`
  const events: PlanEvent[] = []
  if (stateBefore === undefined) events.push({ kind: 'plan-started', subject, reason: startText(after) })
  else if (stateBefore === 'running' && isCancelled(after))
    events.push({ kind: 'plan-cancelled', subject, reason: why ?? 'asked for' })
  for (const { before: earlier, after: move } of moves) {
    if (earlier.state === move.state) continue
    const event = moveEvent(earlier, move)
    const name = nameOf(move.groupId)
    const its = name === undefined ? `group/${move.groupId}` : `partition/${name}`
    if (event !== undefined)
      events.push({ kind: event.kind, subject: its, reason: `plan ${after.id}: ${event.reason}` })
  }
  if (!isRunning(after) && stateBefore !== after.state)
    events.push({ kind: 'plan-ended', subject, reason: endText(after) })
  return events
}

function moveEvent(
  before: PlannedMove,
  { state, from, to, reason = '' }: PlannedMove,
): { readonly kind: AuditKind; readonly reason: string } | undefined {
  switch (state) {
    case 'moving':
      return { kind: 'move-started', reason: `from ${from.join(', ')} to ${to.join(', ')}` }
    case 'done':
      // A move that only changes the preferred leader completes without ever running.
      return before.state === 'waiting'
        ? { kind: 'replicas-moved', reason: `replicas are ${to.join(', ')}` }
        : undefined
    case 'undoing':
      return { kind: 'move-undoing', reason }
    case 'failed':
      return { kind: 'move-failed', reason }
    case 'skipped':
      return { kind: 'move-skipped', reason }
    case 'undone':
    case 'waiting':
      return undefined
    default:
      return unreachable(state)
  }
}

function isCancelled({ state }: BalancePlan): boolean {
  return state === 'cancelling' || state === 'cancelled'
}

function startText({ reason, brokerId, moves, movesAtOnce, bytesAtOnce }: BalancePlan): string {
  const about = brokerId === undefined ? '' : ` (broker ${brokerId})`
  const limit = bytesAtOnce === undefined ? `${movesAtOnce}` : `${bytesAtOnce} bytes or ${movesAtOnce}`
  return `${reason}${about}: ${moves.length} moves, ${limit} at once`
}

/**
 * Summarises a finished rebalance plan and its replica moves, for example `incomplete: 7 done, 1 undone, 2 skipped`.
 */
function endText({ state, moves }: BalancePlan): string {
  const counts = new Map<PlannedMove['state'], number>()
  for (const move of moves) counts.set(move.state, (counts.get(move.state) ?? 0) + 1)
  const parts = Array.from(counts, ([what, count]) => `${count} ${what}`)
  return `${state}: ${parts.length === 0 ? 'no moves' : parts.join(', ')}`
}
