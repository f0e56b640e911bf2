import type { PartitionStore } from '@sluice/persistence'
import type { MemberParts } from '../member-parts.js'
import { ConsumerFetches } from './consumer-fetches.js'
import type { TermsOf } from './key-queues.js'
import { PartitionReader } from './partition-reader.js'

interface Needs extends Pick<MemberParts, 'database' | 'batches' | 'clock'> {
  readonly store: PartitionStore
  readonly wasDeregistered: (consumerId: number) => boolean
  readonly termsOf: TermsOf
}

export function openDelivery({
  database,
  batches,
  store,
  clock,
  wasDeregistered,
  termsOf,
}: Needs): ConsumerFetches {
  const reader = new PartitionReader({
    readBatches: (raftGroupId, offset, bytesMax) => batches.read(raftGroupId, offset, bytesMax),
    offsetAtTime: (raftGroupId, ms) => store.offsetAtTime(database, raftGroupId, ms, clock.now()),
  })
  return new ConsumerFetches(reader, wasDeregistered, termsOf)
}
