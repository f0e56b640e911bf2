import { dueTimeOf, type MessageInput, type ProduceRequest } from '@sluice/contracts'
import { BrokerError, DEDUP_ENTRY_BYTES, dedupKeyHash, type KeyHold, type RecordData } from '@sluice/domain'
import { type MetadataState, openPartitions, type PartitionInfo, type TopicInfo } from '@sluice/metadata'
import type { PartIdentity } from './batch-accumulator.js'
import {
  type RequestIdentity,
  messageIdempotencyKey,
  ownIdempotencyKey,
  partIdempotencyKey,
  sharedIdempotencyKey,
} from './request-identity.js'
import { placedById } from './earlier-places.js'
import { recordOf, sizeOfRecord } from './message-record.js'
import { indexOfId, PartitionChooser, type PartitionLoad, type Wish } from './partition-chooser.js'
import { delayedRecordOf } from './scheduled-record.js'

/** Messages of one request that go to one partition in one batch, under one idempotency key. */
export interface PlacedPart {
  readonly partition: PartitionInfo
  readonly records: readonly RecordData[]
  /** The indexes of these messages in the produce request. */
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

export interface Placing {
  readonly request: ProduceRequest
  readonly identity: RequestIdentity
  readonly topic: TopicInfo
  readonly groups: Pick<MetadataState, 'consumerOfGroup'>
  /** The partition for delayed messages, if the request has any, or if they may hold its dedup keys. */
  readonly scheduleLog: PartitionInfo | undefined
  /** The timestamp of messages that have none. */
  readonly now: number
}

/** Consecutive messages of one request for one partition, which will share an idempotency key. */
interface Run extends Gathered {
  readonly earlier: readonly PartitionInfo[]
  contentBytes: number
}

/**
 * The maximum bytes of keys, values and headers among messages that share an idempotency key. It is not configurable,
 * because every write manager must split a retried request at the same messages. Changing it requires a new cluster
 * feature level.
 */
const RUN_CONTENT_BYTES_MAX = 256 * 1024
/** A placeholder Raft group id for messages that have neither a key nor an explicit partition. */
const ANY_PARTITION = 0

/**
 * For this long after a topic grows, the load balancer's retry of a request that spans partitions is rejected, because
 * the first attempt may have split the messages differently.
 */
const GROWN_MS = 60_000

/**
 * Assigns messages to partitions and gives them idempotency keys. If the client may retry a request through another
 * write manager, the partition of its unkeyed messages is chosen by hashing the request id, so that the retry reaches
 * the same partition. If only the load balancer can retry it, the partition is chosen round-robin, and a retry looks
 * for the first attempt in every partition.
 */
export class MessagePartitioner {
  readonly chooser = new PartitionChooser()
  readonly #limits: PartLimits
  readonly #load: PartitionLoad

  constructor(limits: PartLimits, load: PartitionLoad) {
    this.#limits = limits
    this.#load = load
  }

  /**
   * Returns whether a message's partition may be chosen by hashing its request id, `message_id` or `dedup_key`, which
   * requires fresh metadata.
   */
  placesById(request: ProduceRequest, identity: RequestIdentity): boolean {
    return identity.isClients || request.messages.some(hasOwnEntry)
  }

