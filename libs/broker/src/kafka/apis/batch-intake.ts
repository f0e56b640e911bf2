import {
  InvalidRecords,
  limitsTimestamps,
  MESSAGE_BYTES_CEILING,
  RECORDS_BYTES_MAX,
  openClientBatch,
  producerOfClientBatch,
  toStoredBatch,
} from '@sluice/domain'
import { freeBuffer, TurnBudget } from '@sluice/foundation'
import { decompress, DecompressedTooLarge, ErrorCode } from '@sluice/kafka-protocol'
import { type TopicInfo, topicRulesOf } from '@sluice/metadata'
import type { TransactionalWriter } from '@sluice/partition'
import type { PartitionReplica } from '../../replica/partition-replica.js'
import { type Failure, failureOf, KafkaError } from '../kafka-errors.js'
import type { KafkaParts } from '../kafka-parts.js'
import { DecompressionQueue } from './decompression-queue.js'
import type { ProduceBudget } from './produce-budget.js'
import { isRetry } from './retry-check.js'

export interface Sender {
  /** Batches of the same client share their turns at decompression. */
  readonly client: string
  readonly budget: ProduceBudget
  /** If it is aborted, the batch is not decompressed. */
  readonly signal: AbortSignal | undefined
}

export interface Converted {
  readonly stored: Uint8Array
  /** Must be called once the batch is committed or has failed. */
  readonly release?: () => void
}

interface Compressed {
  readonly codec: number
  readonly records: Uint8Array
  readonly toStored: (plain: Uint8Array) => Uint8Array
}

const MIB = 1024 * 1024
/** A batch up to this size may exceed its topic's limit, if none of its messages does. */
const BATCH_BYTES = 8 * MIB
/** Room for the encoding around a message of exactly its topic's limit. */
const FRAMING_BYTES = 1024
/** Kafka's default of `max.message.bytes` is 1 MiB plus this prefix of a batch. */
const BATCH_PREFIX_BYTES = 12
/** The decompressed size up to which a batch never waits for a larger one. */
const SMALL_BYTES = MIB + 64 * 1024
const HELD_BYTES_MAX = 8 * MIB
const COST_PER_TURN = 4 * MIB
/** A batch is counted before it is read, so its cost assumes many small records or headers. */
const SENT_BYTE_COST = 4
const UNCOUNTED_BYTES_MAX = 16 * 1024
const CODEC_MAX = 4

/** Decompresses and validates the batches of Kafka producers, with bounded memory for all connections together. */
export class BatchIntake {
  readonly #parts: KafkaParts
  readonly #small = new DecompressionQueue(HELD_BYTES_MAX)
  readonly #large = new DecompressionQueue(HELD_BYTES_MAX)
  readonly #turns = new TurnBudget(COST_PER_TURN)

  constructor(parts: KafkaParts) {
    this.#parts = parts
  }

  /**
   * Returns the stored form of a batch, or the reason why it cannot be stored.
   * @param replica absent if another broker leads the partition, which then checks the timestamps
   */
  async convert(
    batch: Uint8Array,
    topic: TopicInfo,
    replica: PartitionReplica | undefined,
    sender: Sender,
    writer: TransactionalWriter,
  ): Promise<Converted | Failure> {
    if (batch.length > UNCOUNTED_BYTES_MAX) await this.#turns.spend(batch.length * SENT_BYTE_COST)
    const { config, clock } = this.#parts
    const { settings } = topic
    const limit = settings.messageBytesMax ?? config.messageBytesMax
    const fitsAsSent = batch.length <= limit + BATCH_PREFIX_BYTES
    if (batch.length > Math.max(BATCH_BYTES, limit + FRAMING_BYTES))
      return tooLarge(`The record batch has ${batch.length} bytes, and max.message.bytes is ${limit}.`)
    const bounds = topicRulesOf(topic)
    // The timestamps of a stored batch may have aged past the bound by the time of its retry.
    const isBounded =
      limitsTimestamps(bounds) &&
      replica !== undefined &&
      !isRetry(replica, producerOfClientBatch(batch), writer)
    const rules = {
      messageBytesMax: fitsAsSent ? MESSAGE_BYTES_CEILING : limit,
      needsKey: settings.retentionByKey === true,
      timestampBounds: isBounded ? bounds : undefined,
      jumpMs: isBounded ? clock.jump?.sizeMs : undefined,
    }
    const toStored = (plain: Uint8Array): Uint8Array => {
      sender.budget.addBytes(plain.length)
      return toStoredBatch(batch, plain, rules, clock.now(), sender.budget)
    }
    try {
      const { codec, records } = openClientBatch(batch)
      if (codec === 0) return { stored: toStored(records) }
      return await this.#expand({ codec, records, toStored }, sender)
    } catch (error) {
      sender.budget.rejectBatch()
      return rejectionOf(error)
    }
  }

