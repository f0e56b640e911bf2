import { dropAbandoned } from './lease-cleanup.js'
import type { PartitionLeader, PartitionReplica } from '../replica/partition-replica.js'

/** Per consumer and partition. That is about 200,000 small results. */
export const CONSUMER_OUTCOME_BYTES_MAX = 16 * 1024 * 1024
/** An eviction frees a little more than it must, so that the next one does not follow immediately. */
const KEPT_SHARE = 15 / 16

/** Call it after proposing outcomes. */
export function evictExcess(leader: PartitionLeader, consumerId: number): void {
  if (leader.isCurrent) evict(leader, consumerId, { before: 0, bytesMax: CONSUMER_OUTCOME_BYTES_MAX })
}

/** A failure is ignored, because the next round of `OutcomeRetention` repeats the eviction. */
function evict(
  leader: PartitionLeader,
  consumerId: number,
  limits: { readonly before: number; readonly bytesMax: number },
): void {
  const { bytes = 0, oldestAt = Infinity } = leader.proposedLeases(consumerId).outcomes ?? {}
  const { before } = limits
  const isTooLarge = bytes > limits.bytesMax
  if (oldestAt >= (isTooLarge ? Infinity : before)) return
  const bytesMax = Math.floor(limits.bytesMax * (isTooLarge ? KEPT_SHARE : 1))
  leader.updateConsumer({ kind: 'evict', consumerId, before, bytesMax }).catch(() => undefined)
}

interface OutcomeRetentionParts {
  /** For all of the broker's replicas together. */
  readonly bytesMax: number
  readonly isOpen: (replica: PartitionReplica) => boolean
  /** Returns `undefined` while this broker does not know the consumer or the time. */
  readonly retentionMsOf: (consumerId: number) => number | undefined
}

/** Evicts outcomes by age and size, and cancels the jobs whose worker has vanished while they were being cancelled. */
export class OutcomeRetention {
  readonly #parts: OutcomeRetentionParts
  readonly #holders = new Set<PartitionReplica>()

  constructor(parts: OutcomeRetentionParts) {
    this.#parts = parts
  }

  /** @param changed the replicas that may have received their first outcome */
  enforce(changed: Iterable<PartitionReplica>): void {
    for (const replica of changed) if (replica.committed.jobConsumers.size > 0) this.#holders.add(replica)
    const sizes: number[] = []
    for (const replica of this.#holders) {
      const { jobConsumers } = replica.committed
      if (jobConsumers.size === 0 || !this.#parts.isOpen(replica)) this.#holders.delete(replica)
      else for (const { table } of jobConsumers.values()) sizes.push(table!.outcomes!.bytes)
    }
    const bytesMax = Math.min(fairShare(sizes, this.#parts.bytesMax), CONSUMER_OUTCOME_BYTES_MAX)
    for (const replica of this.#holders) if (replica.isLeading) this.#enforceIn(replica.leader(), bytesMax)
  }

  #enforceIn(leader: PartitionLeader, bytesMax: number): void {
    for (const [consumerId, { table }] of leader.replica.committed.jobConsumers) {
      if (table!.index.hasCancelling) dropAbandoned(leader, consumerId)?.catch(() => undefined)
      const before = Math.max(
        leader.replica.appendTime - (this.#parts.retentionMsOf(consumerId) ?? Infinity),
        0,
      )
      evict(leader, consumerId, { before, bytesMax })
    }
  }
}

/** Returns the size to which the largest holders must shrink, so that a busy group cannot evict a quiet one's outcomes. */
function fairShare(sizes: readonly number[], bytesMax: number): number {
  if (sizes.reduce((sum, size) => sum + size, 0) <= bytesMax) return Infinity
  let leftBytes = bytesMax
  let leftCount = sizes.length
  for (const size of sizes.toSorted((a, b) => a - b)) {
    if (size * leftCount > leftBytes) break
    leftBytes -= size
    leftCount--
  }
  return leftBytes / leftCount
}
