import { isUtf8 } from 'node:buffer'
import { asBuffer } from '@sluice/foundation'
import { crc32c } from './crc32c.js'
import { withAppendTime } from './append-time.js'
import { ByteReader, corrupt, varlongSize, writeVarlong } from './byte-reader.js'
import { OWN_HEADER_PREFIX, withArrivalTime } from './dedup-entries.js'
import { BrokerError } from './errors.js'
import { logAppendTimeOf } from './log-append-time.js'
import {
  ATTRIBUTES_AT,
  BASE_OFFSET_AT,
  BASE_SEQUENCE_AT,
  BASE_TIMESTAMP_AT,
  BATCH_HEADER_BYTES,
  type BatchHeader,
  BATCH_LENGTH_AT,
  CRC_AT,
  isIntact,
  LAST_OFFSET_DELTA_AT,
  LEADER_EPOCH_AT,
  LENGTH_OVERHEAD_BYTES,
  MAGIC,
  MAGIC_AT,
  MAX_TIMESTAMP_AT,
  PRODUCER_EPOCH_AT,
  PRODUCER_ID_AT,
  RECORD_COUNT_AT,
  type RecordHeader,
  viewOf,
} from './record-batch.js'
import { type TimestampBounds, timestampFaultOf } from './timestamp-bounds.js'

/*
 * Converts between the record batches of Kafka clients and stored ones. A stored batch is never compressed, and has
 * internal headers that clients must neither set nor see. Records are copied as bytes, without being decoded.
 */

const CODEC_BITS = 0b111
const GZIP = 1
const LOG_APPEND_TIME_BIT = 0b1000
const TRANSACTIONAL_BIT = 0b1_0000
const CONTROL_BIT = 0b10_0000
/** The end of the year 9999, in milliseconds since the epoch. Kafka's −1 stands for a message without a timestamp. */
const TIMESTAMP_MAX = 253_402_300_799_999
/** The most records and headers in one batch together. Each takes a few bytes, but is decoded into an object. */
const ITEMS_MAX = 500_000
const OWN_PREFIX = Buffer.from(OWN_HEADER_PREFIX)

interface RecordRules {
  /** The maximum size of a message, including its key and headers. */
  readonly messageBytesMax: number
  readonly needsKey: boolean
  readonly timestampBounds?: TimestampBounds | undefined
  /** The size of a clock jump that is in doubt. */
  readonly jumpMs?: number | undefined
}

interface RecordFault {
  readonly index: number
  readonly message: string
  /** Set if the timestamp is outside the topic's bounds. */
  readonly isUntimely?: true
}

const FAULTS_MAX = 100

export class InvalidRecords extends BrokerError {
  readonly faults: readonly RecordFault[]

  constructor(faults: readonly RecordFault[]) {
    super('INVALID_REQUEST', faults[0]!.message, { field: 'records' })
    this.faults = faults
  }
}

/**
 * Checks the header and the checksum of a client's batch.
 * @returns Kafka's number of the compression codec (0 for none), and the records as they were sent
 * @throws BrokerError CORRUPT_BATCH, INVALID_REQUEST
 */
export function openClientBatch(batch: Uint8Array): { readonly codec: number; readonly records: Uint8Array } {
  if (batch.length > MAGIC_AT && batch[MAGIC_AT] !== MAGIC)
    throw invalid(
      `The message format ${batch[MAGIC_AT]!} is not supported. Use format 2, from Kafka 0.11 or later.`,
    )
  if (batch.length < BATCH_HEADER_BYTES) throw corrupt(`${batch.length} bytes are too few for a batch header`)
  const view = viewOf(batch)
  if (view.getInt32(BATCH_LENGTH_AT) !== batch.length - LENGTH_OVERHEAD_BYTES)
    throw invalid('A produce request must have exactly one whole record batch per partition.')
  if (!isIntact(batch)) throw corrupt('it does not match its checksum')
  const attributes = view.getInt16(ATTRIBUTES_AT)
  if ((attributes & CONTROL_BIT) !== 0) throw invalid('A producer must not send a control batch.')
  const count = view.getInt32(RECORD_COUNT_AT)
  if (count < 1 || view.getInt32(LAST_OFFSET_DELTA_AT) !== count - 1)
    throw invalid('A record batch must have at least one record, and a record at every offset.')
  return { codec: attributes & CODEC_BITS, records: batch.subarray(BATCH_HEADER_BYTES) }
}

