import { isUtf8 } from 'node:buffer'

const LONE_SURROGATE = /\p{Surrogate}/u

/** How the bytes of a text stand for its characters. */
export interface TextEncoding {
  readonly name: string
  /** Bytes of a code unit, of which a line end is one. */
  readonly unitBytes: 1 | 2
  readonly lineEnd: Buffer
  /** Lone surrogates and U+FFFD stand where the bytes are no text. */
  readonly decode: (bytes: Buffer) => string
  readonly isText: (bytes: Buffer, text: string) => boolean
  /** Place of the first byte that is no text, from 0; the length when all of it is. */
  readonly faultAt: (bytes: Buffer) => number
}

const UTF_8: TextEncoding = {
  name: 'UTF-8',
  unitBytes: 1,
  lineEnd: Buffer.from('\n'),
  decode: (bytes) => bytes.toString('utf8'),
  isText: (bytes) => isUtf8(bytes),
  faultAt: utf8FaultAt,
}

const UTF_16LE: TextEncoding = {
  name: 'UTF-16',
  unitBytes: 2,
  lineEnd: Buffer.from('\n', 'utf16le'),
  decode: (bytes) => bytes.toString('utf16le'),
  isText: (bytes, text) => bytes.length % 2 === 0 && !LONE_SURROGATE.test(text),
  faultAt: (bytes) => utf16FaultAt(bytes.toString('utf16le')),
}

const swapped = (bytes: Buffer): Buffer => Buffer.from(bytes.subarray(0, bytes.length & ~1)).swap16()

const UTF_16BE: TextEncoding = {
  ...UTF_16LE,
  lineEnd: Buffer.from([0, 0x0a]),
  decode: (bytes) => UTF_16LE.decode(swapped(bytes)),
  faultAt: (bytes) => UTF_16LE.faultAt(swapped(bytes)),
}

const MARKS: readonly { readonly mark: readonly number[]; readonly encoding: TextEncoding }[] = [
  { mark: [0xef, 0xbb, 0xbf], encoding: UTF_8 },
  { mark: [0xff, 0xfe], encoding: UTF_16LE },
  { mark: [0xfe, 0xff], encoding: UTF_16BE },
]

/**
 * The encoding that the byte-order mark at the start of a text names, UTF-8 without one.
 * @returns `undefined` while the bytes may be the beginning of a mark
 */
export function encodingOf(
  start: Uint8Array,
): { readonly encoding: TextEncoding; readonly markBytes: number } | undefined {
  for (const { mark, encoding } of MARKS) {
    if (!mark.every((byte, i) => i >= start.length || start[i] === byte)) continue
    return start.length < mark.length ? undefined : { encoding, markBytes: mark.length }
  }
  return { encoding: UTF_8, markBytes: 0 }
}

/** Of bytes that ended before they were a whole byte-order mark. */
export const ENCODING_WITHOUT_MARK = { encoding: UTF_8, markBytes: 0 }

/** The longest beginning that is text tells where the first character stands that is none. */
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
