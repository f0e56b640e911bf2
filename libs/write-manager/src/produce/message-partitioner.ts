import type { MessageInput, ProduceRequest } from '@sluice/contracts'
import { BrokerError, DEDUP_ENTRY_BYTES, type RecordData } from '@sluice/domain'
import { openPartitions, type PartitionInfo, type TopicInfo } from '@sluice/metadata'
import type { PartIdentity } from './batch-accumulator.js'
import {
  type CallIdentity,
  dedupKeyHash,
  messageIdempotencyKey,
  ownIdempotencyKey,
  partIdempotencyKey,
  sharedIdempotencyKey,
} from './call-identity.js'
import { placedById } from './earlier-places.js'
import { recordOf, sizeOfRecord } from './message-record.js'
import { indexOfId, PartitionChooser, type PartitionLoad, type Wish } from './partition-chooser.js'

/** Messages of one request that go to one partition in one batch, under one idempotency key. */
export interface PlacedPart {
  readonly partition: PartitionInfo
  readonly records: readonly RecordData[]
  /** The positions of the messages in the request. */
  readonly places: readonly number[]
  readonly sizeBytes: number
  readonly identity: PartIdentity
  /** Other partitions in which an earlier attempt may have stored the messages. */
  readonly earlier: readonly PartitionInfo[]
}

export interface PartLimits {
  readonly batchBytesMax: number
  readonly batchRecordsMax: number
}

interface Gathered {
  readonly partition: PartitionInfo
  readonly records: RecordData[]
  readonly places: number[]
  sizeBytes: number
}

/** A request, and the time at which its messages are assigned to partitions. */
export interface Placing {
  readonly request: ProduceRequest
  readonly call: CallIdentity
  readonly topic: TopicInfo
  /** The timestamp of messages that have none. */
  readonly now: number
}

/** Messages that will share an id. */
interface Run extends Gathered {
  readonly earlier: readonly PartitionInfo[]
  contentBytes: number
}

/**
 * Messages share an id up to this many bytes of keys, values and headers. It is not configurable, because every write
 * manager must split a retried request at the same positions. Changing it requires a feature level.
 */
const RUN_CONTENT_BYTES_MAX = 256 * 1024
/** Stands for the partition of messages that have neither a key nor a partition number. */
const ANY_PARTITION = 0

/** A retried request that spans partitions is placed again only if its topic has not grown within this time. */
const GROWN_MS = 60_000

/**
 * Assigns messages to partitions and gives them idempotency keys. A request that the client may retry through another
 * write manager is placed by its id alone, so that the retry reaches the same partition. A request that only the load
 * balancer retries is placed freely, and a retry looks for it in every partition.
 */
export class MessagePartitioner {
  readonly chooser = new PartitionChooser()
  readonly #limits: PartLimits
  readonly #load: PartitionLoad

  constructor(limits: PartLimits, load: PartitionLoad) {
    this.#limits = limits
    this.#load = load
  }

  /** Returns whether a message of the request is placed by its id, which requires fresh metadata. */
  placesById(request: ProduceRequest, call: CallIdentity): boolean {
    return call.isClients || request.messages.some(hasOwnEntry)
  }

