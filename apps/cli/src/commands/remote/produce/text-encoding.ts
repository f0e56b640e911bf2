import { isUtf8 } from 'node:buffer'

const LONE_SURROGATE = /\p{Surrogate}/u

export interface TextEncoding {
  readonly name: string
  readonly decode: (bytes: Buffer) => string
  readonly byteLength: (text: string) => number
  /** Returns the length without an incomplete character at the end. */
  readonly completeLength: (bytes: Buffer) => number
  /** Returns the index of the first invalid byte, or the length if all bytes are valid. */
  readonly faultAt: (bytes: Buffer) => number
}

const UTF_8: TextEncoding = {
  name: 'UTF-8',
  decode: (bytes) => bytes.toString('utf8'),
  byteLength: (text) => Buffer.byteLength(text),
  completeLength: (bytes) => {
    // These are the lowest lead bytes of characters with more than one, two and three bytes.
    const index = [0xc0, 0xe0, 0xf0].findIndex((lead, i) => (bytes.at(-1 - i) ?? 0) >= lead)
    return bytes.length - (index + 1)
  },
  faultAt: utf8FaultAt,
}

const UTF_16LE: TextEncoding = {
  name: 'UTF-16',
  decode: (bytes) => bytes.toString('utf16le'),
  byteLength: (text) => text.length * 2,
  completeLength: (bytes) => {
    const length = bytes.length & ~1
    const endsInHighSurrogate = ((bytes[length - 1] ?? 0) & 0xfc) === 0xd8
    return endsInHighSurrogate ? length - 2 : length
  },
  faultAt: (bytes) => utf16FaultAt(bytes.toString('utf16le')),
}

const swapped = (bytes: Buffer): Buffer => Buffer.from(bytes.subarray(0, bytes.length & ~1)).swap16()

const UTF_16BE: TextEncoding = {
  ...UTF_16LE,
  decode: (bytes) => UTF_16LE.decode(swapped(bytes)),
  completeLength: (bytes) => UTF_16LE.completeLength(swapped(bytes)),
  faultAt: (bytes) => UTF_16LE.faultAt(swapped(bytes)),
}

const windowsDecoder = new TextDecoder('windows-1252')

const WINDOWS_1252: TextEncoding = {
  name: 'Windows-1252',
  decode: (bytes) => windowsDecoder.decode(bytes),
  byteLength: (text) => text.length,
  completeLength: (bytes) => bytes.length,
  faultAt: (bytes) => /[\x81\x8d\x8f\x90\x9d]/.exec(bytes.toString('latin1'))?.index ?? bytes.length,
}

export const ENCODINGS = {
  'utf-8': UTF_8,
  'utf-16le': UTF_16LE,
  'utf-16be': UTF_16BE,
  'windows-1252': WINDOWS_1252,
} as const

export type EncodingName = keyof typeof ENCODINGS

interface ByteOrderMark {
  readonly bytes: readonly number[]
  readonly name: EncodingName
}

const MARKS: readonly ByteOrderMark[] = [
  { bytes: [0xef, 0xbb, 0xbf], name: 'utf-8' },
  { bytes: [0xff, 0xfe], name: 'utf-16le' },
  { bytes: [0xfe, 0xff], name: 'utf-16be' },
]

/** Returns the byte-order mark that matches the start of the input, which may be shorter than the mark. */
export function markOf(start: Uint8Array): ByteOrderMark | undefined {
  return MARKS.find(({ bytes }) => bytes.every((byte, i) => i >= start.length || start[i] === byte))
}

/** Finds the first invalid byte by a binary search for the longest valid prefix. */
function utf8FaultAt(bytes: Buffer): number {
  if (isUtf8(bytes)) return bytes.length
  const beginning = (length: number): string | undefined => {
    try {
      return new TextDecoder('utf-8', { fatal: true, ignoreBOM: true }).decode(bytes.subarray(0, length), {
        stream: true,
      })
    } catch {
      return undefined
    }
  }
  let good = 0
  let bad = bytes.length + 1
  while (bad - good > 1) {
    const middle = (good + bad) >> 1
    if (middle <= bytes.length && beginning(middle) !== undefined) good = middle
    else bad = middle
  }
  return Buffer.byteLength(beginning(good)!)
}

function utf16FaultAt(text: string): number {
  return (LONE_SURROGATE.exec(text)?.index ?? text.length) * 2
}
