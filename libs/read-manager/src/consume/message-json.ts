import { isUtf8 } from 'node:buffer'
import { asBuffer, invariant } from '@sluice/foundation'
import {
  clockOffsetOf,
  deadlineOf,
  dedupKeyOf,
  OWN_HEADER_PREFIX,
  publishedOptionsOf,
  type RecordData,
  RECEIPT_HEADER,
  receiptIdOf,
  type RecordHeader,
  type StoredRecord,
  toJobOptionFields,
} from '@sluice/domain'

const QUOTE = 0x22
const CLOSE = 0x7d
/** The JSON escape sequence for each byte that needs one. */
const ESCAPES: readonly (Uint8Array | undefined)[] = Array.from({ length: 256 }, (_, byte) =>
  byte < 0x20 || byte === QUOTE || byte === 0x5c
    ? Buffer.from(JSON.stringify(String.fromCharCode(byte)).slice(1, -1), 'latin1')
    : undefined,
)
const IS_ESCAPED = Uint8Array.from(ESCAPES, (escape) => (escape === undefined ? 0 : 1))
const ESCAPE_BYTES_MAX = 6
const FIRST_BYTES = 512
/** Reserved before the first message, for the start of the response. */
const HEAD_BYTES = 64
/** Expected after the last message, for the end of the response. */
const TAIL_BYTES = 256
const ZERO = 0x30
const INT32_MAX = 0x7fff_ffff
/** 1 for each byte that is not ASCII, or needs an escape sequence. */
const IS_SPECIAL = IS_ESCAPED.map((isEscaped, byte) => (byte < 0x80 ? isEscaped : 1))
const MESSAGE_HEAD = Buffer.from(',"message":"')
const LENGTH_HEAD = Buffer.from(',"message":')
const KEY_HEAD = Buffer.from(',"key":"')
const TOMBSTONE_FIELD = Buffer.from(',"tombstone":true')
const NOTHING: Uint8Array = new Uint8Array(0)

/**
 * Serialises messages to JSON for a consumer, directly from the bytes of their record batches. UTF-8 is copied without
 * being decoded, and other bytes are encoded as base64.
 */
export class MessageJson {
  #bytes = Buffer.allocUnsafe(FIRST_BYTES)
  #words: DataView | undefined
  #length = HEAD_BYTES
  /** The end position of each message in the buffer. */
  readonly #ends: number[] = []
  #partition = ''
  /** The cached start of a message's JSON object, which is the same for all messages of the partition `#partition`. */
  #head = NOTHING
  #timestamp = Number.NaN
  /** The cached JSON field for `#timestamp`, which the messages of one produce request share. */
  #timestampField = NOTHING

  /** For a binary body: the messages' values, which follow the JSON. */
  readonly #values: Uint8Array[] | undefined
  #valuesBytes = 0
  #hasIds = true

  /** @param isBinary true to build a binary body, whose JSON has the length of each value in its place */
  constructor({ isBinary = false }: { readonly isBinary?: boolean } = {}) {
    this.#values = isBinary ? [] : undefined
  }

  /** Returns a whole response with a message's value, key and headers, but neither its position nor its receipt id. */
  static contentResponse(record: RecordData): Buffer {
    const json = new MessageJson()
    json.#hasIds = false
    json.#text('{"status":"success"')
    json.#content({ ...record, headers: record.headers.filter(({ key }) => key !== RECEIPT_HEADER) })
    json.#byte(CLOSE)
    return json.bytes
  }

  get count(): number {
    return this.#ends.length
  }

  get sizeBytes(): number {
    return this.jsonBytes + this.#valuesBytes
  }

  get jsonBytes(): number {
    return this.#length - HEAD_BYTES
  }

  /** The messages as comma-separated JSON objects. The buffer is valid only until the next message is added. */
  get bytes(): Buffer {
    return this.#bytes.subarray(HEAD_BYTES, this.#length)
  }

