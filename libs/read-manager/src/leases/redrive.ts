import type { PartitionClient } from '@sluice/broker-client'
import type { RedriveRequest } from '@sluice/contracts'
import {
  BrokerError,
  isBatchHeader,
  ORIGIN_HEADER,
  partitionName,
  readBatchHeader,
  type StoredRecord,
} from '@sluice/domain'
import { delay } from '@sluice/foundation'
import { openPartitions, type PartitionInfo, type TopicInfo } from '@sluice/metadata'
import { recordsOf } from '../consume/fetched-records.js'
import type { ConsumerDirectory } from '../consumer-directory.js'
import { messageHeaders, originHeader, originOf } from './dead-letter-headers.js'
import { isMovedBatch, type MoverParts, storeMoved } from './message-mover.js'

interface RedriveParts extends MoverParts {
  readonly directory: ConsumerDirectory
  readonly partitions: Pick<PartitionClient, 'read' | 'produce' | 'trim' | 'offsets'>
}

export interface Redriven {
  readonly moved: number
  /** Messages that cannot be moved, and stay in the dead-letter topic. */
  readonly skipped: number
  /** Why the first skipped message cannot be moved. */
  readonly skipReason: BrokerError | undefined
  /** Messages that are still in the dead-letter topic. */
  readonly left: number
}

/** The messages [from, to) of a partition of the dead-letter topic. */
interface Range {
  readonly partition: PartitionInfo
  readonly from: number
  readonly to: number
}

interface Letter {
  readonly record: StoredRecord
  /** The name of the partition that it came from; empty when it is not a dead letter. */
  readonly origin: string
  /** The partition that it goes back to, or why it cannot be moved. */
  readonly target: PartitionInfo | BrokerError
}

/** A request ends after this long, and reports what is left. */
const REQUEST_MS = 10_000
/** Messages that are moved between two deletions from the dead-letter topic. */
const MOVED_AT_ONCE = 100
/** Messages in one read when nothing is moved. */
const SCANNED_AT_ONCE = 10_000
const BYTES_AT_ONCE = 1024 * 1024

/** Moves the dead letters of a topic back to the partitions that they came from. */
export class Redrive {
  readonly #parts: RedriveParts

  constructor(parts: RedriveParts) {
    this.#parts = parts
  }

  /**
   * @param checkOrigin throws a BrokerError when the caller may not publish to the topic that a message came from
   * @throws BrokerError TOPIC_NOT_FOUND. When there are messages and none can be moved, nothing changes and the error is
   * that of the first message: INVALID_REQUEST, FORBIDDEN, or TOPIC_NOT_FOUND for the topic that it came from.
   */
  async redrive(request: RedriveRequest, checkOrigin: (topic: string) => void): Promise<Redriven> {
    const { topic, isDryRun } = request
    const run = new RedriveRun(this.#parts, request, checkOrigin)
    const partitions = await this.#parts.directory.partitionsOfNow(topic)
    if (partitions.length === 0)
      throw new BrokerError('TOPIC_NOT_FOUND', `topic ${topic} does not exist`, { field: 'topic' })
    const ranges = await this.#ranges(partitions)
    if (isDryRun) await run.preview(ranges)
    else await run.move(ranges)
    const left = (await this.#ranges(partitions)).reduce((sum, { from, to }) => sum + to - from, 0)
    return { ...run.counts, left }
  }

  #ranges(partitions: readonly PartitionInfo[]): Promise<readonly Range[]> {
    return Promise.all(
      partitions.map(async (partition) => {
        const { logStart, end } = await this.#parts.partitions.offsets(partition.groupId, 0, this.#parts)
        return { partition, from: logStart, to: end }
      }),
    )
  }
}

/**
 * One redrive request. A message is deleted from the dead-letter topic only after it is stored elsewhere. A partition can
 * only be deleted from its start, so a message that cannot be moved is appended to the dead-letter topic again. A
 * partition in which no message can be moved is not changed.
 */
class RedriveRun {
  readonly #parts: RedriveParts
  readonly #request: RedriveRequest
  readonly #checkOrigin: (topic: string) => void
  readonly #deadline: number
  /** The topics that dead letters came from, or why nothing can go back there. */
  readonly #topics = new Map<string, TopicInfo | BrokerError>()
  #firstForeign: BrokerError | undefined
  #moved = 0
  #skipped = 0
  #skipReason: BrokerError | undefined

  constructor(parts: RedriveParts, request: RedriveRequest, checkOrigin: (topic: string) => void) {
    this.#parts = parts
    this.#request = request
    this.#checkOrigin = checkOrigin
    this.#deadline = parts.clock.monotonic() + REQUEST_MS
  }

