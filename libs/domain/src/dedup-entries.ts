import { corrupt, ByteReader } from './byte-reader.js'
import { BATCH_HEADER_BYTES, readBatchHeader, type RecordData, viewOf } from './record-batch.js'

/*
 * Which messages of a batch belong to which call, so that a call that is sent again, through whichever
 * write manager, is stored once. The entries are in the value of a header of the batch's first record, where
 * nothing that copies batches needs to know of them:
 *
 *   version u8 = 1 | entries, each: id 16 bytes | at f64 | first u32 | count u32          little endian
 *
 * A batch with a dedup key has version 2 (feature level 5), in which each entry ends with the hash of its key, or 16 zeros.
 */
const VERSION = 1
const ENTRY_BYTES = 32
const KEYED_VERSION = 2
const KEYED_ENTRY_BYTES = 48
const NO_KEY_HASH = '0'.repeat(32)

/** Headers that begin so are Sluice's own: clients cannot set them, and are not shown them. */
export const OWN_HEADER_PREFIX = 'sluice.'
const ENTRIES_HEADER = 'sluice.runs'

/** Where packed entries have the time of their first call, an f64: what looks for it alone need not read them all. */
export const FIRST_ENTRY_TIME_AT = 17

/** Messages in a row of one batch that were sent under one id. */
export interface DedupEntry {
  /** 16 bytes as 32 hex digits, the same whenever the same messages are sent. */
  readonly id: string
  /** Timestamp that messages without one of their own got. Milliseconds since 1970. */
  readonly at: number
  /** Place of the first one in the batch. */
  readonly first: number
  readonly count: number
  /** The hash of the dedup key of the entry's only message, as 32 hex digits. */
  readonly keyHash?: string | undefined
}

/** The records with the entries in the header of the first; the others are as they were. */
export function withDedupEntries(
  records: readonly RecordData[],
  entries: readonly DedupEntry[],
): readonly RecordData[] {
  const first = records[0]
  if (entries.length === 0 || first === undefined) return records
  const headers = [...first.headers, { key: ENTRIES_HEADER, value: encodeDedupEntries(entries) }]
  return [{ ...first, headers }, ...records.slice(1)]
}

/** Bytes that an entry takes of a batch without dedup keys. */
export const DEDUP_ENTRY_BYTES = ENTRY_BYTES

/** The entries of a batch; none when it has none. @throws BrokerError CORRUPT_BATCH */
export function readDedupEntries(batch: Uint8Array): readonly DedupEntry[] {
  const packed = packedDedupEntries(batch)
  return packed === null ? [] : decodeDedupEntries(packed, readBatchHeader(batch).recordCount)
}

/** The entries of a batch as they are packed in it: a view, or null. @throws BrokerError CORRUPT_BATCH */
export function packedDedupEntries(batch: Uint8Array): Uint8Array | null {
  return batchHeader(batch, ENTRIES_HEADER)
}

/** What a header of the first record says of the whole batch: a view, or null. @throws BrokerError CORRUPT_BATCH */
export function batchHeader(batch: Uint8Array, name: string): Uint8Array | null {
  // All of its messages were compacted away.
  if (batch.length === BATCH_HEADER_BYTES) return null
  const reader = new ByteReader(batch, BATCH_HEADER_BYTES, batch.length)
  reader.varint()
  reader.byte()
  reader.varlong()
  reader.varint()
  reader.span(reader.varint())
  reader.span(reader.varint())
  const headerCount = reader.varint()
  for (let i = 0; i < headerCount; i++) {
    if (reader.isText(reader.varint(), name)) return reader.view(reader.varint())
    reader.span(reader.varint())
  }
  return null
}

/** @throws BrokerError CORRUPT_BATCH when an entry is not within `recordCount` records */
export function decodeDedupEntries(packed: Uint8Array, recordCount: number): readonly DedupEntry[] {
  const isKeyed = packed[0] === KEYED_VERSION
  const entryBytes = isKeyed ? KEYED_ENTRY_BYTES : ENTRY_BYTES
  if ((packed[0] !== VERSION && !isKeyed) || (packed.length - 1) % entryBytes !== 0)
    throw corrupt('its dedup entries are malformed')
  const view = viewOf(packed)
  const hex = Buffer.from(packed.buffer, packed.byteOffset, packed.length)
  const entries: DedupEntry[] = []
  for (let at = 1; at < packed.length; at += entryBytes) {
    const entry = {
      id: hex.toString('hex', at, at + 16),
      at: view.getFloat64(at + 16, true),
      first: view.getUint32(at + 24, true),
      count: view.getUint32(at + 28, true),
    }
    if (entry.count < 1 || entry.first + entry.count > recordCount || !Number.isSafeInteger(entry.at))
      throw corrupt('an entry is not within its records')
    const keyHash = isKeyed ? hex.toString('hex', at + ENTRY_BYTES, at + entryBytes) : NO_KEY_HASH
    entries.push(keyHash === NO_KEY_HASH ? entry : { ...entry, keyHash })
  }
  return entries
}

function encodeDedupEntries(entries: readonly DedupEntry[]): Uint8Array {
  const isKeyed = entries.some(({ keyHash }) => keyHash !== undefined)
  const entryBytes = isKeyed ? KEYED_ENTRY_BYTES : ENTRY_BYTES
  const packed = Buffer.alloc(1 + entries.length * entryBytes)
  packed[0] = isKeyed ? KEYED_VERSION : VERSION
  let at = 1
  for (const { id, at: time, first, count, keyHash } of entries) {
    packed.write(id, at, 'hex')
    packed.writeDoubleLE(time, at + 16)
    packed.writeUInt32LE(first, at + 24)
    packed.writeUInt32LE(count, at + 28)
    if (keyHash !== undefined) packed.write(keyHash, at + ENTRY_BYTES, 'hex')
    at += entryBytes
  }
  return packed
}

/** What became of the messages that were sent under an idempotency key. */
export type KeyOutcome =
  | {
      readonly kind: 'stored'
      readonly baseOffset: number
      /** Timestamp that messages without one of their own got. */
      readonly at: number
    }
  /** Nothing was stored, and nothing ever will be: a later try asked for it and went elsewhere. */
  | { readonly kind: 'fenced' }
