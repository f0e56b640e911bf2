import { type Random, SeededRandom } from '@sluice/foundation'

/** Larger than a batch or a compression window, so that no compressor sees a document twice. */
const POOL_BYTES = 16_000_000
const OPENING = '{"seq":'
const HEAD_LENGTH = OPENING.length + 9
const CLOSING = '"}'
const NOTE = '],"note":"'
const EPOCH_MS = Date.UTC(2025, 0)
const YEAR_MS = 365 * 86_400_000
const STATES = ['created', 'paid', 'packed', 'shipped', 'returned']
const SYLLABLES =
  'an ber co da el fi gor hu in jo ka lem mi no or pa qui ro sta ter ul ve wo xi yan zu'.split(' ')
const VOCABULARY_SIZE = 2000

/** Numbered JSON orders of an exact size. They are generated in advance, and are the same in every process. */
export class Payloads {
  readonly bytes: number
  /** The documents without their sequence numbers. */
  readonly #tails: readonly string[]

  /** @param bytes at least 100 */
  constructor(bytes: number, poolBytes = POOL_BYTES) {
    this.bytes = bytes
    const random = new SeededRandom(bytes)
    const words = Array.from({ length: VOCABULARY_SIZE }, () =>
      Array.from({ length: 2 + random.below(3) }, () => pick(random, SYLLABLES)).join(''),
    )
    this.#tails = Array.from({ length: Math.ceil(poolBytes / bytes) }, () =>
      // The copy flattens the string, which V8 would otherwise do while the clock runs.
      Buffer.from(orderTail(bytes - HEAD_LENGTH, random, words)).toString(),
    )
  }

  bodyOf(sequence: number): string {
    return `${OPENING}${sequence}`.padEnd(HEAD_LENGTH) + this.#tails[sequence % this.#tails.length]!
  }

  /** Returns a message's sequence number, or undefined if its content does not match that number. */
  sequenceOf(body: string): number | undefined {
    const sequence = Number(body.slice(OPENING.length, HEAD_LENGTH))
    return body.slice(HEAD_LENGTH) === this.#tails[sequence % this.#tails.length] ? sequence : undefined
  }
}

function orderTail(length: number, random: Random, words: readonly string[]): string {
  let text = `,"id":"${hex(random)}${hex(random)}","at":${EPOCH_MS + random.below(YEAR_MS)},"items":[`
  for (let separator = ''; ; separator = ',') {
    const item = separator + lineItem(random, words)
    if (text.length + item.length + NOTE.length + CLOSING.length > length) break
    text += item
  }
  text += NOTE
  while (text.length < length) text += `${pick(random, words)} `
  return text.slice(0, length - CLOSING.length) + CLOSING
}

function lineItem(random: Random, words: readonly string[]): string {
  return JSON.stringify({
    sku: `${hex(random)}-${hex(random)}`,
    name: `${pick(random, words)} ${pick(random, words)} ${pick(random, words)}`,
    quantity: 1 + random.below(9),
    price: random.below(100_000) / 100,
    state: pick(random, STATES),
    updatedAt: EPOCH_MS + random.below(YEAR_MS),
  })
}

function hex(random: Random): string {
  return random
    .below(2 ** 28)
    .toString(16)
    .padStart(7, '0')
}

function pick(random: Random, choices: readonly string[]): string {
  return choices[random.below(choices.length)]!
}
