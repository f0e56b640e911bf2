import { appendTimeOf } from './append-time.js'
import { NO_IDEMPOTENCY_KEY, readDedupEntries } from './dedup-entries.js'
import { batchHeader } from './first-record.js'
import { parsePartitionName, type TopicName } from './ids.js'
import { readBatchHeader, type RecordData } from './record-batch.js'

/**
 * The header in which a read manager records the source partition of a dead letter. Producers cannot set it, and
 * compaction keeps it. An empty value marks a message that is known not to be a dead letter.
 */
export const ORIGIN_HEADER = 'sluice.origin'

/** Returns true if the first message of a record batch was moved to a dead-letter topic. */
export function isDeadLetterBatch(batch: Uint8Array): boolean {
  return batchHeader(batch, ORIGIN_HEADER) !== null
}

export function hasDeadLetterName(topic: string): boolean {
  return topic.endsWith('.dead')
}

/** Producers can set these headers too, so a redrive does not trust them alone. */
export const DEAD_LETTER_HEADERS = {
  topic: 'dead-letter-topic',
  partition: 'dead-letter-partition',
  offset: 'dead-letter-offset',
  consumer: 'dead-letter-consumer',
  group: 'dead-letter-group',
  deliveries: 'dead-letter-deliveries',
  deliveredAt: 'dead-letter-delivered-at',
  expiredAt: 'dead-letter-expired-at',
  error: 'dead-letter-error',
  lastError: 'dead-letter-last-error',
  stack: 'dead-letter-stack',
} as const

/** A lease or an outcome keeps this many characters of a job's error. */
export const LEASE_ERROR_MAX = 200

/** The `dead-letter-error` of a job that has no recorded error. */
export const LEASE_EXPIRED_ERROR =
  'The lease expired before a worker acked or nacked the message. The worker crashed, disconnected or took too long.'

/** The position of a dead letter's original, and the consumer that failed to process it. */
export interface Origin {
  readonly topic: TopicName
  readonly number: number
  readonly offset: number
  readonly consumerId: number
  /** When the last attempt was delivered, or the job expired without one, or else 0. It distinguishes the failures of one job. */
  readonly attemptAt: number
  /** The job missed its deadline. Version 0.7.0 recorded that only for a job without an attempt. */
  readonly hasExpired?: true
}

export function headerTextOf({ headers }: RecordData, name: string): string | undefined {
  const header = headers.find(({ key }) => key === name)
  return header === undefined ? undefined : Buffer.from(header.value ?? []).toString()
}

/**
 * Returns undefined unless a read manager wrote the dead letter. It replaces every public dead-letter header, so they
 * can then be trusted. Version 0.3.0 wrote no origin header, so `isInMovedBatch` decides for its dead letters.
 */
export function originOf(record: RecordData, isInMovedBatch: boolean): Origin | undefined {
  const textOf = (name: string): string | undefined => headerTextOf(record, name)
  const name = textOf(ORIGIN_HEADER) ?? (isInMovedBatch ? textOf(DEAD_LETTER_HEADERS.partition) : undefined)
  const partition = parsePartitionName(name ?? '')
  if (partition === undefined) return undefined
  return {
    ...partition,
    offset: Number(textOf(DEAD_LETTER_HEADERS.offset)),
    consumerId: Number(textOf(DEAD_LETTER_HEADERS.consumer)),
    attemptAt:
      Date.parse(textOf(DEAD_LETTER_HEADERS.deliveredAt)?.split(',').at(-1) ?? '') ||
      Date.parse(textOf(DEAD_LETTER_HEADERS.expiredAt) ?? '') ||
      0,
    // A handler can fail with the same error text.
    ...(textOf(DEAD_LETTER_HEADERS.error) === 'expired' &&
      textOf(DEAD_LETTER_HEADERS.expiredAt) !== undefined && { hasExpired: true }),
  }
}

const NO_PRODUCER = -1n

/**
 * True for a record batch that a read manager, of this version or 0.3.0, wrote to dead-letter or redrive a message.
 * Such a batch has an append time but no producer id. The batches of write managers have a producer id, those that a
 * broker has split or compacted have no append time, and those of Kafka producers have a placeholder idempotency key.
 */
export function isMovedBatch(batch: Uint8Array): boolean {
  return (
    readBatchHeader(batch).producerId === NO_PRODUCER &&
    appendTimeOf(batch) !== undefined &&
    readDedupEntries(batch)[0]?.id !== NO_IDEMPOTENCY_KEY
  )
}
