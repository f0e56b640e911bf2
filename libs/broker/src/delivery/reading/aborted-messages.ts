import { encodeAbortedGap, readBatchHeader } from '@sluice/domain'
import { isAborted } from '../../replica/aborted-batches.js'
import type { HeldBatch } from '../../replica/page-cache.js'
import type { PartitionReplica } from '../../replica/partition-replica.js'

export interface VisibleBatch extends HeldBatch {
  /** Set if this empty batch replaces an aborted one: the work of skipping that, in bytes. */
  readonly abortedBytes?: number
  /** Set if all of its messages were deleted individually. */
  readonly isErased?: true
}

/** Skipping a smaller batch costs as much as skipping one of this size. */
const ABORTED_BYTES_MIN = 4096

/**
 * Replaces aborted batches with empty ones, which leaves gaps in the offsets as compaction does. The batches must have left
 * the cache without an `await` since, because their ranges are removed once the cache no longer has them.
 */
export function withoutAborted(
  batches: readonly HeldBatch[],
  replica: Pick<PartitionReplica, 'committed'>,
): readonly VisibleBatch[] {
  const { transactions } = replica.committed
  if (transactions?.hasAborted(batches[0]!.baseOffset, batches.at(-1)!.lastOffset + 1) !== true)
    return batches
  return batches.map((batch) => (isAborted(replica, batch) ? placeholderOf(batch) : batch))
}

/** True if the batch belongs to an open or an aborted transaction. */
export function isUncommitted(replica: PartitionReplica, batch: HeldBatch): boolean {
  if (isAborted(replica, batch)) return true
  if (batch.baseOffset < replica.stableOffset) return false
  const { producerId } = readBatchHeader(batch.bytes)
  const open = replica.committed.transactions?.open() ?? []
  return open.some((it) => it.producerId === producerId && (it.firstOffset ?? Infinity) <= batch.baseOffset)
}

function placeholderOf({ baseOffset, lastOffset, bytes: stored }: HeldBatch): VisibleBatch {
  const { maxTimestamp, leaderEpoch } = readBatchHeader(stored)
  return {
    baseOffset,
    lastOffset,
    bytes: encodeAbortedGap({ from: baseOffset, to: lastOffset + 1, maxTimestamp, leaderEpoch }),
    isSparse: true,
    abortedBytes: Math.max(stored.length, ABORTED_BYTES_MIN),
  }
}
