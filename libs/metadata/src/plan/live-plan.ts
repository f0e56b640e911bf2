import { type BalancePlan, isRunning, type PlannedMove } from './plan.js'

/** What a command has done to a plan. Use it before the next command, which changes `plan.moves` in place. */
export interface PlanChange {
  /** Undefined if the command has started the plan. */
  readonly stateBefore: BalancePlan['state'] | undefined
  readonly plan: BalancePlan
  readonly moves: readonly { readonly before: PlannedMove; readonly after: PlannedMove }[]
}

/** A plan that changes in place, so that the cost of a command depends only on the moves that it names. */
export class LivePlan {
  #plan: BalancePlan
  #copy: BalancePlan | undefined
  readonly #moves: PlannedMove[]
  /** The positions in `#moves`, by Raft group id. Empty once the plan has ended. */
  readonly #positions = new Map<number, number[]>()
  readonly #counts = { waiting: 0, moving: 0, done: 0, undoing: 0, undone: 0, failed: 0, skipped: 0 }

  constructor(plan: BalancePlan) {
    this.#moves = [...plan.moves]
    this.#plan = { ...plan, moves: this.#moves }
    if (!isRunning(plan)) return
    for (const [position, { groupId, state }] of plan.moves.entries()) {
      this.#positions.set(groupId, [...(this.#positions.get(groupId) ?? []), position])
      this.#counts[state]++
    }
  }

  get id(): number {
    return this.#plan.id
  }

  get isRunning(): boolean {
    return isRunning(this.#plan)
  }

  get isCancelling(): boolean {
    return this.#plan.state === 'cancelling'
  }

  /** An immutable copy, which stays the same object until the plan changes. */
  get copy(): BalancePlan {
    return (this.#copy ??= { ...this.#plan, moves: [...this.#moves] })
  }

  /** Ends a plan without moves. */
  begin(at: number): PlanChange {
    return { ...this.change([], (move) => move, at), stateBefore: undefined }
  }

  cancel(at: number): PlanChange {
    const stateBefore = this.#plan.state
    this.#set({ state: 'cancelling' })
    return { ...this.change([], (move) => move, at), stateBefore }
  }

  /** Applies `change` to the moves of these Raft groups in the plan's order, and ends the plan if none is left to do. */
  change(groupIds: readonly number[], change: (move: PlannedMove) => PlannedMove, at: number): PlanChange {
    const stateBefore = this.#plan.state
    const positions = [...new Set(groupIds)].flatMap((groupId) => this.#positions.get(groupId) ?? [])
    const moves = []
    for (const position of positions.sort((a, b) => a - b)) {
      const before = this.#moves[position]!
      const after = change(before)
      if (after === before) continue
      this.#moves[position] = after
      this.#counts[before.state]--
      this.#counts[after.state]++
      this.#copy = undefined
      moves.push({ before, after })
    }
    this.#endIfOver(at)
    return { stateBefore, plan: this.#plan, moves }
  }

  #endIfOver(at: number): void {
    const { waiting, moving, undoing, done } = this.#counts
    if (!this.isRunning || moving + undoing > 0 || (waiting > 0 && !this.isCancelling)) return
    const isComplete = done === this.#moves.length
    this.#set({ state: this.isCancelling ? 'cancelled' : isComplete ? 'done' : 'incomplete', endedAt: at })
    this.#positions.clear()
  }

  #set(fields: Pick<BalancePlan, 'state' | 'endedAt'>): void {
    this.#plan = { ...this.#plan, ...fields }
    this.#copy = undefined
  }
}
