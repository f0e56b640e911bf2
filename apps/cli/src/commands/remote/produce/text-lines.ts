import { type DecodedText, InputDecoder } from './input-decoder.js'

export interface InputLocation {
  /** Line number, starting at 1. Blank lines are counted. */
  readonly number: number
  /** Position in a JSON array, starting at 1, because many elements can share a line. */
  readonly element?: number
}

/** A non-blank line of the input without its line ending, or a CSV row or array element that starts on that line. */
export interface Line extends InputLocation {
  readonly text: string
}

export function locationOf({ number, element }: InputLocation): string {
  return element === undefined ? `line ${number}` : `line ${number}, element ${element}`
}

/**
 * Maximum line length. It exceeds the size of any message, so a longer line means that the input is not line-based
 * text.
 */
const LINE_BYTES_MAX = 64 * 1024 * 1024

/**
 * Splits a stream of byte chunks into lines. It drops the byte-order mark, blank lines and the `\r` of CRLF, so the
 * same text gives the same lines however it was saved.
 */
export class TextLines {
  readonly #lineBytesMax: number
  readonly #decoder: InputDecoder
  /** The unterminated line. */
  #rest = ''
  #restBytes = 0
  #count = 0

  constructor(decoder = new InputDecoder(), lineBytesMax = LINE_BYTES_MAX) {
    this.#decoder = decoder
    this.#lineBytesMax = lineBytesMax
  }

  /**
   * Returns the lines that end in this chunk. The caller must not modify the chunk afterwards.
   * @throws Error with the line of invalid text
   */
  write(piece: Buffer): readonly Line[] {
    return this.#split(this.#decoder.write(piece))
  }

  /**
   * Returns the last line if it has no line ending.
   * @throws Error with the line of invalid text
   */
  end(): readonly Line[] {
    const lines = this.#split(this.#decoder.end())
    // A text without any line feed may use carriage returns as line endings, as some spreadsheet exports do.
    return lines.concat(this.#linesOf(this.#count === 0 ? this.#rest.split('\r') : [this.#rest]))
  }

  #split({ text, fault }: DecodedText): readonly Line[] {
    const parts = text.split('\n')
    const last = parts.pop()!
    if (parts.length > 0) {
      parts[0] = this.#rest + parts[0]!
      this.#rest = ''
      this.#restBytes = 0
    }
    this.#rest += last
    this.#restBytes += Buffer.byteLength(last)
    const lines = this.#linesOf(parts)
    if (fault !== undefined) throw new Error(`line ${this.#count + 1}: ${fault}`)
    if (this.#restBytes > this.#lineBytesMax)
      throw new Error(
        `line ${this.#count + 1} is longer than ${this.#lineBytesMax} bytes: without --csv or --json-array, the input must be text with one message per line`,
      )
    return lines
  }

  #linesOf(parts: readonly string[]): readonly Line[] {
    const lines: Line[] = []
    for (const part of parts) {
      this.#count++
      const line = part.endsWith('\r') ? part.slice(0, -1) : part
      if (!/^[ \t]*$/.test(line)) lines.push({ number: this.#count, text: line })
    }
    return lines
  }
}
