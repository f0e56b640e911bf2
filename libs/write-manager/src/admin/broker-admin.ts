import type { ClusterClient } from '@sluice/broker-client'
import {
  type MaintenanceRequest,
  partitionSizes,
  type RebalanceRequest,
  type RemoveBrokerRequest,
} from '@sluice/contracts'
import { BrokerError } from '@sluice/domain'
import type { Clock } from '@sluice/foundation'
import {
  type BalancePlan,
  type BrokerState,
  isLeaving,
  isRunning,
  type MoveOrder,
  ordersFor,
  type PlanLimits,
  planLimits,
} from '@sluice/metadata'
import { brokerStatuses } from './broker-statuses.js'
import { METADATA_TIMEOUT_MS } from '../produce/metadata-timeout.js'

export interface ProposedPlan {
  readonly moves: readonly MoveOrder[]
  readonly limits: PlanLimits
  /** Absent for a dry run. */
  readonly planId?: number
}

/** The `by` parameters name the author of a change for the audit trail. */
export class BrokerAdministration {
  readonly #metadata: ClusterClient['metadata']
  readonly #clock: Clock

  constructor(parts: { readonly metadata: ClusterClient['metadata']; readonly clock: Clock }) {
    this.#metadata = parts.metadata
    this.#clock = parts.clock
  }

  /** @throws BrokerError PLAN_RUNNING */
  async rebalance(request: RebalanceRequest, by: string): Promise<ProposedPlan> {
    const statuses = await brokerStatuses(this.#metadata)
    await this.#metadata.refresh()
    const { state } = this.#metadata
    if (!request.dryRun && isRunning(state.plan))
      throw new BrokerError(
        'PLAN_RUNNING',
        `rebalance ${state.plan.id} is running; wait for it to finish, or cancel it`,
      )
    const moves = ordersFor(state, 'even', { sizes: partitionSizes(statuses.values()) })
    const limits = planLimits(request)
    if (request.dryRun) return { moves, limits }
    const result = await this.#metadata.propose(
      {
        kind: 'start-plan',
        at: this.#clock.now(),
        reason: 'asked-for',
        ...limits,
        moves,
        by,
      },
      { timeoutMs: METADATA_TIMEOUT_MS },
    )
    return { moves, limits, planId: Number(result['planId']) }
  }

  /** The cluster time, against which a plan's progress is measured. */
  now(): number {
    return this.#clock.now()
  }

  /** Returns the most recent rebalance plan. @throws BrokerError PLAN_NOT_FOUND */
  async plan(): Promise<BalancePlan> {
    await this.#metadata.refresh()
    const { plan } = this.#metadata.state
    if (plan === undefined) throw new BrokerError('PLAN_NOT_FOUND', 'no rebalance has been started yet')
    return plan
  }

  /**
   * Cancels the running rebalance. If it was removing a broker, that broker becomes active again.
   * @throws BrokerError PLAN_NOT_FOUND
   */
  async cancel(by: string): Promise<BalancePlan> {
    const plan = await this.plan()
    if (!isRunning(plan)) throw new BrokerError('PLAN_NOT_FOUND', 'no rebalance is running')
    if (plan.reason === 'broker-removed' && plan.brokerId !== undefined)
      await this.#setState(plan.brokerId, 'active', by)
    await this.#metadata.propose(
      { kind: 'cancel-plan', at: this.#clock.now(), planId: plan.id, by },
      { timeoutMs: METADATA_TIMEOUT_MS, retriable: true },
    )
    return this.plan()
  }

  /** Starts moving all replicas off a broker. @throws BrokerError BROKER_NOT_FOUND, LAST_BROKER, NOT_ENOUGH_BROKERS */
  async remove({ brokerId, force }: RemoveBrokerRequest, by: string): Promise<void> {
    await this.#setState(brokerId, force ? 'evicted' : 'removing', by)
  }

  /** @throws BrokerError BROKER_NOT_FOUND, INVALID_REQUEST */
  async setMaintenance({ brokerId, enabled }: MaintenanceRequest, by: string): Promise<void> {
    await this.#metadata.refresh()
    const broker = this.#metadata.state.broker(brokerId)
    if (broker !== undefined && isLeaving(broker))
      throw new BrokerError('INVALID_REQUEST', `broker ${brokerId} is being removed`, { field: 'broker_id' })
    await this.#setState(brokerId, enabled ? 'maintenance' : 'active', by)
  }

  async #setState(brokerId: number, state: BrokerState, by: string): Promise<void> {
    await this.#metadata.propose(
      { kind: 'set-broker-state', at: this.#clock.now(), brokerId, state, by },
      { timeoutMs: METADATA_TIMEOUT_MS, retriable: true },
    )
  }
}
