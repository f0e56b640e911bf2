import { BrokerError } from '@sluice/domain'
import { asBuffer, BoundedReader } from '@sluice/foundation'

/** Reads little-endian fields in sequence. Throws INVALID_REQUEST if the bytes do not match the fields. */
export class BinaryReader extends BoundedReader {
  natural(): number {
    const value = this.buffer.readDoubleLE(this.skip(8))
    if (!Number.isSafeInteger(value) || value < 0) throw malformed(`${value} is not a non-negative integer`)
    return value
  }

  /** Reads 16 bytes as 32 hex digits. */
  requestId(): string {
    return this.buffer.toString('hex', this.skip(16), this.at)
  }

  /** Reads a UTF-8 string that is prefixed with its length as a u32. */
  text(): string {
    return this.buffer.toString('utf8', this.skip(this.u32()), this.at)
  }

  protected malformed(predicate: string): Error {
    return malformed(`it ${predicate}`)
  }
}

/** Writes fields in order into a buffer of exactly `size` bytes. */
export class BinaryWriter {
  readonly bytes: Buffer
  #at = 0

  constructor(size: number) {
    // Every byte is written, so none needs to be cleared first.
    this.bytes = Buffer.allocUnsafe(size)
  }

  protected get position(): number {
    return this.#at
  }

  u8(value: number): this {
    this.#at = this.bytes.writeUInt8(value & 0xff, this.#at)
    return this
  }

  u32(value: number): this {
    this.#at = this.bytes.writeUInt32LE(value >>> 0, this.#at)
    return this
  }

  natural(value: number): this {
    this.#at = this.bytes.writeDoubleLE(value, this.#at)
    return this
  }

  text(value: string): this {
    const length = value === '' ? 0 : this.bytes.write(value, this.#at + 4)
    this.u32(length)
    this.#at += length
    return this
  }

  raw(value: Uint8Array): this {
    this.bytes.set(value, this.#at)
    this.#at += value.length
    return this
  }

  requestId(hex: string): this {
    // `write` stops at the first character that is not a hex digit.
    if (hex.length !== 32 || this.bytes.write(hex, this.#at, 'hex') !== 16)
      throw malformed('a request id must be 32 hex digits')
    this.#at += 16
    return this
  }
}

export function malformed(why: string): BrokerError {
  return new BrokerError('INVALID_REQUEST', `an RPC message is malformed: ${why}`)
}

export function encodeJson(value: unknown): Uint8Array {
  return value === undefined ? new Uint8Array(0) : Buffer.from(JSON.stringify(value))
}

/** @throws BrokerError INVALID_REQUEST */
export function decodeJson(bytes: Uint8Array): unknown {
  try {
    return JSON.parse(asBuffer(bytes).toString()) as unknown
  } catch {
    throw malformed('it is not JSON')
  }
}