  get counts(): Omit<Redriven, 'left'> {
    return { moved: this.#moved, skipped: this.#skipped, skipReason: this.#skipReason }
  }

  async preview(ranges: readonly Range[]): Promise<void> {
    for (const range of ranges)
      for await (const letters of this.#pages(range, () => SCANNED_AT_ONCE))
        for (const letter of letters) if (this.#room > 0) this.#count(letter)
  }

  async move(ranges: readonly Range[]): Promise<void> {
    let hasDrained = false
    for (const range of ranges) {
      if (!(await this.#hasMovable(range))) continue
      hasDrained = true
      await this.#drain(range)
    }
    if (!hasDrained && this.#skipReason !== undefined) throw this.#skipReason
  }

  get #room(): number {
    return this.#request.messagesMax - this.#moved
  }

  /** Counts the messages as skipped when none of them can be moved. */
  async #hasMovable(range: Range): Promise<boolean> {
    let first: Letter | undefined
    let count = 0
    const size = (): number => (count === 0 ? 1 : SCANNED_AT_ONCE)
    for await (const letters of this.#pages(range, size)) {
      if (letters.some(({ target }) => !(target instanceof BrokerError))) return true
      first ??= letters[0]
      count += letters.length
    }
    if (first !== undefined) this.#count(first, count)
    return false
  }

  async #drain(range: Range): Promise<void> {
    const { partitions, clock } = this.#parts
    const { rate } = this.#request
    const size = (): number => Math.min(this.#room, MOVED_AT_ONCE, rate ?? MOVED_AT_ONCE)
    for await (const letters of this.#pages(range, size)) {
      const startedMs = clock.monotonic()
      const movedBefore = this.#moved
      for (const letter of letters) {
        await this.#store(range.partition, letter)
        this.#count(letter)
      }
      await partitions.trim(range.partition.groupId, letters.at(-1)!.record.offset + 1, this.#parts)
      const dueMs = rate === undefined ? 0 : ((this.#moved - movedBefore) * 1000) / rate
      const waitMs = dueMs - (clock.monotonic() - startedMs)
      if (waitMs > 0) await delay(waitMs)
    }
  }

  async #store(dead: PartitionInfo, { record, origin, target }: Letter): Promise<void> {
    const { timestamp, key, value, offset } = record
    const source = { groupId: dead.groupId, offset }
    if (!(target instanceof BrokerError)) {
      const message = { timestamp, key, value, headers: messageHeaders(record) }
      return storeMoved(this.#parts, { source, mover: 'redrive', target: target.groupId, record: message })
    }
    // The copy is in a batch of a read manager. Its origin header keeps that from making a forged message trusted.
    const headers = record.headers.filter((header) => !isBatchHeader(header) && header.key !== ORIGIN_HEADER)
    const copy = { timestamp, key, value, headers: [...headers, originHeader(origin)] }
    const { groupId } = openPartition(await this.#parts.directory.topic(dead.topic), dead.number)
    return storeMoved(this.#parts, { source, mover: 'requeue', target: groupId, record: copy })
  }

  #count({ target }: Letter, count = 1): void {
    if (target instanceof BrokerError) {
      this.#skipped += count
      this.#skipReason ??= target
    } else this.#moved += count
  }

  /** Reads the range until the request reaches its message limit or its deadline. No page is empty. */
  async *#pages({ partition, from, to }: Range, size: () => number): AsyncGenerator<readonly Letter[]> {
    const { partitions, clock } = this.#parts
    for (let offset = from; offset < to && this.#room > 0 && clock.monotonic() < this.#deadline;) {
      const bounds = { offset, messagesMax: Math.min(size(), to - offset), bytesMax: BYTES_AT_ONCE }
      const answer = await partitions.read(partition.groupId, bounds, this.#parts)
      const moved = new Set(
        answer.batches.filter(isMovedBatch).map((batch) => readBatchHeader(batch).baseOffset),
      )
      const letters: Letter[] = []
      for (const record of recordsOf(answer))
        if (record.offset < to)
          letters.push(await this.#letterOf(partition, record, moved.has(record.offset)))
      if (letters.length > 0) yield letters
      offset = Math.max(answer.to, offset + 1)
    }
  }

  async #letterOf(dead: PartitionInfo, record: StoredRecord, isInMovedBatch: boolean): Promise<Letter> {
    const origin = originOf(record, isInMovedBatch)
    if (origin === undefined) return { record, origin: '', target: this.#notADeadLetter(dead, record) }
    const topic = this.#topics.get(origin.topic) ?? (await this.#lookUp(origin.topic))
    this.#topics.set(origin.topic, topic)
    const target = topic instanceof BrokerError ? topic : openPartition(topic, origin.number)
    return { record, origin: partitionName(origin.topic, origin.number), target }
  }

  async #lookUp(name: TopicInfo['name']): Promise<TopicInfo | BrokerError> {
    try {
      this.#checkOrigin(name)
      return await this.#parts.directory.topic(name)
    } catch (error) {
      if (error instanceof BrokerError && (error.code === 'FORBIDDEN' || error.code === 'TOPIC_NOT_FOUND'))
        return error
      throw error
    }
  }

  /** Only the first such message is reported, and an error with its stack is too costly to create for each. */
  #notADeadLetter({ name }: PartitionInfo, { offset }: StoredRecord): BrokerError {
    return (this.#firstForeign ??= new BrokerError(
      'INVALID_REQUEST',
      `message ${offset} of ${name} is not a dead letter that Sluice wrote, so it cannot be redriven`,
      { field: 'topic' },
    ))
  }
}

/** The partition with this number, or a substitute when it no longer accepts messages. */
function openPartition(topic: TopicInfo, number: number): PartitionInfo {
  const open = openPartitions(topic)
  return open.find((partition) => partition.number === number) ?? open[(number - 1) % open.length]!
}
