import { readBatchHeader } from '@sluice/domain'
import type { PartitionReplica } from '../replica/partition-replica.js'

/*
 * A compacted or joined batch has no producer id, so its messages count as committed. Open and aborted messages must
 * therefore never get into one.
 */

/** Returns the offset before which all batches are flushed, and all transactions have ended. */
export function stableEndOf({ flushedOffset, stableOffset }: PartitionReplica): number {
  return Math.min(flushedOffset, stableOffset)
}

export function isAbortedBatch({ committed }: PartitionReplica, batch: Uint8Array): boolean {
  const { producerId, baseOffset } = readBatchHeader(batch)
  return committed.transactions?.isAborted(producerId, baseOffset) === true
}
