import type { LeaseClient, MetadataFollower, PartitionClient } from '@sluice/broker-client'
import type { ConsumerDirectory } from '../consumer-directory.js'
import type { MoverParts } from '../leases/message-mover.js'

export interface RedriveParts extends MoverParts {
  readonly directory: ConsumerDirectory
  readonly metadata: Pick<MetadataFollower, 'state' | 'propose' | 'refresh'>
  readonly partitions: Pick<PartitionClient, 'read' | 'produce' | 'trim' | 'offsets' | 'position'>
  readonly leaseClient: Pick<LeaseClient, 'resolveFailures' | 'countUnmoved'>
}

/**
 * Checks that the caller may publish to the topic that a dead letter came from.
 * @throws BrokerError FORBIDDEN
 */
export type CheckOrigin = (topic: string) => void
