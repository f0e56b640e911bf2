import type { KeyOutcome, RecordData } from '@sluice/domain'
import type { PartitionInfo } from '@sluice/metadata'
import type { Stored } from './batch-accumulator.js'
import type { PlacedPart } from './message-partitioner.js'

export interface StoredPart {
  readonly partition: PartitionInfo
  readonly stored: Stored
  /** Set for a source's batch with dedup keys: the records that this request has stored. */
  readonly added?: ReadonlySet<RecordData>
  /** Set if an earlier attempt of this request stored the message, and it has a dedup key. */
  readonly isOwnAttempt?: true
}

export interface Storing {
  readonly part: PlacedPart
  readonly stored: StoredPart | Promise<StoredPart>
}

export function storedEarlier(
  partition: PartitionInfo,
  { baseOffset, at }: KeyOutcome & { readonly kind: 'stored' },
): StoredPart {
  return { partition, stored: { baseOffset, durability: 'quorum', earlierAt: at } }
}

export function asDuplicate({ partition, stored }: StoredPart, at: number): StoredPart {
  return { partition, stored: { earlierAt: at, ...stored } }
}
