import { hashValue, hashWord, invariant, secureRandomBelow } from '@sluice/foundation'
import { REQUEST_ID_BYTES, writeRequestId } from '../entries/request-id.js'

const CAPACITY_MIN = 16
const WORDS = REQUEST_ID_BYTES / 4
const idWords = new Int32Array(WORDS)
const idBytes = Buffer.from(idWords.buffer)

/**
 * A queue of 16-byte ids, each with a fixed number of numeric fields, that can be searched by id. An entry is addressed
 * by its position, where 0 is the oldest.
 *
 * The ids are stored in a ring buffer and indexed by a hash table with linear probing. With two fields, that takes 40
 * to 80 bytes per id, compared with 200 for strings in a Map.
 */
export class IdRing {
  readonly #fieldCount: number
  #capacity = 0
  #ids = new Int32Array(0)
  #fields = new Float64Array(0)
  /** The hash table, twice the size of the ring. A slot holds a ring index plus one, or 0 if it is free. */
  #slots = new Int32Array(0)
  #first = 0
  #count = 0
  /** Random, so that clients cannot choose ids that collide. A simulation could not seed one chosen at module load. */
  #seed = 0

  constructor(fieldCount: number) {
    this.#fieldCount = fieldCount
  }

  get size(): number {
    return this.#count
  }

