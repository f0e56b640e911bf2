import { secureRandomBytes } from '@sluice/foundation'

const valid = /^[0-9a-f]{32}$/i
/** `toString(16)` is slow for numbers of 32 bits. */
const HEX = Array.from({ length: 256 }, (_, byte) => byte.toString(16).padStart(2, '0'))

/**
 * Generates request IDs of 32 hex digits: a random 16-digit prefix chosen at startup, and a 16-digit counter. IDs are
 * unique across load balancers without generating random bytes for each request.
 */
export class RequestIds {
  readonly #prefix: string
  #high: number
  #low = 0

  constructor(seed: Uint8Array = secureRandomBytes(12)) {
    const hex = Buffer.from(seed).toString('hex').padEnd(24, '0')
    this.#prefix = hex.slice(0, 16)
    this.#high = Number.parseInt(hex.slice(16, 24), 16)
  }

  next(): string {
    this.#low += 1
    if (this.#low > 0xffff_ffff) {
      this.#low = 0
      this.#high = (this.#high + 1) % 0x1_0000_0000
    }
    return this.#prefix + hex32(this.#high) + hex32(this.#low)
  }
}

/** Returns the client's request ID in lower case, or `undefined` if the header is not 32 hex digits. */
export function givenRequestId(header: string | string[] | undefined): string | undefined {
  return typeof header === 'string' && valid.test(header) ? header.toLowerCase() : undefined
}

function hex32(value: number): string {
  return HEX[value >>> 24]! + HEX[(value >>> 16) & 0xff]! + HEX[(value >>> 8) & 0xff]! + HEX[value & 0xff]!
}
