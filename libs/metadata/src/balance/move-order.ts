import type { MoveOrder } from '../command/command-fields.js'
import type { MetadataState } from '../state/metadata-state.js'

interface Ranked {
  readonly order: MoveOrder
  readonly liveCount: number
  /** The number of further failures that the partition survives, or -1 or less if it has no quorum. */
  readonly spareCount: number
}

/**
 * Starts with the partitions that have fewer live replicas than their replication factor: first those that survive the
 * fewest failures, and among those the smallest. The fully replicated ones keep their order. A partition without a
 * quorum comes last, because its move would only time out.
 * @param missing the brokers that are unreachable, but may not be marked as dead yet
 */
export function leastProtectedFirst(
  state: MetadataState,
  orders: readonly MoveOrder[],
  missing: readonly number[],
): readonly MoveOrder[] {
  const degraded: Ranked[] = []
  const whole: MoveOrder[] = []
  const stalled: MoveOrder[] = []
  for (const order of orders) {
    const liveCount = liveCountOf(state, order.from, missing)
    const spareCount = liveCount - Math.floor(order.from.length / 2) - 1
    const { replicationFactor } = state.topic(state.partitionByGroup(order.groupId)!.topic)!
    if (spareCount < 0) stalled.push(order)
    else if (liveCount < replicationFactor) degraded.push({ order, liveCount, spareCount })
    else whole.push(order)
  }
  degraded.sort(
    (a, b) => a.spareCount - b.spareCount || a.liveCount - b.liveCount || a.order.bytes - b.order.bytes,
  )
  return [...degraded.map(({ order }) => order), ...whole, ...stalled]
}

/** Returns true if a majority of the replicas that a move starts from is live. Only then can the move progress. */
export function hasQuorum(
  state: MetadataState,
  { from }: Pick<MoveOrder, 'from'>,
  missing: readonly number[] = [],
): boolean {
  return 2 * liveCountOf(state, from, missing) > from.length
}

function liveCountOf(state: MetadataState, ids: readonly number[], missing: readonly number[]): number {
  return ids.filter((id) => state.healthCheck('broker', id)?.status === 'alive' && !missing.includes(id))
    .length
}
