import { encodeAbortedGap, isAbortedGap } from './aborted-gap.js'
import { binarySearch } from '@sluice/foundation'
import { ByteReader } from './byte-reader.js'
import { isBatchHeader } from './clock-offset.js'
import { logAppendTimeOf, withTimestampType } from './log-append-time.js'
import { logEpochOf, withLogEpoch } from './log-epoch.js'
import { toOffset } from './offset.js'
import {
  baseOffsetOfBatch,
  BATCH_HEADER_BYTES,
  type BatchHeader,
  decodeRecordsAt,
  isSparse,
  readBatchHeader,
  stampBatch,
  type RecordHeader,
  type StoredRecord,
} from './record-batch.js'
import { encodeRecordBatch, encodeSparseBatch } from './record-encoder.js'

/** An index of the records in a batch, cached for as long as the batch is in memory. */
interface Places {
  /** Byte position of each record, from the start of the batch. */
  readonly starts: Uint32Array
  /** Offset of each record relative to the base offset; `undefined` when every offset has a record. */
  readonly deltas: Uint32Array | undefined
  /** The batch-level headers that every slice carries. Set by the first slice. */
  carried: readonly RecordHeader[] | undefined
}

const known = new WeakMap<Uint8Array, Places>()

/**
 * Builds a new batch for consumers from the offsets [from, from + count) of a larger batch, with no batch-level
 * header but the log epoch and the timestamp type.
 * Records are found through an index, so the cost does not depend on their position in the batch.
 * @param kept the ascending offsets of the only messages to include
 */
export function sliceBatch(
  bytes: Uint8Array,
  from: number,
  count: number,
  kept?: readonly number[],
): Uint8Array {
  const header = readBatchHeader(bytes)
  if (isAbortedGap(bytes)) return encodeAbortedGap({ ...header, from, to: from + count })
  const places = placesOf(bytes, header)
  const { starts, deltas } = places
  const delta = from - header.baseOffset
  const index = firstFrom(deltas, delta)
  const end = firstFrom(deltas, delta + count)
  const decode = (first: number, recordCount: number): StoredRecord[] =>
    decodeRecordsAt(bytes, header, { index: first, at: starts[first] ?? 0, count: recordCount })
  const stored =
    kept === undefined || kept.length === end - index
      ? decode(index, end - index)
      : kept.map((offset) => decode(firstFrom(deltas, offset - header.baseOffset), 1)[0]!)
  const records = stored.map(withoutBatchHeaders)
  const carried = (places.carried ??= carriedHeadersOf(bytes))
  if (records[0] !== undefined) records[0] = { ...records[0], headers: [...records[0].headers, ...carried] }
  const slice =
    isSparse(header) || records.length < end - index
      ? encodeSparseBatch({
          records: records.map((record) => ({ delta: record.offset - from, record })),
          offsetCount: count,
          maxTimestamp: header.maxTimestamp,
        })
      : encodeRecordBatch({ records })
  stampBatch(slice, toOffset(from), header.leaderEpoch)
  return slice
}

function carriedHeadersOf(bytes: Uint8Array): readonly RecordHeader[] {
  const blank = { timestamp: 0, key: null, value: null, headers: [] }
  return withLogEpoch(withTimestampType([blank], logAppendTimeOf(bytes)), logEpochOf(bytes))[0]!.headers
}

/** Returns the offset at which a slice that starts at `from` must end to fit into `bytesMax`. It has at least one message. */
export function endWithin(bytes: Uint8Array, from: number, bytesMax: number): number {
  const header = readBatchHeader(bytes)
  const { starts, deltas } = placesOf(bytes, header)
  const first = firstFrom(deltas, from - header.baseOffset)
  if (first + 1 >= starts.length || bytes.length - starts[first]! <= bytesMax)
    return header.baseOffset + header.lastOffsetDelta + 1
  const end = Math.max(firstFrom(starts, starts[first]! + bytesMax + 1) - 1, first + 1)
  return header.baseOffset + (deltas?.[end] ?? end)
}

/**
 * Returns the offsets in [from, to) for which the batch has a message. There are gaps only if the batch was compacted.
 */
export function offsetsIn(bytes: Uint8Array, from: number, to: number): readonly number[] {
  const header = readBatchHeader(bytes)
  const { baseOffset } = header
  if (!isSparse(header)) {
    const first = Math.max(from, baseOffset)
    const end = Math.min(to, baseOffset + header.recordCount)
    return Array.from({ length: Math.max(end - first, 0) }, (_, i) => first + i)
  }
  const deltas = placesOf(bytes, header).deltas!
  const found = deltas.subarray(firstFrom(deltas, from - baseOffset), firstFrom(deltas, to - baseOffset))
  return Array.from(found, (delta) => baseOffset + delta)
}

/** Returns the byte position of the first record at or after an offset, or the batch's length if there is none. */
export function recordStartFrom(bytes: Uint8Array, header: BatchHeader, offset: number): number {
  if (offset <= header.baseOffset) return BATCH_HEADER_BYTES
  const { starts, deltas } = placesOf(bytes, header)
  return starts[firstFrom(deltas, offset - header.baseOffset)] ?? bytes.length
}

/** Returns the size of the records at the offsets [from, to), which must be within the batch's range. */
export function recordBytesIn(bytes: Uint8Array, from: number, to: number): number {
  const { starts, deltas } = known.get(bytes) ?? placesOf(bytes, readBatchHeader(bytes))
  const baseOffset = baseOffsetOfBatch(bytes)
  const end = starts[firstFrom(deltas, to - baseOffset)] ?? bytes.length
  return end - (starts[firstFrom(deltas, from - baseOffset)] ?? end)
}

/** Decodes the message at an offset, which the batch must have. */
export function recordAt(bytes: Uint8Array, offset: number): StoredRecord {
  const header = readBatchHeader(bytes)
  const at = recordStartFrom(bytes, header, offset)
  return decodeRecordsAt(bytes, header, { index: offset - header.baseOffset, at, count: 1 })[0]!
}

/** Returns the index of the first record whose offset delta is at least `delta`. */
function firstFrom(deltas: Uint32Array | undefined, delta: number): number {
  if (deltas === undefined) return delta
  return binarySearch(deltas, (other) => other < delta)
}

function placesOf(bytes: Uint8Array, header: BatchHeader): Places {
  const found = known.get(bytes)
  if (found !== undefined) return found
  const starts = new Uint32Array(header.recordCount)
  const deltas = isSparse(header) ? new Uint32Array(header.recordCount) : undefined
  const reader = new ByteReader(bytes, BATCH_HEADER_BYTES, bytes.length)
  for (let i = 0; i < header.recordCount; i++) {
    starts[i] = reader.position
    const length = reader.varint()
    const end = reader.position + length
    if (deltas !== undefined) {
      reader.byte()
      reader.varlong()
      deltas[i] = reader.varint()
    }
    reader.span(end - reader.position)
  }
  const places = { starts, deltas, carried: undefined }
  known.set(bytes, places)
  return places
}

/** Returns the record without the internal headers that describe its whole batch, such as the append time. */
export function withoutBatchHeaders(record: StoredRecord): StoredRecord {
  const { headers } = record
  if (headers.length === 0 || !headers.some(isBatchHeader)) return record
  return { ...record, headers: headers.filter((header) => !isBatchHeader(header)) }
}
