/*
 * Writes and reads a JSON object whose top-level arrays can have millions of elements, which can be such objects too. As one
 * string, it would block the event loop for seconds, and could exceed V8's limit of 512 MiB.
 */

const PIECE_LENGTH = 512 * 1024
/** An element that has an array of more than this length is itself written in pieces. */
const LONG_ARRAY_LENGTH = 1000

const QUOTE = 0x22
const COMMA = 0x2c
const OPEN_ARRAY = 0x5b
const BACKSLASH = 0x5c
const CLOSE_ARRAY = 0x5d
const OPEN_OBJECT = 0x7b
const CLOSE_OBJECT = 0x7d

/**
 * Yields the text of `JSON.stringify(object)` in pieces. A field can be any iterable, and is then written as an array. The
 * object must not change in the meantime.
 */
export function* jsonPieces(object: object, pieceLength = PIECE_LENGTH): Generator<string, void> {
  let piece = '{'
  const fields = Object.entries(object).filter(([, value]) => value !== undefined)
  for (const [position, [name, value]] of fields.entries()) {
    piece += `${position === 0 ? '' : ','}${JSON.stringify(name)}:`
    if (!isIterable(value)) {
      piece += JSON.stringify(value)
      continue
    }
    piece += '['
    let index = 0
    for (const element of value) {
      if (index++ > 0) piece += ','
      if (hasLongArray(element)) {
        if (piece !== '') yield piece
        yield* jsonPieces(element, pieceLength)
        piece = ''
      } else piece += JSON.stringify(element)
      if (piece.length < pieceLength) continue
      yield piece
      piece = ''
    }
    piece += ']'
  }
  yield `${piece}}`
}

function isIterable(value: unknown): value is Iterable<unknown> {
  return typeof value === 'object' && value !== null && Symbol.iterator in value
}

function hasLongArray(value: unknown): value is object {
  if (typeof value !== 'object' || Array.isArray(value)) return false
  for (const name in value) {
    const field = (value as Record<string, unknown>)[name]
    if (Array.isArray(field) && field.length > LONG_ARRAY_LENGTH) return true
  }
  return false
}

type Sink = (element: unknown) => unknown

/**
 * Parses a JSON object from UTF-8 bytes that are split anywhere. It only finds the boundaries of the elements of top-level
 * arrays, and leaves the parsing to `JSON.parse`.
 */
export class LargeJsonParser {
  /** The text outside the top-level arrays. Each of those arrays contains only its position in `#arrays`. */
  readonly #outline: Uint8Array[] = []
  readonly #arrays: unknown[][] = []
  /** The unparsed bytes of the top-level array that is open, if there is one. */
  #elements: Uint8Array[] | undefined
  /** Parses the open element if it is an object that spans several writes. */
  #nested: LargeJsonParser | undefined
  #isElementAnObject = false
  /** True if the unparsed bytes begin right after an element that `#nested` has parsed. */
  #followsNested = false
  #depth = 0
  #isInString = false
  #isEscaped = false
  readonly #sinks: Readonly<Record<string, Sink>> | undefined
  /** Receives the elements of the open array. */
  #sink: Sink | undefined

  /** @param sinks receive the elements of the arrays with these names, which are then empty in the result */
  constructor(sinks?: Readonly<Record<string, Sink>>) {
    this.#sinks = sinks
  }

  /**
   * @param bytes must not change afterwards
   * @throws SyntaxError
   */
  write(bytes: Uint8Array): void {
    let start = 0
    let lastComma = -1
    for (let at = 0; at < bytes.length; at++) {
      const byte = bytes[at]
      if (this.#isInString) {
        if (this.#isEscaped) this.#isEscaped = false
        else if (byte === BACKSLASH) this.#isEscaped = true
        else if (byte === QUOTE) this.#isInString = false
      } else if (byte === QUOTE) this.#isInString = true
      else if (byte === COMMA) {
        if (this.#depth === 2) lastComma = at
      } else if (byte === OPEN_ARRAY || byte === OPEN_OBJECT) {
        if (this.#depth === 2) this.#isElementAnObject = byte === OPEN_OBJECT
        if (++this.#depth !== 2 || byte !== OPEN_ARRAY) continue
        this.#outline.push(bytes.subarray(start, at + 1), Buffer.from(String(this.#arrays.length)))
        this.#openArray()
        start = at + 1
      } else if (byte === CLOSE_ARRAY || byte === CLOSE_OBJECT) {
        if (this.#depth === 3 && this.#nested !== undefined) {
          start = at + 1
          this.#endNested(this.#nested, bytes.subarray(0, start))
        }
        if (--this.#depth !== 1 || this.#elements === undefined) continue
        this.#parseElements([...this.#elements, bytes.subarray(start, at)])
        this.#elements = undefined
        start = at
      }
    }
    if (this.#elements === undefined) this.#outline.push(bytes.subarray(start))
    else if (lastComma < start) this.#continueElement(this.#elements, bytes.subarray(start))
    else {
      this.#parseElements([...this.#elements, bytes.subarray(start, lastComma)])
      this.#elements = [bytes.subarray(lastComma + 1)]
    }
  }

  /** @throws SyntaxError if the text is incomplete */
  end(): unknown {
    const outline = JSON.parse(Buffer.concat(this.#outline).toString()) as object
    return Object.fromEntries(
      Object.entries(outline).map(([name, value]) => [
        name,
        Array.isArray(value) ? this.#arrays[value[0] as number] : value,
      ]),
    )
  }

  #openArray(): void {
    const array: unknown[] = []
    const position = this.#arrays.push(array) - 1
    this.#elements = []
    this.#sink = (element) => array.push(element)
    if (this.#sinks === undefined) return
    const fields = JSON.parse(`${Buffer.concat(this.#outline).toString()}]}`) as Record<
      string,
      unknown[] | null
    >
    for (const [name, sink] of Object.entries(this.#sinks))
      if (fields[name]?.[0] === position) this.#sink = sink
  }

  #continueElement(parts: Uint8Array[], bytes: Uint8Array): void {
    parts.push(bytes)
    if (this.#depth < 3 || !this.#isElementAnObject || this.#followsNested) return
    this.#nested ??= new LargeJsonParser()
    for (const part of parts.splice(0)) this.#nested.write(part)
  }

  #endNested(nested: LargeJsonParser, bytes: Uint8Array): void {
    nested.write(bytes)
    this.#sink!(nested.end())
    this.#nested = undefined
    this.#followsNested = true
  }

  #parseElements(parts: readonly Uint8Array[]): void {
    // A placeholder for the parsed element makes the comma after it valid.
    const placeholder = this.#followsNested ? 'null' : ''
    const elements = JSON.parse(`[${placeholder}${Buffer.concat(parts).toString()}]`) as unknown[]
    for (let index = this.#followsNested ? 1 : 0; index < elements.length; index++)
      this.#sink!(elements[index])
    this.#followsNested = false
  }
}
