import {
  encodeSparseBatch,
  offsetsIn,
  readBatchHeader,
  sliceBatch,
  stampBatch,
  toOffset,
} from '@sluice/domain'
import { type ErasedOffsets, erasedOf, type PartitionInfo } from '@sluice/metadata'
import type { VisibleBatch } from './aborted-messages.js'

interface Rewritten {
  /** The partition's erased offsets at the time. Metadata is immutable, so a change replaces the array. */
  readonly version: unknown
  /** The batch without its erased messages. The reference is weak, because the caches' limits do not count these bytes. */
  readonly batch: WeakRef<VisibleBatch>
}

/**
 * Caches the rewritten batches by their stored bytes. A large batch would otherwise be encoded again for every message
 * that is read from it.
 */
const rewritten = new WeakMap<Uint8Array, Rewritten>()

/** Removes individually deleted dead letters, which leaves gaps in the offsets as compaction does. */
export function withoutErased(
  batches: readonly VisibleBatch[],
  info: Pick<PartitionInfo, 'erased' | 'erasedRuns'>,
): readonly VisibleBatch[] {
  const version = info.erasedRuns ?? info.erased
  if (version === undefined) return batches
  const erased = erasedOf(info)
  return batches.map((stored) => {
    const known = rewritten.get(stored.bytes)
    const cached = known?.version === version ? known.batch.deref() : undefined
    if (cached !== undefined) return cached
    if (erased.count(stored.baseOffset, stored.lastOffset + 1) === 0) return stored
    const batch = withGaps(stored, erased)
    rewritten.set(stored.bytes, { version, batch: new WeakRef(batch) })
    return batch
  })
}

/** Returns a batch without its erased messages. It decodes only the messages that are left. */
function withGaps(
  { baseOffset, lastOffset, bytes: stored }: VisibleBatch,
  erased: ErasedOffsets,
): VisibleBatch {
  const offsetCount = lastOffset + 1 - baseOffset
  const kept = offsetsIn(stored, erased.firstKept(baseOffset), lastOffset + 1).filter(
    (offset) => !erased.has(offset),
  )
  if (kept.length > 0)
    return {
      baseOffset,
      lastOffset,
      bytes: sliceBatch(stored, baseOffset, offsetCount, kept),
      isSparse: true,
    }
  const { maxTimestamp, leaderEpoch } = readBatchHeader(stored)
  const bytes = encodeSparseBatch({ records: [], offsetCount, maxTimestamp })
  stampBatch(bytes, toOffset(baseOffset), leaderEpoch)
  return { baseOffset, lastOffset, bytes, isSparse: true, isErased: true }
}
