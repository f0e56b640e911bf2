import {
  BrokerError,
  isBatchHeader,
  isMovedBatch,
  logAppendTimeOf,
  type Origin,
  ORIGIN_HEADER,
  originOf,
  partitionName,
  readBatchHeader,
  type StoredRecord,
} from '@sluice/domain'
import { delay, Task } from '@sluice/foundation'
import {
  ERASED_RUNS_MAX,
  type ErasedOffsets,
  erasedOf,
  openPartitions,
  type PartitionInfo,
  type TopicInfo,
} from '@sluice/metadata'
import { recordsOf } from '../consume/fetched-records.js'
import { originHeader } from '../leases/dead-letter-headers.js'
import { storeMoved } from '../leases/message-mover.js'
import type { RedriveParts } from './redrive-parts.js'

/** A message in a dead-letter topic. */
export interface Letter {
  /** The partition of the dead-letter topic that holds the message. */
  readonly partition: PartitionInfo
  readonly record: StoredRecord
  /** The position and consumer of the original message. Undefined if the message is not a dead letter that Sluice wrote. */
  readonly origin: Origin | undefined
  /** The timestamp of the original message. Undefined if the dead-letter topic has replaced it with the append time. */
  readonly originalTimestamp: number | undefined
}

const BYTES_AT_ONCE = 1024 * 1024
/** How often an erasure checks whether the leader has stopped serving the dead letter. */
const ERASED_POLL_MS = 10

/**
 * Reads and removes the messages in one partition of a dead-letter topic. It covers the offsets [from, to) that the
 * partition had before its last stable offset when this object was created.
 */
export class DeadLetterLog {
  readonly from: number
  readonly to: number
  readonly #parts: RedriveParts
  readonly #partition: PartitionInfo
  #erased: ErasedOffsets

  private constructor(parts: RedriveParts, partition: PartitionInfo, from: number, to: number) {
    this.from = from
    this.to = to
    this.#parts = parts
    this.#partition = partition
    this.#erased = erasedOf(partition).from(from)
  }

  static async open(parts: RedriveParts, partition: PartitionInfo): Promise<DeadLetterLog> {
    const { logStart, end } = await parts.partitions.offsets(partition.groupId, 0, parts)
    return new DeadLetterLog(parts, partition, logStart, end)
  }

  /**
   * Counts the messages in a partition. It includes those that an open transaction holds back, so that a redrive does
   * not report an empty topic.
   */
  static async count(parts: RedriveParts, partition: PartitionInfo): Promise<number> {
    const { logStart, unread } = await parts.partitions.position(partition.groupId, 0, parts)
    return unread - erasedOf(partition).count(logStart)
  }

