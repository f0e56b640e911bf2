import { invariant } from '@sluice/foundation'
import type { EntryKind, LogIndex } from '../core/types.js'

/** The location of an entry's data on disk. */
export interface EntryLocation {
  readonly segmentSeq: number
  /** Byte offset of the entry's batch in the segment file. */
  readonly batchAt: number
  /** Byte offset of the entry's data in the segment file. */
  readonly dataAt: number
  readonly lengthBytes: number
  readonly kind: EntryKind
}

const WORDS = 5
/** A typed array this small stays on the heap. A larger one would cost an idle group several times its size. */
const CAPACITY_MIN = 2
/** Shared by all indexes that have never held an entry. Never modified. */
const NO_WORDS = new Uint32Array(0)
/** A ring shrinks when its capacity is this many times its content. */
const SLACK = 8

/**
 * The locations of the entries in (base, last], at 20 bytes each, in a ring buffer that grows and shrinks. Entries are
 * written in order, so their segment numbers never decrease.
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

  /** Appends an entry's location. It takes five numbers to avoid allocating an object per entry. */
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

  /** Returns the oldest segment that holds an entry, or `undefined` if there are no entries. */
  firstSegmentSeq(): number | undefined {
    return this.#last === this.#base ? undefined : this.#words[this.#at(this.#base + 1)]!
  }

  /** Returns the highest index that is stored in this segment or an older one, or `undefined`. */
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

  /** Removes the entries from `index` on. The index may be below the base. */
  truncateFrom(index: LogIndex): void {
    this.#last = Math.min(this.#last, index - 1)
    this.#base = Math.min(this.#base, this.#last)
    this.#shrink()
  }

  /** Removes the entries up to `index`, which may be beyond the last entry. */
  dropTo(index: LogIndex): void {
    this.#base = Math.max(this.#base, index)
    this.#last = Math.max(this.#last, this.#base)
    this.#shrink()
  }

  #held(index: LogIndex): number {
    invariant(index > this.#base && index <= this.#last, `entry ${index} is not in the log`)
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
    for (let index = this.#base + 1; index <= this.#last; index++) {
      const source = slotOf(index, old.capacity) * WORDS
      this.#words.set(old.words.subarray(source, source + WORDS), this.#at(index))
    }
  }
}

/** `&` keeps the low 32 bits of its operand, and the capacity is a power of two below 2^32. */
function slotOf(index: LogIndex, capacity: number): number {
  return (index & (capacity - 1)) >>> 0
}
