import { crc32c } from './crc32c.js'
import { ByteReader, varlongSize, writeVarlong } from './byte-reader.js'
import { CLOCK_OFFSET_HEADER } from './clock-offset.js'
import { writeDedupTimes } from './dedup-entries.js'
import { batchHeader } from './first-record.js'
import {
  ATTRIBUTES_AT,
  BASE_TIMESTAMP_AT,
  BATCH_HEADER_BYTES,
  BATCH_LENGTH_AT,
  CRC_AT,
  LENGTH_OVERHEAD_BYTES,
  MAX_TIMESTAMP_AT,
  type RecordData,
  viewOf,
} from './record-batch.js'

/**
 * An empty header, in a batch's first record, which says that all timestamps are the append time. Stored batches have no
 * attributes, so it becomes Kafka's timestamp type only in a fetch response.
 */
const MARK = 'sluice.log-time'
/** A short length is encoded as twice its value. */
const ENCODED_MARK = Buffer.from([MARK.length * 2, ...Buffer.from(MARK), 0])
/** The mark can also lengthen the first record's length field and header count. */
const GROWTH_BYTES_MAX = ENCODED_MARK.length + 2
const ZERO_DIGIT = 0x30

/** Returns a copy of a verified batch in which every timestamp is `ms`. Records are copied as bytes, without being decoded. */
export function toLogAppendTime(batch: Uint8Array, ms: number): Uint8Array {
  const target = Buffer.alloc(batch.length + GROWTH_BYTES_MAX)
  target.set(batch.subarray(0, BATCH_HEADER_BYTES))
  const reader = new ByteReader(batch, BATCH_HEADER_BYTES, batch.length)
  let at = BATCH_HEADER_BYTES
  while (reader.position < batch.length) at = copyRecord(reader, batch, { target, start: at })
  const dated = target.subarray(0, at)
  dated.writeInt32BE(at - LENGTH_OVERHEAD_BYTES, BATCH_LENGTH_AT)
  dated.writeBigInt64BE(BigInt(ms), BASE_TIMESTAMP_AT)
  dated.writeBigInt64BE(BigInt(ms), MAX_TIMESTAMP_AT)
  writeDedupTimes(dated, ms)
  dated.writeUInt32BE(crc32c(dated.subarray(ATTRIBUTES_AT)), CRC_AT)
  return dated
}

/** Returns the timestamp of all messages of a batch, or `undefined` if their producers set the timestamps. */
export function logAppendTimeOf(batch: Uint8Array): number | undefined {
  return batchHeader(batch, MARK) === null ? undefined : Number(viewOf(batch).getBigInt64(MAX_TIMESTAMP_AT))
}

/** Preserves the timestamp type in records that are encoded as a new batch. */
export function withTimestampType<Record extends RecordData>(
  records: readonly Record[],
  logAppendTime: number | undefined,
): readonly Record[] {
  const first = records[0]
  if (first === undefined || logAppendTime === undefined) return records
  return records.with(0, { ...first, headers: [...first.headers, { key: MARK, value: new Uint8Array() }] })
}

/** Copies the next record with a timestamp delta of 0, and returns its end in the zero-filled target. */
function copyRecord(
  reader: ByteReader,
  batch: Uint8Array,
  { target, start }: { readonly target: Buffer; readonly start: number },
): number {
  const isFirst = start === BATCH_HEADER_BYTES
  const end = reader.varint() + reader.position
  reader.byte()
  reader.varlong()
  const fieldsAt = reader.position
  reader.varint()
  reader.span(reader.varint())
  reader.span(reader.varint())
  const fields = batch.subarray(fieldsAt, reader.position)
  const headerCount = reader.varint()
  const headersAt = reader.position
  const newCount = isFirst ? headerCount + 1 : headerCount
  const headerBytes = end - headersAt + (isFirst ? ENCODED_MARK.length : 0)
  // The attributes and the timestamp delta take one byte each.
  let at = writeVarlong(target, start, 2 + fields.length + varlongSize(newCount) + headerBytes) + 2
  target.set(fields, at)
  at = writeVarlong(target, at + fields.length, newCount)
  if (headerCount > 0) target.set(batch.subarray(headersAt, end), at)
  const shift = at - headersAt
  for (let left = headerCount; left > 0; left--) {
    const isClockOffset = reader.isText(CLOCK_OFFSET_HEADER)
    const valueBytes = reader.varint()
    const valueAt = reader.position
    reader.span(valueBytes)
    // The correction of the producer's clock does not apply to the leader's.
    if (isClockOffset) target.fill(ZERO_DIGIT, valueAt + shift, reader.position + shift)
  }
  if (isFirst) target.set(ENCODED_MARK, end + shift)
  return at + headerBytes
}