/** Reads only the attributes, so the batch may be invalid. */
export function isGzipBatch(batch: Uint8Array): boolean {
  return batch.length > BATCH_HEADER_BYTES && (batch[ATTRIBUTES_AT + 1]! & CODEC_BITS) === GZIP
}

/** Reads only the attributes. A stored batch never has this flag. */
export function isTransactionalBatch(batch: Uint8Array): boolean {
  return batch.length > BATCH_HEADER_BYTES && (batch[ATTRIBUTES_AT + 1]! & TRANSACTIONAL_BIT) !== 0
}

/** Returns the producer fields of a client's batch, even an invalid one, or `undefined` if its producer is not idempotent. */
export function producerOfClientBatch(
  batch: Uint8Array,
): Pick<BatchHeader, 'producerId' | 'producerEpoch' | 'baseSequence' | 'recordCount'> | undefined {
  if (batch.length < BATCH_HEADER_BYTES) return undefined
  const view = viewOf(batch)
  const producerId = view.getBigInt64(PRODUCER_ID_AT)
  if (producerId < 0n) return undefined
  return {
    producerId,
    producerEpoch: view.getInt16(PRODUCER_EPOCH_AT),
    baseSequence: view.getInt32(BASE_SEQUENCE_AT),
    recordCount: view.getInt32(RECORD_COUNT_AT),
  }
}

/** The header fields that client libraries fill in differently. */
interface BatchHabits extends Pick<
  BatchHeader,
  'leaderEpoch' | 'producerId' | 'producerEpoch' | 'baseSequence'
> {
  /** True if the maximum timestamp is −1, although the first record has a timestamp. */
  readonly omitsMaxTimestamp: boolean
}

/** Reads only the header, so the batch may be invalid. Returns `undefined` if it is too short for one. */
export function habitsOfClientBatch(batch: Uint8Array): BatchHabits | undefined {
  if (batch.length < BATCH_HEADER_BYTES) return undefined
  const view = viewOf(batch)
  return {
    leaderEpoch: view.getInt32(LEADER_EPOCH_AT),
    producerId: view.getBigInt64(PRODUCER_ID_AT),
    producerEpoch: view.getInt16(PRODUCER_EPOCH_AT),
    baseSequence: view.getInt32(BASE_SEQUENCE_AT),
    omitsMaxTimestamp:
      view.getBigInt64(MAX_TIMESTAMP_AT) === -1n && view.getBigInt64(BASE_TIMESTAMP_AT) >= 0n,
  }
}

/**
 * Returns the stored form of a client's batch. The partition verifies its structure again before it appends it.
 * @param records the batch's records, decompressed
 * @param now the arrival time, in milliseconds since the epoch
 * @param meter counts the records and headers that are read, also in a rejected batch
 * @throws BrokerError CORRUPT_BATCH, INVALID_REQUEST, MESSAGE_TOO_LARGE
 */