  /** Reads the messages from an offset on, without the erased ones. `next` is the offset at which the next read starts. */
  async read(
    offset: number,
    messagesMax: number,
  ): Promise<{ readonly letters: readonly Letter[]; readonly next: number }> {
    const partition = this.#partition
    const bounds = { offset, messagesMax, bytesMax: BYTES_AT_ONCE }
    const response = await this.#parts.partitions.read(partition.groupId, bounds, this.#parts)
    const moved = new Set(
      response.batches.filter(isMovedBatch).map((batch) => readBatchHeader(batch).baseOffset),
    )
    const isStamped = response.batches.some((batch) => logAppendTimeOf(batch) !== undefined)
    const task = new Task('reading of dead letters', { owner: partition.topic })
    if (task.isDue()) await task.yield()
    const letters: Letter[] = []
    for (const record of recordsOf(response)) {
      if (task.isDue()) await task.yield()
      if (record.offset >= this.to || this.#erased.has(record.offset)) continue
      letters.push({
        partition,
        record,
        origin: originOf(record, moved.has(record.offset)),
        originalTimestamp: isStamped ? undefined : Math.max(record.timestamp, 0),
      })
    }
    return { letters, next: Math.min(Math.max(response.to, offset + 1), this.to) }
  }

  async trim(offset: number): Promise<void> {
    await this.#parts.partitions.trim(this.#partition.groupId, offset, this.#parts)
  }

  /**
   * Appends a copy of a message to the end of the dead-letter topic, so that it is kept when the start of the partition
   * is deleted.
   */
  async reappend({ partition, record, origin }: Letter): Promise<void> {
    const { timestamp, key, value, offset } = record
    // The copy always gets an origin header, which is empty unless the message is a real dead letter. It is written in a
    // read manager's batch, so a forged message would otherwise become trusted.
    const headers = [
      ...record.headers.filter((header) => !isBatchHeader(header) && header.key !== ORIGIN_HEADER),
      originHeader(origin === undefined ? '' : partitionName(origin.topic, origin.number)),
    ]
    const target = openPartition(await this.#parts.directory.topic(partition.topic), partition.number)
    await storeMoved(this.#parts, {
      source: { raftGroupId: partition.groupId, offset },
      mover: 'requeue',
      target: target.groupId,
      record: { timestamp, key, value, headers },
    })
  }

  /**
   * Finds the dead letter at an offset, and checks that it can be removed without changing the offsets of the others.
   * @throws BrokerError OFFSET_OUT_OF_RANGE, INVALID_REQUEST
   */
  async find(offset: number): Promise<{ readonly letter: Letter; readonly remove: () => Promise<void> }> {
    const { name } = this.#partition
    const [letter] = offset < this.to ? (await this.read(offset, 1)).letters : []
    if (letter?.record.offset !== offset)
      throw new BrokerError(
        'OFFSET_OUT_OF_RANGE',
        `${name} has no message at offset ${offset}. It may already have been redriven or discarded.`,
        { field: 'offset' },
      )
    const [oldest] = (await this.read(this.firstKept(this.from), 1)).letters
    if (oldest?.record.offset === offset)
      return { letter, remove: () => this.trim(this.firstKept(offset + 1)) }
    // The limit must leave room for two more runs, because an erasure can split one run into three.
    if (this.#erased.runs.length + 2 > ERASED_RUNS_MAX) throw this.#fullError('offset')
    return { letter, remove: () => this.#erase([offset], this.from) }
  }

  /** @throws BrokerError INVALID_REQUEST if `remove` would exceed the limit of individually removed messages */
  checkRemovable(offsets: readonly number[]): void {
    const erased = this.#erased.with(offsets)
    if (erased.from(erased.firstKept(this.from)).runs.length > ERASED_RUNS_MAX) throw this.#fullError('group')
  }

  /** Removes dead letters without changing the offsets of the others. */
  async remove(offsets: readonly number[]): Promise<void> {
    const erased = this.#erased.with(offsets)
    const logStart = Math.min(erased.firstKept(this.from), this.to)
    const later = offsets.filter((offset) => offset > logStart)
    // The metadata forgets the erased offsets before this start, even those of other calls, so they must be trimmed first.
    if (logStart > this.from) await this.trim(logStart)
    if (later.length > 0) await this.#erase(later, logStart)
    this.#erased = erased
  }

  /** Like `remove`, but ignores the dead letters that are already gone. */
  static async removeAll(
    parts: RedriveParts,
    partition: PartitionInfo,
    offsets: readonly number[],
  ): Promise<void> {
    const current = parts.metadata.state.partitionByGroup(partition.groupId) ?? partition
    const log = await DeadLetterLog.open(parts, current)
    await log.remove(offsets.filter((offset) => log.from <= offset && offset < log.to))
  }

  /**
   * Removes dead letters whose jobs have been made available to their groups again. If that fails, the jobs' leaders
   * remove them later.
   */
  static async removeStale(
    parts: RedriveParts,
    partition: PartitionInfo,
    offsets: readonly number[],
  ): Promise<void> {
    try {
      await DeadLetterLog.removeAll(parts, partition, offsets)
    } catch (error) {
      if (!(error instanceof BrokerError)) throw error
    }
  }

  /** Returns the first offset at or after `from` that was not removed individually, or else `to`. */
  firstKept(from: number): number {
    return Math.min(this.#erased.firstKept(from), this.to)
  }

  #fullError(field: string): BrokerError {
    return new BrokerError(
      'INVALID_REQUEST',
      `Only the oldest message of ${this.#partition.name} can be removed, because ${this.#erased.count(this.from)} later messages have already been removed individually. Redrive or discard the oldest first.`,
      { field },
    )
  }

  /**
   * Records the offsets as erased in the metadata, and waits up to the timeout until the partition's leader no longer
   * serves the message at the first of them.
   */
  async #erase(offsets: readonly number[], logStart: number): Promise<void> {
    const offset = offsets[0]!
    const { metadata, clock, timeoutMs } = this.#parts
    const { groupId } = this.#partition
    await metadata.propose(
      { kind: 'erase-messages', at: clock.now(), groupId, logStart, offsets },
      { timeoutMs, retriable: true },
    )
    // The partition's leader applies the metadata a moment later, and serves the message until then.
    const deadline = clock.monotonic() + timeoutMs
    while (clock.monotonic() < deadline && (await this.read(offset, 1)).letters[0]?.record.offset === offset)
      await delay(ERASED_POLL_MS)
  }
}

/** Returns the topic's partition with this number, or another partition if that one no longer accepts messages. */
export function openPartition(topic: TopicInfo, number: number): PartitionInfo {
  const open = openPartitions(topic)
  return open.find((partition) => partition.number === number) ?? open[(number - 1) % open.length]!
}
