import type { MemberParts } from '../member-parts.js'
import type { RepairingReads } from '../repair/repairing-reads.js'
import { ConsumerFetches } from './consumer-fetches.js'
import type { TermsOf } from './key-queues.js'
import { PartitionReader } from './partition-reader.js'

interface Needs extends Pick<MemberParts, 'clock'> {
  readonly reads: RepairingReads
  readonly wasDeregistered: (consumerId: number) => boolean
  readonly termsOf: TermsOf
}

export function openDelivery({ reads, clock, wasDeregistered, termsOf }: Needs): ConsumerFetches {
  const reader = new PartitionReader({
    readBatches: (raftGroupId, offset, bytesMax) => reads.batches.read(raftGroupId, offset, bytesMax),
    offsetAtTime: (raftGroupId, ms) => reads.offsetAtTime(raftGroupId, ms, clock.now()),
  })
  return new ConsumerFetches(reader, wasDeregistered, termsOf)
}
