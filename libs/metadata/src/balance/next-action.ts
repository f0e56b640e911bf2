import type { BrokerId } from '@sluice/domain'
import type { CommandOf, MetadataCommand } from '../command/command.js'
import { type BrokerInfo, isLeaving } from '../entities/entities.js'
import { isHolder } from '../entities/replica-move.js'
import { duePlanStep, frontOf, MOVES_AT_ONCE_MAX, planLimits } from '../plan/plan-steps.js'
import { type BalancePlan, isRunning, type PlannedMove, type PlanReason } from '../plan/plan.js'
import type { MetadataState } from '../state/metadata-state.js'
import { hasColocatedReplicas } from './colocation.js'
import { awaitsAbsent, type Joiners, loneBroker, mayComplete, NO_JOINERS } from './joiners.js'
import { isRebuildDue, layoutsOf, mayTake } from './layouts.js'
import { hasQuorum, leastProtectedFirst } from './move-order.js'
import { planChanges, type PlanGoal } from './planner.js'
import { dropsReplaceable, dropsWantedReplicas, hasSurplusReplicas, lacksReplicas } from './replica-counts.js'
import { stuckMove } from './stuck-moves.js'
import type { MoveOrder } from '../command/command-fields.js'

/** The delay after a plan in which some moves did not succeed. */
const RETRY_MS = 10_000
/** A forced recovery that takes longer counts as abandoned, and no longer delays rebalancing. */
const RECOVERY_MS_MAX = 60_000
/** The topics version and brokers for which no partition needed repair, so that an idle leader does not rescan. */
const soundWith = new WeakMap<MetadataState, string>()

/** The metadata leader's local knowledge, which is not part of the replicated state. */
export interface LeaderView {
  readonly now: number
  /** True once the metadata leader has led for long enough to tell which brokers are dead. */
  readonly knowsTheDead: boolean
  readonly metadataMembers: readonly number[]
  /** The brokers that are unreachable or catching up, which is known long before they are marked as dead. */
  readonly missingBrokers?: readonly number[]
  /** Those that have been missing for so long that the end of an earlier move would have been reported. */
  readonly longMissingBrokers?: readonly number[]
  readonly joiners?: Joiners
  /** The name under which the audit trail records the metadata leader's commands. */
  readonly by: string
  /** Estimated partition sizes in bytes, by Raft group id. */
  readonly sizes?: ReadonlyMap<number, number>
}

/** Returns the next rebalancing command that the metadata leader should propose, if any. */
export function nextAction(state: MetadataState, view: LeaderView): MetadataCommand | undefined {
  const { plan } = state
  const action = isRunning(plan) ? continuation(plan, state, view) : beginning(state, view)
  return action === undefined ? undefined : { ...action, by: view.by }
}

function continuation(
  plan: BalancePlan,
  state: MetadataState,
  view: LeaderView,
): MetadataCommand | undefined {
  const about = { at: view.now, planId: plan.id }
  const front = frontOf(plan, view.now)
  const upcoming = [...front.moving, ...front.next]
  const reason = plan.state === 'running' ? cancellationOf(plan, upcoming, state, view) : undefined
  if (reason !== undefined) return { kind: 'cancel-plan', ...about, reason }
  const completed = awaitedJoin(plan, state)
  if (completed !== undefined) return completionOf(completed, view)
  // The moves in flight finish first, because their rollback would need the broker that is being replaced.
  const isSuperseded =
    plan.reason === 'broker-removed' && dropsReplaceable(state, front.next, takersOf(state, view))
  if (isSuperseded && front.moving.length + front.undoing.length === 0)
    return { kind: 'cancel-plan', ...about, reason: 'another broker can take the replicas' }
  const step = duePlanStep(plan, isSuperseded ? { ...front, next: [] } : front, view.now)
  if (step !== undefined) return { kind: 'step-plan', ...about, ...step }
  if (!blocksRepairs([...front.moving, ...front.undoing], state, view)) return undefined
  if (plan.state === 'running')
    return { kind: 'cancel-plan', ...about, reason: 'its moves wait for partitions without a quorum' }
  // An abandoned rollback stays with its partition, and completes when the quorum returns.
  const giveUp = front.undoing.slice(0, MOVES_AT_ONCE_MAX).map(({ groupId }) => groupId)
  return { kind: 'step-plan', ...about, start: [], undo: [], giveUp }
}

