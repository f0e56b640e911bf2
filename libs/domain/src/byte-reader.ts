import { BrokerError } from './errors.js'
import { decodeName } from './header-names.js'

/** Reads Kafka's record encoding with bounds checks. Reading past the end throws CORRUPT_BATCH. */
export class ByteReader {
  readonly #bytes: Uint8Array
  #at: number
  readonly #end: number
  /** The input's underlying buffer. It is cached, because reading `bytes.buffer` is slower than creating a view. */
  #buffer: ArrayBufferLike | undefined
  #byteOffset = 0

  constructor(bytes: Uint8Array, from: number, end: number) {
    this.#bytes = bytes
    this.#at = from
    this.#end = end
  }

  get position(): number {
    return this.#at
  }

  /** Reads a zigzag-encoded signed 32-bit integer. */
  varint(): number {
    // Fast path: nearly all lengths and offset deltas take one or two bytes.
    const at = this.#at
    if (at + 1 < this.#end) {
      const first = this.#bytes[at]!
      if (first < 0x80) {
        this.#at = at + 1
        return first & 1 ? ~(first >> 1) : first >> 1
      }
      const zigzag = (first & 0x7f) | (this.#bytes[at + 1]! << 7)
      if (zigzag < 0x4000) {
        this.#at = at + 2
        return zigzag & 1 ? ~(zigzag >> 1) : zigzag >> 1
      }
    }
    const value = this.varlong()
    if (value < -0x8000_0000 || value > 0x7fff_ffff) throw corrupt('a varint is out of range')
    return value
  }

  /** Reads a zigzag-encoded integer, and rejects values that a double cannot represent exactly. */
  varlong(): number {
    // Fast path: the messages of a batch usually share one timestamp, so the delta is 0.
    if (this.#at < this.#end && this.#bytes[this.#at] === 0) {
      this.#at++
      return 0
    }
    let low = 0
    let factor = 1
    for (let i = 0; i < 10; i++) {
      if (this.#at >= this.#end) throw corrupt('the data ends in the middle of a varint')
      const byte = this.#bytes[this.#at++]!
      low += (byte & 0x7f) * factor
      if (byte < 0x80) {
        if (low > Number.MAX_SAFE_INTEGER) throw corrupt('a varlong is out of range')
        return low % 2 === 0 ? low / 2 : -(low + 1) / 2
      }
      factor *= 128
    }
    throw corrupt('a varlong is longer than 10 bytes')
  }

  byte(): number {
    if (this.#at >= this.#end) throw corrupt('the data ends in the middle of a record')
    return this.#bytes[this.#at++]!
  }

  /** Skips `length` bytes and returns their start position. A length of −1 means null, and returns −1. */
  span(length: number): number {
    if (length === -1) return -1
    const start = this.#at
    if (length < 0 || length > this.#end - start) throw corrupt(`the field length ${length} is out of bounds`)
    this.#at = start + length
    return start
  }

  /** Skips a length-prefixed field, and returns its length, which is −1 for null. */
  skipField(): number {
    const at = this.#at
    const first = this.#bytes[at]!
    const end = at + 1 + (first >> 1)
    // Fast path: a length from 0 to 63.
    if ((first & 0x81) === 0 && end <= this.#end) {
      this.#at = end
      return first >> 1
    }
    const length = this.varint()
    this.span(length)
    return length
  }

  /** Returns a view of the next `length` bytes, or null if `length` is −1. */
  view(length: number): Uint8Array | null {
    const start = this.span(length)
    if (start === -1) return null
    if (this.#buffer === undefined) {
      this.#buffer = this.#bytes.buffer
      this.#byteOffset = this.#bytes.byteOffset
    }
    return new Uint8Array(this.#buffer, this.#byteOffset + start, length)
  }

  /** Skips a length-prefixed string, and returns whether it equals `ascii`, without decoding it. */
  isText(ascii: string): boolean {
    const length = this.skipField()
    if (length === -1) throw corrupt('a header has no key')
    if (length !== ascii.length) return false
    const bytes = this.#bytes
    const start = this.#at - length
    // Internal names share a prefix, so they differ at the end.
    for (let i = length - 1; i >= 0; i--) if (bytes[start + i] !== ascii.charCodeAt(i)) return false
    return true
  }

  text(length: number): string {
    const start = this.span(length)
    if (start === -1) throw corrupt('a header has no key')
    return decodeName(this.#bytes, start, length)
  }
}

export function corrupt(what: string): BrokerError {
  return new BrokerError('CORRUPT_BATCH', `corrupt record batch: ${what}`)
}

/** Returns the size in bytes of a zigzag-encoded integer. */
export function varlongSize(value: number): number {
  let rest = value >= 0 ? value * 2 : -value * 2 - 1
  let size = 1
  while (rest >= 128) {
    rest = Math.floor(rest / 128)
    size++
  }
  return size
}

/** Writes a zigzag-encoded integer and returns the position after it. */
export function writeVarlong(bytes: Uint8Array, at: number, value: number): number {
  let rest = value >= 0 ? value * 2 : -value * 2 - 1
  while (rest >= 128) {
    bytes[at++] = (rest % 128) | 0x80
    rest = Math.floor(rest / 128)
  }
  bytes[at++] = rest
  return at
}
