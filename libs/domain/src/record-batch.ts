import { crc32c } from './crc32c.js'
import { corrupt, ByteReader } from './byte-reader.js'
import { int16At, int32At, int64At, writeBigInt64, writeInt32, writeInt64 } from './fixed-width.js'
import type { Offset } from './offset.js'

/*
 * Kafka's record batch, magic 2 (KIP-98), big endian:
 *
 *    0 base offset i64         12 leader epoch i32      21 attributes i16         27 base timestamp i64
 *    8 batch length i32        16 magic i8 = 2          23 last offset delta i32  35 max timestamp i64
 *                              17 CRC-32C u32 over everything from 21 on
 *   43 producer id i64         51 producer epoch i16    53 base sequence i32      57 record count i32
 *   61 records, each: length varint | attributes i8 | timestamp delta varlong | offset delta varint |
 *      key length varint, key | value length varint, value | header count varint | headers
 *      header: key length varint, key | value length varint, value           length −1 is null
 *
 * As in Kafka, a compacted batch is sparse: it has fewer records than offsets, and may have none.
 */
export const BATCH_HEADER_BYTES = 61
export const BASE_OFFSET_AT = 0
export const BATCH_LENGTH_AT = 8
export const LEADER_EPOCH_AT = 12
export const MAGIC_AT = 16
export const CRC_AT = 17
export const ATTRIBUTES_AT = 21
export const LAST_OFFSET_DELTA_AT = 23
export const BASE_TIMESTAMP_AT = 27
export const MAX_TIMESTAMP_AT = 35
export const PRODUCER_ID_AT = 43
export const PRODUCER_EPOCH_AT = 51
export const BASE_SEQUENCE_AT = 53
export const RECORD_COUNT_AT = 57
export const MAGIC = 2

/** The bytes that the `batch length` field does not count: the base offset and the field itself. */
export const LENGTH_OVERHEAD_BYTES = 12
const STEP_RECORDS = 64

export interface RecordHeader {
  readonly key: string
  readonly value: Uint8Array | null
}

export interface RecordData {
  /** Milliseconds since the epoch. */
  readonly timestamp: number
  readonly key: Uint8Array | null
  readonly value: Uint8Array | null
  readonly headers: readonly RecordHeader[]
}

/** A record with its offset. The key, value and header values are views of the batch's bytes. */
export interface StoredRecord extends RecordData {
  readonly offset: Offset
}

export interface BatchHeader {
  readonly baseOffset: Offset
  readonly leaderEpoch: number
  readonly crc: number
  readonly lastOffsetDelta: number
  /** The timestamp that the records' timestamp deltas are relative to, in milliseconds since the epoch. */
  readonly baseTimestamp: number
  readonly maxTimestamp: number
  /** The id of the batch's idempotent producer, or −1 if the batch is not deduplicated by sequence number. */
  readonly producerId: bigint
  readonly producerEpoch: number
  readonly baseSequence: number
  readonly recordCount: number
  /** Size of the whole batch, including this header. */
  readonly sizeBytes: number
}

export function viewOf(bytes: Uint8Array): DataView {
  return new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength)
}

/** Headers are read from a copy, because copying this many bytes costs less than creating a view. */
const COPY_BYTES = 1024
const copy = new Uint8Array(COPY_BYTES)
const fields = viewOf(copy)

/**
 * Parses the header of the batch that fills `bytes`. Validates the header's structure, but not the checksum.
 * @throws BrokerError CORRUPT_BATCH
 */