  /** Gives each message an id of its own, in request order. */
  placeEach(placing: Placing): readonly PlacedPart[] {
    return placing.request.messages.map((_message, place) => this.#placeOne(placing, place))
  }

  /**
   * Gives consecutive messages of a partition one id, so that a request takes little of the deduplication window
   * however many messages it has. A message with a `message_id` or a `dedup_key` keeps its own. The runs depend only on
   * the request, never on the topic's current number of partitions, so a retry forms the same runs.
   * @param stored the positions of messages to omit
   * @returns the parts, in request order for each partition
   */
  placeInRuns(placing: Placing, stored: ReadonlySet<number>): readonly PlacedPart[] {
    const { request, call, topic, now } = placing
    const hasPinned = request.messages.some((message) => !hasOwnEntry(message) && isPinned(message))
    const parts: (Run | PlacedPart)[] = []
    const open = new Map<number, Run>()
    for (const [place, message] of request.messages.entries()) {
      if (stored.has(place)) continue
      if (hasOwnEntry(message)) {
        const part = this.#placeOne(placing, place)
        parts.push(part)
        // Later messages of its partition must follow it, so every run that may go there ends.
        if (isPinned(message)) for (const lane of [part.partition.number, ANY_PARTITION]) open.delete(lane)
        else open.clear()
        continue
      }
      const record = recordOf(message, { now, clockOffsetMs: request.clockOffsetMs })
      const wish = { partition: message.partition, key: record.key, id: call.requestId, sizeBytes: 0, now }
      const pinned = hasPinned ? this.#choosePermanently(topic, wish) : undefined
      const lane = pinned?.number ?? ANY_PARTITION
      const contentBytes = contentBytesOf(message, record)
      let run = open.get(lane)
      if (run === undefined || run.contentBytes + contentBytes > RUN_CONTENT_BYTES_MAX) {
        const where =
          pinned === undefined ? this.#chooseById(topic, wish) : { partition: pinned, earlier: [] }
        run = { ...where, records: [], places: [], sizeBytes: DEDUP_ENTRY_BYTES, contentBytes: 0 }
        open.set(lane, run)
        parts.push(run)
      }
      run.records.push(record)
      run.places.push(place)
      run.sizeBytes += sizeOfRecord(record)
      run.contentBytes += contentBytes
    }
    return parts.map((part) =>
      'identity' in part
        ? part
        : {
            ...part,
            identity: { id: sharedIdempotencyKey(call.requestId, request.messages, part), at: now },
          },
    )
  }

  #placeOne({ request, call, topic, now }: Placing, place: number): PlacedPart {
    const message = request.messages[place]!
    const id =
      message.messageId === undefined
        ? messageIdempotencyKey(call.requestId, place, message)
        : ownIdempotencyKey(request.producerId, message.messageId)
    const record = recordOf(message, { now, clockOffsetMs: request.clockOffsetMs })
    const sizeBytes = sizeOfRecord(record) + DEDUP_ENTRY_BYTES
    if (message.dedupKey !== undefined) {
      const keyHash = dedupKeyHash(message.dedupKey)
      const wish = { partition: message.partition, key: record.key, id: keyHash, sizeBytes, now }
      const partition = this.#chooseForDedupKey(topic, wish)
      const identity = { id, at: now, keyHash }
      return { partition, records: [record], places: [place], sizeBytes, identity, earlier: [] }
    }
    // The messages of a request stay together. A message with its own id may be retried in another request.
    const wish = {
      partition: message.partition,
      key: record.key,
      id: message.messageId === undefined ? call.requestId : id,
      sizeBytes,
      now,
    }
    const { partition, earlier } = isPinned(message)
      ? { partition: this.#choose(topic, wish), earlier: [] }
      : this.#chooseById(topic, wish)
    return { partition, records: [record], places: [place], sizeBytes, identity: { id, at: now }, earlier }
  }

  /** Returns the partition that an id maps to now, and the others that it mapped to within the deduplication window. */
  #chooseById(topic: TopicInfo, wish: Wish): Pick<PlacedPart, 'partition' | 'earlier'> {
    const [partition, ...before] = placesOf(topic, wish.now).map((some) => this.#choose(topic, wish, some))
    return { partition: partition!, earlier: [...new Set(before)].filter((one) => one !== partition) }
  }

  /**
   * Chooses a partition that does not depend on the topic's growth. Unkeyed messages that share a request with keyed
   * ones go to one of the topic's original partitions, so that they can share a run with them and keep their order.
   */
  #choosePermanently(topic: TopicInfo, wish: Wish): PartitionInfo {
    if (wish.partition !== undefined || wish.key !== null) return this.#choose(topic, wish)
    return topic.partitions[indexOfId(wish.id!, topic.keyPartitions)]!
  }