export function toStoredBatch(
  batch: Uint8Array,
  records: Uint8Array,
  rules: RecordRules,
  now: number,
  meter?: { addItems(count: number): void },
): Uint8Array {
  const view = viewOf(batch)
  const baseTimestamp = Number(view.getBigInt64(BASE_TIMESTAMP_AT))
  const reader = new ByteReader(records, 0, records.length)
  let maxTimestamp = -1
  let itemCount = 0
  let first: RecordLayout | undefined
  const faults: RecordFault[] = []
  try {
    for (let index = 0, count = view.getInt32(RECORD_COUNT_AT); index < count; index++) {
      const record = readLayout(reader, records, ITEMS_MAX)
      itemCount += 1 + record.headerCount
      const timestamp = baseTimestamp + record.timestampDelta
      checkSize(record, rules)
      const message = faultOf(record, timestamp, rules)
      if (message !== undefined && faults.push({ index, message }) === FAULTS_MAX) break
      if (rules.timestampBounds !== undefined && message === undefined) {
        const untimely = timestampFaultOf(timestamp, rules.timestampBounds, now, rules.jumpMs)
        if (untimely !== undefined) faults.push({ index, message: untimely, isUntimely: true })
        if (faults.length === FAULTS_MAX) break
      }
      if (itemCount > ITEMS_MAX) throw tooManyItems()
      // Some clients leave the batch's own field unset.
      maxTimestamp = Math.max(maxTimestamp, timestamp)
      first ??= record
    }
  } finally {
    meter?.addItems(itemCount)
  }
  if (faults.length > 0) throw new InvalidRecords(faults)
  const { headers } = withAppendTime(
    withArrivalTime([{ timestamp: now, key: null, value: null, headers: [] }], now),
  )[0]!
  const stored = Buffer.concat([
    batch.subarray(0, BATCH_HEADER_BYTES),
    ...withHeaders(
      records,
      first!,
      [records.subarray(first!.headersAt, first!.end), ...headers.map(encodeHeader)],
      first!.headerCount + headers.length,
    ),
    records.subarray(first!.end),
  ])
  stored.fill(0, BASE_OFFSET_AT, BATCH_LENGTH_AT)
  stored.writeInt16BE(0, ATTRIBUTES_AT)
  stored.writeBigInt64BE(BigInt(maxTimestamp), MAX_TIMESTAMP_AT)
  return sealed(stored)
}

/** Returns a stored batch without its internal headers, and without its producer's id, with which a client could pose as that producer. */
export function toClientBatch(stored: Uint8Array): Uint8Array {
  // No record after this position can have an internal header. Usually it is within the first record.
  const lastOwnAt = asBuffer(stored).lastIndexOf(OWN_PREFIX)
  const reader = new ByteReader(stored, BATCH_HEADER_BYTES, stored.length)
  const parts: Uint8Array[] = []
  let copiedTo = 0
  while (reader.position < lastOwnAt) {
    const record = readLayout(reader, stored)
    if (!record.hasOwnHeader) continue
    parts.push(
      stored.subarray(copiedTo, record.start),
      ...withHeaders(stored, record, headersOf(stored, record)),
    )
    copiedTo = record.end
  }
  parts.push(stored.subarray(copiedTo))
  const batch = Buffer.concat(parts)
  if (logAppendTimeOf(stored) !== undefined) batch.writeInt16BE(LOG_APPEND_TIME_BIT, ATTRIBUTES_AT)
  const hasProducer = batch.readInt8(PRODUCER_ID_AT) >= 0
  return sealed(hasProducer ? batch.fill(0xff, PRODUCER_ID_AT, RECORD_COUNT_AT) : batch)
}

interface RecordLayout {
  readonly start: number
  /** The position after the record's length field. */
  readonly bodyAt: number
  readonly headerCountAt: number
  readonly headersAt: number
  readonly end: number
  readonly timestampDelta: number
  readonly hasKey: boolean
  readonly headerCount: number
  readonly hasOwnHeader: boolean
  readonly hasBinaryName: boolean
  /** The size of the key, the value and the headers. */
  readonly sizeBytes: number
}

function readLayout(reader: ByteReader, bytes: Uint8Array, headersMax = Infinity): RecordLayout {
  const start = reader.position
  const length = reader.varint()
  const bodyAt = reader.position
  reader.byte()
  const timestampDelta = reader.varlong()
  reader.varint()
  const keyBytes = reader.varint()
  reader.span(keyBytes)
  let sizeBytes = Math.max(keyBytes, 0) + skipField(reader)
  const headerCountAt = reader.position
  const headerCount = reader.varint()
  if (headerCount < 0) throw corrupt('a record has a negative number of headers')
  if (headerCount > headersMax) throw tooManyItems()
  const headersAt = reader.position
  let hasOwnHeader = false
  let hasBinaryName = false
  for (let left = headerCount; left > 0; left--) {
    const nameBytes = skipField(reader)
    hasOwnHeader ||= isOwnName(bytes, reader.position, nameBytes)
    hasBinaryName ||= !isText(bytes, reader.position, nameBytes)
    sizeBytes += nameBytes + skipField(reader)
  }
  const end = reader.position
  if (end !== bodyAt + length) throw corrupt('a record does not match its length field')
  return {
    start,
    bodyAt,
    headerCountAt,
    headersAt,
    end,
    timestampDelta,
    hasKey: keyBytes >= 0,
    headerCount,
    hasOwnHeader,
    hasBinaryName,
    sizeBytes,
  }
}

