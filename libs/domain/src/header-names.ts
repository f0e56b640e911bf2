/** See `dedup-entries.ts`. */
export const ENTRIES_HEADER = 'sluice.runs'
/**
 * The name of the header, in a batch's first record, that holds the time at which the leader appended the batch (f64,
 * little endian). Using a header keeps the time invisible to code that stores or copies batches, and leaves Kafka's
 * batch fields unchanged.
 */
export const APPENDED_HEADER = 'sluice.appended'
/**
 * The header, in a batch's first record, that holds the log epoch of all its messages (f64, little endian). A leader
 * chooses a new epoch in each term. Unlike the term, it differs between clusters that were restored from one backup, so
 * an epoch and an offset identify a message.
 */
export const EPOCH_HEADER = 'sluice.epoch'

interface EncodedName {
  readonly name: string
  readonly bytes: Uint8Array
}

/** The header names that nearly every batch has, by their length, so that they are encoded only once and never decoded. */
const BY_LENGTH: (EncodedName | undefined)[] = []
for (const name of [ENTRIES_HEADER, APPENDED_HEADER, EPOCH_HEADER])
  BY_LENGTH[name.length] = { name, bytes: new TextEncoder().encode(name) }

/** Returns the bytes of a name that nearly every batch has, or else `undefined`. */
export function encodeCommonName(name: string): Uint8Array | undefined {
  const common = BY_LENGTH[name.length]
  return common?.name === name ? common.bytes : undefined
}

/** The inverse of `encodeCommonName`. */
export function decodeCommonName(source: Uint8Array, start: number, length: number): string | undefined {
  const common = BY_LENGTH[length]
  if (common === undefined) return undefined
  const { name, bytes } = common
  for (let i = 0; i < length; i++) if (source[start + i] !== bytes[i]) return undefined
  return name
}

// Dropping a byte-order mark would let a client's header name decode as an internal one.
const utf8 = new TextDecoder('utf-8', { fatal: false, ignoreBOM: true })
const CACHED_BYTES_MAX = 64
/** A power of two. */
const RECENT_MAX = 1024
/** Recent ASCII names, by their hash. Most messages repeat the names of the previous one, and decoding is far slower than comparing. */
const recent = Array.from({ length: RECENT_MAX }, () => '')

export function decodeName(source: Uint8Array, start: number, length: number): string {
  const common = decodeCommonName(source, start, length)
  if (common !== undefined) return common
  if (length > CACHED_BYTES_MAX) return utf8.decode(source.subarray(start, start + length))
  let hash = 0
  let bits = 0
  for (let at = start; at < start + length; at++) {
    hash = (hash * 31 + source[at]!) & (RECENT_MAX - 1)
    bits |= source[at]!
  }
  const known = recent[hash]!
  let isSame = bits < 0x80 && known.length === length
  for (let i = 0; isSame && i < length; i++) isSame = known.charCodeAt(i) === source[start + i]
  return isSame ? known : (recent[hash] = utf8.decode(source.subarray(start, start + length)))
}
