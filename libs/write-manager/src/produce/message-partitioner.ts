import { dueTimeOf, type MessageInput } from '@sluice/contracts'
import { BrokerError, DEDUP_ENTRY_BYTES, dedupKeyHash, type KeyHold, type RecordData } from '@sluice/domain'
import { runAtOnce } from '@sluice/foundation'
import type { PartitionInfo, TopicInfo } from '@sluice/metadata'
import { delayStartOf } from './delays/delay-start.js'
import { delayedRecordOf, ticketBaseBytesOf } from './delays/scheduled-record.js'
import { recordOf, sizeOfRecord } from './message-record.js'
import type { PlacedPart, PublishContext } from './part.js'
import {
  type Destination,
  hasShrunkWithin,
  originalPartition,
  type PartitionChooser,
  type PartitionLoad,
  pinnedPartition,
} from './partition-chooser.js'
import type { Placement } from './placement-queue.js'
import {
  hasOwnEntry,
  isPlacedById,
  messageIdempotencyKey,
  ownIdempotencyKey,
  partIdempotencyKey,
  sharedIdempotencyKey,
  uniqueIdempotencyKey,
} from './request-identity.js'

export interface PartLimits {
  readonly batchBytesMax: number
  readonly batchRecordsMax: number
}

/** A part that still takes messages, and so has no idempotency key yet. */
interface OpenPart extends Destination {
  readonly records: RecordData[]
  readonly indexes: number[]
  sizeBytes: number
  contentBytes: number
}

/**
 * The maximum bytes of keys, values and headers among messages that share an idempotency key. It is not configurable,
 * because every write manager must split a retried request at the same messages. Changing it requires a new cluster
 * feature level.
 */
const RUN_CONTENT_BYTES_MAX = 256 * 1024

/**
 * For this long after a topic grows or shrinks, the load balancer's retry of a request that spans partitions is rejected, because
 * the first attempt may have split the messages differently.
 */
const GROWN_MS = 60_000

/** The cost of a placement step, relative to that of a small message. */
const OWN_KEY_COST = 4
const HEADER_COST = 0.25
const BYTES_PER_COST = 256

/**
 * Divides a request into parts, and gives each a partition and an idempotency key. A retry must form the same parts,
 * even at a write manager of another version. `test/placements.txt` pins them.
 */
export class MessagePartitioner {
  readonly #chooser: PartitionChooser
  readonly #limits: PartLimits
  readonly #load: PartitionLoad

  constructor(chooser: PartitionChooser, limits: PartLimits, load: PartitionLoad) {
    this.#chooser = chooser
    this.#limits = limits
    this.#load = load
  }

  /** Returns the parts, in request order for each partition. */
  place(context: PublishContext): readonly PlacedPart[] {
    return runAtOnce(this.placeInSteps(context))
  }

