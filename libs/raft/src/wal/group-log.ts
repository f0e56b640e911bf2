import {
  type Entry,
  EntryKind,
  type HardState,
  type LogIndex,
  type RaftGroupId,
  type SnapshotMeta,
  type Term,
} from '../core/types.js'
import type { GroupStorage } from '../storage/log-store.js'
import type { BatchReader } from './batch-reader.js'
import type { EntryCache } from './entry-cache.js'
import { EntryIndex, type EntryLocation } from './entry-index.js'
import { EntryPlaces } from './entry-places.js'
import { EntryTail } from './entry-tail.js'
import { WalRangeError } from './errors.js'
import { EMPTY_HARD_STATE, type GroupDefinition, type GroupSummary } from './group-definition.js'
import { TermRuns } from './term-runs.js'

export interface EntriesPlace {
  readonly segmentSeq: number
  readonly batchAt: number
  /** Byte offset of the first entry's data in the segment file. */
  readonly dataAt: number
}

const NO_ENTRIES: readonly Entry[] = []
/** The term of an entry that replay has not read yet. None remains after recovery. */
const UNKNOWN_TERM = -1

/** One group's log, including submitted writes that are not durable yet. Only the write-ahead log may modify it. */
export class GroupLog implements GroupStorage {
  readonly id: RaftGroupId
  readonly uuid: Uint8Array
  readonly name: string
  #terms: TermRuns
  #places: EntryPlaces
  readonly #tail: EntryTail
  readonly #cache: EntryCache
  readonly #reader: BatchReader
  #hardState: HardState
  #base: Uint8Array | undefined
  /** Configurations are rare, so the array is copied on each change, which avoids unused capacity. */
  #configurations: readonly Entry[] = NO_ENTRIES
  #isDefined: boolean

  /** @param from the definition of a new group or, during replay, the group's summary from a checkpoint */
  constructor(
    from: GroupDefinition | GroupSummary,
    parts: { readonly cache: EntryCache; readonly reader: BatchReader },
  ) {
    this.id = from.id
    this.uuid = from.uuid
    this.name = from.name
    this.#cache = parts.cache
    this.#reader = parts.reader
    if ('hardState' in from) {
      this.#hardState = from.hardState
      this.#terms = termsOf(from)
      this.#places = new EntryPlaces(from.lastIndex)
      this.#isDefined = true
    } else {
      this.#hardState = EMPTY_HARD_STATE
      this.#terms = new TermRuns(0, 0)
      this.#places = new EntryPlaces(0)
      this.#isDefined = false
    }
    this.#tail = new EntryTail(this.#places.last + 1)
  }

  get hardState(): HardState {
    return this.#hardState
  }

  get compactedIndex(): LogIndex {
    return this.#terms.compactedIndex
  }

  get compactedTerm(): Term {
    return this.#terms.compactedTerm
  }

  get lastIndex(): LogIndex {
    return this.#places.last
  }

  get baseConfiguration(): Uint8Array | undefined {
    return this.#base
  }

  configurationEntries(): readonly Entry[] {
    return this.#configurations
  }

  term(index: LogIndex): Term | undefined {
    return index < this.compactedIndex || index > this.lastIndex ? undefined : this.#terms.at(index)
  }

  sizeBytes(index: LogIndex): number {
    return this.#places.lengthBytes(index)
  }

  slice(from: LogIndex, to: LogIndex): readonly Entry[] | undefined {
    return from < this.#tail.first || to >= this.#tail.next ? undefined : this.#tail.slice(from, to)
  }

