import type { PartitionClient } from '@sluice/broker-client'
import type { RpcRequest, RpcResponse } from '@sluice/contracts'
import type { Clock } from '@sluice/foundation'
import type { MetadataState } from '@sluice/metadata'
import type { BatchRange, Stores } from '@sluice/persistence'
import type { Logger } from 'pino'
import type { PartitionReader } from '../delivery/reading/partition-reader.js'

export interface SchedulingParts {
  readonly indexes: Stores['scheduleIndexes']
  readonly messages: Stores['scheduledMessages']
  readonly reader: PartitionReader
  /** Reads stored batches, and omits the damaged ones. */
  readonly intactRuns: (range: BatchRange) => AsyncIterable<readonly { readonly bytes: Uint8Array }[]>
  /** Returns no page for this broker itself. */
  readonly readPeerIndex: (
    brokerId: number,
    call: RpcRequest<'SCHEDULE_INDEX_READ'>,
  ) => Promise<RpcResponse<'SCHEDULE_INDEX_READ'>>
  /** Sends due messages to the leaders of their partitions. */
  readonly client: Pick<PartitionClient, 'produce' | 'read'>
  readonly metadata: () => MetadataState
  readonly waitingMax: number
  /** When this broker was last restored from a backup, in milliseconds since the epoch. */
  readonly restoredAt?: number | undefined
  readonly clock: Clock
  readonly logger: Logger
}