  *placeInSteps(context: PublishContext): Placement {
    const { request, identity } = context
    const isSingle = request.messages.length === 1
    if (isPlacedById(request, identity))
      return isSingle ? [this.placeOne(context, 0)] : yield* this.placeInRuns(context)
    return isSingle ? [this.#placeOneRoundRobin(context)] : yield* this.#placeRoundRobin(context)
  }

  /** Gives one message an idempotency key of its own. */
  placeOne(context: PublishContext, index: number): PlacedPart {
    const { request, topic, now } = context
    const { requestId, originalId = request.producerId } = context.identity
    const message = request.messages[index]!
    const ownId =
      message.messageId === undefined ? undefined : ownIdempotencyKey(originalId!, message.messageId)
    const id =
      ownId ??
      (request.hasUniqueKey === true
        ? uniqueIdempotencyKey(requestId, index)
        : messageIdempotencyKey(requestId, index, message))
    const record = storedRecordOf(message, context)
    const keyed = keyIdentityOf(message, context)
    let pinned = pinnedPartitionOf(message, record, context)
    if (keyed !== undefined) pinned = checkOriginal(topic, pinned ?? originalPartition(topic, keyed.keyHash))
    // The messages of a request stay together. A message with its own id may be retried in another request.
    const { partition, earlier } = this.#choose(context, pinned, ownId ?? requestId)
    const sizeBytes = sizeOfRecord(record) + DEDUP_ENTRY_BYTES
    const identity = { id, at: now, keyHash: keyed?.keyHash, hold: keyed?.hold }
    return { partition, records: [record], indexes: [index], sizeBytes, identity, earlier }
  }

  /**
   * Gives each run of consecutive messages for a partition one idempotency key, so that the partition has few keys to
   * remember. A message with a `message_id` or a `dedup_key` keeps a key of its own. The runs depend only on the
   * request, never on the topic's current number of partitions.
   * @param omitted the indexes of messages that are already stored
   */
  *placeInRuns(context: PublishContext, omitted?: ReadonlySet<number>): Placement {
    const { request, topic, now } = context
    const { requestId } = context.identity
    // Unpinned messages join the run of pinned ones, so their partition must not change when the topic grows.
    const hasPinned = request.messages.some((message) => !hasOwnEntry(message) && isPinned(message))
    const fallback = hasPinned ? originalPartition(topic, requestId) : undefined
    const parts: (OpenPart | PlacedPart)[] = []
    // The run under `undefined` may go to any partition.
    const runs = new Map<PartitionInfo | undefined, OpenPart>()
    for (const [index, message] of request.messages.entries()) {
      if (omitted?.has(index) === true) continue
      if (hasOwnEntry(message)) {
        const part = this.placeOne(context, index)
        parts.push(part)
        yield OWN_KEY_COST + part.sizeBytes / BYTES_PER_COST
        // Later messages of its partition must follow it, so every run that may go there ends.
        if (!isPinned(message) || message.delay !== undefined) runs.clear()
        else for (const partition of [part.partition, undefined]) runs.delete(partition)
        continue
      }
      const record = storedRecordOf(message, context)
      const pinned = pinnedPartitionOf(message, record, context) ?? fallback
      const contentBytes = contentBytesOf(message, record)
      let run = runs.get(pinned)
      if (run === undefined || run.contentBytes + contentBytes > RUN_CONTENT_BYTES_MAX) {
        run = openPart(this.#choose(context, pinned, requestId))
        runs.set(pinned, run)
        parts.push(run)
      }
      addRecord(run, record, index, sizeOfRecord(record))
      run.contentBytes += contentBytes
      yield costOf(record)
    }
    const keyOf = (run: OpenPart): string =>
      request.hasUniqueKey === true
        ? uniqueIdempotencyKey(requestId, run.indexes)
        : sharedIdempotencyKey(requestId, request.messages, run)
    const placed: PlacedPart[] = []
    for (const part of parts) {
      placed.push('identity' in part ? part : closePart(part, keyOf(part), now))
      if (!('identity' in part) && request.hasUniqueKey !== true) yield part.contentBytes / BYTES_PER_COST
    }
    return placed
  }

  #placeOneRoundRobin(context: PublishContext): PlacedPart {
    const { request, identity, topic, now } = context
    const message = request.messages[0]!
    const record = storedRecordOf(message, context)
    const sizeBytes = sizeOfRecord(record)
    const partition =
      pinnedPartitionOf(message, record, context) ??
      this.#chooser.roundRobin(topic, { sizeBytes, now }, this.#load)
    return {
      partition,
      records: [record],
      indexes: [0],
      sizeBytes: sizeBytes + DEDUP_ENTRY_BYTES,
      identity: { id: identity.requestId, at: now },
      earlier: earlierPartitions(context, partition),
    }
  }

  /** Only the load balancer can retry this request. */
  *#placeRoundRobin(context: PublishContext): Placement {
    const { request, topic, now } = context
    const { requestId, isRetry } = context.identity
    const parts: OpenPart[] = []
    const open = new Map<PartitionInfo, OpenPart>()
    let shared: PartitionInfo | undefined
    for (const [index, message] of request.messages.entries()) {
      const record = storedRecordOf(message, context)
      // The parts determine the idempotency keys, so a retry must get the same ones even if the ticket base has changed.
      const sizeBytes = sizeOfRecord(record) - ticketBaseBytesOf(message, context)
      const partition =
        pinnedPartitionOf(message, record, context) ??
        (shared ??= this.#chooser.roundRobin(topic, { sizeBytes, now }, this.#load))
      let part = open.get(partition)
      if (part === undefined || this.#isFull(part, sizeBytes)) {
        part = openPart({ partition, earlier: earlierPartitions(context, partition) })
        open.set(partition, part)
        parts.push(part)
      }
      addRecord(part, record, index, sizeBytes)
      yield costOf(record)
    }
    if (isRetry && parts.length > 1) checkUnchanged(topic, now)
    return parts.map((part) => closePart(part, partIdempotencyKey(requestId, part.indexes), now))
  }

  #choose({ topic, now }: PublishContext, pinned: PartitionInfo | undefined, id: string): Destination {
    return pinned === undefined ? this.#chooser.byId(topic, id, now) : { partition: pinned, earlier: [] }
  }

