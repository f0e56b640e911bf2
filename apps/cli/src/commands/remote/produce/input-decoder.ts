// Node's own TextDecoder can drop a U+FEFF that is not at the start of a stream.
import { getBOMEncoding, TextDecoder } from '@exodus/bytes/encoding-lite.js'

export const ENCODINGS = ['utf-8', 'utf-16le', 'utf-16be', 'windows-1252'] as const
export type EncodingName = (typeof ENCODINGS)[number]

export interface DecodedText {
  readonly text: string
  /** Why the line after `text` is invalid. The caller adds its number, because each format has its own line endings. */
  readonly fault?: string
}

const MARK_BYTES_MAX = 3
/** Windows-1252 assigns no character to these bytes, but its decoder passes them on. */
const UNASSIGNED = /[\x81\x8d\x8f\x90\x9d]/
const CR = 13
const LF = 10

/** Decodes a stream of byte chunks without replacing any character. A byte-order mark overrides `--encoding`. */
export class InputDecoder {
  readonly #encoding: EncodingName
  #decoder: InstanceType<typeof TextDecoder> | undefined
  /** The first bytes, while they may be the start of a byte-order mark. */
  #start: Buffer = Buffer.alloc(0)

  constructor(encoding: EncodingName = 'utf-8') {
    this.#encoding = encoding
  }

  /** The caller must not modify the chunk afterwards. */
  write(chunk: Buffer): DecodedText {
    if (this.#decoder !== undefined) return this.#decode(chunk, { isLast: false })
    this.#start = Buffer.concat([this.#start, chunk])
    const isTooShort = this.#start.length < MARK_BYTES_MAX && !this.#start.includes(LF)
    return isTooShort ? { text: '' } : this.#decode(this.#start, { isLast: false })
  }

  end(): DecodedText {
    return this.#decode(this.#decoder === undefined ? this.#start : Buffer.alloc(0), { isLast: true })
  }

  #decode(bytes: Buffer, { isLast }: { readonly isLast: boolean }): DecodedText {
    const decoder = (this.#decoder ??= new TextDecoder(getBOMEncoding(bytes) ?? this.#encoding, {
      fatal: true,
    }))
    let text = ''
    let fault: string | undefined
    try {
      // The decoder's error has no position, so it receives one line at a time.
      for (const line of linesOf(bytes)) text += decoder.decode(line, { stream: true })
      if (isLast) text += decoder.decode()
    } catch {
      fault =
        decoder.encoding === 'utf-8'
          ? 'invalid UTF-8; if the input is Windows-1252 or Latin-1, add --encoding windows-1252'
          : 'invalid UTF-16'
    }
    const unassignedAt = decoder.encoding === 'windows-1252' ? text.search(UNASSIGNED) : -1
    if (unassignedAt !== -1) return { text: text.slice(0, unassignedAt), fault: 'invalid Windows-1252' }
    const zeroAt = text.indexOf('\0')
    if (zeroAt === -1) return fault === undefined ? { text } : { text, fault }
    return {
      text: text.slice(0, zeroAt),
      fault: 'unexpected NUL byte; the input must be text, and UTF-16 needs a byte-order mark or --encoding',
    }
  }
}

/** Cuts after each line ending, which has a second byte in UTF-16LE. */
function* linesOf(bytes: Buffer): Iterable<Buffer> {
  let start = 0
  for (let end = 1; end <= bytes.length; end++) {
    if (bytes[end - 1] !== LF && bytes[end - 1] !== CR) continue
    if (bytes[end] === 0) end++
    yield bytes.subarray(start, end)
    start = end
  }
  yield bytes.subarray(start)
}
