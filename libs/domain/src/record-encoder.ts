import { invariant, unwrittenBytes } from '@sluice/foundation'
import { crc32c } from './crc32c.js'
import { varlongSize, writeVarlong } from './byte-reader.js'
import { writeBigInt64, writeInt16, writeInt32, writeInt64 } from './fixed-width.js'
import { encodeCommonName } from './header-names.js'
import {
  ATTRIBUTES_AT,
  BASE_SEQUENCE_AT,
  BASE_TIMESTAMP_AT,
  BATCH_HEADER_BYTES,
  BATCH_LENGTH_AT,
  CRC_AT,
  LAST_OFFSET_DELTA_AT,
  LENGTH_OVERHEAD_BYTES,
  MAGIC,
  MAGIC_AT,
  MAX_TIMESTAMP_AT,
  PRODUCER_EPOCH_AT,
  PRODUCER_ID_AT,
  RECORD_COUNT_AT,
  type RecordData,
} from './record-batch.js'

/**
 * The largest difference in milliseconds between a record's timestamp and its batch's base timestamp. Zigzag encoding
 * doubles a number, so a larger one would not be exact in a double, and decoders would reject it.
 */
const TIMESTAMP_DELTA_MAX = 2 ** 52 - 1

export interface BatchInput {
  /** Must not be empty. */
  readonly records: readonly RecordData[]
  /** The producer's id. With the producer epoch and sequence number, it lets the leader store a resent batch once. */
  readonly producerId?: bigint
  readonly producerEpoch?: number
  /** Sequence number of the first record. The other records are numbered consecutively. */
  readonly baseSequence?: number
}

interface SparseBatchInput {
  /** The records in offset order. May be empty. */
  readonly records: readonly { readonly delta: number; readonly record: RecordData }[]
  readonly offsetCount: number
  /**
   * The maximum timestamp to write in the batch header, unless a record has a later one. In milliseconds since the
   * epoch.
   */
  readonly maxTimestamp: number
}

/** Encodes a batch into one buffer of exactly its size. The base offset and leader epoch are left at 0. */
export function encodeRecordBatch(input: BatchInput): Uint8Array {
  const { records } = input
  invariant(records.length > 0, 'a batch holds at least one record')
  return encode(input, {
    lastOffsetDelta: records.length - 1,
    offsetDeltaOf: (index) => index,
    maxTimestamp: records[0]!.timestamp,
  })
}

/** Encodes the records that remain of a batch after compaction. The base offset and leader epoch are left at 0. */
export function encodeSparseBatch({ records, offsetCount, maxTimestamp }: SparseBatchInput): Uint8Array {
  invariant(records.length <= offsetCount, 'a batch has an offset for every record')
  return encode(
    { records: records.map(({ record }) => record) },
    { lastOffsetDelta: offsetCount - 1, offsetDeltaOf: (index) => records[index]!.delta, maxTimestamp },
  )
}

