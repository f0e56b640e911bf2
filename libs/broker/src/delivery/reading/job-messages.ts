import {
  type FilterMatcher,
  mayHaveReceiptIds,
  receiptIdOf,
  recordAt,
  recordPositions,
  type RecordPositions,
  type StoredRecord,
} from '@sluice/domain'
import { asBuffer, binarySearch } from '@sluice/foundation'
import { erasedOf } from '@sluice/metadata'
import type { JobMessage } from '@sluice/partition'
import { isAborted } from '../../replica/aborted-batches.js'
import { isUncommitted } from './aborted-messages.js'
import { deadlineAt } from './batch-deadlines.js'
import { deliveryLimitsIn, prioritiesIn } from './batch-options.js'
import { timestampIn } from './batch-timestamps.js'
import { keysOf } from './key-runs.js'
import type { PartitionReader } from './partition-reader.js'
import type { HeldBatch, PartitionPages } from '../../replica/page-cache.js'
import type { PartitionReplica } from '../../replica/partition-replica.js'

const ONE = { bytesMax: 1, messagesMax: 1 }
/** The length at which a job's status cuts off its key. */
const KEY_BYTES_MAX = 1024

export interface KeyedMessage extends JobMessage {
  readonly key: string | undefined
  readonly receiptId?: string | undefined
}

/** Reads the timestamps and keys of committed messages for one request. It is fastest in offset order. */
export class JobMessages {
  /** Number of reads from storage. */
  loadCount = 0
  readonly #replica: PartitionReplica
  readonly #reader: PartitionReader
  readonly #matcher: FilterMatcher | undefined
  #batch: HeldBatch | undefined
  #positions: RecordPositions | undefined
  #mayHaveReceiptIds: boolean | undefined
  /** The partition's page cache at the time when an uncommitted batch was read. It is `undefined` for a committed batch. */
  #uncommittedIn: PartitionPages | undefined

  /** @param matcher hides the messages that a consumer's filter rejects, because they are not its jobs */
  constructor(replica: PartitionReplica, reader: PartitionReader, matcher?: FilterMatcher) {
    this.#matcher = matcher
    this.#replica = replica
    this.#reader = reader
  }

  /** The batch that the last `seek` has found. */
  get batch(): HeldBatch | undefined {
    return this.#batch
  }

  /** Finds the batch that contains `offset`. Returns a promise only if that is not in memory. */
  seek(offset: number): Promise<void> | undefined {
    const replica = this.#replica
    const held = this.#mayBeRemoved() ? undefined : this.#batch
    if (held !== undefined && held.baseOffset <= offset && offset <= held.lastOffset) return undefined
    this.#batch = this.#positions = this.#mayHaveReceiptIds = undefined
    if (offset < replica.logStart || offset >= replica.nextOffset) return undefined
    const cached = replica.recent.read(offset, 1, 1) ?? replica.pages.read(offset, ONE)
    if (cached !== undefined) {
      this.#hold(cached[0]!)
      return undefined
    }
    this.loadCount++
    return this.#reader.storedBatchesAt(replica, offset, ONE, ([batch]) => this.#hold(batch!))
  }

  /**
   * Returns a message's timestamp, or `undefined` if there is no such message, the consumer's filter rejects it, or its
   * transaction is not committed. Call `seek` first.
   */
  timestampAt(offset: number): number | undefined {
    if (this.#batch === undefined || this.#isHidden(this.#batch, offset)) return undefined
    if (this.#mayBeRemoved() || isUncommitted(this.#replica, this.#batch)) return undefined
    return timestampIn(this.#batch.bytes, offset - this.#batch.baseOffset)
  }

  /** True if the consumer's filter rejects the message. Call `seek` first. */
  isFilteredOut(offset: number): boolean {
    return this.#batch !== undefined && this.#matcher?.mismatchAt(this.#batch.bytes, offset) !== undefined
  }

  async read(offset: number): Promise<KeyedMessage | undefined> {
    await this.seek(offset)
    const timestamp = this.timestampAt(offset)
    if (timestamp === undefined) return undefined
    const { bytes, baseOffset } = this.#batch!
    const keyHash = keysOf(bytes).keys[offset - baseOffset]
    const expiresAt = deadlineAt(bytes, offset, this.#replica.clock)
    const priority = prioritiesIn(bytes)?.get(offset)
    const deliveriesMax = deliveryLimitsIn(bytes)?.get(offset)
    if (keyHash === undefined && !(this.#mayHaveReceiptIds ??= mayHaveReceiptIds(bytes)))
      return { timestamp, keyHash, expiresAt, priority, deliveriesMax, key: undefined }
    // Only this record is decoded, because `#keyAt` would index the whole batch for each request.
    const record = this.recordAt(offset)
    const key = keyHash === undefined ? undefined : asBuffer(record.key!).toString('utf8', 0, KEY_BYTES_MAX)
    return { timestamp, keyHash, expiresAt, priority, deliveriesMax, key, receiptId: receiptIdOf(record) }
  }

  /** Like `read`, but also finds a message of an open transaction, whose job waits. Its key stays hidden until the commit. */
  async readWithOpen(offset: number): Promise<KeyedMessage | undefined> {
    await this.seek(offset)
    const batch = this.#batch
    if (batch === undefined || !isUncommitted(this.#replica, batch)) return this.read(offset)
    if (isAborted(this.#replica, batch) || this.#isHidden(batch, offset)) return undefined
    const timestamp = timestampIn(batch.bytes, offset - batch.baseOffset)
    return timestamp === undefined ? undefined : { timestamp, keyHash: undefined, key: undefined }
  }

  /** True if a filter rejects the message, and false if the message is no longer stored. Call `seek` first. */
  isRejected(offset: number, matcher = this.#matcher): boolean {
    return this.#batch !== undefined && matcher?.mismatchAt(this.#batch.bytes, offset) !== undefined
  }

  /** True if the message has this key. Like `recordAt`, it needs an offset at which `timestampAt` has found a message. */
  hasKey(offset: number, key: Uint8Array): boolean {
    return this.#keyAt(offset)?.equals(key) === true
  }

  recordAt(offset: number): StoredRecord {
    return recordAt(this.#batch!.bytes, offset)
  }

  #isHidden({ bytes }: HeldBatch, offset: number): boolean {
    return erasedOf(this.#replica.info).has(offset) || this.#matcher?.mismatchAt(bytes, offset) !== undefined
  }

  /**
   * True if the batch of the last `seek` may have been aborted and removed since it was read. The removal of aborted
   * batches replaces the page cache, and the partition then forgets which offsets were aborted.
   */
  #mayBeRemoved(): boolean {
    return this.#uncommittedIn !== undefined && this.#uncommittedIn !== this.#replica.pages
  }

  #hold(batch: HeldBatch): void {
    this.#batch = batch
    this.#uncommittedIn = isUncommitted(this.#replica, batch) ? this.#replica.pages : undefined
  }

  #keyAt(offset: number): Buffer | undefined {
    const { bytes, baseOffset } = this.#batch!
    const { keyStarts, keyLengths, offsetDeltas } = (this.#positions ??= recordPositions(bytes))
    const delta = offset - baseOffset
    const place = offsetDeltas === undefined ? delta : binarySearch(offsetDeltas, (other) => other < delta)
    const length = keyLengths[place]!
    return length < 0 ? undefined : asBuffer(bytes).subarray(keyStarts[place], keyStarts[place]! + length)
  }
}