  /** Gives each message its own idempotency key. The result is in request order. */
  placeEach(placing: Placing): readonly PlacedPart[] {
    return placing.request.messages.map((_message, place) => this.#placeOne(placing, place))
  }

  /**
   * Assigns a request's messages to partitions, and gives consecutive messages for a partition one idempotency key, so
   * that the partition has few keys to remember however many messages the request has. A message with a `message_id` or
   * a `dedup_key` keeps a key of its own. The grouping depends only on the request, never on the topic's current number
   * of partitions, so a retry forms the same groups.
   * @param stored the indexes in the request of the messages to omit
   * @returns the groups of messages, in request order for each partition
   */
  placeInRuns(placing: Placing, stored: ReadonlySet<number>): readonly PlacedPart[] {
    const { request, identity, topic, now } = placing
    const hasPinned = request.messages.some((message) => !hasOwnEntry(message) && isPinned(message))
    const parts: (Run | PlacedPart)[] = []
    const open = new Map<number, Run>()
    for (const [place, message] of request.messages.entries()) {
      if (stored.has(place)) continue
      if (hasOwnEntry(message)) {
        const part = this.#placeOne(placing, place)
        parts.push(part)
        // Later messages of its partition must follow it, so every run that may go there ends.
        if (isPinned(message) && message.delay === undefined)
          for (const lane of [part.partition.groupId, ANY_PARTITION]) open.delete(lane)
        else open.clear()
        continue
      }
      const record = storedRecordOf(message, placing)
      const wish = {
        partition: message.partition,
        key: record.key,
        id: identity.requestId,
        sizeBytes: 0,
        now,
      }
      const pinned = logOf(message, placing) ?? (hasPinned ? this.#choosePermanently(topic, wish) : undefined)
      const lane = pinned?.groupId ?? ANY_PARTITION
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
            identity: { id: sharedIdempotencyKey(identity.requestId, request.messages, part), at: now },
          },
    )
  }

  #placeOne(placing: Placing, place: number): PlacedPart {
    const { request, identity: requestIdentity, topic, now } = placing
    const message = request.messages[place]!
    const id =
      message.messageId === undefined
        ? messageIdempotencyKey(requestIdentity.requestId, place, message)
        : ownIdempotencyKey(requestIdentity.originalId ?? request.producerId, message.messageId)
    const record = storedRecordOf(message, placing)
    const sizeBytes = sizeOfRecord(record) + DEDUP_ENTRY_BYTES
    const keyed = keyIdentityOf(message, placing)
    if (keyed !== undefined) {
      const { keyHash, hold } = keyed
      const wish = { partition: message.partition, key: record.key, id: keyHash, sizeBytes, now }
      const partition = logOf(message, placing) ?? this.#chooseForDedupKey(topic, wish)
      const identity = { id, at: now, keyHash, hold }
      return { partition, records: [record], places: [place], sizeBytes, identity, earlier: [] }
    }
    // The messages of a request stay together. A message with its own id may be retried in another request.
    const wish = {
      partition: message.partition,
      key: record.key,
      id: message.messageId === undefined ? requestIdentity.requestId : id,
      sizeBytes,
      now,
    }
    const pinned = logOf(message, placing) ?? (isPinned(message) ? this.#choose(topic, wish) : undefined)
    const { partition, earlier } =
      pinned === undefined ? this.#chooseById(topic, wish) : { partition: pinned, earlier: [] }
    return { partition, records: [record], places: [place], sizeBytes, identity: { id, at: now }, earlier }
  }

  /**
   * Returns the partition that a request or message id hashes to now, and the other partitions that it hashed to within
   * the deduplication window.
   */
  #chooseById(topic: TopicInfo, wish: Wish): Pick<PlacedPart, 'partition' | 'earlier'> {
    const [partition, ...before] = placesOf(topic, wish.now).map((some) => this.#choose(topic, wish, some))
    return { partition: partition!, earlier: [...new Set(before)].filter((one) => one !== partition) }
  }

  /**
   * Hashes unpinned messages over the topic's original partitions. A request that mixes pinned and unpinned messages is
   * grouped by partition, and a retry must form the same groups even if the topic has grown.
   */
  #choosePermanently(topic: TopicInfo, wish: Wish): PartitionInfo {
    if (wish.partition !== undefined || wish.key !== null) return this.#choose(topic, wish)
    return topic.partitions[indexOfId(wish.id!, topic.keyPartitions)]!
  }

  /** Uses only the original partitions, which are fixed, so a key or `dedup_key` always hashes to the same one. */
  #chooseForDedupKey(topic: TopicInfo, wish: Wish): PartitionInfo {
    const partition = this.#choosePermanently(topic, wish)
    if (topic.partitions.indexOf(partition) < topic.keyPartitions) return partition
    throw new BrokerError(
      'INVALID_REQUEST',
      `a message with a dedup_key cannot go to ${partition.name}, which was added after the topic was created; omit partition`,
      { field: 'partition', outcome: 'no' },
    )
  }

