import type { BrokerId } from '@sluice/domain'

export const PLAN_REASONS = [
  'asked-for',
  'broker-added',
  'broker-removed',
  'broker-dead',
  'replicas-missing',
  'replicas-colocated',
  'replicas-surplus',
] as const

export type PlanReason = (typeof PLAN_REASONS)[number]

/**
 * The states of a replica move in a rebalance plan:
 *
 *     waiting ──▶ moving ──▶ done
 *        │           └─▶ undoing ──▶ undone, or failed if the rollback also times out
 *        └─▶ skipped
 */
type PlannedMoveState = 'waiting' | 'moving' | 'done' | 'undoing' | 'undone' | 'failed' | 'skipped'

export interface PlannedMove {
  readonly groupId: number
  readonly from: readonly BrokerId[]
  readonly to: readonly BrokerId[]
  /** Estimated number of bytes to copy. */
  readonly bytes: number
  readonly state: PlannedMoveState
  /** When the replica move entered its current state, in milliseconds since the epoch. */
  readonly since: number
  /** The id under which the partition tracks this replica move or its rollback. Absent until the move starts. */
  readonly moveId?: number
  /** Why the replica move was rolled back, failed or was skipped. */
  readonly reason?: string
}

/** The newest plan is kept after it ends. */
export interface BalancePlan {
  readonly id: number
  readonly reason: PlanReason
  /** The broker whose addition, removal or death triggered the rebalance. Absent if it concerns the whole cluster. */
  readonly brokerId?: BrokerId
  /** The maximum number of concurrent moves, unless the plan limits their bytes instead. */
  readonly movesAtOnce: number
  /** Absent if the operator has chosen `movesAtOnce`, and below feature level 10. See `byteLimitOf`. */
  readonly bytesAtOnce?: number
  /** Time for copying the partition's data is added. */
  readonly moveTimeoutMs: number
  readonly startedAt: number
  readonly endedAt?: number
  /** `incomplete` means that some moves were rolled back, failed or were skipped. */
  readonly state: 'running' | 'cancelling' | 'cancelled' | 'done' | 'incomplete'
  readonly moves: readonly PlannedMove[]
}

type RunningPlan = BalancePlan & { readonly state: 'running' | 'cancelling' }

export function isRunning(plan: BalancePlan | undefined): plan is RunningPlan {
  return plan?.state === 'running' || plan?.state === 'cancelling'
}
