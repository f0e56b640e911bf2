import { encodeAbortedGap, readBatchHeader } from '@sluice/domain'
import { isAborted } from '../../replica/aborted-batches.js'
import type { HeldBatch } from '../../replica/page-cache.js'
import type { PartitionReplica } from '../../replica/partition-replica.js'

export interface VisibleBatch extends HeldBatch {
  /** The work of skipping the aborted batch that this empty one replaces, in bytes. Other batches do not have it. */
  readonly abortedBytes?: number
  /** Set if all of its messages were deleted individually. */
  readonly isErased?: true
}

/** The least work, in bytes, that a read counts for skipping an aborted batch, because each batch has a fixed cost. */
const ABORTED_BYTES_MIN = 4096

/**
 * Replaces aborted batches with empty ones, which leaves gaps in the offsets as compaction does. Call it without an
 * `await` after taking the batches from the cache, because the partition forgets an aborted range once the cache no
 * longer has its batches.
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
