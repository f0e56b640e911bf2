import { binarySearch, unwrittenBytes } from '@sluice/foundation'
import { appendTimeOf } from './append-time.js'
import { ByteReader, varlongSize, writeVarlong } from './byte-reader.js'
import { crc32c } from './crc32c.js'
import { writeFloat64, writeInt32 } from './fixed-width.js'
import { APPENDED_HEADER } from './header-names.js'
import { logAppendTimeOf, withTimestampType } from './log-append-time.js'
import { logEpochOf, withLogEpoch } from './log-epoch.js'
import {
  ATTRIBUTES_AT,
  BATCH_HEADER_BYTES,
  BATCH_LENGTH_AT,
  CRC_AT,
  isIntact,
  isSparse,
  LENGTH_OVERHEAD_BYTES,
  readBatchHeader,
  RECORD_COUNT_AT,
  type RecordHeader,
} from './record-batch.js'

/** Ascending byte ranges of a batch. */
export interface ByteSpans {
  readonly starts: readonly number[]
  readonly lengths: readonly number[]
}

/** The heap memory of an outline, without its records. */
const OVERHEAD_BYTES = 400

/**
 * The position and the checksum of each record of a verified batch. A batch's own checksum covers all of its records, so
 * only an outline can verify a few records that are read without the rest (ADR 83).
 */
export class BatchOutline {
  readonly baseOffset: number
  readonly lastOffset: number
  readonly #batchBytes: number
  readonly #recordCount: number
  readonly #isSparse: boolean
  /** Each record's start, then each record's CRC-32C, and then, in a sparse batch, each record's offset delta. */
  readonly #words: Uint32Array
  readonly #headerCrc: number
  readonly #appendTime: number | undefined
  readonly #logAppendTime: number | undefined
  readonly #logEpoch: number | undefined

  /** Returns `undefined` if the batch fails its checksum. */
  static of(batch: Uint8Array): BatchOutline | undefined {
    return isIntact(batch) ? new BatchOutline(batch) : undefined
  }

  private constructor(batch: Uint8Array) {
    const header = readBatchHeader(batch)
    const count = header.recordCount
    this.baseOffset = header.baseOffset
    this.lastOffset = header.baseOffset + header.lastOffsetDelta
    this.#batchBytes = batch.length
    this.#recordCount = count
    this.#isSparse = isSparse(header)
    this.#headerCrc = crc32c(batch.subarray(0, BATCH_HEADER_BYTES))
    this.#appendTime = appendTimeOf(batch)
    this.#logAppendTime = logAppendTimeOf(batch)
    this.#logEpoch = logEpochOf(batch)
    this.#words = new Uint32Array(count * (this.#isSparse ? 3 : 2))
    const reader = new ByteReader(batch, BATCH_HEADER_BYTES, batch.length)
    const { buffer, byteOffset } = batch
    for (let i = 0; i < count; i++) {
      const start = reader.position
      const end = reader.varint() + reader.position
      if (this.#isSparse) {
        reader.byte()
        reader.varlong()
        this.#words[2 * count + i] = reader.varint()
      }
      reader.span(end - reader.position)
      this.#words[i] = start
      this.#words[count + i] = crc32c(new Uint8Array(buffer, byteOffset + start, end - start))
    }
  }

  get sizeBytes(): number {
    return OVERHEAD_BYTES + this.#words.byteLength
  }

  /** True if these bytes begin with the header of the outlined batch, which includes that batch's checksum. */
  describes(bytes: Uint8Array): boolean {
    return crc32c(bytes.subarray(0, BATCH_HEADER_BYTES)) === this.#headerCrc
  }

  /** Returns 0 if the batch has no record at this offset. */
  recordBytesAt(offset: number): number {
    const index = this.#indexOf(offset)
    return index === -1 ? 0 : this.#lengthOf(index)
  }

