import type { ResponseOf } from '@sluice/contracts'
import type { BalancePlan, MetadataState, MoveOrder, PlannedMove } from '@sluice/metadata'
import type { ProposedPlan } from './broker-admin.js'
import { expectedMs, remainingMs } from './plan-duration.js'

/** The maximum number of replica moves that a rebalance response lists. */
const MOVES_SHOWN_MAX = 1000

type MoveView = ResponseOf<'rebalance'>['moves'][number]

export function proposedView(
  { moves, limits, planId }: ProposedPlan,
  state: MetadataState,
): Omit<ResponseOf<'rebalance'>, 'status' | 'message'> {
  return {
    ...(planId === undefined ? {} : { rebalance_id: planId }),
    dry_run: planId === undefined,
    moves_total: moves.length,
    bytes: bytesOf(moves),
    expected_ms: expectedMs({ reason: 'asked-for', ...limits }, moves),
    moves: moves.slice(0, MOVES_SHOWN_MAX).map((move) => moveView(move, state)),
  }
}

export function planView(
  plan: BalancePlan,
  state: MetadataState,
  now: number,
): Omit<ResponseOf<'getRebalance'>, 'status' | 'message'> {
  const counts: Record<PlannedMove['state'], number> = {
    waiting: 0,
    moving: 0,
    done: 0,
    undoing: 0,
    undone: 0,
    failed: 0,
    skipped: 0,
  }
  for (const move of plan.moves) counts[move.state]++
  return {
    rebalance_id: plan.id,
    reason: plan.reason,
    ...(plan.brokerId === undefined ? {} : { broker_id: plan.brokerId }),
    state: plan.state,
    started_at: new Date(plan.startedAt).toISOString(),
    ...(plan.endedAt === undefined ? {} : { ended_at: new Date(plan.endedAt).toISOString() }),
    moves_total: plan.moves.length,
    moves_by_state: counts,
    bytes: bytesOf(plan.moves),
    bytes_done: bytesOf(plan.moves.filter((move) => move.state === 'done')),
    expected_ms: remainingMs(plan, now),
    moves: plan.moves.slice(0, MOVES_SHOWN_MAX).map((move) => ({
      ...moveView(move, state),
      state: move.state,
      since: new Date(move.since).toISOString(),
      ...(move.reason === undefined ? {} : { reason: move.reason }),
    })),
  }
}

function moveView({ groupId, from, to, bytes }: MoveOrder, state: MetadataState): MoveView {
  return { partition: state.partitionByGroup(groupId)?.name ?? `group ${groupId}`, from, to, bytes }
}

function bytesOf(moves: readonly MoveOrder[]): number {
  return moves.reduce((sum, { bytes }) => sum + bytes, 0)
}