export function readBatchHeader(bytes: Uint8Array): BatchHeader {
  if (bytes.length < BATCH_HEADER_BYTES) throw corrupt(`${bytes.length} bytes are too few for a batch header`)
  copy.set(bytes.length <= COPY_BYTES ? bytes : bytes.subarray(0, BATCH_HEADER_BYTES))
  const batchLength = fields.getInt32(BATCH_LENGTH_AT)
  if (batchLength !== bytes.length - LENGTH_OVERHEAD_BYTES)
    throw corrupt(
      `its length field is ${batchLength}, but ${bytes.length - LENGTH_OVERHEAD_BYTES} bytes follow`,
    )
  if (bytes[MAGIC_AT] !== MAGIC) throw corrupt(`its magic byte is ${bytes[MAGIC_AT]!}, expected 2`)
  const attributes = fields.getInt16(ATTRIBUTES_AT)
  if (attributes !== 0)
    throw corrupt(`its attributes are ${attributes}, but compressed and control batches are not supported`)
  const recordCount = fields.getInt32(RECORD_COUNT_AT)
  const lastOffsetDelta = fields.getInt32(LAST_OFFSET_DELTA_AT)
  if (recordCount < 0 || lastOffsetDelta < 0 || lastOffsetDelta < recordCount - 1)
    throw corrupt(`the record count ${recordCount} does not match the last offset delta ${lastOffsetDelta}`)
  return {
    baseOffset: safeField(BASE_OFFSET_AT, 'base offset') as Offset,
    leaderEpoch: fields.getInt32(LEADER_EPOCH_AT),
    crc: fields.getUint32(CRC_AT),
    lastOffsetDelta,
    baseTimestamp: safeField(BASE_TIMESTAMP_AT, 'base timestamp'),
    maxTimestamp: safeField(MAX_TIMESTAMP_AT, 'max timestamp'),
    producerId: fields.getBigInt64(PRODUCER_ID_AT),
    producerEpoch: fields.getInt16(PRODUCER_EPOCH_AT),
    baseSequence: fields.getInt32(BASE_SEQUENCE_AT),
    recordCount,
    sizeBytes: bytes.length,
  }
}

/**
 * Validates the header, the checksum and the bounds of every record. A batch that passes is safe to store and decode.
 * @throws BrokerError CORRUPT_BATCH
 */
export function verifyRecordBatch(bytes: Uint8Array): BatchHeader {
  const header = readBatchHeader(bytes)
  verifyAndFindHeader(bytes, header, '')
  return header
}

/**
 * Like `verifyRecordBatch`, and returns whether any record has a header with this ASCII name.
 * @throws BrokerError CORRUPT_BATCH
 */
export function verifyAndFindHeader(bytes: Uint8Array, header: BatchHeader, name: string): boolean {
  const crc = crc32c(bytes.subarray(ATTRIBUTES_AT))
  if (crc !== header.crc) throw corrupt(`its CRC-32C is ${crc}, but its header says ${header.crc}`)
  return checkRecords(bytes, header, name)
}

/** Reads one field of a batch that is known to be valid. */
export function recordCountOf(bytes: Uint8Array): number {
  return int32At(bytes, RECORD_COUNT_AT)
}

/** Reads one field of a batch that has at least a header. */
export function baseOffsetOfBatch(bytes: Uint8Array): number {
  return int64At(bytes, BASE_OFFSET_AT)
}

/** Returns the offset that follows a batch that is known to be valid. */
export function endOffsetOfBatch(bytes: Uint8Array): number {
  return int64At(bytes, BASE_OFFSET_AT) + int32At(bytes, LAST_OFFSET_DELTA_AT) + 1
}

/** Reads only the sign of the producer id, and does not validate the batch. */
export function hasProducerId(bytes: Uint8Array): boolean {
  return int16At(bytes, PRODUCER_ID_AT) >= 0
}

/** Returns true if compaction has removed messages from the batch. */
export function isSparse({ recordCount, lastOffsetDelta }: BatchHeader): boolean {
  return recordCount <= lastOffsetDelta
}

/**
 * Checks that every record of a batch is well-formed, without allocating the records. A valid checksum does not
 * guarantee that.
 * @returns whether any record has the named header
 * @throws BrokerError CORRUPT_BATCH
 */
