import { BrokerError } from '@sluice/domain'
import { isClosing, openPartitions, type PartitionInfo, type TopicInfo } from '@sluice/metadata'
import type { PlacedPart } from './part.js'
import { indexOfId, partitionIndexOfKey } from './partition-hash.js'

export type Destination = Pick<PlacedPart, 'partition' | 'earlier'>

export interface PartitionLoad {
  isStalled(partition: PartitionInfo): boolean
  /** Whether messages for the partition are queued or in flight. */
  isBusy(partition: PartitionInfo): boolean
}

/** The round-robin state of a topic: the partition of its last unkeyed message, since when, and for how many bytes. */
interface StickyPartition {
  readonly partition: PartitionInfo
  /** The index, among the partitions that accept messages, of the next partition in round-robin order. */
  readonly next: number
  readonly since: number
  sizeBytes: number
}

/**
 * Unkeyed messages stick to a busy partition for this long, or for `STICKY_BYTES`, so that they form a few large batches
 * however many partitions there are.
 */
const STICKY_MS = 20
const STICKY_BYTES = 64 * 1024

/**
 * The delay before ids are hashed to a new partition. It exceeds any write manager's metadata lag plus clock skew, so
 * that all of them hash an id over the same partitions.
 */
const SETTLING_MS = 30_000
/** How far back a retry looks: as long as partitions remember an idempotency key, plus the delay above. */
export const LOOKBACK_MS = 10 * 60_000 + SETTLING_MS

/** Chooses the partition of a message that has neither a key nor an explicit partition. */
export class PartitionChooser {
  readonly #sticky = new Map<string, StickyPartition>()
  /** The topics that have received such messages. */
  readonly #spreading = new Set<string>()

  /** Returns the partition that a request or message id hashes to, and the others that it recently hashed to. */
  byId(topic: TopicInfo, id: string, now: number): Destination {
    this.#spreading.add(topic.name)
    const open = openPartitions(topic)
    const hashed = new Set<PartitionInfo>()
    const oldest = countAt(open, now - LOOKBACK_MS)
    for (let count = countAt(open, now - SETTLING_MS); count >= oldest; count--)
      hashed.add(open[indexOfId(id, count)]!)
    const closedCount = hasShrunkWithin(topic, now, LOOKBACK_MS) ? topic.closing.length : 0
    for (let closed = 0; closed < closedCount; closed++) {
      const before = openPartitions({ ...topic, closing: topic.closing.slice(0, closed) })
      hashed.add(before[indexOfId(id, before.length)]!)
    }
    const [partition, ...earlier] = hashed
    return { partition: partition!, earlier }
  }

  /** Skips stalled partitions, and stays briefly on a busy one, so that concurrent messages are batched. */
  roundRobin(
    topic: TopicInfo,
    { sizeBytes, now }: { readonly sizeBytes: number; readonly now: number },
    load: PartitionLoad,
  ): PartitionInfo {
    this.#spreading.add(topic.name)
    const partitions = openPartitions(topic)
    const sticky = this.#sticky.get(topic.name)
    if (sticky !== undefined && staysOn(sticky, now, load, partitions)) {
      sticky.sizeBytes += sizeBytes
      return sticky.partition
    }
    const first = sticky?.next ?? 0
    let at = first % partitions.length
    for (let i = 0; i < partitions.length; i++) {
      const other = (first + i) % partitions.length
      if (load.isStalled(partitions[other]!)) continue
      at = other
      break
    }
    const partition = partitions[at]!
    this.#sticky.set(topic.name, { partition, next: at + 1, since: now, sizeBytes })
    return partition
  }

  spreads(topic: string): boolean {
    return this.#spreading.has(topic)
  }

  retain(exists: (topic: string) => boolean): void {
    for (const topic of this.#sticky.keys()) if (!exists(topic)) this.#sticky.delete(topic)
    for (const topic of this.#spreading) if (!exists(topic)) this.#spreading.delete(topic)
  }
}

/**
 * Returns the partition that the client specified, else the one for the key, if there is one. Keys are hashed only to
 * the topic's original partitions, so adding partitions does not reorder the messages of a key.
 * @throws BrokerError PARTITION_NOT_FOUND, PARTITION_CLOSED
 */
export function pinnedPartition(
  topic: TopicInfo,
  number: number | undefined,
  key: Uint8Array | null,
): PartitionInfo | undefined {
  if (number !== undefined) return named(topic, number)
  // The original partitions are never closed, so they are the first ones in the list, without gaps.
  return key === null ? undefined : topic.partitions[partitionIndexOfKey(key, topic.keyPartitions)]
}

/** Hashes an id to one of the topic's original partitions, so the result never changes. */
export function originalPartition(topic: TopicInfo, id: string): PartitionInfo {
  return topic.partitions[indexOfId(id, topic.keyPartitions)]!
}

/**
 * Returns the partition for a message that is stored or resent much later, or `undefined` if any will do. It must be one
 * of the topic's original partitions, because only those are never closed.
 * @param keyHash the hash of the message's dedup key
 * @throws BrokerError INVALID_REQUEST
 */
export function permanentPartition(
  topic: TopicInfo,
  number: number | undefined,
  key: Uint8Array | null,
  keyHash: string | undefined,
): PartitionInfo | undefined {
  if (number === undefined)
    return key === null && keyHash !== undefined
      ? originalPartition(topic, keyHash)
      : pinnedPartition(topic, number, key)
  if (number <= topic.keyPartitions) return topic.partitions[number - 1]
  throw new BrokerError(
    'INVALID_REQUEST',
    `a message with a delay or a source can go only to the ${topic.keyPartitions} ${topic.keyPartitions === 1 ? 'partition' : 'partitions'} that topic ${topic.name} was created with, not to partition ${number}`,
    { field: 'partition' },
  )
}

/** A closed partition can stay forever, but a retry can have an attempt in it only for a limited time. */
export function hasShrunkWithin(
  { closing, lastClosedAt }: TopicInfo,
  now: number,
  periodMs: number,
): boolean {
  return closing.length > 0 && now - (lastClosedAt ?? now) < periodMs
}

/** Returns how many of a topic's partitions existed at `time`. The topic's initial partitions always count. */
function countAt(partitions: readonly PartitionInfo[], time: number): number {
  const start = partitions[0]!.createdAt
  let count = partitions.length
  while (count > 1 && partitions[count - 1]!.createdAt > Math.max(time, start)) count--
  return count
}

function staysOn(
  { partition, next, since, sizeBytes }: StickyPartition,
  now: number,
  load: PartitionLoad,
  partitions: readonly PartitionInfo[],
): boolean {
  // The clock may be set back.
  if (now < since || now - since > STICKY_MS || sizeBytes > STICKY_BYTES) return false
  // The topic's partitions may have changed since this one was chosen.
  return partitions[next - 1] === partition && load.isBusy(partition) && !load.isStalled(partition)
}

function named(topic: TopicInfo, number: number): PartitionInfo {
  const partition = topic.partitions.find((one) => one.number === number)
  if (partition === undefined)
    throw new BrokerError(
      'PARTITION_NOT_FOUND',
      `partition ${topic.name}.${number} does not exist; topic ${topic.name} has ${topic.partitions.length} partitions`,
      { field: 'partition', outcome: 'no' },
    )
  if (isClosing(topic, number))
    throw new BrokerError('PARTITION_CLOSED', `${partition.name} is closing and no longer accepts messages`, {
      field: 'partition',
      outcome: 'no',
    })
  return partition
}
