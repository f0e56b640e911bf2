import type { PartitionInfo } from '@sluice/metadata'
import type { Stored } from './batch-accumulator.js'
import type { PlacedPart } from './message-partitioner.js'

/** A part of a produce call that is stored, and where. */
export interface StoredPart {
  readonly partition: PartitionInfo
  readonly stored: Stored
}

/** A part, and where it is or will be stored. */
export interface Storing {
  readonly part: PlacedPart
  readonly stored: StoredPart | Promise<StoredPart>
}
