import { randomInt } from 'node:crypto'
import type { KeyOutcome } from '@sluice/domain'
import { invariant } from '@sluice/foundation'
import { DuplicateBudget } from './duplicate-budget.js'
import { REQUEST_ID_BYTES, writeRequestId } from './request-id.js'

/**
 * How many calls, or messages with an id of their own, one partition remembers to recognise when they come
 * again: at 5,000 a second in one partition those of 13 seconds, at 100 a second those of ten minutes.
 */
export const DUPLICATE_WINDOW_CALLS = 65_536
/** How often a partition is aged until what it remembers is forgotten; it is aged once a minute. */
const AGES = 10
const CAPACITY_MIN = 16

/** Stands for "nothing was stored" where an offset is expected. */
const FENCED_OFFSET = -1
/** An id as the four words that are stored and compared. */
const WORDS = REQUEST_ID_BYTES / 4
const idBytes = new Uint8Array(REQUEST_ID_BYTES)
const idWords = new Uint32Array(idBytes.buffer)
/** Clients choose ids; none can choose which of them share a slot. */
const SEED = randomInt(2 ** 32)

/**
 * The newest ids of a partition with what became of them. Only a leader decides by it, so replicas need
 * not forget at the same moment.
 *
 * Ids lie in a ring, oldest first, and a hash table with linear probing finds them: 40 to 80 bytes an id, where
 * strings in a map take 200.
 */
export class DuplicateWindow {
  readonly #budget: DuplicateBudget
  #capacity = 0
  #ids = new Uint32Array(0)
  /** Offset and time of each id. */
  #known = new Float64Array(0)
  /** Places in the ring, each plus one; 0 is a free slot. Twice as many as the ring has places. */
  #slots = new Int32Array(0)
  #first = 0
  #count = 0
  /** How many ids were added in each of the last minutes, oldest first. */
  #ages = [0]

  constructor(budget = new DuplicateBudget()) {
    this.#budget = budget
    budget.open(this)
  }

  /** How many ids it remembers. */
  get size(): number {
    return this.#count
  }

  get(id: string): KeyOutcome | undefined {
    if (this.#count === 0) return undefined
    writeRequestId(idBytes, 0, id)
    const found = this.#slots[this.#slotOf()]! - 1
    return found < 0 ? undefined : this.#knownAt(found)
  }

  /** @param id 32 hexadecimal digits */
  add(id: string, known: KeyOutcome): void {
    if (this.#count === DUPLICATE_WINDOW_CALLS) this.#forgetOldest()
    this.#budget.takeOne()
    if (this.#count === this.#capacity) this.#resize(Math.max(CAPACITY_MIN, this.#capacity * 2))
    writeRequestId(idBytes, 0, id)
    const place = this.#placeOf(this.#count++)
    this.#ages[this.#ages.length - 1]!++
    for (let word = 0; word < WORDS; word++) this.#ids[place * WORDS + word] = idWords[word]!
    this.#known[place * 2] = known.kind === 'fenced' ? FENCED_OFFSET : known.baseOffset
    this.#known[place * 2 + 1] = known.kind === 'fenced' ? 0 : known.at
    // An id that came again counts from now: its older place is no longer found.
    this.#slots[this.#slotOf()] = place + 1
  }

  /** To be called once a minute: forgets what was added ten calls ago. */
  grow(): void {
    this.#ages.push(0)
    if (this.#ages.length > AGES) {
      this.forget(this.#ages[0]!)
      this.#ages.shift()
    }
    this.#shrink()
  }

  /** Forgets the oldest ids. */
  forget(count: number): void {
    for (let i = 0; i < count; i++) this.#forgetOldest()
  }

  /** Gives its part of the budget back; it must not be used any more. */
  close(): void {
    this.#budget.close(this)
    this.#count = 0
  }

  #knownAt(place: number): KeyOutcome {
    const baseOffset = this.#known[place * 2]!
    if (baseOffset === FENCED_OFFSET) return { kind: 'fenced' }
    return { kind: 'stored', baseOffset, at: this.#known[place * 2 + 1]! }
  }

  /** Place in the ring of the nth oldest id. */
  #placeOf(nth: number): number {
    return (this.#first + nth) & (this.#capacity - 1)
  }

  /** The slot of the id in `idWords`, or the free one where it belongs. */
  #slotOf(): number {
    let slot = this.#homeOf(idWords, 0)
    while (this.#slots[slot] !== 0 && !this.#isAt(this.#slots[slot]! - 1))
      slot = (slot + 1) & (this.#slots.length - 1)
    return slot
  }

  #isAt(place: number): boolean {
    const at = place * WORDS
    for (let word = 0; word < WORDS; word++) if (this.#ids[at + word] !== idWords[word]) return false
    return true
  }

  #homeOf(words: Uint32Array, at: number): number {
    let hash = SEED
    for (let word = 0; word < WORDS; word++) {
      hash = Math.imul(hash ^ words[at + word]!, 0x9e3779b1)
      hash ^= hash >>> 15
    }
    return hash & (this.#slots.length - 1)
  }

  #forgetOldest(): void {
    invariant(this.#count > 0, 'there is an id to forget')
    const place = this.#first
    for (let word = 0; word < WORDS; word++) idWords[word] = this.#ids[place * WORDS + word]!
    const slot = this.#slotOf()
    // It may have come again since.
    if (this.#slots[slot] === place + 1) this.#free(slot)
    this.#first = this.#placeOf(1)
    this.#count--
    this.#budget.giveOne()
    this.#ages[this.#ages.findIndex((added) => added > 0)]!--
  }

  /** Empties a slot, and moves those up that were pushed past it. */
  #free(slot: number): void {
    const mask = this.#slots.length - 1
    let free = slot
    for (let next = (free + 1) & mask; this.#slots[next] !== 0; next = (next + 1) & mask) {
      const home = this.#homeOf(this.#ids, (this.#slots[next]! - 1) * WORDS)
      // It stays where a search that begins at its home does not pass the free slot.
      if (((next - home) & mask) < ((next - free) & mask)) continue
      this.#slots[free] = this.#slots[next]!
      free = next
    }
    this.#slots[free] = 0
  }

  #shrink(): void {
    if (this.#capacity === 0) return
    if (this.#count === 0) this.#resize(0)
    else if (this.#capacity > CAPACITY_MIN && this.#count <= this.#capacity / 4)
      this.#resize(this.#capacity / 2)
  }

  #resize(capacity: number): void {
    const [ids, known, first, mask] = [this.#ids, this.#known, this.#first, this.#capacity - 1]
    this.#capacity = capacity
    this.#ids = new Uint32Array(capacity * WORDS)
    this.#known = new Float64Array(capacity * 2)
    this.#slots = new Int32Array(capacity * 2)
    this.#first = 0
    for (let place = 0; place < this.#count; place++) {
      const from = (first + place) & mask
      for (let word = 0; word < WORDS; word++)
        this.#ids[place * WORDS + word] = idWords[word] = ids[from * WORDS + word]!
      this.#known[place * 2] = known[from * 2]!
      this.#known[place * 2 + 1] = known[from * 2 + 1]!
      this.#slots[this.#slotOf()] = place + 1
    }
  }
}
