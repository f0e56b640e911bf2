import type { BrokerId } from '@sluice/domain'
import type { PartitionInfo, TopicInfo } from '../entities/entities.js'
import { mayHold } from '../entities/replica-move.js'
import { isRunning, type PlannedMove } from '../plan/plan.js'
import type { MetadataState } from '../state/metadata-state.js'

/**
 * Returns true if a partition has fewer replicas than its replication factor and a broker can take another. This
 * happens when the factor was raised, or when the partition was created while too few brokers were alive.
 */
export function lacksReplicas(state: MetadataState, takers: readonly BrokerId[]): boolean {
  return state
    .topics()
    .some(({ replicationFactor, partitions }) =>
      partitions.some(
        ({ replicas, departing, departed, move }) =>
          replicas.length < replicationFactor &&
          move === undefined &&
          takers.some((id) => ![...replicas, ...departing, ...departed].includes(id)),
      ),
    )
}

/** Returns true if a partition has more replicas than its replication factor, which happens when the factor was lowered. */
export function hasSurplusReplicas(state: MetadataState): boolean {
  return state
    .topics()
    .some(({ replicationFactor, partitions }) =>
      partitions.some(({ replicas, move }) => replicas.length > replicationFactor && move === undefined),
    )
}

/**
 * Returns true if one of a plan's open moves removes replicas that are no longer surplus, because the replication factor
 * was raised after the plan started. A replica on an evicted or dead broker is never wanted.
 */
export function dropsWantedReplicas(state: MetadataState, moves: readonly PlannedMove[]): boolean {
  return moves.some(({ groupId, from, to }) => {
    if (to.length >= from.length) return false
    const partition = state.partitionByGroup(groupId)
    if (partition === undefined) return false
    const usable = from.filter(
      (id) =>
        (state.broker(id)?.state ?? 'evicted') !== 'evicted' &&
        state.healthCheck('broker', id)?.status !== 'dead',
    )
    return to.length < Math.min(usable.length, state.topic(partition.topic)!.replicationFactor)
  })
}

/** Returns true if a move leaves its partition with too few replicas, although a broker could now take one. */
export function dropsReplaceable(
  state: MetadataState,
  moves: readonly PlannedMove[],
  takers: readonly BrokerId[],
): boolean {
  return moves.some(({ groupId, from, to }) => {
    const partition = to.length < from.length ? state.partitionByGroup(groupId) : undefined
    if (partition === undefined || to.length >= state.topic(partition.topic)!.replicationFactor) return false
    return takers.some((id) => !from.includes(id) && !to.includes(id) && mayHold(partition, id))
  })
}

/** Returns the partitions that a topic's replication factor applies to: its own, and its schedule log. */
export function replicatedPartitions(state: MetadataState, topic: TopicInfo): readonly PartitionInfo[] {
  const log = state.scheduleLog(topic.name)
  return log === undefined ? topic.partitions : [...topic.partitions, log]
}

/**
 * Returns true if every partition of a topic has as many replicas as its replication factor, and no replica move of the
 * topic is in progress or planned. Such a move could still carry out an earlier, lower factor.
 */
export function isReplicationSettled(state: MetadataState, topic: TopicInfo): boolean {
  const moves = isRunning(state.plan) ? state.plan.moves : []
  const planned = new Set(moves.filter((move) => move.state === 'waiting').map(({ groupId }) => groupId))
  return replicatedPartitions(state, topic).every(
    ({ groupId, replicas, move }) =>
      replicas.length === topic.replicationFactor && move === undefined && !planned.has(groupId),
  )
}
