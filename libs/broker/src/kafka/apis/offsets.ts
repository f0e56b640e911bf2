import { decodeRecords, readBatchHeader, type StoredRecord, toOffset } from '@sluice/domain'
import { DELETE_RECORDS, ErrorCode, LIST_OFFSETS, OFFSET_FOR_LEADER_EPOCH } from '@sluice/kafka-protocol'
import type { PartitionReplica } from '../../replica/partition-replica.js'
import { handle, type Handler, type RequestContext } from '../handler.js'
import { attempt, KafkaError } from '../kafka-errors.js'
import type { KafkaParts } from '../kafka-parts.js'

/** The special timestamps of a ListOffsets request. */
const LATEST = -1
const EARLIEST = -2
const MAX_TIMESTAMP = -3
const AT_ONCE = 16
const PAGE = { bytesMax: 1024 * 1024, messagesMax: Infinity, isWhole: true }

interface Found {
  readonly offset: number
  readonly timestamp: number
}

const NOT_FOUND: Found = { offset: -1, timestamp: -1 }

/** Returns the handlers that look up and move the ends of partitions. */
export function offsetHandlers(parts: KafkaParts): readonly Handler[] {
  /** Returns a partition's replica once it has confirmed that it is still the leader. */
  const confirmed = async (
    { access }: RequestContext,
    name: string,
    index: number,
  ): Promise<PartitionReplica> => {
    access.check('describe', name)
    const replica = parts.topics.leaderReplica(await parts.topics.find(name), index)
    await replica.barrier()
    return replica
  }
  return [
    handle(LIST_OFFSETS, async (request, context) => ({
      topics: await mapAll(request.topics, async ({ name, partitions }) => ({
        name,
        partitions: await mapAll(partitions, async ({ partitionIndex, timestamp }) => ({
          partitionIndex,
          ...(await attempt(async () => {
            // A search by time reveals the timestamps of messages.
            if (timestamp !== LATEST && timestamp !== EARLIEST) context.access.check('consume', name)
            const replica = await confirmed(context, name, partitionIndex)
            const found = await find(parts, replica, timestamp)
            const oldStyleOffsets = [found === NOT_FOUND ? replica.nextOffset : found.offset]
            return { ...found, oldStyleOffsets, leaderEpoch: found === NOT_FOUND ? -1 : replica.term }
          }, ErrorCode.KAFKA_STORAGE_ERROR)),
        })),
      })),
    })),
    // Clients see only committed messages, so nothing that they have read is ever truncated.
    handle(OFFSET_FOR_LEADER_EPOCH, async (request, context) => ({
      topics: await mapAll(request.topics, async ({ topic, partitions }) => ({
        topic,
        partitions: await mapAll(partitions, async ({ partition, leaderEpoch }) => ({
          partition,
          ...(await attempt(async () => ({
            leaderEpoch,
            endOffset: (await confirmed(context, topic, partition)).nextOffset,
          }))),
        })),
      })),
    })),
    handle(DELETE_RECORDS, async (request, context) => ({
      topics: await mapAll(request.topics, async ({ name, partitions }) => ({
        name,
        partitions: await mapAll(partitions, async ({ partitionIndex, offset }) => ({
          partitionIndex,
          lowWatermark: -1,
          ...(await attempt(async () => {
            context.access.check('admin', name)
            return deleteRecords(parts, await confirmed(context, name, partitionIndex), offset, context)
          })),
        })),
      })),
    })),
  ]
}

/** Maps a few items at a time, because each lookup may hold a page of messages. */
async function mapAll<Item, Result>(
  items: readonly Item[],
  map: (item: Item) => Promise<Result>,
): Promise<readonly Result[]> {
  const results: Result[] = []
  for (let at = 0; at < items.length; at += AT_ONCE)
    results.push(...(await Promise.all(items.slice(at, at + AT_ONCE).map(map))))
  return results
}

async function find(parts: KafkaParts, replica: PartitionReplica, timestamp: number): Promise<Found> {
  if (timestamp === LATEST) return { offset: replica.nextOffset, timestamp: -1 }
  if (timestamp === EARLIEST) return { offset: replica.logStart, timestamp: -1 }
  if (timestamp === MAX_TIMESTAMP) return findNewest(parts, replica)
  if (timestamp < 0)
    throw new KafkaError(
      ErrorCode.UNSUPPORTED_VERSION,
      `The special timestamp ${timestamp} is not supported.`,
    )
  const from = await parts.reader.offsetAtTime(replica, timestamp)
  // The index has a batch with implausible timestamps under its arrival time, so it can name too early a message.
  for await (const batch of batchesFrom(parts, replica, from)) {
    if (readBatchHeader(batch).maxTimestamp < timestamp) continue
    const found = recordsOf(batch, Math.max(from, replica.logStart)).find(
      (record) => record.timestamp >= timestamp,
    )
    if (found !== undefined) return { offset: found.offset, timestamp: found.timestamp }
  }
  return NOT_FOUND
}

/** Finds the first message with the highest timestamp. It reads the whole partition. */
async function findNewest(parts: KafkaParts, replica: PartitionReplica): Promise<Found> {
  let newest = NOT_FOUND
  for await (const batch of batchesFrom(parts, replica, replica.logStart)) {
    if (readBatchHeader(batch).maxTimestamp <= newest.timestamp) continue
    for (const { offset, timestamp } of recordsOf(batch, replica.logStart))
      if (timestamp > newest.timestamp) newest = { offset, timestamp }
  }
  return newest
}

function recordsOf(batch: Uint8Array, from: number): readonly StoredRecord[] {
  return decodeRecords(batch, toOffset(from))
}

/** Yields the batches from an offset up to the partition's current end. */
async function* batchesFrom(
  { reader }: KafkaParts,
  replica: PartitionReplica,
  from: number,
): AsyncGenerator<Uint8Array> {
  const end = replica.nextOffset
  for (let at = Math.max(from, replica.logStart); at < end; at = Math.max(at, replica.logStart)) {
    const range = await reader.read(replica, at, PAGE)
    yield* range?.batches ?? []
    at = range?.to ?? at
  }
}

/** Deletes the messages before an offset, where −1 stands for the partition's end. */
async function deleteRecords(
  { topics, clock }: KafkaParts,
  replica: PartitionReplica,
  offset: number,
  { access }: RequestContext,
): Promise<{ readonly lowWatermark: number }> {
  const logStart = offset === LATEST ? replica.nextOffset : offset
  const { topic, name } = replica.info
  if (logStart < 0 || logStart > replica.nextOffset)
    throw new KafkaError(ErrorCode.OFFSET_OUT_OF_RANGE, `Partition ${name} has no offset ${offset}.`)
  if (topics.named(topic)?.trimmed === false)
    await topics.propose({ kind: 'alter-topic', at: clock.now(), topic, trimmed: true, by: access.name })
  await replica.trim(logStart)
  return { lowWatermark: Math.max(logStart, replica.logStart) }
}