  /**
   * Assigns messages to partitions for a request that only the load balancer can retry, so that unkeyed messages may go
   * to any partition. The results for each partition are in request order.
   */
  placeFreely(placing: Placing): readonly PlacedPart[] {
    const { request, identity, topic, scheduleLog, now } = placing
    const gathered = this.#gather(placing)
    if (identity.isRetry && gathered.length > 1 && hasChanged(topic, now))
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
        id:
          request.messages.length === 1 ? identity.requestId : partIdempotencyKey(identity.requestId, places),
        at: now,
      },
      earlier:
        identity.isRetry && partition !== scheduleLog
          ? topic.partitions.filter((one) => one !== partition)
          : [],
    }))
  }

  /** Groups a request's messages by partition, in request order, and splits a group that exceeds the batch limits. */
  #gather(placing: Placing): readonly Gathered[] {
    const { request, topic, now } = placing
    const parts: Gathered[] = []
    const open = new Map<number, Gathered>()
    let shared: PartitionInfo | undefined
    for (const [place, message] of request.messages.entries()) {
      const record = storedRecordOf(message, placing)
      const sizeBytes = sizeOfRecord(record)
      const wish = { partition: message.partition, key: record.key, sizeBytes, now }
      const anywhere = wish.partition === undefined && wish.key === null
      const partition: PartitionInfo =
        logOf(message, placing) ??
        (anywhere ? (shared ??= this.#choose(topic, wish)) : this.#choose(topic, wish))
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

/**
 * True when the message has a `message_id` or a `dedup_key`, and so is deduplicated individually, whichever request it
 * arrives in.
 */
export function hasOwnEntry({ messageId, dedupKey }: MessageInput): boolean {
  return messageId !== undefined || dedupKey !== undefined
}

/** Converts a message to the record that is stored in the topic, or in its schedule log if the message is delayed. */
export function storedRecordOf(
  message: MessageInput,
  { request: { clockOffsetMs }, topic, now }: Placing,
): RecordData {
  return message.delay === undefined
    ? recordOf(message, { now, clockOffsetMs })
    : delayedRecordOf(message, { topic, now, clockOffsetMs })
}

export function keyIdentityOf(
  { dedupKey, dedupGroup: group, delay }: MessageInput,
  { topic, groups, now }: Placing,
): { readonly keyHash: string; readonly hold?: KeyHold } | undefined {
  if (dedupKey === undefined) return undefined
  const keyHash = dedupKeyHash(dedupKey)
  if (delay !== undefined) return { keyHash, hold: { dueAt: dueTimeOf(delay, now) } }
  if (group === undefined) return { keyHash }
  return { keyHash, hold: { group, consumerId: groups.consumerOfGroup(topic.name, group)?.id } }
}

function logOf({ delay }: MessageInput, { scheduleLog }: Placing): PartitionInfo | undefined {
  return delay === undefined ? undefined : scheduleLog
}

function isPinned({ partition, key }: MessageInput): boolean {
  return partition !== undefined || key !== undefined
}

function contentBytesOf({ headers }: MessageInput, { key, value }: RecordData): number {
  return (
    (key?.length ?? 0) + (value?.length ?? 0) + (headers === undefined ? 0 : JSON.stringify(headers).length)
  )
}

/**
 * Returns the sets of partitions that accept or recently accepted a topic's messages: the current set first, then the
 * sets from before partitions were added, and from before some were closed.
 */
function placesOf(topic: TopicInfo, now: number): readonly (readonly PartitionInfo[])[] {
  const open = openPartitions(topic)
  const before = topic.closing.length === 0 ? [] : closedOneByOne(topic)
  return [...placedById(open, now), ...before]
}

/** Returns the partitions that were open just before each closing, in closing order: the newest is closed first. */
function closedOneByOne(topic: TopicInfo): readonly (readonly PartitionInfo[])[] {
  return topic.closing.map((_number, i) => openPartitions({ ...topic, closing: topic.closing.slice(0, i) }))
}

function hasChanged({ partitions, closing }: TopicInfo, now: number): boolean {
  return closing.length > 0 || now - partitions.at(-1)!.createdAt < GROWN_MS
}