function checkRecords(bytes: Uint8Array, header: BatchHeader, name: string): boolean {
  let isFound = false
  const reader = new ByteReader(bytes, BATCH_HEADER_BYTES, bytes.length)
  for (let i = 0, next = 0; i < header.recordCount; i++) {
    const length = boundedLength(reader.varint())
    const end = reader.position + length
    reader.byte()
    timestampOf(header, reader.varlong())
    next = checkedDelta(reader.varint(), header, next) + 1
    reader.skipField()
    reader.skipField()
    const headerCount = boundedHeaderCount(reader.varint())
    for (let k = 0; k < headerCount; k++) {
      if (reader.isText(name)) isFound = true
      reader.skipField()
    }
    if (reader.position !== end) throw corrupt(`record ${i} does not match its length field`)
  }
  if (reader.position !== bytes.length) throw corrupt('unexpected bytes follow the last record')
  return isFound
}

/** Writes a record batch's base offset and leader epoch in place. The checksum does not cover these fields. */
export function stampBatch(bytes: Uint8Array, baseOffset: Offset, leaderEpoch: number): void {
  writeInt64(bytes, BASE_OFFSET_AT, baseOffset)
  writeInt32(bytes, LEADER_EPOCH_AT, leaderEpoch)
}

/** The checksum covers this field, so `stampAppendTime` must follow. */
export function stampProducerId(bytes: Uint8Array, producerId: bigint): void {
  writeBigInt64(bytes, PRODUCER_ID_AT, producerId)
}

/**
 * Decodes a batch's records in the offset range that starts at `from` and spans up to `countMax` offsets, without
 * copying their bytes.
 * @throws BrokerError CORRUPT_BATCH
 */
export function decodeRecords(
  bytes: Uint8Array,
  from?: Offset,
  countMax = Number.MAX_SAFE_INTEGER,
  header = readBatchHeader(bytes),
): StoredRecord[] {
  const skip = from === undefined ? 0 : Math.max(0, from - header.baseOffset)
  if (isSparse(header)) return decodeSparse(bytes, header, { skip, countMax })
  const reader = new ByteReader(bytes, BATCH_HEADER_BYTES, bytes.length)
  const records: StoredRecord[] = []
  for (let i = 0; i < header.recordCount && records.length < countMax; i++) {
    if (i < skip) {
      reader.span(boundedLength(reader.varint()))
      continue
    }
    const length = boundedLength(reader.varint())
    const end = reader.position + length
    const record = decodeRecord(reader, header, i)
    if (reader.position !== end) throw corrupt(`record ${i} does not match its length field`)
    records.push(record)
  }
  if (skip + records.length >= header.recordCount && reader.position !== bytes.length)
    throw corrupt('unexpected bytes follow the last record')
  return records
}

function decodeSparse(
  bytes: Uint8Array,
  header: BatchHeader,
  { skip, countMax }: { readonly skip: number; readonly countMax: number },
): StoredRecord[] {
  const reader = new ByteReader(bytes, BATCH_HEADER_BYTES, bytes.length)
  const records: StoredRecord[] = []
  for (let i = 0, next = 0; i < header.recordCount; i++) {
    const length = boundedLength(reader.varint())
    const end = reader.position + length
    const record = decodeRecord(reader, header, next)
    if (reader.position !== end) throw corrupt(`record ${i} does not match its length field`)
    const place = record.offset - header.baseOffset
    next = place + 1
    if (place >= skip && place - skip < countMax) records.push(record)
  }
  if (reader.position !== bytes.length) throw corrupt('unexpected bytes follow the last record')
  return records
}

/**
 * Decodes `count` records without copying their bytes. The first is record number `index`, which starts at byte `at`.
 * @throws BrokerError CORRUPT_BATCH
 */
export function decodeRecordsAt(
  bytes: Uint8Array,
  header: BatchHeader,
  { index, at, count }: { readonly index: number; readonly at: number; readonly count: number },
): StoredRecord[] {
  const reader = new ByteReader(bytes, at, bytes.length)
  const records: StoredRecord[] = []
  for (let i = index; i < index + count; i++) {
    const end = boundedLength(reader.varint()) + reader.position
    records.push(decodeRecord(reader, header, i))
    if (reader.position !== end) throw corrupt(`record ${i} does not match its length field`)
  }
  return records
}

