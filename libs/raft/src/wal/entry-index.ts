import { InvariantError } from '@sluice/foundation'
import type { EntryKind, LogIndex } from '../core/types.js'

/** An entry's position in the segment files. The offsets are in bytes from the start of the file. */
export interface EntryLocation {
  readonly segmentSeq: number
  readonly batchAt: number
  readonly dataAt: number
  readonly lengthBytes: number
  readonly kind: EntryKind
}

const WORDS = 5
/**
 * A typed array this small stays on the JavaScript heap. A larger one needs a separate allocation, whose overhead is
 * several times the size of the array, even for an idle group.
 */
const CAPACITY_MIN = 2
/** Shared by all indexes that have never held an entry. Never modified. */
const NO_WORDS = new Uint32Array(0)
/** The ring buffer shrinks when its capacity is this many times the number of entries in it. */
const SLACK = 8

/**
 * The disk locations of the entries with log indexes in (base, last], at 20 bytes each, in a ring buffer that grows and
 * shrinks. Entries are written in order, so their segment numbers never decrease.
 */
export class EntryIndex {
  #base: LogIndex
  #last: LogIndex
  #capacity = 0
  #words = NO_WORDS

  constructor(base: LogIndex) {
    this.#base = base
    this.#last = base
  }

  get base(): LogIndex {
    return this.#base
  }

  get last(): LogIndex {
    return this.#last
  }

  /** Takes five numbers to avoid allocating an object per entry. */
  push(segmentSeq: number, batchAt: number, dataAt: number, lengthBytes: number, kind: EntryKind): void {
    const count = this.#last - this.#base
    if (count === this.#capacity) this.#resize(Math.max(CAPACITY_MIN, this.#capacity * 2))
    this.#last += 1
    const at = this.#at(this.#last)
    const words = this.#words
    words[at] = segmentSeq
    words[at + 1] = batchAt
    words[at + 2] = dataAt
    words[at + 3] = lengthBytes
    words[at + 4] = kind
  }

  location(index: LogIndex): EntryLocation {
    const at = this.#held(index)
    const words = this.#words
    return {
      segmentSeq: words[at]!,
      batchAt: words[at + 1]!,
      dataAt: words[at + 2]!,
      lengthBytes: words[at + 3]!,
      kind: words[at + 4]! as EntryKind,
    }
  }

  lengthBytes(index: LogIndex): number {
    return this.#words[this.#held(index) + 3]!
  }

  firstSegmentSeq(): number | undefined {
    return this.#last === this.#base ? undefined : this.#words[this.#at(this.#base + 1)]!
  }

  /** Returns the highest index in this segment or an older one. */
  lastUpTo(segmentSeq: number): LogIndex | undefined {
    let low = this.#base
    let high = this.#last
    // Entries up to `low` are in those segments, and entries after `high` are not.
    while (low < high) {
      const middle = Math.ceil((low + high) / 2)
      if (this.#words[this.#at(middle)]! <= segmentSeq) low = middle
      else high = middle - 1
    }
    return low === this.#base ? undefined : low
  }

  /** `index` may be before the first entry. */
  truncateFrom(index: LogIndex): void {
    this.#last = Math.min(this.#last, index - 1)
    this.#base = Math.min(this.#base, this.#last)
    this.#shrink()
  }

  /** `index` may be beyond the last entry. */
  dropTo(index: LogIndex): void {
    this.#base = Math.max(this.#base, index)
    this.#last = Math.max(this.#last, this.#base)
    this.#shrink()
  }

  #held(index: LogIndex): number {
    const isHeld = index > this.#base && index <= this.#last
    if (!isHeld) throw new InvariantError(`entry ${index} is not in the log`)
    return this.#at(index)
  }

  #at(index: LogIndex): number {
    return slotOf(index, this.#capacity) * WORDS
  }

  #shrink(): void {
    const count = this.#last - this.#base
    if (this.#capacity <= CAPACITY_MIN || count * SLACK > this.#capacity) return
    let capacity = CAPACITY_MIN
    while (capacity < count * 2) capacity *= 2
    this.#resize(capacity)
  }

  #resize(capacity: number): void {
    const old = { words: this.#words, capacity: this.#capacity }
    this.#capacity = capacity
    this.#words = new Uint32Array(capacity * WORDS)
    for (let index = this.#base + 1; index <= this.#last;) {
      const from = slotOf(index, old.capacity)
      const to = slotOf(index, capacity)
      const count = Math.min(this.#last - index + 1, old.capacity - from, capacity - to)
      this.#words.set(old.words.subarray(from * WORDS, (from + count) * WORDS), to * WORDS)
      index += count
    }
  }
}

/** `&` keeps only the low 32 bits, which is enough because the capacity is a power of two below 2^32. */
function slotOf(index: LogIndex, capacity: number): number {
  return (index & (capacity - 1)) >>> 0
}
