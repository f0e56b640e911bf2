import { secureRandomBytes } from '@sluice/foundation'

const valid = /^[0-9a-f]{32}$/i
const STEM_DIGITS = 30
const HEX = Array.from({ length: 256 }, (_, byte) => byte.toString(16).padStart(2, '0'))

/**
 * Generates request IDs of 32 hex digits: a counter whose first 24 digits are chosen at random at startup. IDs are
 * unique across load balancers without generating random bytes for each request.
 */
export class RequestIds {
  /** All bytes of the id but the last. */
  #stem: bigint
  #stemHex: string
  #lastByte = 0

  constructor(seed: Uint8Array = secureRandomBytes(12)) {
    this.#stemHex = Buffer.from(seed).toString('hex').padEnd(STEM_DIGITS, '0')
    this.#stem = BigInt(`0x${this.#stemHex}`)
  }

  next(): string {
    if (++this.#lastByte === HEX.length) {
      this.#lastByte = 0
      this.#stemHex = (++this.#stem).toString(16).padStart(STEM_DIGITS, '0').slice(-STEM_DIGITS)
    }
    return this.#stemHex + HEX[this.#lastByte]!
  }
}

/** Returns the client's request ID in lower case, or `undefined` if the header is not 32 hex digits. */
export function givenRequestId(header: string | string[] | undefined): string | undefined {
  return typeof header === 'string' && valid.test(header) ? header.toLowerCase() : undefined
}