function encode(
  input: BatchInput,
  places: {
    readonly lastOffsetDelta: number
    readonly offsetDeltaOf: (index: number) => number
    readonly maxTimestamp: number
  },
): Uint8Array {
  const { records } = input
  let { maxTimestamp } = places
  const baseTimestamp = records[0]?.timestamp ?? maxTimestamp
  const sizes: number[] = []
  let size = BATCH_HEADER_BYTES
  for (let i = 0; i < records.length; i++) {
    const record = records[i]!
    invariant(Number.isSafeInteger(record.timestamp), 'a timestamp is a whole number of milliseconds')
    const delta = record.timestamp - baseTimestamp
    invariant(
      Math.abs(delta) <= TIMESTAMP_DELTA_MAX,
      'the timestamp deltas of a batch are small enough to decode',
    )
    const bodyBytes = sizeOf(record, delta, places.offsetDeltaOf(i))
    sizes.push(bodyBytes)
    size += varlongSize(bodyBytes) + bodyBytes
    if (record.timestamp > maxTimestamp) maxTimestamp = record.timestamp
  }
  const bytes = unwrittenBytes(size).fill(0, 0, BATCH_HEADER_BYTES)
  writeInt32(bytes, BATCH_LENGTH_AT, size - LENGTH_OVERHEAD_BYTES)
  bytes[MAGIC_AT] = MAGIC
  writeInt32(bytes, LAST_OFFSET_DELTA_AT, places.lastOffsetDelta)
  writeInt64(bytes, BASE_TIMESTAMP_AT, baseTimestamp)
  writeInt64(bytes, MAX_TIMESTAMP_AT, maxTimestamp)
  writeBigInt64(bytes, PRODUCER_ID_AT, input.producerId ?? -1n)
  writeInt16(bytes, PRODUCER_EPOCH_AT, input.producerEpoch ?? -1)
  writeInt32(bytes, BASE_SEQUENCE_AT, input.baseSequence ?? -1)
  writeInt32(bytes, RECORD_COUNT_AT, records.length)
  let at = BATCH_HEADER_BYTES
  for (let i = 0; i < records.length; i++) {
    const record = records[i]!
    at = writeVarlong(bytes, at, sizes[i]!)
    at = writeRecord(bytes, at, record, {
      delta: record.timestamp - baseTimestamp,
      index: places.offsetDeltaOf(i),
    })
  }
  invariant(at === size, 'the encoded batch has the computed size')
  writeInt32(bytes, CRC_AT, crc32c(bytes.subarray(ATTRIBUTES_AT)))
  return bytes
}

function sizeOf(record: RecordData, delta: number, index: number): number {
  let bodyBytes =
    1 + varlongSize(delta) + varlongSize(index) + nullableSize(record.key) + nullableSize(record.value)
  bodyBytes += varlongSize(record.headers.length)
  for (const { key, value } of record.headers) {
    const keyBytes = encodeCommonName(key)?.length ?? (isAscii(key) ? key.length : Buffer.byteLength(key))
    bodyBytes += varlongSize(keyBytes) + keyBytes + nullableSize(value)
  }
  return bodyBytes
}

function nullableSize(bytes: Uint8Array | null): number {
  return bytes === null ? 1 : varlongSize(bytes.length) + bytes.length
}

function writeRecord(
  bytes: Uint8Array,
  start: number,
  record: RecordData,
  place: { readonly delta: number; readonly index: number },
): number {
  bytes[start] = 0
  let at = writeVarlong(bytes, start + 1, place.delta)
  at = writeVarlong(bytes, at, place.index)
  at = writeNullable(bytes, at, record.key)
  at = writeNullable(bytes, at, record.value)
  at = writeVarlong(bytes, at, record.headers.length)
  for (let i = 0; i < record.headers.length; i++) {
    at = writeName(bytes, at, record.headers[i]!.key)
    at = writeNullable(bytes, at, record.headers[i]!.value)
  }
  return at
}

function isAscii(text: string): boolean {
  for (let i = 0; i < text.length; i++) if (text.charCodeAt(i) >= 0x80) return false
  return true
}

/** Header names are usually short and ASCII, and copying them is much faster than allocating a buffer for each. */
function writeName(bytes: Uint8Array, at: number, name: string): number {
  const common = encodeCommonName(name)
  if (common !== undefined) return writeNullable(bytes, at, common)
  if (!isAscii(name)) return writeNullable(bytes, at, Buffer.from(name))
  const start = writeVarlong(bytes, at, name.length)
  for (let i = 0; i < name.length; i++) bytes[start + i] = name.charCodeAt(i)
  return start + name.length
}

function writeNullable(bytes: Uint8Array, at: number, value: Uint8Array | null): number {
  if (value === null) return writeVarlong(bytes, at, -1)
  const start = writeVarlong(bytes, at, value.length)
  bytes.set(value, start)
  return start + value.length
}