  /** The JSON of each message. The buffers are valid only until the next message is added. */
  get each(): readonly Buffer[] {
    // Skips the comma between two messages.
    return this.#ends.map((end, i) =>
      this.#bytes.subarray(i === 0 ? HEAD_BYTES : this.#ends[i - 1]! + 1, end),
    )
  }

  /** The bytes that must follow the result of `finishList`. Only a binary body has any. */
  get values(): readonly Uint8Array[] {
    return this.#values ?? []
  }

  /** Wraps the messages without copying them. The serialiser must not be used afterwards. */
  finishList(head: string, tail: string): Buffer {
    return this.#enclose(head, HEAD_BYTES, tail)
  }

  /** Like `finishList`, for the fields of the only message, without its braces. */
  finishFields(head: string, tail: string): Buffer {
    invariant(this.count === 1, 'a single-message response has exactly one message')
    this.#length--
    return this.#enclose(head, HEAD_BYTES + 1, tail)
  }

  /** @param sizeBytes includes the values, which a binary body does not copy */
  expect(sizeBytes: number): void {
    if (this.#values === undefined) this.#reserve(sizeBytes + TAIL_BYTES)
  }

  /** @param more additional JSON fields, each preceded by a comma */
  add(partition: string, record: StoredRecord, more = ''): void {
    const clockOffsetMs = record.headers.length === 0 ? undefined : clockOffsetOf(record)
    if (this.#ends.length > 0) this.#beginNext(partition, record)
    else this.#text(`${headOf(partition)}${record.offset},"timestamp":${record.timestamp}`)
    if (clockOffsetMs !== undefined) this.#text(`,"clock_offset_ms":${clockOffsetMs}`)
    this.#content(record)
    if (record.headers.length > 0) this.#jobOptions(record)
    if (more !== '') this.#text(more)
    this.#byte(CLOSE)
    this.#ends.push(this.#length)
  }

  /** Encodes the fields that messages share only once, which is not worth it for a single message. */
  #beginNext(partition: string, { offset, timestamp }: StoredRecord): void {
    if (partition !== this.#partition) {
      this.#partition = partition
      this.#head = Buffer.from(`,${headOf(partition)}`)
    }
    if (timestamp !== this.#timestamp) {
      this.#timestamp = timestamp
      this.#timestampField = Buffer.from(`,"timestamp":${timestamp}`)
    }
    this.#raw(this.#head)
    this.#natural(offset)
    this.#raw(this.#timestampField)
  }

  /** @param head ASCII text */
  #enclose(head: string, from: number, tail: string): Buffer {
    const start = from - head.length
    invariant(start >= 0, 'the start of a response fits before its messages')
    this.#text(tail)
    if (this.#values !== undefined && this.count > 0) this.#byte(0)
    this.#bytes.write(head, start)
    return this.#bytes.subarray(start, this.#length)
  }

  #content({ key, value, headers }: RecordData): void {
    this.#value(value ?? NOTHING)
    if (value === null) this.#raw(TOMBSTONE_FIELD)
    if (key !== null) this.#bytesField('key', key)
    if (headers.length > 0) this.#headers(headers)
  }

  #value(value: Uint8Array): void {
    if (this.#values === undefined) {
      this.#bytesField('message', value)
      return
    }
    this.#raw(LENGTH_HEAD)
    this.#natural(value.length)
    this.#values.push(value)
    this.#valuesBytes += value.length
  }

  #headers(headers: StoredRecord['headers']): void {
    const shown = headers.filter(({ key }) => !key.startsWith(OWN_HEADER_PREFIX))
    if (shown.length < headers.length) {
      const dedupKey = dedupKeyOf({ headers })
      if (dedupKey !== undefined) this.#text(`,"dedup_key":${JSON.stringify(dedupKey)}`)
      const receiptId = this.#hasIds ? receiptIdOf({ headers }) : undefined
      if (receiptId !== undefined) this.#text(`,"receipt_id":${JSON.stringify(receiptId)}`)
    }
    if (shown.length > 0) this.#text(headerFields(shown))
  }

  #jobOptions(record: RecordData): void {
    const options = publishedOptionsOf(record)
    const deadline = deadlineOf(record)
    if (options === undefined && deadline === undefined) return
    this.#text(
      `,"job_options":${JSON.stringify({ ...toJobOptionFields(options), expires_at: deadline?.at })}`,
    )
  }

  #bytesField(name: 'message' | 'key', value: Uint8Array): void {
    const fieldAt = this.#length
    this.#raw(name === 'message' ? MESSAGE_HEAD : KEY_HEAD)
    const valueAt = this.#length
    this.#raw(value)
    this.#words ??= new DataView(this.#bytes.buffer, this.#bytes.byteOffset, this.#bytes.length)
    const plainBytes = plainUntil(this.#words, valueAt, this.#length) - valueAt
    if (plainBytes < value.length) {
      if (isUtf8(value)) {
        this.#length = valueAt + plainBytes
        this.#escape(value, plainBytes)
      } else {
        this.#length = fieldAt
        this.#text(`,"${name}_base64":"${asBuffer(value).toString('base64')}`)
      }
    }
    this.#byte(QUOTE)
  }

  /** The caller has already reserved buffer space for the unescaped bytes. */
  #escape(value: Uint8Array, from: number): void {
    let bytes = this.#bytes
    let end = this.#length
    for (let at = from; at < value.length; at++) {
      const byte = value[at]!
      if (IS_ESCAPED[byte] === 0) {
        bytes[end++] = byte
        continue
      }
      const neededBytes = ESCAPE_BYTES_MAX + value.length - at
      if (end + neededBytes > bytes.length) {
        this.#length = end
        this.#reserve(neededBytes)
        bytes = this.#bytes
      }
      const escape = ESCAPES[byte]!
      // JSON inside JSON consists largely of quotes and backslashes, whose sequences have two bytes.
      bytes[end++] = escape[0]!
      bytes[end++] = escape[1]!
      for (let i = 2; i < escape.length; i++) bytes[end++] = escape[i]!
    }
    this.#length = end
  }

  #raw(bytes: Uint8Array): void {
    this.#reserve(bytes.length)
    this.#bytes.set(bytes, this.#length)
    this.#length += bytes.length
  }

  /** Writes the digits of a number without allocating a string. */
  #natural(value: number): void {
    if (value > INT32_MAX) {
      this.#text(String(value))
      return
    }
    let digits = 1
    for (let bound = 10; value >= bound; bound *= 10) digits++
    this.#reserve(digits)
    for (let at = digits - 1, rest = value | 0; at >= 0; at--, rest = (rest / 10) | 0)
      this.#bytes[this.#length + at] = ZERO + (rest % 10)
    this.#length += digits
  }

  #text(text: string): void {
    this.#reserve(text.length * 3)
    this.#length += this.#bytes.write(text, this.#length)
  }

  #byte(byte: number): void {
    this.#reserve(1)
    this.#bytes[this.#length++] = byte
  }

  #reserve(count: number): void {
    const needed = this.#length + count
    if (needed <= this.#bytes.length) return
    const larger = Buffer.allocUnsafe(Math.max(needed + TAIL_BYTES, this.#bytes.length * 2))
    larger.set(this.bytes, HEAD_BYTES)
    this.#bytes = larger
    this.#words = undefined
  }
}

function headOf(partition: string): string {
  return `{"partition":${JSON.stringify(partition)},"offset":`
}

/** Returns the index of the first byte in [from, to) that is not ASCII or needs an escape, or `to` if there is none. */
function plainUntil(view: DataView, from: number, to: number): number {
  let at = from
  for (; at + 4 <= to; at += 4) {
    // Tests four bytes at once: subtracting a larger value from a byte sets its highest bit.
    const word = view.getInt32(at, true)
    const control = word - 0x2020_2020
    const quote = (word ^ 0x2222_2222) - 0x0101_0101
    const backslash = (word ^ 0x5c5c_5c5c) - 0x0101_0101
    if (((word | control | quote | backslash) & 0x8080_8080) !== 0) break
  }
  while (at < to && IS_SPECIAL[view.getUint8(at)] === 0) at++
  return at
}

/**
 * Returns the JSON fields for a message's headers, each preceded by a comma. `header_list` is added only if the object
 * in `headers` loses a value, a repeated name or the order.
 */
function headerFields(headers: readonly RecordHeader[]): string {
  const texts: Record<string, string> = {}
  let areValuesExact = true
  for (const { key, value } of headers) {
    const text = value === null ? '' : asBuffer(value).toString()
    // Decoding turns invalid UTF-8 into U+FFFD, so a value without that character needs no check.
    if (value === null || (text.includes('\uFFFD') && !isUtf8(value))) areValuesExact = false
    if (key === '__proto__')
      Object.defineProperty(texts, key, { value: text, enumerable: true, writable: true })
    else texts[key] = text
  }
  const field = `,"headers":${JSON.stringify(texts)}`
  const names = Object.keys(texts)
  if (areValuesExact && headers.every(({ key }, i) => key === names[i])) return field
  const list = headers.map(({ key, value }) => ({
    name: key,
    value_base64: value === null ? undefined : asBuffer(value).toString('base64'),
  }))
  return `${field},"header_list":${JSON.stringify(list)}`
}