  #isFull({ records, sizeBytes }: OpenPart, moreBytes: number): boolean {
    const { batchRecordsMax, batchBytesMax } = this.#limits
    return records.length >= batchRecordsMax || sizeBytes + moreBytes > batchBytesMax
  }
}

/** The retry of a round-robin request looks for the first attempt in every other partition. */
function earlierPartitions(
  { identity, topic, scheduleLog }: PublishContext,
  partition: PartitionInfo,
): readonly PartitionInfo[] {
  return identity.isRetry && partition !== scheduleLog
    ? topic.partitions.filter((one) => one !== partition)
    : []
}

function costOf({ headers }: RecordData): number {
  return 1 + headers.length * HEADER_COST
}

function openPart({ partition, earlier }: Destination): OpenPart {
  return { partition, earlier, records: [], indexes: [], sizeBytes: DEDUP_ENTRY_BYTES, contentBytes: 0 }
}

function addRecord(part: OpenPart, record: RecordData, index: number, sizeBytes: number): void {
  part.records.push(record)
  part.indexes.push(index)
  part.sizeBytes += sizeBytes
}

function closePart(
  { partition, records, indexes, sizeBytes, earlier }: OpenPart,
  id: string,
  at: number,
): PlacedPart {
  return { partition, records, indexes, sizeBytes, identity: { id, at }, earlier }
}

/** Converts a message to the record that is stored in the topic, or in its schedule log if the message is delayed. */
export function storedRecordOf(message: MessageInput, context: PublishContext): RecordData {
  return message.delay === undefined ? recordOf(message, context) : delayedRecordOf(message, context)
}

export function keyIdentityOf(
  { dedupKey, dedupGroup: group, isKeyKept: isKept, delay }: MessageInput,
  { topic, cluster, now, jumpMs }: PublishContext,
): { readonly keyHash: string; readonly hold?: KeyHold } | undefined {
  if (dedupKey === undefined) return undefined
  const keyHash = dedupKeyHash(dedupKey)
  if (delay !== undefined)
    return { keyHash, hold: { dueAt: dueTimeOf(delay, delayStartOf(delay, { now, jumpMs })), isKept } }
  if (group === undefined) return { keyHash }
  return { keyHash, hold: { group, consumerId: cluster.consumerOfGroup(topic.name, group)?.id, isKept } }
}

function isPinned({ partition, key }: MessageInput): boolean {
  return partition !== undefined || key !== undefined
}

/** Returns the partition that the message itself determines, if any. */
function pinnedPartitionOf(
  { partition, delay }: MessageInput,
  { key }: RecordData,
  { topic, scheduleLog }: PublishContext,
): PartitionInfo | undefined {
  return delay === undefined ? pinnedPartition(topic, partition, key) : scheduleLog
}

function contentBytesOf({ headers }: MessageInput, { key, value }: RecordData): number {
  return (
    (key?.length ?? 0) + (value?.length ?? 0) + (headers === undefined ? 0 : JSON.stringify(headers).length)
  )
}

/** Dedup keys are looked up only in a topic's original partitions. */
function checkOriginal(topic: TopicInfo, partition: PartitionInfo): PartitionInfo {
  if (topic.partitions.indexOf(partition) < topic.keyPartitions) return partition
  throw new BrokerError(
    'INVALID_REQUEST',
    `a message with a dedup_key cannot go to ${partition.name}, which was added after the topic was created; omit partition`,
    { field: 'partition', outcome: 'no' },
  )
}

function checkUnchanged(topic: TopicInfo, now: number): void {
  const { name, partitions } = topic
  if (!hasShrunkWithin(topic, now, GROWN_MS) && now - partitions.at(-1)!.createdAt >= GROWN_MS) return
  throw new BrokerError(
    'TIMEOUT',
    `cannot tell which messages are stored, because a write manager failed while the partitions of topic ${name} were changing`,
    { outcome: 'unknown' },
  )
}
