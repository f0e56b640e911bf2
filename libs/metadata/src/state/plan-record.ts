import type { BrokerId } from '@sluice/domain'
import { unreachable } from '@sluice/foundation'
import type { PlanCommand } from '../command/command.js'
import type { PartitionInfo } from '../entities/entities.js'
import { isRejection, type MoveRejection, startMove } from '../entities/replica-move.js'
import { LivePlan, type PlanChange } from '../plan/live-plan.js'
import type { BalancePlan, PlannedMove } from '../plan/plan.js'

export interface PlansSnapshot {
  readonly nextId: number
  readonly newest?: BalancePlan
}

export interface PlanSubjects {
  partition(groupId: number): PartitionInfo | undefined
  knowsBroker(id: number): boolean
  replace(known: PartitionInfo, changed: PartitionInfo): void
}

export interface EndedMove {
  readonly groupId: number
  readonly moveId: number
}

type Step = Extract<PlanCommand, { kind: 'step-plan' }>

/** Holds the newest plan. Only one runs at a time. */
export class PlanRecord {
  #nextId = 1
  #newest: LivePlan | undefined

  get plan(): BalancePlan | undefined {
    return this.#newest?.copy
  }

  carryOut(command: PlanCommand, subjects: PlanSubjects): PlanChange | MoveRejection {
    if (command.kind === 'start-plan') return this.#start(command)
    const plan = this.#newest
    if (plan?.id !== command.planId || !plan.isRunning)
      return { code: 'PLAN_NOT_FOUND', message: `rebalance plan ${command.planId} is not running` }
    switch (command.kind) {
      case 'cancel-plan':
        return plan.cancel(command.at)
      case 'step-plan': {
        const { start, undo, giveUp, at } = command
        const context = { step: command, subjects, isCancelling: plan.isCancelling }
        return plan.change([...start, ...undo, ...giveUp], (move) => afterStep(move, context), at)
      }
      default:
        return unreachable(command)
    }
  }

  movesEnded(ended: readonly EndedMove[], at: number): PlanChange | undefined {
    const moveIds = new Map(ended.map(({ groupId, moveId }) => [groupId, moveId]))
    const end = (move: PlannedMove): PlannedMove =>
      move.moveId === moveIds.get(move.groupId)
        ? { ...move, state: move.state === 'undoing' ? 'undone' : 'done', since: at }
        : move
    return this.#newest?.change([...moveIds.keys()], end, at)
  }

  partitionsGone(groupIds: readonly number[], at: number): PlanChange | undefined {
    const end = (move: PlannedMove): PlannedMove => {
      const { state } = move
      if (state !== 'waiting' && state !== 'moving' && state !== 'undoing') return move
      return {
        ...move,
        state: state === 'waiting' ? 'skipped' : 'failed',
        since: at,
        reason: 'the partition is gone',
      }
    }
    return this.#newest?.change(groupIds, end, at)
  }

  toJSON(): PlansSnapshot {
    return { nextId: this.#nextId, ...(this.#newest === undefined ? {} : { newest: this.#newest.copy }) }
  }

  /** Snapshots of Sluice's first version have none. */
  load(snapshot: PlansSnapshot | undefined): void {
    this.#nextId = snapshot?.nextId ?? 1
    this.#newest = snapshot?.newest && new LivePlan(snapshot.newest)
  }

  #start(command: Extract<PlanCommand, { kind: 'start-plan' }>): PlanChange | MoveRejection {
    if (this.#newest?.isRunning === true)
      return {
        code: 'PLAN_RUNNING',
        message: `rebalance plan ${this.#newest.id} is still running; wait for it to end, or cancel it`,
      }
    const { at, reason, brokerId, movesAtOnce, bytesAtOnce, moveTimeoutMs } = command
    const plan: BalancePlan = {
      id: this.#nextId++,
      reason,
      ...(brokerId === undefined ? {} : { brokerId: brokerId as BrokerId }),
      movesAtOnce,
      ...(bytesAtOnce !== undefined && { bytesAtOnce }),
      moveTimeoutMs,
      startedAt: at,
      state: 'running',
      moves: command.moves.map(({ groupId, from, to, bytes }) => ({
        groupId,
        from: from as readonly BrokerId[],
        to: to as readonly BrokerId[],
        bytes,
        state: 'waiting',
        since: at,
      })),
    }
    this.#newest = new LivePlan(plan)
    return this.#newest.begin(at)
  }
}

interface StepContext {
  readonly step: Step
  readonly subjects: PlanSubjects
  readonly isCancelling: boolean
}

function afterStep(move: PlannedMove, context: StepContext): PlannedMove {
  const { groupId, state } = move
  const { start, undo, giveUp, at } = context.step
  if (state === 'waiting' && start.includes(groupId)) return started(move, context)
  if (state === 'moving' && undo.includes(groupId)) return undone(move, context)
  if (state === 'undoing' && giveUp.includes(groupId))
    return { ...move, state: 'failed', since: at, reason: 'could not be undone in time' }
  return move
}

function started(move: PlannedMove, { step, subjects }: StepContext): PlannedMove {
  const skipped = (reason: string): PlannedMove => ({ ...move, state: 'skipped', since: step.at, reason })
  const partition = subjects.partition(move.groupId)
  if (partition === undefined) return skipped('the partition is gone')
  if (!isAsPlanned(partition, move)) return skipped('its replicas were changed meanwhile')
  const unknown = move.to.find((id) => !subjects.knowsBroker(id))
  if (unknown !== undefined) return skipped(`broker ${unknown} is gone`)
  const changed = startMove(partition, move.to, step.at)
  if (isRejection(changed)) return skipped(changed.message)
  subjects.replace(partition, changed)
  if (changed.move === undefined) return { ...move, state: 'done', since: step.at }
  return { ...move, state: 'moving', since: step.at, moveId: changed.moveId }
}

function undone(move: PlannedMove, { step, subjects, isCancelling }: StepContext): PlannedMove {
  const failed = (reason: string): PlannedMove => ({ ...move, state: 'failed', since: step.at, reason })
  const partition = subjects.partition(move.groupId)
  if (partition === undefined) return failed('the partition is gone')
  // The reason is replicated state, so 0.3.0 brokers must compute the same text.
  // Clients of the earlier system match on this wording.
  if (partition.moveId !== move.moveId) return failed('its replicas are being changed by somebody else')
  const changed = startMove(partition, partition.replicas, step.at)
  if (isRejection(changed)) return failed(changed.message)
  subjects.replace(partition, changed)
  // The reason is replicated state, so 0.3.0 brokers must compute the same text.
  // Clients of the earlier system match on this wording.
  const reason = isCancelling ? 'called off' : 'took too long'
  return { ...move, state: 'undoing', since: step.at, moveId: changed.moveId, reason }
}

function isAsPlanned({ replicas, move }: PartitionInfo, { from }: PlannedMove): boolean {
  return move === undefined && replicas.length === from.length && replicas.every((id, i) => id === from[i])
}
