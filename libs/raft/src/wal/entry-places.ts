import type { EntryKind, LogIndex } from '../core/types.js'
import { EntryIndex, type EntryLocation } from './entry-index.js'

/**
 * The disk locations of one group's entries. Entries are written in order, so their segment numbers never
 * decrease, unless the oldest entries were copied forward:
 *
 *   truncated | copied: a newer segment | rest: in order | last
 *
 * During replay there may be a gap between the two parts. It consists of entries whose segments were deleted,
 * because a later record copies, truncates or discards them.
 */
export class EntryPlaces {
  #copied: EntryIndex | undefined
  readonly #rest: EntryIndex

  /** Creates an empty index of where entries lie in the write-ahead log, for a Raft log that ends at `last`. */
  constructor(last: LogIndex) {
    this.#rest = new EntryIndex(last)
  }

  get last(): LogIndex {
    return this.#rest.last
  }

  /** Returns the highest index whose location is unknown, or `compactedIndex` if all are known. */
  missingTo(compactedIndex: LogIndex): LogIndex {
    const { base } = this.#rest
    return (this.#copied?.last ?? compactedIndex) < base ? base : compactedIndex
  }

  isKnown(index: LogIndex): boolean {
    if (this.#copied !== undefined && index <= this.#copied.last) return index > this.#copied.base
    return index > this.#rest.base && index <= this.#rest.last
  }

  /** Appends an entry's location. */
  push(segmentSeq: number, batchAt: number, dataAt: number, lengthBytes: number, kind: EntryKind): void {
    this.#rest.push(segmentSeq, batchAt, dataAt, lengthBytes, kind)
  }

  location(index: LogIndex): EntryLocation {
    return this.#holderOf(index).location(index)
  }

  lengthBytes(index: LogIndex): number {
    return this.#holderOf(index).lengthBytes(index)
  }

  /** Returns the oldest segment that holds an entry, or `undefined` if there are no entries. */
  firstSegmentSeq(): number | undefined {
    const rest = this.#rest.firstSegmentSeq()
    const copied = this.#copied?.firstSegmentSeq()
    return copied === undefined || (rest !== undefined && rest < copied) ? rest : copied
  }

  /** Returns the highest index that is stored in this segment or an older one, or `undefined`. */
  lastUpTo(segmentSeq: number): LogIndex | undefined {
    return this.#rest.lastUpTo(segmentSeq) ?? this.#copied?.lastUpTo(segmentSeq)
  }

  /** Records the new locations of the oldest entries, after they were copied forward. */
  copied(places: EntryIndex): void {
    this.#copied = places
    this.#rest.dropTo(places.last)
  }

  /** Removes the entries from `index` on. */
  truncateFrom(index: LogIndex): void {
    this.#copied?.truncateFrom(index)
    this.#rest.truncateFrom(index)
  }

  /** Removes the entries up to `index`. */
  dropTo(index: LogIndex): void {
    if (this.#copied !== undefined && index >= this.#copied.last) this.#copied = undefined
    this.#copied?.dropTo(index)
    this.#rest.dropTo(index)
  }

  #holderOf(index: LogIndex): EntryIndex {
    return this.#copied !== undefined && index <= this.#copied.last ? this.#copied : this.#rest
  }
}