  /** Returns the spans of the batch's header and of the records at these ascending offsets. */
  spansOf(offsets: readonly number[]): ByteSpans {
    const starts = [0]
    const lengths = [BATCH_HEADER_BYTES]
    for (const index of this.#indexesOf(offsets)) {
      const start = this.#words[index]!
      const last = starts.length - 1
      if (starts[last]! + lengths[last]! === start) lengths[last]! += this.#lengthOf(index)
      else {
        starts.push(start)
        lengths.push(this.#lengthOf(index))
      }
    }
    return { starts, lengths }
  }

  /**
   * Builds an excerpt: a sparse batch with the same range of offsets, which has only the records at `offsets`.
   * @param read the concatenated spans of `spansOf(offsets)`
   * @returns `undefined` unless those are the bytes of the outlined batch
   */
  excerptOf(offsets: readonly number[], read: Uint8Array): Uint8Array | undefined {
    const indexes = this.#indexesOf(offsets)
    if (!this.#matches(indexes, read)) return undefined
    // The batch's first record has these headers already.
    const excerpt = withHeaders(read, (indexes[0] ?? 0) === 0 ? [] : this.#batchHeaders())
    writeInt32(excerpt, BATCH_LENGTH_AT, excerpt.length - LENGTH_OVERHEAD_BYTES)
    writeInt32(excerpt, RECORD_COUNT_AT, indexes.length)
    writeInt32(excerpt, CRC_AT, crc32c(excerpt.subarray(ATTRIBUTES_AT)))
    return excerpt
  }

  #matches(indexes: readonly number[], read: Uint8Array): boolean {
    const sizeBytes = indexes.reduce((sum, index) => sum + this.#lengthOf(index), BATCH_HEADER_BYTES)
    if (read.length !== sizeBytes || !this.describes(read)) return false
    const { buffer } = read
    let at = read.byteOffset + BATCH_HEADER_BYTES
    for (const index of indexes) {
      const length = this.#lengthOf(index)
      if (crc32c(new Uint8Array(buffer, at, length)) !== this.#words[this.#recordCount + index]) return false
      at += length
    }
    return true
  }

  #batchHeaders(): readonly RecordHeader[] {
    const headers: RecordHeader[] = []
    if (this.#appendTime !== undefined) {
      const value = new Uint8Array(8)
      writeFloat64(value, 0, this.#appendTime)
      headers.push({ key: APPENDED_HEADER, value })
    }
    const blank = { timestamp: 0, key: null, value: null, headers }
    return withLogEpoch(withTimestampType([blank], this.#logAppendTime), this.#logEpoch)[0]!.headers
  }

  /** Omits the offsets without a record. */
  #indexesOf(offsets: readonly number[]): readonly number[] {
    return offsets.map((offset) => this.#indexOf(offset)).filter((index) => index !== -1)
  }

  #indexOf(offset: number): number {
    const delta = offset - this.baseOffset
    if (!this.#isSparse) return delta >= 0 && delta < this.#recordCount ? delta : -1
    const deltas = this.#words.subarray(2 * this.#recordCount)
    const index = binarySearch(deltas, (other) => other < delta)
    return deltas[index] === delta ? index : -1
  }

  #lengthOf(index: number): number {
    return (index + 1 < this.#recordCount ? this.#words[index + 1]! : this.#batchBytes) - this.#words[index]!
  }
}

/** Concatenates spans of a batch. */
export function readSpans(batch: Uint8Array, { starts, lengths }: ByteSpans): Buffer {
  return Buffer.concat(starts.map((start, i) => batch.subarray(start, start + lengths[i]!)))
}

/** Copies a batch, and appends headers with ASCII names and with values to its first record. */
function withHeaders(batch: Uint8Array, headers: readonly RecordHeader[]): Uint8Array {
  if (headers.length === 0) return new Uint8Array(batch)
  const reader = new ByteReader(batch, BATCH_HEADER_BYTES, batch.length)
  const end = reader.varint() + reader.position
  const fieldsAt = reader.position
  reader.byte()
  reader.varlong()
  reader.varint()
  reader.skipField()
  reader.skipField()
  const fields = batch.subarray(fieldsAt, reader.position)
  const headerCount = reader.varint() + headers.length
  const ownHeaders = batch.subarray(reader.position, end)
  let length = fields.length + varlongSize(headerCount) + ownHeaders.length
  for (const { key, value } of headers)
    length += varlongSize(key.length) + key.length + varlongSize(value!.length) + value!.length

  const copy = unwrittenBytes(BATCH_HEADER_BYTES + varlongSize(length) + length + batch.length - end)
  const write = (bytes: Uint8Array, at: number): number => (copy.set(bytes, at), at + bytes.length)
  let at = write(batch.subarray(0, BATCH_HEADER_BYTES), 0)
  at = write(fields, writeVarlong(copy, at, length))
  at = write(ownHeaders, writeVarlong(copy, at, headerCount))
  for (const { key, value } of headers) {
    at = writeVarlong(copy, at, key.length)
    for (let i = 0; i < key.length; i++) copy[at++] = key.charCodeAt(i)
    at = write(value!, writeVarlong(copy, at, value!.length))
  }
  write(batch.subarray(end), at)
  return copy
}