  /**
   * Reads entries from memory or disk, starting at `from`: at least one, and more up to `to` or `bytesMax` of data.
   * Entries that are truncated or discarded during the read are still returned.
   *
   * @throws WalRangeError if the range is empty or outside (compactedIndex, lastIndex]
   * @throws WalCorruptError if the data on disk is corrupt
   */
  async read(from: LogIndex, to: LogIndex, bytesMax: number): Promise<readonly Entry[]> {
    if (from > to || from <= this.compactedIndex || to > this.lastIndex)
      throw new WalRangeError(
        `entries ${from} to ${to} of Raft group ${this.id} are outside the log's range ` +
          `(${this.compactedIndex}, ${this.lastIndex}]`,
      )
    const last = this.#lastWithin(from, to, bytesMax)
    // Look up all locations before the first await, because the log may change during the read.
    const recent = this.#tail.slice(Math.max(from, this.#tail.first), last)
    const older: (EntryLocation & { readonly index: LogIndex; readonly term: Term })[] = []
    for (let index = from; index <= last && index < this.#tail.first; index++)
      older.push({ index, term: this.#terms.at(index), ...this.#places.location(index) })
    if (older.length === 0) return recent
    const entries = await this.#reader.readEntries(older)
    return [...entries, ...recent]
  }

  evictTo(index: LogIndex): void {
    this.#cache.dropTo(this.#tail, index)
  }

  #lastWithin(from: LogIndex, to: LogIndex, bytesMax: number): LogIndex {
    let bytes = this.sizeBytes(from)
    let last = from
    while (last < to) {
      bytes += this.sizeBytes(last + 1)
      if (bytes > bytesMax) break
      last += 1
    }
    return last
  }

  // The members below are internal: only the WAL uses them.

  /** True once the record that defines this group has been added to a batch. */
  get isDefined(): boolean {
    return this.#isDefined
  }

  get firstSegmentSeq(): number | undefined {
    return this.#places.firstSegmentSeq()
  }

  /** Returns the highest index in this segment or an older one. */
  lastUpTo(segmentSeq: number): LogIndex | undefined {
    return this.#places.lastUpTo(segmentSeq)
  }

  /** See `EntryTail.cuts`. */
  get cuts(): number {
    return this.#tail.cuts
  }

  /**
   * The highest log index whose entry was found in none of the replayed segments. Equals `compactedIndex` if no entry
   * is missing.
   */
  get missingTo(): LogIndex {
    return this.#places.missingTo(this.compactedIndex)
  }

  /** False until replay has read the last entry. */
  get isLastFound(): boolean {
    return this.lastIndex === this.compactedIndex || this.#places.isKnown(this.lastIndex)
  }

  /** The state for a checkpoint. During replay, `lastTerm` is valid only once `isLastFound`. */
  get summary(): GroupSummary {
    const { id, uuid, name, hardState, compactedIndex, compactedTerm, lastIndex } = this
    const lastTerm = this.#terms.lastTerm
    const base = this.#base
    return { id, uuid, name, hardState, compactedIndex, compactedTerm, lastIndex, lastTerm, base }
  }

  markDefined(): void {
    this.#isDefined = true
  }

  setHardState(state: HardState): void {
    this.#hardState = state
  }

  /** Like the other `rejectionOf` methods, returns why the change is invalid, or `undefined` if it is valid. */
  rejectionOfEntry(index: LogIndex, term: Term): string | undefined {
    if (index !== this.lastIndex + 1) return `entry ${index} does not follow entry ${this.lastIndex}`
    if (term < this.#terms.lastTerm)
      return `term ${term} of entry ${index} is lower than the term of the previous entry`
    return undefined
  }

  rejectionOfTruncate(from: LogIndex): string | undefined {
    if (from > this.compactedIndex && from <= this.lastIndex) return undefined
    return `cannot discard entries from ${from} on: the index is not in (${this.compactedIndex}, ${this.lastIndex}]`
  }

  rejectionOfCompact(index: LogIndex, term: Term): string | undefined {
    if (index <= this.compactedIndex || index > this.lastIndex)
      return `cannot truncate the log up to ${index}: the index is not in (${this.compactedIndex}, ${this.lastIndex}]`
    const known = this.#terms.at(index)
    return known === term || known === UNKNOWN_TERM
      ? undefined
      : `entry ${index} has term ${known}, not ${term}`
  }

  rejectionOfSnapshot({ index, term }: SnapshotMeta): string | undefined {
    if (!Number.isSafeInteger(index) || index < 1 || index < this.compactedIndex)
      return `a snapshot at index ${index} is older than the log, which starts after ${this.compactedIndex}`
    if (term < this.compactedTerm)
      return `term ${term} of the snapshot is lower than the term at the log's truncation point`
    return undefined
  }

  rejectionOfCopies(copies: readonly Entry[]): string | undefined {
    const last = copies.at(-1)
    if (last === undefined || last.index > this.lastIndex)
      return 'a record of copied entries is empty, or extends beyond the end of the Raft log'
    let { compactedTerm: term } = this
    for (const [i, copy] of copies.entries()) {
      if (copy.index !== this.compactedIndex + 1 + i)
        return "the copied entries are not consecutive from the Raft log's oldest entry"
      const known = this.#terms.at(copy.index)
      if (copy.term < term || (known !== UNKNOWN_TERM && known !== copy.term))
        return `the copy of entry ${copy.index} has a different term than the original`
      if (this.#places.isKnown(copy.index) && this.#places.lengthBytes(copy.index) !== copy.data.length)
        return `the copy of entry ${copy.index} has a different length than the original`
      term = copy.term
    }
    return undefined
  }

  truncateFrom(index: LogIndex, lsn: number): void {
    this.#places.truncateFrom(index)
    this.#terms.truncateFrom(index)
    this.#configurations = this.#configurations.filter((entry) => entry.index < index)
    this.#cache.truncateFrom(this.#tail, index, lsn)
  }

  setBase(configuration: Uint8Array): void {
    this.#base = configuration
  }

  /**
   * Records that the log's oldest entries have been durably copied to `place`, in a newer segment. They are read from
   * there from now on.
   * @param copies may start with entries that have since been truncated
   */
  copied(copies: readonly Entry[], place: EntriesPlace): void {
    const { segmentSeq, batchAt } = place
    let { dataAt } = place
    const places = new EntryIndex(this.compactedIndex)
    for (const { index, data, kind } of copies) {
      if (index > this.compactedIndex) places.push(segmentSeq, batchAt, dataAt, data.length, kind)
      dataAt += data.length
    }
    if (places.last > this.compactedIndex) this.#places.copied(places)
  }

  /**
   * Records, during replay, old entries that were copied to a newer segment. Their original segment may have been deleted, so
   * their terms are restored from the copies too.
   */
  recoverCopies(copies: readonly Entry[], place: EntriesPlace): void {
    this.#terms.setFirst(
      copies.map((copy) => copy.term),
      this.lastIndex,
    )
    const last = copies.at(-1)!.index
    this.#configurations = [
      ...copies.filter((copy) => copy.kind === EntryKind.CONFIGURATION).map(withOwnData),
      ...this.#configurations.filter((entry) => entry.index > last),
    ]
    this.copied(copies, place)
  }

  /** Returns the base configuration after a truncation up to `index`, or `undefined` for the initial one. */
  baseAt(index: LogIndex): Uint8Array | undefined {
    return this.#configurations.findLast((entry) => entry.index <= index)?.data ?? this.#base
  }

  /** Discards all entries of the log, so that the next entry follows the snapshot's last index. */
  restart(snapshot: SnapshotMeta, lsn: number): void {
    const { index, term, configuration } = snapshot
    this.#cache.truncateFrom(this.#tail, Math.min(this.compactedIndex + 1, this.#tail.next), lsn)
    this.#terms = new TermRuns(index, term)
    this.#places = new EntryPlaces(index)
    this.#tail.skipTo(index + 1)
    this.#configurations = NO_ENTRIES
    this.#base = Uint8Array.from(configuration)
  }

  /** Appends the entries [start, end), which have the same term, and lie at `place` in batch `lsn`. */
  append(entries: readonly Entry[], start: number, end: number, place: EntriesPlace, lsn: number): void {
    let { dataAt } = place
    const { segmentSeq, batchAt } = place
    this.#terms.add(entries[start]!.index, entries[start]!.term)
    for (let i = start; i < end; i++) {
      const { data, kind } = entries[i]!
      this.#places.push(segmentSeq, batchAt, dataAt, data.length, kind)
      dataAt += data.length
      if (kind === EntryKind.CONFIGURATION) this.#addConfiguration(entries[i]!)
    }
    this.#cache.add(this.#tail, entries, start, end, lsn)
  }

  /**
   * Appends one entry while the write-ahead log is replayed, without caching its data.
   * @param data a view, which is copied only for a configuration entry
   */
  recover(term: Term, location: EntryLocation, data: Uint8Array): void {
    const { segmentSeq, batchAt, dataAt, lengthBytes, kind } = location
    const index = this.lastIndex + 1
    this.#terms.add(index, term)
    this.#places.push(segmentSeq, batchAt, dataAt, lengthBytes, kind)
    if (kind === EntryKind.CONFIGURATION) this.#addConfiguration({ index, term, kind, data })
    this.#tail.skipTo(this.#places.last + 1)
  }

  compactTo(index: LogIndex, term: Term): void {
    this.#base = this.baseAt(index)
    this.#terms.compactTo(index, term)
    this.#configurations = this.#configurations.filter((entry) => entry.index > index)
    this.#places.dropTo(index)
    this.#cache.dropTo(this.#tail, index)
  }

  release(): void {
    this.#cache.dropTo(this.#tail, this.lastIndex)
  }

  #addConfiguration(entry: Entry): void {
    this.#configurations = this.#configurations.concat(withOwnData(entry))
  }
}

/** Copies an entry's data if it is a view, which would keep a much larger buffer in memory. */
function withOwnData(entry: Entry): Entry {
  if (entry.data.length === entry.data.buffer.byteLength) return entry
  return { ...entry, data: Uint8Array.from(entry.data) }
}

function termsOf(summary: GroupSummary): TermRuns {
  const { compactedIndex, compactedTerm, lastIndex, lastTerm } = summary
  const terms = new TermRuns(compactedIndex, compactedTerm)
  if (lastIndex > compactedIndex + 1) terms.add(compactedIndex + 1, UNKNOWN_TERM)
  if (lastIndex > compactedIndex) terms.add(lastIndex, lastTerm)
  return terms
}
