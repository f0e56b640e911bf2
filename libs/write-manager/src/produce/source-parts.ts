import { type PartitionClient, sendSourceBatch } from '@sluice/broker-client'
import { BrokerError, type SourceRecord, ticketHash } from '@sluice/domain'
import type { PartitionInfo } from '@sluice/metadata'
import type { BatchAccumulators } from './batch-accumulators.js'
import type { DedupKeyGuard } from './dedup-key-guard.js'
import { DuplicateTickets } from './duplicate-tickets.js'
import { keyIdentityOf, type PlacedPart, type Placing, storedRecordOf } from './message-partitioner.js'
import { sizeOfRecord } from './message-record.js'
import { sharedIdempotencyKey } from './request-identity.js'
import { permanentPartitionOf } from './scheduled-record.js'
import { storedEarlier, type StoredPart, type Storing } from './stored-part.js'

/** The maximum size of a request with a source position and several messages, because it cannot be split. */
const SOURCE_BYTES_MAX = 4 * 1024 * 1024

interface Senders {
  readonly accumulators: Pick<BatchAccumulators, 'send'>
  readonly client: Pick<PartitionClient, 'addTickets' | 'advanceSource'>
  readonly guard: DedupKeyGuard
  readonly timeoutMs: number
}

interface SourcePart extends PlacedPart {
  readonly records: readonly SourceRecord[]
}

/** The first message of a request with a dedup key. */
type Firsts = ReadonlyMap<string, { readonly partition: PartitionInfo; readonly record: SourceRecord }>

/**
 * Stores a request that has a source position, as one batch for each partition. The division depends only on the request,
 * so every write manager sends a retry to the same partitions, however much later it comes.
 * @throws BrokerError INVALID_REQUEST or PAYLOAD_TOO_LARGE, before anything is sent
 */
export async function storeFromSource(placing: Placing, senders: Senders): Promise<readonly Storing[]> {
  const { parts, firsts } = divide(placing)
  if (firsts.size === 0)
    return parts.map((part) => ({ part, stored: store(placing, part, part.records, senders) }))
  const tickets = new DuplicateTickets()
  const storing = await senders.guard.withKeys(placing, firsts, (known) => {
    for (const [hash, original] of known) tickets.originals.set(hash, original)
    const isNew = (record: SourceRecord): boolean =>
      record.keyHash === undefined ||
      (!known.has(record.keyHash) && firsts.get(record.keyHash)!.record === record)
    return parts.map((part) => ({
      part,
      stored: store(placing, part, part.records.filter(isNew), { ...senders, tickets }),
    }))
  })
  await tickets.store(senders.client, senders.timeoutMs)
  return storing
}

function divide(placing: Placing): { readonly parts: readonly SourcePart[]; readonly firsts: Firsts } {
  const { request, topic, now } = placing
  const source = request.source!
  const contents = new Map<PartitionInfo, { records: SourceRecord[]; places: number[] }>()
  const firsts = new Map<string, { partition: PartitionInfo; record: SourceRecord }>()
  let sizeBytes = 0
  for (const [place, message] of request.messages.entries()) {
    const keyed = keyIdentityOf(message, placing)
    const plain = storedRecordOf(message, placing)
    const tickets = message.ticket === undefined ? undefined : [ticketHash(keyed!.keyHash, message.ticket)]
    const record = keyed === undefined ? plain : { ...plain, ...keyed, tickets }
    const partition =
      message.delay === undefined
        ? (permanentPartitionOf(topic, message.partition, record.key, keyed?.keyHash) ??
          topic.partitions[source.position % topic.keyPartitions]!)
        : placing.scheduleLog!
    if (keyed !== undefined && !firsts.has(keyed.keyHash)) firsts.set(keyed.keyHash, { partition, record })
    const content = contents.get(partition) ?? { records: [], places: [] }
    contents.set(partition, content)
    content.records.push(record)
    content.places.push(place)
    sizeBytes += sizeOfRecord(record)
  }
  if (sizeBytes > SOURCE_BYTES_MAX && request.messages.length > 1)
    throw new BrokerError(
      'PAYLOAD_TOO_LARGE',
      `the messages of a request with a source may have ${SOURCE_BYTES_MAX} bytes, not ${sizeBytes}`,
      { field: 'messages' },
    )
  const parts = Array.from(contents, ([partition, content]) => {
    const id = source.token ?? sharedIdempotencyKey('', request.messages, content)
    return { ...content, partition, sizeBytes, identity: { id, at: now }, earlier: [] }
  })
  return { parts, firsts }
}

/** @param candidates the part's records, without the known duplicates */
async function store(
  { request, now }: Placing,
  { partition, identity, records }: SourcePart,
  candidates: readonly SourceRecord[],
  { accumulators, client, timeoutMs, tickets }: Senders & { readonly tickets?: DuplicateTickets },
): Promise<StoredPart> {
  const source = { ...request.source!, token: identity.id }
  const { sent, holders, response } = await sendSourceBatch(candidates, { source, now }, (batch) =>
    accumulators.send(partition, batch, { timeoutMs, acks: 'quorum' }),
  )
  // Without the position, a resent request would store the duplicates once their keys are free.
  const { baseOffset, duplicate } =
    response ?? (await client.advanceSource(partition.groupId, source, { timeoutMs }))
  const stored = {
    baseOffset,
    durability: 'quorum' as const,
    logAppendTime: response?.logAppendTime,
    ...(duplicate ? { earlierAt: now } : {}),
  }
  if (tickets === undefined || records.every(({ keyHash }) => keyHash === undefined))
    return { partition, stored }
  if (duplicate) return { partition, stored, added: new Set() }
  const added = new Set(sent)
  for (const [hash, holder] of holders)
    if (holder.kind === 'stored') tickets.originals.set(hash, storedEarlier(partition, holder))
  for (const [i, { keyHash, hold }] of sent.entries())
    if (keyHash !== undefined)
      tickets.originals.set(
        keyHash,
        storedEarlier(partition, { kind: 'stored', baseOffset: baseOffset + i, at: hold?.dueAt ?? now }),
      )
  tickets.duplicates.push(...records.filter((record) => !added.has(record)))
  return { partition, stored, added }
}