/** Returns true if no move in flight can progress, while another plan could repair other partitions. */
function blocksRepairs(inFlight: readonly PlannedMove[], state: MetadataState, view: LeaderView): boolean {
  if (inFlight.length === 0 || inFlight.some((move) => hasQuorum(state, move, view.longMissingBrokers)))
    return false
  return feasibleOrders(state, 'repair', view).length > 0
}

/** Leaves out the partitions without a quorum, whose moves would block every other plan until they timed out. */
function feasibleOrders(state: MetadataState, goal: PlanGoal, view: LeaderView): readonly MoveOrder[] {
  return ordersFor(state, goal, view).filter((order) => hasQuorum(state, order, view.missingBrokers))
}

function beginning(state: MetadataState, view: LeaderView): MetadataCommand | undefined {
  const { plan } = state
  const endedMs = plan?.state === 'incomplete' ? view.now - plan.endedAt! : RETRY_MS
  // An end time in the future was recorded by a clock that was ahead, and does not delay the next plan.
  const isRetry = endedMs >= 0 && endedMs < RETRY_MS
  if (isRecovering(state, view)) return removal(state, view)
  return (isRetry ? undefined : planFor(state, view)) ?? removal(state, view) ?? welcome(state, view, isRetry)
}

/** @param known what the caller knows beyond the metadata */
export function ordersFor(
  state: MetadataState,
  goal: PlanGoal,
  known: Partial<Pick<LeaderView, 'sizes' | 'now' | 'joiners' | 'missingBrokers'>> = {},
): readonly MoveOrder[] {
  const { now = Infinity, joiners: { absent } = NO_JOINERS, missingBrokers = [] } = known
  const sizes = withEstimates(state, known.sizes ?? new Map())
  const layouts = layoutsOf(state, sizes, now)
  const brokers = layouts.brokers.map((broker) =>
    absent.includes(broker.id) ? { ...broker, takes: false } : broker,
  )
  const orders = planChanges({ ...layouts, brokers }, goal).map(({ groupId, from, to }) => ({
    groupId,
    from,
    to,
    // The partition is copied once for each new replica.
    bytes: (sizes.get(groupId) ?? 0) * to.filter((id) => !from.includes(id)).length,
  }))
  return leastProtectedFirst(state, orders, missingBrokers)
}

/** A partition whose leader has not reported its size counts as average, so that it is not taken for an empty one. */
function withEstimates(
  state: MetadataState,
  sizes: ReadonlyMap<number, number>,
): ReadonlyMap<number, number> {
  const totalBytes = [...sizes.values()].reduce((sum, bytes) => sum + bytes, 0)
  const meanBytes = Math.round(totalBytes / Math.max(sizes.size, 1))
  return new Map(Array.from(state.partitions(), ({ groupId }) => [groupId, sizes.get(groupId) ?? meanBytes]))
}

/**
 * A forced recovery evicts brokers first, and replaces their replicas in later commands. A plan that started in between
 * would wait for moves that those commands discard, and block other plans until it timed out.
 */
function isRecovering(state: MetadataState, { now }: LeaderView): boolean {
  return state
    .recoveries()
    .some(({ at, endedAt }) => endedAt === undefined && Math.abs(now - at) < RECOVERY_MS_MAX)
}

