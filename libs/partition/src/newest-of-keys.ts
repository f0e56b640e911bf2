import { createHash } from 'node:crypto'

/** During compaction, message keys longer than this are held in memory as their SHA-256 hash. */
const KEY_BYTES_MAX = 32
/**
 * The prefix that marks a hashed message key. Unhashed keys are Latin-1 strings, so none starts with this character.
 */
const HASHED = '\u0100'

/** Maps each message key to the offset of its newest message, for compaction. The number of keys is limited. */
export class NewestOfKeys {
  readonly #keysMax: number
  readonly #offsets = new Map<string, number>()

  constructor(keysMax: number) {
    this.#keysMax = keysMax
  }

  get isFull(): boolean {
    return this.#offsets.size >= this.#keysMax
  }

  /** Records a message as the newest one with its key. Offsets must be added in ascending order. */
  add(key: Uint8Array, offset: number): void {
    this.#offsets.set(nameOf(key), offset)
  }

  /** Returns the offset of the key's newest message, or `undefined` if the key was not added. */
  offsetOf(key: Uint8Array): number | undefined {
    return this.#offsets.get(nameOf(key))
  }
}

/** Converts a message key to a unique string for use in a Map. A long key is hashed. */
function nameOf(key: Uint8Array): string {
  const bytes = Buffer.from(key.buffer, key.byteOffset, key.length)
  if (bytes.length <= KEY_BYTES_MAX) return bytes.toString('latin1')
  return HASHED + createHash('sha256').update(bytes).digest('base64')
}
