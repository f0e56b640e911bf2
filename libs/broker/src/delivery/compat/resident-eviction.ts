import type { PartitionLeader } from '../../replica/partition-replica.js'

/**
 * The size of the outcomes that stay in memory at feature level 6, per consumer and partition. That is about 200,000
 * small results.
 */
export const RESIDENT_OUTCOME_BYTES_MAX = 16 * 1024 * 1024
/** The share of the limit that an eviction keeps, so that the next eviction does not follow immediately. */
const KEPT_SHARE = 15 / 16

/** Evicts a consumer's outcomes that exceed the size limit. Call it after proposing outcomes. */
export function evictExcess(leader: PartitionLeader, consumerId: number): void {
  if (leader.isCurrent) evictResident(leader, consumerId, { before: 0, bytesMax: RESIDENT_OUTCOME_BYTES_MAX })
}

/**
 * Proposes to evict the outcomes that are too old or exceed the size. A failure is ignored, because the next round of
 * `OutcomeRetention` repeats the eviction.
 */
export function evictResident(
  leader: PartitionLeader,
  consumerId: number,
  limits: { readonly before: number; readonly bytesMax: number },
): void {
  const { bytes = 0, oldestAt = Infinity } = leader.proposedLeases(consumerId).residentOutcomes ?? {}
  const { before } = limits
  const isTooLarge = bytes > limits.bytesMax
  if (oldestAt >= (isTooLarge ? Infinity : before)) return
  const bytesMax = Math.floor(limits.bytesMax * (isTooLarge ? KEPT_SHARE : 1))
  leader.updateConsumer({ kind: 'evict', consumerId, before, bytesMax }).catch(() => undefined)
}
