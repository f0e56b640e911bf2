import { BrokerError } from '@sluice/domain'

/** Encoded size of 2^53 - 1, the largest possible offset or id. */
export const VARINT_BYTES_MAX = 8

/** Writes a varint, seven bits per byte with the lowest bits first, and returns the position after it. */
export function writeVarint(into: Uint8Array, at: number, value: number): number {
  let rest = value
  let to = at
  while (rest >= 0x80) {
    into[to++] = (rest % 0x80) | 0x80
    rest = Math.floor(rest / 0x80)
  }
  into[to++] = rest
  return to
}

/** Reads varints and bytes sequentially, with bounds checks. */
export class VarintReader {
  readonly #bytes: Uint8Array
  #at: number

  constructor(bytes: Uint8Array, at: number) {
    this.#bytes = bytes
    this.#at = at
  }

  get at(): number {
    return this.#at
  }

  get isAtEnd(): boolean {
    return this.#at === this.#bytes.length
  }

  /** Reads a varint. @throws BrokerError CORRUPT_BATCH if it is truncated or not a safe integer */
  number(): number {
    let value = 0
    let scale = 1
    for (let i = 0; i < VARINT_BYTES_MAX; i++) {
      const byte = this.byte()
      value += (byte & 0x7f) * scale
      if (byte < 0x80) {
        if (Number.isSafeInteger(value)) return value
        break
      }
      scale *= 0x80
    }
    throw new BrokerError('CORRUPT_BATCH', 'a partition log entry has a number that is too large')
  }

  byte(): number {
    return this.#bytes[this.skip(1)]!
  }

  /** Skips `count` bytes, and returns their start position. */
  skip(count: number): number {
    const from = this.#at
    if (count > this.#bytes.length - from)
      throw new BrokerError('CORRUPT_BATCH', 'a partition log entry is truncated')
    this.#at += count
    return from
  }
}