/** @param upcoming the moves that are running or could start next */
function cancellationOf(
  plan: BalancePlan,
  upcoming: readonly PlannedMove[],
  state: MetadataState,
  view: LeaderView,
): string | undefined {
  if (isOverdue(state, plan))
    return plan.reason === 'broker-removed' ? 'the broker stays' : 'the broker is there again'
  if (awaitsAbsent(state, upcoming, view.joiners ?? NO_JOINERS)) return 'a joining broker has disappeared'
  if (dropsWantedReplicas(state, upcoming)) return 'a replication factor was raised'
  // Spreading replicas can take hours. It restarts after the more urgent plan.
  if (isSpreading(plan) && evacuationFor(state, view) !== undefined)
    return 'a dead or leaving broker has priority'
  return undefined
}

/** A stored spreading plan may have the reason `replicas-missing`, but then adds no replicas. */
function isSpreading({ reason, moves }: BalancePlan): boolean {
  if (reason === 'replicas-colocated') return true
  return reason === 'replicas-missing' && moves.every(({ from, to }) => from.length === to.length)
}

/** Returns true if a rebalance plan is obsolete: the broker that it drains is alive again, or is no longer leaving. */
function isOverdue(
  state: MetadataState,
  plan: { readonly reason: PlanReason; readonly brokerId?: number },
): boolean {
  if (plan.brokerId === undefined) return false
  const broker = state.broker(plan.brokerId)
  if (plan.reason === 'broker-removed') return broker !== undefined && !isLeaving(broker)
  return plan.reason === 'broker-dead' && broker !== undefined && !isLeaving(broker) && !isDead(state, broker)
}

function planFor(state: MetadataState, view: LeaderView): MetadataCommand | undefined {
  return (
    stuckMove(state, view.now) ??
    evacuationFor(state, view) ??
    shareFor(state, view) ??
    repairFor(state, view)
  )
}

function evacuationFor(state: MetadataState, view: LeaderView): MetadataCommand | undefined {
  const brokers = state.brokers()
  const leaving = brokers.find((broker) => isLeaving(broker))
  const dead = view.knowsTheDead ? brokers.find((broker) => isRebuildDue(state, broker, view.now)) : undefined
  const broker = leaving ?? dead
  if (broker === undefined) return undefined
  const reason = broker === leaving ? 'broker-removed' : 'broker-dead'
  return startOf({ reason, goal: 'repair', brokerId: broker.id }, state, view)
}

function shareFor(state: MetadataState, view: LeaderView): MetadataCommand | undefined {
  const broker = nextNewBroker(state, view)
  if (broker === undefined) return undefined
  const plan = startOf({ reason: 'broker-added', goal: 'even', brokerId: broker.id }, state, view)
  const lone = loneBroker(state)
  if (plan === undefined || lone === undefined) return plan
  // A lone broker keeps its replicas until the join is complete, so that it can continue if the join is abandoned.
  const moves = plan.moves.filter((move) => !takesFrom(lone, move))
  if (moves.length > 0) return { ...plan, moves }
  return mayComplete(state, broker, view.joiners ?? NO_JOINERS) ? plan : undefined
}

/** Returns the broker whose join must be completed before a plan may take replicas from a lone broker. */
function awaitedJoin(
  { reason, brokerId, moves, state: progress }: BalancePlan,
  state: MetadataState,
): BrokerInfo | undefined {
  const lone = loneBroker(state)
  if (lone === undefined || reason !== 'broker-added' || progress !== 'running') return undefined
  const broker = state.broker(brokerId!)
  return broker?.state === 'joining' && moves.some((move) => takesFrom(lone, move)) ? broker : undefined
}

function takesFrom({ id }: BrokerInfo, { from, to }: Pick<MoveOrder, 'from' | 'to'>): boolean {
  return from.includes(id) && !to.includes(id)
}

