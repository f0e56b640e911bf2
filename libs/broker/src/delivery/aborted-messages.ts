import { encodeSparseBatch, readBatchHeader, stampBatch, toOffset } from '@sluice/domain'
import { isAborted } from '../replica/aborted-batches.js'
import type { HeldBatch } from '../replica/page-cache.js'
import type { PartitionReplica } from '../replica/partition-replica.js'

export interface VisibleBatch extends HeldBatch {
  /** Set if this empty batch replaces an aborted one: the work of skipping that, in bytes. */
  readonly abortedBytes?: number
}

/** Skipping a smaller batch costs as much as skipping one of this size. */
const ABORTED_BYTES_MIN = 4096

const placeholders = new WeakSet<Uint8Array>()

/** Replaces aborted batches with empty ones, which leaves gaps in the offsets as compaction does. */
export function withoutAborted(
  batches: readonly HeldBatch[],
  replica: PartitionReplica,
): readonly VisibleBatch[] {
  const { transactions } = replica.committed
  if (transactions?.hasAborted(batches[0]!.baseOffset, batches.at(-1)!.lastOffset + 1) !== true)
    return batches
  return batches.map((batch) => (isAborted(replica, batch) ? placeholderOf(batch) : batch))
}

export function replacesAborted(batch: Uint8Array): boolean {
  return placeholders.has(batch)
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
  const bytes = encodeSparseBatch({ records: [], offsetCount: lastOffset + 1 - baseOffset, maxTimestamp })
  stampBatch(bytes, toOffset(baseOffset), leaderEpoch)
  placeholders.add(bytes)
  return {
    baseOffset,
    lastOffset,
    bytes,
    isSparse: true,
    abortedBytes: Math.max(stored.length, ABORTED_BYTES_MIN),
  }
}
