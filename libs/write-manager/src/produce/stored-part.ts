import type { PartitionInfo } from '@sluice/metadata'
import type { Stored } from './batch-accumulator.js'
import type { PlacedPart } from './message-partitioner.js'

/** The position at which a part of a produce request is stored. */
export interface StoredPart {
  readonly partition: PartitionInfo
  readonly stored: Stored
}

/** A part of a produce request, with the position at which it is or will be stored. */
export interface Storing {
  readonly part: PlacedPart
  readonly stored: StoredPart | Promise<StoredPart>
}
