import { ENCODING_WITHOUT_MARK, encodingOf, type TextEncoding } from './text-encoding.js'

/** A line that has more than spaces, without its end. */
export interface Line {
  /** From 1; empty lines count. */
  readonly number: number
  readonly text: string
}

/** Longer than any message: what has no line ends for so long is no text with lines. */
const LINE_BYTES_MAX = 64 * 1024 * 1024

/**
 * Cuts a text that comes in pieces into its lines. The byte-order mark, lines without text and the `\r` of a line end are left out,
 * so that a text gives the same lines however it was saved.
 */
export class TextLines {
  readonly #lineBytesMax: number
  #encoding: TextEncoding | undefined
  #half: Buffer = Buffer.alloc(0)
  /** What has no line end yet. */
  #rest: Buffer[] = []
  #restBytes = 0
  /** Lines that were given. */
  #count = 0

  constructor(lineBytesMax = LINE_BYTES_MAX) {
    this.#lineBytesMax = lineBytesMax
  }

  /** The lines that end in this piece, which must not change later. @throws Error naming the line and byte that are no text */
  write(piece: Buffer): readonly Line[] {
    const begun = this.#encoding === undefined ? this.#begin(piece) : piece
    if (begun === undefined) return []
    const bytes = this.#wholeUnits(begun)
    const end = endOfLines(bytes, this.#encoding!)
    const lines = end === 0 ? [] : this.#linesOf(this.#taken(bytes.subarray(0, end)))
    this.#keep(bytes.subarray(end))
    return lines
  }

  /** The last line, when it has no end. @throws Error naming the line and byte that are no text */
  end(): readonly Line[] {
    this.#encoding ??= ENCODING_WITHOUT_MARK.encoding
    return this.#linesOf(this.#taken(this.#half))
  }

  /** @returns the text behind the byte-order mark; `undefined` while that is not complete */
  #begin(piece: Buffer): Buffer | undefined {
    const start = this.#taken(piece)
    const found = encodingOf(start)
    if (found === undefined) {
      this.#keep(start)
      return undefined
    }
    this.#encoding = found.encoding
    return start.subarray(found.markBytes)
  }

  /** Half a code unit at the end waits for the next piece, so that a line end is never in two pieces. */
  #wholeUnits(piece: Buffer): Buffer {
    const all = this.#half.length === 0 ? piece : Buffer.concat([this.#half, piece])
    const length = all.length - (all.length % this.#encoding!.unitBytes)
    this.#half = all.subarray(length)
    return all.subarray(0, length)
  }

  #keep(bytes: Buffer): void {
    if (bytes.length === 0) return
    this.#rest.push(bytes)
    this.#restBytes += bytes.length
    if (this.#restBytes > this.#lineBytesMax)
      throw new Error(
        `line ${this.#count + 1} is longer than ${this.#lineBytesMax} bytes: this is no text with lines`,
      )
  }

  /** Everything that was kept, and `more` behind it. */
  #taken(more: Buffer): Buffer {
    const all = this.#rest.length === 0 ? more : Buffer.concat([...this.#rest, more])
    this.#rest = []
    this.#restBytes = 0
    return all
  }

  #linesOf(bytes: Buffer): readonly Line[] {
    if (bytes.length === 0) return []
    const encoding = this.#encoding!
    const text = encoding.decode(bytes)
    if (!encoding.isText(bytes, text) || text.includes('\0')) throw this.#noText(bytes, encoding)
    const lines: Line[] = []
    // A text without a single line feed may have carriage returns in their place, as some spreadsheets save it.
    const hasOldEnds = this.#count === 0 && !text.includes('\n')
    const parts = (hasOldEnds ? text.replaceAll('\r', '\n') : text).split('\n')
    // Behind the last line end there is no line.
    if (parts.at(-1) === '') parts.pop()
    for (const part of parts) {
      this.#count++
      const line = part.endsWith('\r') ? part.slice(0, -1) : part
      if (!/^[ \t]*$/.test(line)) lines.push({ number: this.#count, text: line })
    }
    return lines
  }

  #noText(bytes: Buffer, encoding: TextEncoding): Error {
    const zeroAt = encoding.decode(bytes).indexOf('\0')
    const faultAt = encoding.faultAt(bytes)
    // Everything before the first fault is text, so the characters up to there can be counted.
    const before = encoding.decode(bytes.subarray(0, faultAt))
    const isZero = zeroAt !== -1 && zeroAt < before.length
    const good = isZero ? before.slice(0, zeroAt) : before
    const line = good.split('\n')
    const inLine = line.at(-1)!
    const byte = (encoding.unitBytes === 1 ? Buffer.byteLength(inLine) : inLine.length * 2) + 1
    const reason = isZero
      ? 'a zero byte, which text does not have; UTF-16 needs a byte-order mark'
      : `no ${encoding.name} text`
    return new Error(`line ${this.#count + line.length}, byte ${byte}: ${reason}`)
  }
}

/** Behind the last line end; 0 when there is none. */
function endOfLines(bytes: Buffer, { lineEnd, unitBytes }: TextEncoding): number {
  let at = bytes.lastIndexOf(lineEnd)
  // Halves of two neighbours can look like a line end.
  while (at > 0 && at % unitBytes !== 0) at = bytes.lastIndexOf(lineEnd, at - 1)
  return at === -1 || at % unitBytes !== 0 ? 0 : at + unitBytes
}
