export const REQUEST_ID_BYTES = 16

/** The value of each hexadecimal digit, by its character code. */
const DIGITS = new Uint8Array(128)
for (let value = 0; value < 16; value++) {
  const digit = value.toString(16)
  DIGITS[digit.charCodeAt(0)] = value
  DIGITS[digit.toUpperCase().charCodeAt(0)] = value
}

/** @param hex 32 hexadecimal digits */
export function writeRequestId(into: Uint8Array, at: number, hex: string): void {
  for (let i = 0; i < REQUEST_ID_BYTES; i++)
    into[at + i] = (DIGITS[hex.charCodeAt(i * 2)]! << 4) | DIGITS[hex.charCodeAt(i * 2 + 1)]!
}

const CODES = Uint8Array.from('0123456789abcdef', (digit) => digit.charCodeAt(0))
const codes = Array.from({ length: REQUEST_ID_BYTES * 2 }, () => 0)

/** Builds the hex string in one step, because V8 stores a concatenation as a rope, which is slow to compare. */
export function readRequestId(from: Uint8Array, at: number): string {
  for (let i = 0; i < REQUEST_ID_BYTES; i++) {
    const byte = from[at + i]!
    codes[i * 2] = CODES[byte >> 4]!
    codes[i * 2 + 1] = CODES[byte & 0xf]!
  }
  return String.fromCharCode(...codes)
}

export function unpackIds(packed: Uint8Array): readonly string[] {
  return Array.from({ length: packed.length / REQUEST_ID_BYTES }, (_, i) =>
    readRequestId(packed, i * REQUEST_ID_BYTES),
  )
}
