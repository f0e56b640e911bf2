import type { MemberParts } from '../member-parts.js'
import type { RepairingReads } from '../repair/repairing-reads.js'
import { ConsumerFetches } from './consumer-fetches.js'
import type { TermsOf } from './filing/key-queues.js'
import { PartitionReader } from './reading/partition-reader.js'
import type { FenceMetadata } from './groups/takeover-fence.js'

interface Needs extends Pick<MemberParts, 'clock'> {
  readonly reads: RepairingReads
  readonly wasDeregistered: (consumerId: number) => boolean
  readonly termsOf: TermsOf
  readonly metadata: FenceMetadata
}

export function openDelivery({ reads, clock, wasDeregistered, termsOf, metadata }: Needs): ConsumerFetches {
  const reader = new PartitionReader({
    readBatches: (raftGroupId, offset, bytesMax) => reads.batches.read(raftGroupId, offset, bytesMax),
    scattered: reads.batches,
    offsetAtTime: (raftGroupId, ms) => reads.offsetAtTime(raftGroupId, ms, clock.now()),
    timestampsAt: (raftGroupId, offsets) => reads.batches.timestampsAt(raftGroupId, offsets),
    sparseBatches: (raftGroupId, range) => reads.batches.sparseBatches(raftGroupId, range),
    wasCompacted: async (raftGroupId) => (await reads.batches.extent(raftGroupId))?.isCompacted === true,
  })
  return new ConsumerFetches(reader, wasDeregistered, termsOf, metadata)
}
