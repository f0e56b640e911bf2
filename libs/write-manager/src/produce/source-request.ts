import { type PartitionClient, sendSourceBatch } from '@sluice/broker-client'
import { dueTimeOf, type MessageInput } from '@sluice/contracts'
import { BrokerError, receiptHeader, type SourceRecord, ticketHash, ticketJobId } from '@sluice/domain'
import type { PartitionInfo } from '@sluice/metadata'
import type { BatchAccumulators } from './batching/batch-accumulators.js'
import type { DedupKeyGuard } from './dedup/dedup-key-guard.js'
import { supersedes } from './dedup/late-jobs.js'
import { delayStartOf } from './delays/delay-start.js'
import { ticketBaseBytesOf } from './delays/scheduled-record.js'
import { keyIdentityOf, storedRecordOf } from './message-partitioner.js'
import { sizeOfRecord } from './message-record.js'
import {
  type PartWrite,
  type PlacedPart,
  type PublishContext,
  storedEarlier,
  type StoredPart,
} from './part.js'
import { permanentPartition } from './partition-chooser.js'
import { sharedIdempotencyKey } from './request-identity.js'

/** The maximum size of a request with a source position and several messages, because it cannot be split. */
const SOURCE_BYTES_MAX = 4 * 1024 * 1024

export interface SourceServices {
  readonly accumulators: Pick<BatchAccumulators, 'send'>
  readonly client: Pick<PartitionClient, 'addTickets' | 'advanceSource'>
  readonly guard: DedupKeyGuard
  readonly timeoutMs: number
}

interface SourcePart extends PlacedPart {
  readonly records: readonly SourceRecord[]
}

/** What is needed to point the tickets of a request's duplicates to their originals. */
interface Tickets {
  /** By the hash of the dedup key. `earlierAt` is set. */
  readonly originals: Map<string, StoredPart | Promise<StoredPart>>
  /** The records that this attempt has left out permanently. A resent request has none, because their keys may have moved on. */
  readonly duplicates: SourceRecord[]
}

/** The first message of a request with a dedup key. */
type Firsts = ReadonlyMap<
  string,
  Pick<PlacedPart, 'partition' | 'indexes'> & { readonly record: SourceRecord }
>

/**
 * Stores a request that has a source position, as one batch for each partition. The division depends only on the request,
 * so every write manager sends a retry to the same partitions, however much later it comes.
 * @throws BrokerError INVALID_REQUEST or PAYLOAD_TOO_LARGE, before anything is sent
 */
export async function storeFromSource(
  context: PublishContext,
  services: SourceServices,
): Promise<readonly PartWrite[]> {
  const finding = services.guard.findPassedOver(context)
  const { parts, firsts } = divide(context, finding && (await finding))
  if (firsts.size === 0)
    return parts.map((part) => ({ part, stored: store(context, part, part.records, services) }))
  const tickets: Tickets = { originals: new Map(), duplicates: [] }
  const writes = await services.guard.withKeys(context, firsts, (known) => {
    for (const [hash, original] of known) tickets.originals.set(hash, original)
    const isNew = (record: SourceRecord): boolean =>
      record.keyHash === undefined ||
      (!known.has(record.keyHash) && firsts.get(record.keyHash)!.record === record)
    return parts.map((part) => ({
      part,
      stored: store(context, part, part.records.filter(isNew), services, tickets),
    }))
  })
  await storeTickets(tickets, services)
  return writes
}

