import { asBuffer } from './as-buffer.js'

/** Reads little-endian fields in sequence, with bounds checks. A format adds its own fields and its error. */
export abstract class BoundedReader {
  protected readonly source: Uint8Array
  readonly #end: number
  #at: number
  #buffer: Buffer | undefined

  constructor(bytes: Uint8Array, start = 0, end = bytes.length) {
    this.source = bytes
    this.#at = start
    this.#end = end < bytes.length ? end : bytes.length
  }

  /** Created on first use, because a view of a small array makes V8 move that array off the heap. */
  protected get buffer(): Buffer {
    return (this.#buffer ??= asBuffer(this.source))
  }

  get at(): number {
    return this.#at
  }

  get remaining(): number {
    return this.#end - this.#at
  }

  get isAtEnd(): boolean {
    return this.#at === this.#end
  }

  u8(): number {
    const at = this.#at
    if (at >= this.#end) throw this.malformed('is truncated')
    this.#at = at + 1
    return this.source[at]!
  }

  u32(): number {
    return uint32At(this.source, this.skip(4))
  }

  /** Returns a view, not a copy. */
  bytes(length: number): Uint8Array {
    return this.source.subarray(this.skip(length), this.#at)
  }

  rest(): Uint8Array {
    return this.bytes(this.remaining)
  }

  /** Returns the position of the skipped bytes. */
  skip(length: number): number {
    const at = this.#at
    if (length > this.#end - at) throw this.malformed('is truncated')
    this.#at = at + length
    return at
  }

  end(): void {
    if (this.#at !== this.#end) throw this.malformed(`has ${this.remaining} trailing bytes`)
  }

  /** @param predicate completes a sentence about the input, such as "is truncated" */
  protected abstract malformed(predicate: string): Error
}

/** Reads a little-endian integer. The caller checks the bounds. */
export function uint32At(bytes: Uint8Array, at: number): number {
  return (bytes[at]! | (bytes[at + 1]! << 8) | (bytes[at + 2]! << 16) | (bytes[at + 3]! << 24)) >>> 0
}
