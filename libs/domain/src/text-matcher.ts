import { asBuffer } from '@sluice/foundation'

const BACKSLASH = 0x5c
const LETTER_U = 0x75
/** JSON within a JSON string is escaped twice. */
const NESTING_MAX = 2
const INVALID = -1

/** Indexed by the character after the backslash. */
const ESCAPED = asciiTable('"\\/bfnrt', (place) => '"\\/\b\f\n\r\t'.charCodeAt(place))
const HEX_DIGITS = asciiTable('0123456789abcdefABCDEF', (place) => (place < 16 ? place : place - 6))

/** Finds a string in message values, as it is or with any of JSON's escapes. It is case-sensitive, and takes linear time. */
export class TextMatcher {
  readonly #utf8: Buffer
  readonly #utf16: Buffer

  constructor(text: string) {
    this.#utf8 = Buffer.from(text)
    this.#utf16 = Buffer.from(text, 'utf16le')
  }

  matches(value: Uint8Array | null): boolean {
    if (value === null) return false
    const bytes = asBuffer(value)
    if (bytes.includes(this.#utf8)) return true
    if (!bytes.includes(BACKSLASH)) return false
    // An escape stands for one UTF-16 code unit, which can be half of a character.
    const decoded = Buffer.from(bytes.toString(), 'utf16le')
    const units = new Uint16Array(decoded.buffer, decoded.byteOffset, decoded.length / 2)
    let { length } = units
    for (let depth = 0; depth < NESTING_MAX; depth++) {
      const escapedLength = length
      length = unescapeInPlace(units, length)
      if (decoded.subarray(0, 2 * length).includes(this.#utf16, 0, 'utf16le')) return true
      if (length === escapedLength) break
    }
    return false
  }
}

/** Replaces the valid escapes among the first `length` code units, and returns the new length. */
function unescapeInPlace(units: Uint16Array, length: number): number {
  let written = 0
  for (let read = 0; read < length; read++) {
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
