import { ProtocolError } from './protocol-error.js'

const PREFIX_BYTES = 4

/** Chunks are merged up to this size, because a chunk of one byte occupies about a hundred. */
const MERGED_BYTES_MAX = 1024

/** Splits a byte stream into frames that have an int32 size prefix. It never allocates for bytes yet to arrive. */
export class FrameReader {
  readonly #bytesMax: () => number
  readonly #chunks: Uint8Array[] = []
  #chunkIndex = 0 // the chunks before this one are consumed
  #at = 0 // the position of the first unread byte in that chunk
  #bufferedBytes = 0

  /** @param bytesMax returns the current limit of a frame's size, which may rise after authentication */
  constructor(bytesMax: () => number) {
    this.#bytesMax = bytesMax
  }

  /** The bytes that were pushed and not yet returned, including size prefixes. */
  get bufferedBytes(): number {
    return this.#bufferedBytes
  }

  /** The bytes that the next frame lacks, or 0 if its size is not known yet. */
  get missingBytes(): number {
    if (this.#bufferedBytes < PREFIX_BYTES) return 0
    return Math.max(PREFIX_BYTES + this.#peekSize() - this.#bufferedBytes, 0)
  }

  /** Takes ownership of `chunk`: frames may be views of it. */
  push(chunk: Uint8Array): void {
    if (chunk.length === 0) return
    this.#chunks.push(chunk)
    this.#bufferedBytes += chunk.length
  }

  /**
   * Returns the next frame without its size prefix, or `undefined` if it is incomplete.
   *
   * @throws ProtocolError as soon as a size prefix is negative or above the limit
   */
  next(): Uint8Array | undefined {
    if (this.#bufferedBytes < PREFIX_BYTES) return undefined
    const sizeBytes = this.#peekSize()
    const bytesMax = this.#bytesMax()
    if (sizeBytes < 0 || sizeBytes > bytesMax)
      throw new ProtocolError(`A frame declares ${sizeBytes} bytes. The size must be from 0 to ${bytesMax}.`)
    if (this.#bufferedBytes < PREFIX_BYTES + sizeBytes) {
      this.#mergeSmallTail()
      return undefined
    }
    this.#skip(PREFIX_BYTES)
    const frame = this.#peek(sizeBytes)
    this.#skip(sizeBytes)
    return frame
  }

  #peekSize(): number {
    const prefix = this.#peek(PREFIX_BYTES)
    return (prefix[0]! << 24) | (prefix[1]! << 16) | (prefix[2]! << 8) | prefix[3]!
  }

  /** Returns the next buffered bytes, as a view if they lie within one chunk. */
  #peek(sizeBytes: number): Uint8Array {
    const first = this.#chunks[this.#chunkIndex]
    if (first !== undefined && this.#at + sizeBytes <= first.length)
      return first.subarray(this.#at, this.#at + sizeBytes)
    const bytes = Buffer.allocUnsafe(sizeBytes)
    for (let index = this.#chunkIndex, at = this.#at, filled = 0; filled < sizeBytes; index++, at = 0) {
      const part = this.#chunks[index]!.subarray(at, at + sizeBytes - filled)
      bytes.set(part, filled)
      filled += part.length
    }
    return bytes
  }

  #skip(sizeBytes: number): void {
    const chunks = this.#chunks
    this.#bufferedBytes -= sizeBytes
    this.#at += sizeBytes
    while (this.#chunkIndex < chunks.length && this.#at >= chunks[this.#chunkIndex]!.length)
      this.#at -= chunks[this.#chunkIndex++]!.length
    // Removing consumed chunks only when they are the majority keeps the total cost linear.
    if (this.#chunkIndex * 2 > chunks.length) {
      chunks.splice(0, this.#chunkIndex)
      this.#chunkIndex = 0
    }
  }

  /** Merges the last two chunks of an incomplete frame, so that a frame sent byte by byte costs no more memory. */
  #mergeSmallTail(): void {
    if (this.#chunks.length - this.#chunkIndex < 2) return
    const earlier = this.#chunks.at(-2)!
    const later = this.#chunks.at(-1)!
    if (earlier.length + later.length > MERGED_BYTES_MAX) return
    const merged = new Uint8Array(earlier.length + later.length)
    merged.set(earlier)
    merged.set(later, earlier.length)
    this.#chunks.splice(-2, 2, merged)
  }
}