/** @param passedOver the indexes of messages that cannot be the first with their dedup keys */
function divide(
  context: PublishContext,
  passedOver?: ReadonlySet<number>,
): { readonly parts: readonly SourcePart[]; readonly firsts: Firsts } {
  const { request, topic, now } = context
  const source = request.source!
  const contents = new Map<PartitionInfo, { records: SourceRecord[]; indexes: number[] }>()
  const firsts = new Map<string, { partition: PartitionInfo; indexes: [number]; record: SourceRecord }>()
  let sizeBytes = 0
  for (const [index, message] of request.messages.entries()) {
    const keyed = keyIdentityOf(message, context)
    const ticket = keyed === undefined ? request.tickets?.[index] : undefined
    const plain =
      ticket === undefined ? storedRecordOf(message, context) : ticketedRecordOf(message, ticket, context)
    const tickets = message.ticket === undefined ? undefined : [ticketHash(keyed!.keyHash, message.ticket)]
    const stored = withReceipt(plain, message, message.ticket ?? ticket)
    const record = keyed === undefined ? stored : { ...stored, ...keyed, tickets }
    const partition =
      message.delay === undefined
        ? (permanentPartition(topic, message.partition, record.key, keyed?.keyHash) ??
          topic.partitions[source.position % topic.keyPartitions]!)
        : context.scheduleLog!
    const first = keyed && firsts.get(keyed.keyHash)
    if (
      keyed !== undefined &&
      passedOver?.has(index) !== true &&
      (first === undefined || supersedes(message, request.messages[first.indexes[0]]!, context))
    )
      firsts.set(keyed.keyHash, { partition, indexes: [index], record })
    const content = contents.get(partition) ?? { records: [], indexes: [] }
    contents.set(partition, content)
    content.records.push(record)
    content.indexes.push(index)
    // The limit excludes what the cluster adds, so that a request that has met it once always does.
    sizeBytes += sizeOfRecord(plain) - ticketBaseBytesOf(message, context)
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

function ticketedRecordOf(message: MessageInput, ticket: string, context: PublishContext): SourceRecord {
  const { delay } = message
  const dueAt = delay && dueTimeOf(delay, delayStartOf(delay, context))
  return { ...storedRecordOf({ ...message, ticket }, context), keyless: { ticket, dueAt } }
}

/** A delayed message gets its receipt id when it is released. */
function withReceipt(
  record: SourceRecord,
  { delay, dedupKey = '' }: MessageInput,
  ticket: string | undefined,
): SourceRecord {
  if (ticket === undefined || delay !== undefined) return record
  return { ...record, headers: [...record.headers, receiptHeader(ticketJobId(ticket, dedupKey))] }
}

/** @param candidates the part's records, without the known duplicates */
async function store(
  { request, now }: PublishContext,
  { partition, identity, records }: SourcePart,
  candidates: readonly SourceRecord[],
  { accumulators, client, timeoutMs }: SourceServices,
  tickets?: Tickets,
): Promise<StoredPart> {
  const source = { ...request.source!, token: identity.id }
  const { sent, holders, response } = await sendSourceBatch(candidates, { source, now }, (batch) =>
    accumulators.send(partition, batch, { timeoutMs, acks: 'quorum' }),
  )
  // Without the position, a resent request would store the duplicates once their keys are free.
  const { baseOffset, duplicate } =
    response ?? (await client.advanceSource(partition.groupId, source, { timeoutMs }))
  const stored: StoredPart = {
    partition,
    baseOffset,
    durability: 'quorum',
    logAppendTime: response?.logAppendTime,
    earlierAt: duplicate ? now : undefined,
  }
  if (tickets === undefined || records.every(({ keyHash }) => keyHash === undefined)) return stored
  if (duplicate) return { ...stored, added: new Set() }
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
  return { ...stored, added }
}

/** A failure leaves the tickets unknown. It is not reported, because resending the request would not store them. */
async function storeTickets(
  { originals, duplicates }: Tickets,
  { client, timeoutMs }: SourceServices,
): Promise<void> {
  const byPartition = new Map<PartitionInfo, Parameters<PartitionClient['addTickets']>[1][number][]>()
  for (const { keyHash, tickets = [] } of duplicates)
    for (const hash of tickets) {
      const original = await originals.get(keyHash!)
      if (original === undefined) continue
      const rows = byPartition.get(original.partition) ?? []
      rows.push({ hash, ticketOf: keyHash!, offset: original.baseOffset, at: original.earlierAt! })
      byPartition.set(original.partition, rows)
    }
  const sent = Array.from(byPartition, ([{ groupId }, rows]) =>
    client.addTickets(groupId, rows, { timeoutMs }),
  )
  for (const result of await Promise.allSettled(sent))
    if (result.status === 'rejected' && !(result.reason instanceof BrokerError)) throw result.reason
}
