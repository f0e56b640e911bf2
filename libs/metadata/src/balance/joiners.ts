import { type BrokerInfo, isLeaving, type PartitionInfo } from '../entities/entities.js'
import { wantedReplicas } from '../entities/replica-move.js'
import type { PlannedMove } from '../plan/plan.js'
import type { MetadataState } from '../state/metadata-state.js'

/** What a broker has seen of the joining brokers. One that has only just appeared or disappeared is in neither list. */
export interface Joiners {
  readonly absent: readonly number[]
  readonly steady: readonly number[]
}

export const NO_JOINERS: Joiners = { absent: [], steady: [] }

/** Returns the only broker that has completed its join and is staying, unless there are several. */
export function loneBroker(state: MetadataState): BrokerInfo | undefined {
  const members = state.brokers().filter((broker) => broker.state !== 'joining' && !isLeaving(broker))
  return members.length === 1 ? members[0] : undefined
}

/** Returns the partitions that a lone broker must take back, because they cannot commit without an absent broker. */
export function withdrawals(
  state: MetadataState,
  brokerId: number,
  absent: readonly number[],
): readonly PartitionInfo[] {
  const lone = loneBroker(state)?.id
  if (lone !== brokerId) return []
  const needsAbsent = (ids: readonly number[]): boolean =>
    ids.length === 2 && ids.includes(lone) && ids.some((id) => absent.includes(id))
  return [...state.partitions()].filter((partition) => {
    const wanted = wantedReplicas(partition)
    return needsAbsent(wanted) || (needsAbsent(partition.replicas) && wanted.some((id) => id !== lone))
  })
}

/** Returns true if one of a plan's open moves could only time out, because of an absent broker. */
export function awaitsAbsent(
  state: MetadataState,
  moves: readonly PlannedMove[],
  { absent }: Joiners,
): boolean {
  if (absent.length === 0) return false
  return moves.some(({ groupId, from, to, state: progress, moveId }) => {
    const isReplaced = progress === 'moving' && state.partitionByGroup(groupId)?.moveId !== moveId
    return to.some((id) => absent.includes(id) && (isReplaced || !from.includes(id)))
  })
}

/**
 * Returns true if the cluster may come to depend on a joining broker. The second broker of a cluster must be steady,
 * unless a third is there too, because the loss of one of two needs a forced recovery.
 */
export function mayComplete(state: MetadataState, { id }: BrokerInfo, { absent, steady }: Joiners): boolean {
  const present = state.brokers().filter((broker) => !absent.includes(broker.id) && !isLeaving(broker))
  return present.length !== 2 || steady.includes(id)
}