  /** Most codecs do not declare their output's size, so a batch counts as small until it exceeds that limit. */
  async #expand(batch: Compressed, sender: Sender): Promise<Converted> {
    if (batch.codec > CODEC_MAX)
      throw new KafkaError(
        ErrorCode.UNSUPPORTED_COMPRESSION_TYPE,
        `The compression codec ${batch.codec} is unknown.`,
      )
    try {
      if (batch.records.length <= SMALL_BYTES)
        return await this.#expandIn(this.#small, batch, SMALL_BYTES, sender)
    } catch (error) {
      if (!(error instanceof DecompressedTooLarge)) throw error
    }
    return this.#expandIn(this.#large, batch, RECORDS_BYTES_MAX, sender)
  }

  async #expandIn(
    queue: DecompressionQueue,
    { codec, records, toStored }: Compressed,
    bytesMax: number,
    { client, budget, signal }: Sender,
  ): Promise<Converted> {
    const slot = await queue.acquire(client)
    const costBefore = budget.cost
    let plain: Uint8Array | undefined
    try {
      if (signal?.aborted === true)
        throw new KafkaError(ErrorCode.REQUEST_TIMED_OUT, 'The connection is closed.')
      plain = await decompress(codec, records, bytesMax, () => budget.addPart())
      const stored = toStored(plain)
      await this.#turns.spend(budget.cost - costBefore)
      return { stored, release: slot.end(stored.length) }
    } catch (error) {
      const failedBytes = plain === undefined ? bytesMax : 0
      await this.#turns.spend(budget.cost - costBefore + failedBytes)
      // A batch that moves on to the queue for large ones is charged there.
      if (queue === this.#large || !(error instanceof DecompressedTooLarge)) budget.addBytes(failedBytes)
      slot.end(0)
      throw error
    } finally {
      if (plain !== undefined) freeBuffer(plain)
    }
  }
}

function tooLarge(errorMessage: string): Failure {
  return { errorCode: ErrorCode.MESSAGE_TOO_LARGE, errorMessage }
}

function rejectionOf(error: unknown): Failure {
  if (error instanceof DecompressedTooLarge) return tooLarge(error.message)
  if (error instanceof InvalidRecords) return recordFailureOf(error)
  const failure = failureOf(error, ErrorCode.INVALID_RECORD)
  return failure.errorCode === ErrorCode.INVALID_REQUEST
    ? { ...failure, errorCode: ErrorCode.INVALID_RECORD }
    : failure
}

/** Names the invalid records, so that a producer can tell them from the valid ones in their batch (KIP-467). */
function recordFailureOf({
  message,
  faults,
}: InvalidRecords): Failure & { readonly recordErrors: readonly object[] } {
  return {
    errorCode: faults[0]!.isUntimely === true ? ErrorCode.INVALID_TIMESTAMP : ErrorCode.INVALID_RECORD,
    errorMessage: message,
    recordErrors: faults.map((fault) => ({ batchIndex: fault.index, batchIndexErrorMessage: fault.message })),
  }
}
