import type { BrokerId } from '@sluice/domain'
import { evenLeaders } from './leaders.js'
import { Layout, type PlanBroker, type PlanPartition } from './layout.js'

/** What is to become of one partition; the first of `to` is its preferred leader. */
export interface PlannedChange {
  readonly groupId: number
  readonly from: readonly BrokerId[]
  readonly to: readonly BrokerId[]
}

export interface Layouts {
  readonly brokers: readonly PlanBroker[]
  readonly partitions: readonly PlanPartition[]
}

/**
 * `even`: replicas and leaders within one of even, on top of what must be. `repair`: only what must be:
 * nothing stays on a broker that is to keep nothing, and every partition has its replicas. `spread`: only the
 * moves that separate replicas in one rack or on one host, for partitions whose brokers are all in service.
 */
export type PlanGoal = 'even' | 'repair' | 'spread'

/**
 * How the replicas shall lie, as changes of those partitions that it is about, the urgent ones first. Moves
 * as few replicas as it can; a partition whose replicas are being changed (`fixed`) counts and stays.
 * What cannot be had, such as more replicas than brokers, is left as near to it as possible.
 */
export function planChanges({ brokers, partitions }: Layouts, goal: PlanGoal): readonly PlannedChange[] {
  const layout = new Layout(brokers, partitions)
  if (goal === 'spread')
    spread(
      layout,
      layout.movable().filter((partition) => isInService(layout, partition)),
    )
  else repair(layout)
  const urgent = new Set(layout.changed())
  if (goal === 'even') {
    spread(layout, layout.movable())
    evenReplicas(layout)
    evenLeaders(layout)
  }
  const changed = layout.changed()
  return [...changed.filter((id) => urgent.has(id)), ...changed.filter((id) => !urgent.has(id))].map(
    (id) => ({
      groupId: id,
      from: layout.before(id),
      to: layout.replicasOf(id),
    }),
  )
}

/** Off the brokers that are to keep nothing, and as many replicas as the partition shall have. */
function repair(layout: Layout): void {
  for (const partition of layout.movable()) {
    const { groupId, replicationFactor } = partition
    for (const id of layout.replicasOf(groupId)) {
      const broker = layout.broker(id)
      if (broker?.keeps === true) continue
      const successor = layout.bestCandidate(groupId, id)
      if (successor !== undefined) layout.replace(groupId, id, successor)
      else if (broker?.isEvicted === true && layout.replicasOf(groupId).length > 1) layout.remove(groupId, id)
    }
    while (layout.replicasOf(groupId).length < replicationFactor) {
      const successor = layout.bestCandidate(groupId)
      if (successor === undefined) break
      layout.add(groupId, successor)
    }
    while (layout.replicasOf(groupId).length > replicationFactor)
      layout.remove(groupId, layout.mostLoaded(groupId))
  }
}

/** Moves replicas until no other broker would share less with the rest of their partition. */
function spread(layout: Layout, partitions: readonly PlanPartition[]): void {
  for (const { groupId } of partitions)
    for (let move = layout.spreadingMove(groupId); move !== undefined; move = layout.spreadingMove(groupId))
      layout.replace(groupId, move.from.id, move.to.id)
}

function isInService(layout: Layout, { replicas }: PlanPartition): boolean {
  return replicas.every((id) => layout.broker(id)?.takes === true)
}

/** From the fullest to the emptiest broker, as long as that makes the two more even. */
function evenReplicas(layout: Layout): void {
  for (;;) {
    const order = layout.balanced()
    const moved = order.some((low) =>
      order
        .toReversed()
        .some((high) => layout.loadOf(high) - layout.loadOf(low) >= 2 && moveOne(layout, high, low)),
    )
    if (!moved) return
  }
}

function moveOne(layout: Layout, from: BrokerId, to: BrokerId): boolean {
  const groupId = layout.cheapestMove(from, to)
  if (groupId === undefined) return false
  layout.replace(groupId, from, to)
  return true
}
