import type { ProduceRequest } from '@sluice/contracts'
import type { BrokerError, Durability, KeyOutcome, RecordData } from '@sluice/domain'
import type { Clock } from '@sluice/foundation'
import type { MetadataState, PartitionInfo, TopicInfo } from '@sluice/metadata'
import type { PartIdentity, Stored } from './batching/batch-accumulator.js'
import type { RequestIdentity } from './request-identity.js'

/** A validated request, and the metadata that all later stages use. */
export interface PublishContext {
  readonly request: ProduceRequest
  readonly identity: RequestIdentity
  readonly topic: TopicInfo
  readonly cluster: Pick<MetadataState, 'settings' | 'consumerOfGroup'>
  readonly acks: Durability
  /** The timestamp of messages that have none. */
  readonly now: number
  /** The size of a clock jump that is in doubt, or 0. */
  readonly jumpMs: number
  readonly clock: Clock
  /** The partition for delayed messages, if the request has any, or if they may hold its dedup keys. */
  readonly scheduleLog: PartitionInfo | undefined
  /** The base of new tickets in that log. The records and the response must agree on it, even if it changes meanwhile. */
  readonly ticketBase: number
  /** Set if a timestamp is out of bounds. The request then succeeds only if an earlier attempt has stored it. */
  readonly timestampRejection: BrokerError | undefined
}

/** Messages of one request that go to one partition in one batch, under one idempotency key. */
export interface PlacedPart {
  readonly partition: PartitionInfo
  readonly records: readonly RecordData[]
  /** The indexes of these messages in the request. */
  readonly indexes: readonly number[]
  readonly sizeBytes: number
  readonly identity: PartIdentity
  /** Other partitions in which an earlier attempt may have stored the messages. */
  readonly earlier: readonly PartitionInfo[]
}

export interface StoredPart extends Stored {
  readonly partition: PartitionInfo
  /** Set for a source's batch with dedup keys: the records that this request has stored. */
  readonly added?: ReadonlySet<RecordData>
  /** Set if an earlier attempt of this request stored the message, and it has a dedup key. */
  readonly isOwnAttempt?: true
}

export interface PartWrite {
  readonly part: PlacedPart
  readonly stored: Promise<StoredPart>
}

export type StorePart = (part: PlacedPart) => Promise<StoredPart>

export function storedEarlier(
  partition: PartitionInfo,
  { baseOffset, at }: KeyOutcome & { readonly kind: 'stored' },
): StoredPart {
  return { partition, baseOffset, durability: 'quorum', earlierAt: at }
}

export async function asDuplicate(original: Promise<StoredPart>, at: number): Promise<StoredPart> {
  const stored = await original
  return { ...stored, earlierAt: stored.earlierAt ?? at }
}