/**
 * Visits the records of a verified batch in the steps of a task, and yields the size of each step before it.
 * @throws BrokerError CORRUPT_BATCH
 */
export function* recordSteps(
  bytes: Uint8Array,
  visit: (record: StoredRecord) => void,
): Generator<number, void> {
  const header = readBatchHeader(bytes)
  const reader = new ByteReader(bytes, BATCH_HEADER_BYTES, bytes.length)
  for (let i = 0, next = 0; i < header.recordCount; i++) {
    if (i % STEP_RECORDS === 0) yield Math.min(STEP_RECORDS, header.recordCount - i)
    const end = boundedLength(reader.varint()) + reader.position
    const record = decodeRecord(reader, header, next)
    if (reader.position !== end) throw corrupt(`record ${i} does not match its length field`)
    next = record.offset - header.baseOffset + 1
    visit(record)
  }
}

export function isIntact(bytes: Uint8Array): boolean {
  return (
    bytes.length >= BATCH_HEADER_BYTES &&
    crc32c(bytes.subarray(ATTRIBUTES_AT)) === int32At(bytes, CRC_AT) >>> 0
  )
}

/** @param next the lowest offset delta that this record may have */
function decodeRecord(reader: ByteReader, header: BatchHeader, next: number): StoredRecord {
  reader.byte()
  const timestamp = timestampOf(header, reader.varlong())
  const delta = checkedDelta(reader.varint(), header, next)
  const key = reader.view(reader.varint())
  const value = reader.view(reader.varint())
  const headerCount = boundedHeaderCount(reader.varint())
  const headers: RecordHeader[] = []
  for (let i = 0; i < headerCount; i++)
    headers.push({ key: reader.text(reader.varint()), value: reader.view(reader.varint()) })
  return { offset: (header.baseOffset + delta) as Offset, timestamp, key, value, headers }
}

function checkedDelta(delta: number, header: BatchHeader, next: number): number {
  const isInPlace = delta === next || (delta > next && isSparse(header))
  if (!isInPlace || delta > header.lastOffsetDelta)
    throw corrupt(`a record has offset delta ${delta}, expected ${next}`)
  return delta
}

function boundedHeaderCount(count: number): number {
  if (count < 0) throw corrupt('a record has a negative number of headers')
  return count
}

function timestampOf(header: BatchHeader, delta: number): number {
  const timestamp = header.baseTimestamp + delta
  if (!Number.isSafeInteger(timestamp)) throw corrupt('a timestamp is out of range')
  return timestamp
}

function boundedLength(length: number): number {
  if (length < 0) throw corrupt('a record has a negative length')
  return length
}

function safeField(at: number, field: string): number {
  const number = fields.getInt32(at) * 2 ** 32 + fields.getUint32(at + 4)
  if (!Number.isSafeInteger(number) || (at === BASE_OFFSET_AT && number < 0))
    throw corrupt(`its ${field} is out of range`)
  return number
}

/**
 * Splits concatenated record batches, without copying or verifying them.
 * @returns in `rest` the bytes of an incomplete last batch
 * @throws BrokerError CORRUPT_BATCH
 */
export function splitBatches(bytes: Uint8Array): {
  readonly batches: readonly Uint8Array[]
  readonly rest: Uint8Array
} {
  const batches: Uint8Array[] = []
  let at = 0
  while (at + LENGTH_OVERHEAD_BYTES <= bytes.length) {
    const sizeBytes = LENGTH_OVERHEAD_BYTES + int32At(bytes, at + BATCH_LENGTH_AT)
    if (sizeBytes < BATCH_HEADER_BYTES) throw corrupt(`${sizeBytes} bytes are too few for a batch header`)
    if (at + sizeBytes > bytes.length) break
    batches.push(bytes.subarray(at, at + sizeBytes))
    at += sizeBytes
  }
  return { batches, rest: bytes.subarray(at) }
}