/** Plans for missing, surplus and colocated replicas. A negative result is cached, so frequent calls are cheap. */
function repairFor(state: MetadataState, view: LeaderView): MetadataCommand | undefined {
  const takers = takersOf(state, view)
  const down = state
    .brokers()
    .filter((it) => isDead(state, it) || view.missingBrokers?.includes(it.id) === true)
  const looked = `${state.topicsVersion} ${takers.join()} ${down.map(({ id }) => id).join()}`
  if (soundWith.get(state) === looked) return undefined
  const plan =
    (lacksReplicas(state, takers)
      ? startOf({ reason: 'replicas-missing', goal: 'repair' }, state, view)
      : undefined) ??
    (hasSurplusReplicas(state)
      ? startOf({ reason: 'replicas-surplus', goal: 'repair' }, state, view)
      : undefined) ??
    (hasColocatedReplicas(state)
      ? startOf({ reason: 'replicas-colocated', goal: 'spread' }, state, view)
      : undefined)
  if (plan === undefined) soundWith.set(state, looked)
  return plan
}

function takersOf(state: MetadataState, { joiners = NO_JOINERS }: LeaderView): readonly BrokerId[] {
  return state
    .brokers()
    .flatMap((broker) => (mayTake(state, broker) && !joiners.absent.includes(broker.id) ? [broker.id] : []))
}

function startOf(
  plan: { readonly reason: PlanReason; readonly goal: PlanGoal; readonly brokerId?: number },
  state: MetadataState,
  view: LeaderView,
): CommandOf<'start-plan'> | undefined {
  const { reason, goal, brokerId } = plan
  const moves = feasibleOrders(state, goal, view)
  if (moves.length === 0) return undefined
  const about = brokerId === undefined ? {} : { brokerId }
  const limits = planLimits({})
  return { kind: 'start-plan', at: view.now, reason, ...about, ...limits, moves }
}

function removal(state: MetadataState, { now, metadataMembers }: LeaderView): MetadataCommand | undefined {
  const broker = emptied(state).find(({ id }) => !metadataMembers.includes(id))
  return broker === undefined ? undefined : { kind: 'remove-broker', at: now, brokerId: broker.id }
}

/** Returns the leaving brokers that have no replicas left. */
export function emptied(state: MetadataState): readonly BrokerInfo[] {
  return state.brokers().filter((broker) => {
    if (!isLeaving(broker)) return false
    for (const partition of state.partitions()) if (isHolder(partition, broker.id)) return false
    return true
  })
}

/** @param isRetry true if moves have just failed, in which case a lone broker does not come to depend on the new one */
function welcome(state: MetadataState, view: LeaderView, isRetry: boolean): MetadataCommand | undefined {
  const broker = nextNewBroker(state, view)
  if (broker === undefined) return undefined
  const isEarly = isRetry || !mayComplete(state, broker, view.joiners ?? NO_JOINERS)
  return isEarly && loneBroker(state) !== undefined ? undefined : completionOf(broker, view)
}

function completionOf({ id }: BrokerInfo, { now }: LeaderView): MetadataCommand {
  return { kind: 'set-broker-state', at: now, brokerId: id, state: 'active' }
}

/**
 * Returns the next new broker to receive its share of replicas. It waits until a missing broker returns, is removed or
 * is marked as dead, because it may be that broker's replacement, and would take replicas from the healthy brokers.
 */
function nextNewBroker(
  state: MetadataState,
  { missingBrokers = [], joiners = NO_JOINERS }: LeaderView,
): BrokerInfo | undefined {
  const brokers = state.brokers()
  if (brokers.some((it) => it.state === 'active' && missingBrokers.includes(it.id) && !isDead(state, it)))
    return undefined
  return brokers.find(
    (it) => isComing(state, it) && !missingBrokers.includes(it.id) && !joiners.absent.includes(it.id),
  )
}

/** Returns true if the broker was newly added and has sent a heartbeat since. */
function isComing(state: MetadataState, { id, state: its, createdAt }: BrokerInfo): boolean {
  return its === 'joining' && (state.healthCheck('broker', id)?.lastSeenAt ?? 0) > createdAt
}

function isDead(state: MetadataState, { id }: BrokerInfo): boolean {
  return state.healthCheck('broker', id)?.status === 'dead'
}