  /** Returns the position of the newest entry with this id, which has 32 hex digits. */
  find(id: string): number | undefined {
    if (this.#count === 0) return undefined
    writeRequestId(idBytes, 0, id)
    const place = this.#slots[this.#slotOf()]! - 1
    return place < 0 ? undefined : (place - this.#first) & (this.#capacity - 1)
  }

  /** Looks up the id at byte `at`. */
  has(ids: Uint8Array, at: number): boolean {
    if (this.#count === 0) return false
    loadId(ids, at)
    return this.#slots[this.#slotOf()] !== 0
  }

  field(position: number, field: number): number {
    return this.#fields[this.#placeOf(position) * this.#fieldCount + field]!
  }

  /** Returns a view that is valid until the queue next changes. */
  idAt(position: number): Uint8Array {
    return new Uint8Array(this.#ids.buffer, this.#placeOf(position) * REQUEST_ID_BYTES, REQUEST_ID_BYTES)
  }

  /** @param id 32 hexadecimal digits, or bytes that have the id at position `at` */
  push(id: string | Uint8Array, fields: readonly number[], at = 0): void {
    if (this.#count === this.#capacity) this.#resize(Math.max(CAPACITY_MIN, this.#capacity * 2))
    if (typeof id === 'string') writeRequestId(idBytes, 0, id)
    else loadId(id, at)
    const place = this.#placeOf(this.#count++)
    for (let word = 0; word < WORDS; word++) this.#ids[place * WORDS + word] = idWords[word]!
    for (let field = 0; field < this.#fieldCount; field++)
      this.#fields[place * this.#fieldCount + field] = fields[field]!
    // An older entry with the same id is no longer found.
    this.#slots[this.#slotOf()] = place + 1
  }

  removeOldest(): void {
    invariant(this.#count > 0, 'an id is removed only from a queue that is not empty')
    const place = this.#first
    const slots = this.#slots
    let slot = this.#homeOf(this.#ids, place * WORDS)
    while (slots[slot] !== 0 && slots[slot] !== place + 1) slot = (slot + 1) & (slots.length - 1)
    // The id may have been pushed again since.
    if (slots[slot] !== 0) this.#free(slot)
    this.#first = this.#placeOf(1)
    this.#count--
  }

  /** Copies the entries from a position on, and hashes them lazily. */
  hashesFrom(position: number): Iterable<number> {
    const [ids, fields, fieldCount] = [this.#ids.slice(), this.#fields.slice(), this.#fieldCount]
    const [first, count, mask] = [this.#first, this.#count, this.#capacity - 1]
    function* hashes(): Generator<number> {
      for (let at = position; at < count; at++) {
        const place = (first + at) & mask
        let hash = 0
        for (let word = 0; word < WORDS; word++) hash = hashValue(ids[place * WORDS + word]! >>> 0, hash)
        for (let field = 0; field < fieldCount; field++)
          hash = hashValue(fields[place * fieldCount + field], hash)
        yield hash
      }
    }
    return hashes()
  }

  shrink(): void {
    if (this.#capacity === 0) return
    if (this.#count === 0) this.#resize(0)
    else if (this.#capacity > CAPACITY_MIN && this.#count <= this.#capacity / 4)
      this.#resize(this.#capacity / 2)
  }

  clear(): void {
    this.#count = 0
    this.#resize(0)
  }

  checkConsistency(): void {
    const newest = new Map<string, number>()
    for (let position = 0; position < this.#count; position++)
      newest.set(Buffer.from(this.idAt(position)).toString('hex'), position)
    for (const [id, position] of newest)
      invariant(this.find(id) === position, "an id's newest entry is found")
    invariant(this.#slots.filter((slot) => slot !== 0).length === newest.size, 'each id has one slot')
  }

  /** Counts the slots that looking up every id once would read. */
  countProbes(): number {
    let count = 0
    for (const [slot, held] of this.#slots.entries())
      if (held !== 0)
        count += 1 + ((slot - this.#homeOf(this.#ids, (held - 1) * WORDS)) & (this.#slots.length - 1))
    return count
  }

  #placeOf(position: number): number {
    return (this.#first + position) & (this.#capacity - 1)
  }

  /** Returns the slot of the id in `idWords`, or the free slot where it would go. */
  #slotOf(): number {
    const slots = this.#slots
    let slot = this.#homeOf(idWords, 0)
    while (slots[slot] !== 0 && !this.#isAt(slots[slot]! - 1)) slot = (slot + 1) & (slots.length - 1)
    return slot
  }

  #isAt(place: number): boolean {
    const at = place * WORDS
    for (let word = 0; word < WORDS; word++) if (this.#ids[at + word] !== idWords[word]) return false
    return true
  }

  #homeOf(words: Int32Array, at: number): number {
    let hash = this.#seed
    for (let word = 0; word < WORDS; word++) {
      hash = Math.imul(hash ^ words[at + word]!, 0x9e3779b1)
      hash ^= hash >>> 15
    }
    // Without this last step, ids that differ only in their last bytes would share a few slots.
    return hashWord(hash, 0) & (this.#slots.length - 1)
  }

  /** Shifts back the entries whose probing had passed over the slot. */
  #free(slot: number): void {
    const mask = this.#slots.length - 1
    let free = slot
    for (let next = (free + 1) & mask; this.#slots[next] !== 0; next = (next + 1) & mask) {
      const home = this.#homeOf(this.#ids, (this.#slots[next]! - 1) * WORDS)
      // An entry stays if its probe sequence does not pass through the freed slot.
      if (((next - home) & mask) < ((next - free) & mask)) continue
      this.#slots[free] = this.#slots[next]!
      free = next
    }
    this.#slots[free] = 0
  }

  #resize(capacity: number): void {
    const [ids, fields, first, mask] = [this.#ids, this.#fields, this.#first, this.#capacity - 1]
    const fieldCount = this.#fieldCount
    if (capacity > 0) this.#seed ||= secureRandomBelow(2 ** 31)
    this.#capacity = capacity
    this.#ids = new Int32Array(capacity * WORDS)
    this.#fields = new Float64Array(capacity * fieldCount)
    this.#slots = new Int32Array(capacity * 2)
    this.#first = 0
    for (let place = 0; place < this.#count; place++) {
      const from = (first + place) & mask
      for (let word = 0; word < WORDS; word++)
        this.#ids[place * WORDS + word] = idWords[word] = ids[from * WORDS + word]!
      for (let field = 0; field < fieldCount; field++)
        this.#fields[place * fieldCount + field] = fields[from * fieldCount + field]!
      this.#slots[this.#slotOf()] = place + 1
    }
  }
}

function loadId(bytes: Uint8Array, at: number): void {
  for (let i = 0; i < REQUEST_ID_BYTES; i++) idBytes[i] = bytes[at + i]!
}
