import { ByteReader, corrupt } from './byte-reader.js'
import { APPENDED_HEADER, decodeCommonName, ENTRIES_HEADER, EPOCH_HEADER } from './header-names.js'
import { BATCH_HEADER_BYTES } from './record-batch.js'

/** The headers that nearly every batch has. */
export interface CommonHeaders {
  /** A view of the encoded dedup entries. */
  readonly packedEntries: Uint8Array | null
  /** The byte position of the append time. */
  readonly appendTimeAt: number | undefined
  /** The byte position of the log epoch. */
  readonly logEpochAt: number | undefined
}

/**
 * Finds the common headers in one pass. If a name is repeated, its first header counts.
 * @throws BrokerError CORRUPT_BATCH
 */
export function readCommonHeaders(batch: Uint8Array): CommonHeaders {
  const reader = new ByteReader(batch, BATCH_HEADER_BYTES, batch.length)
  let entries: Uint8Array | null | undefined
  let timeAt: number | null | undefined
  let epochAt: number | null | undefined
  for (let left = skipToHeaders(batch, reader); left > 0; left--) {
    const length = reader.skipField()
    if (length === -1) throw corrupt('a header has no key')
    const name = decodeCommonName(batch, reader.position - length, length)
    if (name === ENTRIES_HEADER && entries === undefined) entries = reader.view(reader.varint())
    else if (name === APPENDED_HEADER && timeAt === undefined) timeAt = skipFloat(reader)
    else if (name === EPOCH_HEADER && epochAt === undefined) epochAt = skipFloat(reader)
    else reader.skipField()
  }
  return {
    packedEntries: entries ?? null,
    appendTimeAt: timeAt ?? undefined,
    logEpochAt: epochAt ?? undefined,
  }
}

/**
 * Returns a view of the value of the named header in a batch's first record, or null if it is absent. That record
 * carries the headers that describe the whole batch.
 * @throws BrokerError CORRUPT_BATCH
 */
export function batchHeader(batch: Uint8Array, name: string): Uint8Array | null {
  const reader = readerAtHeader(batch, name)
  return reader === undefined ? null : reader.view(reader.varint())
}

/** Like `batchHeader`, but returns the byte position of a value that is an f64. */
export function floatHeaderAt(batch: Uint8Array, name: string): number | undefined {
  const reader = readerAtHeader(batch, name)
  return (reader && skipFloat(reader)) ?? undefined
}

/** Returns a reader whose next field is the header's value. */
function readerAtHeader(batch: Uint8Array, name: string): ByteReader | undefined {
  const reader = new ByteReader(batch, BATCH_HEADER_BYTES, batch.length)
  for (let left = skipToHeaders(batch, reader); left > 0; left--) {
    if (reader.isText(name)) return reader
    reader.skipField()
  }
  return undefined
}

/** Returns the number of headers. */
function skipToHeaders(batch: Uint8Array, reader: ByteReader): number {
  // Compaction has removed all messages of this batch.
  if (batch.length === BATCH_HEADER_BYTES) return 0
  reader.varint()
  reader.byte()
  reader.varlong()
  reader.varint()
  reader.skipField()
  reader.skipField()
  return reader.varint()
}

/** Returns the value's byte position, or null if it is not an f64. */
function skipFloat(reader: ByteReader): number | null {
  return reader.skipField() === 8 ? reader.position - 8 : null
}
