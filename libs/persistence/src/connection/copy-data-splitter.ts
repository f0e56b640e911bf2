/** A protocol message starts with its type, and a 32-bit length that includes itself. */
export const COPY_DATA = 0x64
export const LENGTH_BYTES = 4

interface Receivers {
  /** Receives the next bytes of the COPY output. */
  readonly onCopyData: (chunk: Buffer, start: number, end: number) => void
  /** Receives the next bytes of all other messages, with their headers. */
  readonly onOther: (bytes: Buffer) => void
}

/**
 * Takes the CopyData messages out of a PostgreSQL server's byte stream, without buffering anything. The driver would
 * assemble each one in a buffer that it grows by doubling, and allocate several times the size of a large row.
 */
export class CopyDataSplitter {
  readonly #receivers: Receivers
  #isCopyData = false
  /** The missing bytes of the current message's length field, and then of its body. */
  #lengthBytesLeft = 0
  #bodyBytesLeft = 0
  #length = 0

  /** The first chunk must start with a message. */
  constructor(receivers: Receivers) {
    this.#receivers = receivers
  }

  push(chunk: Buffer): void {
    for (let at = 0; at < chunk.length;) {
      const start = at
      const bodyStart = this.#readHeader(chunk, at)
      at = Math.min(chunk.length, bodyStart + this.#bodyBytesLeft)
      this.#bodyBytesLeft -= at - bodyStart
      if (this.#isCopyData) this.#receivers.onCopyData(chunk, bodyStart, at)
      else this.#receivers.onOther(chunk.subarray(start, at))
    }
  }

  /** Reads what the chunk has of the current message's header, and returns the position after it. */
  #readHeader(chunk: Buffer, start: number): number {
    if (this.#bodyBytesLeft > 0) return start
    let at = start
    if (this.#lengthBytesLeft === 0) {
      this.#isCopyData = chunk[at++] === COPY_DATA
      this.#lengthBytesLeft = LENGTH_BYTES
      this.#length = 0
    }
    for (; this.#lengthBytesLeft > 0 && at < chunk.length; this.#lengthBytesLeft--)
      this.#length = this.#length * 256 + chunk[at++]!
    if (this.#lengthBytesLeft === 0) this.#bodyBytesLeft = Math.max(0, this.#length - LENGTH_BYTES)
    return at
  }
}
