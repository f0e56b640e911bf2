import { BrokerError } from '@sluice/domain'
import { BoundedReader, invariant } from '@sluice/foundation'

/** Encoded size of 2^53 - 1, the largest possible offset or id. */
export const VARINT_BYTES_MAX = 8

/** Writes a varint, seven bits per byte with the lowest bits first, and returns the position after it. */
export function writeVarint(into: Uint8Array, at: number, value: number): number {
  invariant(value >= 0, 'a varint is not negative')
  let rest = value
  let to = at
  while (rest >= 0x80) {
    into[to++] = (rest % 0x80) | 0x80
    rest = Math.floor(rest / 0x80)
  }
  into[to++] = rest
  return to
}

export class VarintReader extends BoundedReader {
  /** Reads a varint. @throws BrokerError CORRUPT_BATCH if it is truncated or not a safe integer */
  number(): number {
    let value = this.u8()
    if (value < 0x80) return value
    value &= 0x7f
    const { source, at } = this
    for (let i = 0, scale = 0x80; i < VARINT_BYTES_MAX - 1; i++, scale *= 0x80) {
      // After the end of the input, `skip` throws.
      const byte = source[at + i] ?? 0
      value += (byte & 0x7f) * scale
      if (byte >= 0x80) continue
      this.skip(i + 1)
      if (Number.isSafeInteger(value)) return value
      break
    }
    throw this.malformed('has a number that is too large')
  }

  protected malformed(predicate: string): Error {
    return new BrokerError('CORRUPT_BATCH', `a partition log entry ${predicate}`)
  }
}
