import { asBuffer } from '@sluice/foundation'

const BACKSLASH = 0x5c
const LETTER_U = 0x75
const INVALID = -1
const ESCAPE_UNITS_MAX = 6
/** Unescaping this much takes about half a millisecond. */
const STEP_BYTES = 32 * 1024
const EMPTY = Buffer.alloc(0)

/** Indexed by the character after the backslash. */
const ESCAPED = asciiTable('"\\/bfnrt', (place) => '"\\/\b\f\n\r\t'.charCodeAt(place))
const HEX_DIGITS = asciiTable('0123456789abcdefABCDEF', (place) => (place < 16 ? place : place - 6))

/** Finds a string in message values, as it is or with any of JSON's escapes. It is case-sensitive, and takes linear time. */
export class TextMatcher {
  readonly #utf8: Buffer
  readonly #utf16: Buffer
  readonly #stepBytes: number

  constructor(text: string, stepBytes = STEP_BYTES) {
    this.#utf8 = Buffer.from(text)
    this.#utf16 = Buffer.from(text, 'utf16le')
    this.#stepBytes = stepBytes
  }

  /** The steps for `Task.run`. Between two of them, the search holds no more than the length of its string in decoded text. */
  *matches(value: Uint8Array | null): Generator<number, boolean> {
    if (value === null) return false
    const bytes = asBuffer(value)
    const stepBytes = this.#stepBytes
    let hasBackslash = false
    for (let from = 0; ; from += stepBytes) {
      const to = from + stepBytes + this.#utf8.length
      const part = from === 0 && to >= bytes.length ? bytes : bytes.subarray(from, to)
      if (part.includes(this.#utf8)) return true
      hasBackslash ||= part.includes(BACKSLASH)
      if (to >= bytes.length) return hasBackslash && (yield* this.#matchesEscaped(bytes))
      yield stepBytes / 1024
    }
  }

  *#matchesEscaped(bytes: Buffer): Generator<number, boolean> {
    // JSON within a JSON string is escaped twice.
    const levels = [new UnescapingSearch(this.#utf16), new UnescapingSearch(this.#utf16)]
    for (let from = 0; from < bytes.length;) {
      const to = characterEnd(bytes, from + this.#stepBytes)
      yield (to - from) / 1024
      // An escape stands for one UTF-16 code unit, which can be half of a character.
      let text: Buffer = Buffer.from(bytes.toString('utf8', from, to), 'utf16le')
      for (const level of levels) {
        text = level.unescape(text, to === bytes.length)
        if (level.isFound) return true
      }
      from = to
    }
    return false
  }
}

/** Removes one level of escapes from UTF-16 text that arrives in parts, and searches the result. */
class UnescapingSearch {
  isFound = false
  readonly #wanted: Buffer
  /** The end of the output so far, in which a match may begin. */
  #searched: Buffer = EMPTY
  /** The end of the input so far, in which an escape may begin. */
  #unread: Buffer = EMPTY

  constructor(wanted: Buffer) {
    this.#wanted = wanted
  }

  /** Returns the next part of the output. It may overwrite `part`. */
  unescape(part: Buffer, isLast: boolean): Buffer {
    const start = this.#searched.length
    const text =
      start + this.#unread.length === 0 ? part : Buffer.concat([this.#searched, this.#unread, part])
    const units = new Uint16Array(text.buffer, text.byteOffset, text.length / 2)
    const read = isLast ? units.length : completeEnd(units, start / 2)
    const output = text.subarray(0, 2 * unescapeInPlace(units, start / 2, read))
    this.isFound = output.includes(this.#wanted, 0, 'utf16le')
    if (!isLast) {
      this.#searched = Buffer.from(output.subarray(-this.#wanted.length))
      this.#unread = Buffer.from(text.subarray(2 * read))
    }
    return start === 0 ? output : output.subarray(start)
  }
}

/** Returns the first position from `at` on that splits no UTF-8 sequence. A sequence has at most three continuation bytes. */
function characterEnd(bytes: Buffer, at: number): number {
  const last = Math.min(at + 3, bytes.length)
  let end = Math.min(at, last)
  while (end < last && (bytes[end]! & 0xc0) === 0x80) end++
  return end
}

/** Returns the start of an escape that may continue after `units`, or else their length. No escape begins before `from`. */
function completeEnd(units: Uint16Array, from: number): number {
  const last = units.lastIndexOf(BACKSLASH)
  if (last < Math.max(from, units.length - (ESCAPE_UNITS_MAX - 1))) return units.length
  let first = last
  while (first > from && units[first - 1] === BACKSLASH) first--
  // Every second backslash of a run is escaped.
  return (last - first) % 2 === 0 ? last : units.length
}

/** Replaces the valid escapes from `from` on among the first `length` code units, and returns the new length. */
function unescapeInPlace(units: Uint16Array, from: number, length: number): number {
  let written = from
  for (let read = from; read < length; read++) {
    let unit = units[read]!
    if (unit === BACKSLASH && read + 1 < length) {
      const letter = units[read + 1]!
      const isNumeric = letter === LETTER_U && read + 5 < length
      const escaped = isNumeric ? hexAt(units, read + 2) : lookUp(ESCAPED, letter)
      if (escaped >= 0) {
        unit = escaped
        read += isNumeric ? 5 : 1
      }
    }
    units[written++] = unit
  }
  return written
}

/** Reads four hexadecimal digits. An invalid one makes the result negative. */
function hexAt(units: Uint16Array, start: number): number {
  let value = 0
  for (let i = start; i < start + 4; i++) value = (value << 4) | lookUp(HEX_DIGITS, units[i]!)
  return value
}

function lookUp(table: Int8Array, unit: number): number {
  return unit < table.length ? table[unit]! : INVALID
}

function asciiTable(characters: string, valueAt: (place: number) => number): Int8Array {
  const table = new Int8Array(128).fill(INVALID)
  for (let place = 0; place < characters.length; place++) table[characters.charCodeAt(place)] = valueAt(place)
  return table
}
