import { BrokerError } from '@sluice/domain'
import { isClosing, openPartitions, type PartitionInfo, type TopicInfo } from '@sluice/metadata'
import { jumpHash } from './jump-hash.js'
import { partitionIndexOfKey } from './murmur2.js'

/** Where a message wants to go. */
export interface Wish {
  /** Number of the partition, from 1. */
  readonly partition: number | undefined
  readonly key: Uint8Array | null
  /** 32 hex digits, by which a message without a key is placed that may come again; else partitions take turns. */
  readonly id?: string | undefined
  readonly sizeBytes: number
  /** Milliseconds since 1970. */
  readonly now: number
}

/** What this process knows of the messages that it sends to partitions. */
export interface PartitionLoad {
  /** The partition seems unable to store: others are a better choice. */
  isStalled(partition: PartitionInfo): boolean
  /** Messages wait for it, or are on their way. */
  isBusy(partition: PartitionInfo): boolean
}

/** The partition that the last message of a topic went to. */
interface Turn {
  readonly partition: PartitionInfo
  /** Its place among those that take messages, and one more. */
  readonly next: number
  readonly since: number
  sizeBytes: number
}

/**
 * A partition keeps its turn while it is busy, so that messages travel in few large batches, however many partitions there
 * are; but not for longer than this, nor for more bytes.
 */
const TURN_MS = 20
const TURN_BYTES = 64 * 1024

/**
 * Chooses a message's partition: the named one, the key's, else one after the other, where messages that come at the same
 * time stay together. A key belongs to one of
 * the partitions that the topic was made with, whatever is added: its messages keep their order.
 */
export class PartitionChooser {
  readonly #turns = new Map<string, Turn>()
  /** Topics of which messages could go to any partition. */
  readonly #spreading = new Set<string>()

  /**
   * @param partitions for messages without a key; those that take messages now
   * @throws BrokerError PARTITION_NOT_FOUND, PARTITION_CLOSED
   */
  choose(
    topic: TopicInfo,
    wish: Wish,
    load: PartitionLoad,
    partitions: readonly PartitionInfo[] = openPartitions(topic),
  ): PartitionInfo {
    if (wish.partition !== undefined) return named(topic, wish.partition)
    // These are never closed, so they are the first ones, without gaps.
    if (wish.key !== null) return topic.partitions[partitionIndexOfKey(wish.key, topic.keyPartitions)]!
    if (wish.id !== undefined) {
      this.#spreading.add(topic.name)
      return partitions[indexOfId(wish.id, partitions.length)]!
    }
    this.#spreading.add(topic.name)
    const turn = this.#turns.get(topic.name)
    if (turn !== undefined && keepsTurn(turn, wish, load, partitions)) {
      turn.sizeBytes += wish.sizeBytes
      return turn.partition
    }
    const first = turn?.next ?? 0
    let at = first % partitions.length
    for (let i = 0; i < partitions.length; i++) {
      const other = (first + i) % partitions.length
      if (load.isStalled(partitions[other]!)) continue
      at = other
      break
    }
    const partition = partitions[at]!
    this.#turns.set(topic.name, { partition, next: at + 1, since: wish.now, sizeBytes: wish.sizeBytes })
    return partition
  }

  /** True once a message could go to any partition of the topic. */
  spreads(topic: string): boolean {
    return this.#spreading.has(topic)
  }

  /** Topics for which `exists` is false are gone. */
  retain(exists: (topic: string) => boolean): void {
    for (const topic of this.#turns.keys()) if (!exists(topic)) this.#turns.delete(topic)
    for (const topic of this.#spreading) if (!exists(topic)) this.#spreading.delete(topic)
  }
}

/** Maps an id of 32 hex digits to one of `count` partitions. One more partition moves only the ids that it takes. */
export function indexOfId(id: string, count: number): number {
  return jumpHash(Number.parseInt(id.slice(0, 8), 16), count)
}

function keepsTurn(
  { partition, next, since, sizeBytes }: Turn,
  { now }: Wish,
  load: PartitionLoad,
  partitions: readonly PartitionInfo[],
): boolean {
  // The clock may be set back.
  if (now < since || now - since > TURN_MS || sizeBytes > TURN_BYTES) return false
  // The topic may have changed since.
  return partitions[next - 1] === partition && load.isBusy(partition) && !load.isStalled(partition)
}

function named(topic: TopicInfo, number: number): PartitionInfo {
  const partition = topic.partitions.find((one) => one.number === number)
  if (partition === undefined)
    throw new BrokerError(
      'PARTITION_NOT_FOUND',
      `topic ${topic.name} has ${topic.partitions.length} partitions, no ${topic.name}.${number}`,
      { field: 'partition', outcome: 'no' },
    )
  if (isClosing(topic, number))
    throw new BrokerError('PARTITION_CLOSED', `${partition.name} takes no messages any more`, {
      field: 'partition',
      outcome: 'no',
    })
  return partition
}