/** Skips a field that is preceded by its length, and returns that length, or 0 for null. */
function skipField(reader: ByteReader): number {
  const length = reader.varint()
  reader.span(length)
  return Math.max(length, 0)
}

function isText(bytes: Uint8Array, end: number, length: number): boolean {
  for (let at = end - length; at < end; at++) if (bytes[at]! >= 0x80) return isUtf8(bytes.subarray(at, end))
  return true
}

function isOwnName(bytes: Uint8Array, end: number, length: number): boolean {
  return length >= OWN_PREFIX.length && OWN_PREFIX.every((byte, i) => bytes[end - length + i] === byte)
}

function checkSize(record: RecordLayout, { messageBytesMax }: RecordRules): void {
  if (record.sizeBytes > messageBytesMax)
    throw new BrokerError(
      'MESSAGE_TOO_LARGE',
      `A message is ${record.sizeBytes} bytes including its key and headers; the limit is ${messageBytesMax}. Raise the topic's max.message.bytes.`,
    )
}

function faultOf(record: RecordLayout, timestamp: number, { needsKey }: RecordRules): string | undefined {
  if (record.hasOwnHeader) return `Header names that begin with ${OWN_HEADER_PREFIX} are reserved.`
  if (record.hasBinaryName) return 'A header name must be valid UTF-8.'
  if (needsKey && !record.hasKey) return 'A message for a compacted topic needs a key.'
  if (timestamp < -1 || timestamp > TIMESTAMP_MAX)
    return `The timestamp ${timestamp} is not between the years 1970 and 9999, in milliseconds.`
  return undefined
}

/** Returns the encoded headers of a record, except the internal ones. */
function headersOf(bytes: Uint8Array, { headersAt, headerCount, end }: RecordLayout): Uint8Array[] {
  const reader = new ByteReader(bytes, headersAt, end)
  const headers: Uint8Array[] = []
  for (let left = headerCount; left > 0; left--) {
    const start = reader.position
    const nameBytes = skipField(reader)
    const isOwn = isOwnName(bytes, reader.position, nameBytes)
    skipField(reader)
    if (!isOwn) headers.push(bytes.subarray(start, reader.position))
  }
  return headers
}

function withHeaders(
  bytes: Uint8Array,
  record: RecordLayout,
  headers: readonly Uint8Array[],
  headerCount = headers.length,
): readonly Uint8Array[] {
  const fields = bytes.subarray(record.bodyAt, record.headerCountAt)
  const rest = Buffer.concat([varint(headerCount), ...headers])
  return [varint(fields.length + rest.length), fields, rest]
}

function encodeHeader({ key, value }: RecordHeader): Uint8Array {
  return Buffer.concat([varint(key.length), Buffer.from(key), varint(value!.length), value!])
}

function varint(value: number): Uint8Array {
  const bytes = Buffer.allocUnsafe(varlongSize(value))
  writeVarlong(bytes, 0, value)
  return bytes
}

/** Writes a batch's length and checksum. */
function sealed(batch: Buffer): Uint8Array {
  batch.writeInt32BE(batch.length - LENGTH_OVERHEAD_BYTES, BATCH_LENGTH_AT)
  batch.writeUInt32BE(crc32c(batch.subarray(ATTRIBUTES_AT)), CRC_AT)
  return batch
}

function tooManyItems(): BrokerError {
  return new BrokerError(
    'MESSAGE_TOO_LARGE',
    `A record batch can have at most ${ITEMS_MAX} records and headers.`,
  )
}

function invalid(message: string): BrokerError {
  return new BrokerError('INVALID_REQUEST', message, { field: 'records' })
}
