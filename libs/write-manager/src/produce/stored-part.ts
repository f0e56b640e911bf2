import type { PartitionInfo } from '@sluice/metadata'
import type { Stored } from './batch-accumulator.js'

/** A part of a produce call that is stored, and where. */
export interface StoredPart {
  readonly partition: PartitionInfo
  readonly stored: Stored
}