  /** Only a topic's original partitions hold dedup keys: they are never removed, and a key never moves between them. */
  #chooseForDedupKey(topic: TopicInfo, wish: Wish): PartitionInfo {
    const partition = this.#choosePermanently(topic, wish)
    if (topic.partitions.indexOf(partition) < topic.keyPartitions) return partition
    throw new BrokerError(
      'INVALID_REQUEST',
      `a message with a dedup_key cannot go to ${partition.name}, which was added after the topic was created; omit partition`,
      { field: 'partition', outcome: 'no' },
    )
  }

  /** Places a request that only the load balancer can retry. The parts of a partition are in request order. */
  placeFreely({ request, call, topic, now }: Placing): readonly PlacedPart[] {
    const gathered = this.#gather(request, topic, now)
    if (call.isRetry && gathered.length > 1 && hasChanged(topic, now))
      throw new BrokerError(
        'TIMEOUT',
        `cannot tell which messages are stored, because a write manager failed while the partitions of topic ${request.topic} were changing`,
        { outcome: 'unknown' },
      )
    return gathered.map(({ partition, records, places, sizeBytes }) => ({
      partition,
      records,
      places,
      sizeBytes,
      identity: {
        id: request.messages.length === 1 ? call.requestId : partIdempotencyKey(call.requestId, places),
        at: now,
      },
      earlier: call.isRetry ? topic.partitions.filter((one) => one !== partition) : [],
    }))
  }

  /** Groups the messages by partition, in request order, and splits a group at the batch limits. */
  #gather(request: ProduceRequest, topic: TopicInfo, now: number): readonly Gathered[] {
    const parts: Gathered[] = []
    const open = new Map<number, Gathered>()
    let shared: PartitionInfo | undefined
    for (const [place, message] of request.messages.entries()) {
      const record = recordOf(message, { now, clockOffsetMs: request.clockOffsetMs })
      const sizeBytes = sizeOfRecord(record)
      const wish = { partition: message.partition, key: record.key, sizeBytes, now }
      const anywhere = wish.partition === undefined && wish.key === null
      const partition: PartitionInfo = anywhere
        ? (shared ??= this.#choose(topic, wish))
        : this.#choose(topic, wish)
      let part = open.get(partition.groupId)
      if (part === undefined || this.#isFull(part, sizeBytes)) {
        part = { partition, records: [], places: [], sizeBytes: DEDUP_ENTRY_BYTES }
        open.set(partition.groupId, part)
        parts.push(part)
      }
      part.records.push(record)
      part.places.push(place)
      part.sizeBytes += sizeBytes
    }
    return parts
  }

  #isFull(part: Gathered, moreBytes: number): boolean {
    return (
      part.records.length >= this.#limits.batchRecordsMax ||
      part.sizeBytes + moreBytes > this.#limits.batchBytesMax
    )
  }

  #choose(topic: TopicInfo, wish: Wish, partitions?: readonly PartitionInfo[]): PartitionInfo {
    return this.chooser.choose(topic, wish, this.#load, partitions)
  }
}

/** True when the message is deduplicated individually, whichever request it arrives in. */
export function hasOwnEntry({ messageId, dedupKey }: MessageInput): boolean {
  return messageId !== undefined || dedupKey !== undefined
}

/** True when the message's key or partition number decides where it goes. */
function isPinned({ partition, key }: MessageInput): boolean {
  return partition !== undefined || key !== undefined
}

function contentBytesOf({ headers }: MessageInput, { key, value }: RecordData): number {
  return (
    (key?.length ?? 0) + (value?.length ?? 0) + (headers === undefined ? 0 : JSON.stringify(headers).length)
  )
}

/**
 * Returns the current set of open partitions and the earlier sets: before partitions were added, and before some were
 * closed.
 */
function placesOf(topic: TopicInfo, now: number): readonly (readonly PartitionInfo[])[] {
  const open = openPartitions(topic)
  const before = topic.closing.length === 0 ? [] : closedOneByOne(topic)
  return [...placedById(open, now), ...before]
}

/** Returns the open partitions as they were before each closing. The newest partition was closed first. */
function closedOneByOne(topic: TopicInfo): readonly (readonly PartitionInfo[])[] {
  return topic.closing.map((_number, i) => openPartitions({ ...topic, closing: topic.closing.slice(0, i) }))
}

function hasChanged({ partitions, closing }: TopicInfo, now: number): boolean {
  return closing.length > 0 || now - partitions.at(-1)!.createdAt < GROWN_MS
}
