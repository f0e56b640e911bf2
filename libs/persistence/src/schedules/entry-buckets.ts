import { binarySearch } from '@sluice/foundation'
import { DIGEST_MODULUS } from '../proofs/tally.js'
import { compareKeys, type EntryKey, type EntryOrder, type IndexEntry } from './index-entries.js'
import { checkIndex } from './index-state.js'

/** A bucket is split into pieces of this size when it is read, or has outgrown the maximum. */
const PIECE_ENTRIES = 256
const BUCKET_ENTRIES_MAX = 4096
/** Covers the messages that are due next and those that are being added, so that a steady flow needs no reads. */
const CACHED_BUCKETS_MAX = 16
const SCANNED_AT_ONCE = 16 * PIECE_ENTRIES

export class EntrySum {
  count = 0
  digest = 0

  add({ hash }: IndexEntry, sign: 1 | -1 = 1): void {
    this.count += sign
    this.digest += sign * hash
    if (this.digest >= DIGEST_MODULUS) this.digest -= DIGEST_MODULUS
    else if (this.digest < 0) this.digest += DIGEST_MODULUS
  }

  equals({ count, digest }: Pick<EntrySum, 'count' | 'digest'>): boolean {
    return count === this.count && digest === this.digest
  }
}

/** The entries from a key up to the next bucket. */
interface Bucket {
  readonly from: EntryKey
  readonly sum: EntrySum
}

type ReadEntries = (from: EntryKey, countMax: number) => Promise<readonly IndexEntry[]>

/**
 * Divides the proof of a schedule index into key ranges of bounded size. Fixed buckets would not do, because millions of
 * messages can share a due time. Calls must not overlap, and throw `IndexMismatch` if rows differ from their bucket.
 */
export class EntryBuckets {
  readonly total = new EntrySum()
  readonly #order: EntryOrder
  readonly #read: ReadEntries
  readonly #buckets: Bucket[] = []
  /** The entries of the most recently read buckets, by sequence. */
  readonly #cache = new Map<Bucket, Map<number, IndexEntry>>()
  readonly #oversized = new Set<Bucket>()

  constructor(order: EntryOrder, read: ReadEntries) {
    this.#order = order
    this.#read = read
  }

  /** Builds the buckets from the stored rows. The caller must then check `total`. */
  async scan(visit?: (entry: IndexEntry) => void): Promise<void> {
    for (let from = this.#order.first; ;) {
      const found = await this.#readInOrder(from, SCANNED_AT_ONCE + 1)
      const entries = found.slice(0, SCANNED_AT_ONCE)
      for (const entry of entries) {
        this.total.add(entry)
        visit?.(entry)
      }
      const isLast = found.length === entries.length
      this.#buckets.push(...this.#piecesOf(from, entries, isLast))
      if (isLast) return
      from = this.#keyOf(found.at(-1)!)
    }
  }

  /** Records an added or a removed row. */
  change(entry: IndexEntry, sign: 1 | -1): void {
    const key = this.#order.keyOf(entry)
    if (key === undefined) return
    const at = this.#positionOf(key)
    const bucket = this.#buckets[at]!
    this.total.add(entry, sign)
    bucket.sum.add(entry, sign)
    if (sign === 1) this.#cache.get(bucket)?.set(entry.sequence, entry)
    else this.#cache.get(bucket)?.delete(entry.sequence)
    if (bucket.sum.count > BUCKET_ENTRIES_MAX) this.#oversized.add(bucket)
    if (bucket.sum.count > 0) return
    checkIndex(bucket.sum.equals(new EntrySum()))
    if (at > 0) this.#replace(at, [])
  }

  async splitOversized(): Promise<void> {
    for (const bucket of this.#oversized) {
      await this.#open(this.#positionOf(bucket.from))
      this.#oversized.delete(bucket)
    }
  }

  /** Returns the first wanted entries in [from, last]. */
  async entries(
    from: EntryKey,
    last: EntryKey,
    countMax: number,
    isWanted: (entry: IndexEntry) => boolean = () => true,
  ): Promise<readonly IndexEntry[]> {
    const found: IndexEntry[] = []
    let next: EntryKey | undefined = from
    while (next !== undefined && compareKeys(next, last) <= 0 && found.length < countMax) {
      const at = this.#positionOf(next)
      next = this.#buckets[at + 1]?.from
      for (const entry of await this.#open(at)) {
        const key = this.#keyOf(entry)
        if (compareKeys(from, key) <= 0 && compareKeys(key, last) <= 0 && isWanted(entry)) found.push(entry)
      }
    }
    return found.slice(0, countMax)
  }

  /** Checks that no entry has one of these keys. It opens each bucket once. */
  async checkAbsent(keys: readonly EntryKey[]): Promise<void> {
    let entries: readonly IndexEntry[] = []
    for (const key of keys.toSorted(compareKeys)) {
      const last = entries.at(-1)
      if (last === undefined || compareKeys(this.#keyOf(last), key) < 0) {
        const at = this.#positionOf(key)
        if (last === undefined || this.#positionOf(this.#keyOf(last)) !== at) entries = await this.#open(at)
      }
      const next = entries[binarySearch(entries, (entry) => compareKeys(this.#keyOf(entry), key) < 0)]
      checkIndex(next === undefined || compareKeys(this.#keyOf(next), key) !== 0)
    }
  }

  /** Returns the cached entries in the buckets of these keys. */
  cachedNear(keys: readonly EntryKey[]): readonly IndexEntry[] {
    const buckets = new Set(keys.map((key) => this.#buckets[this.#positionOf(key)]!))
    return [...buckets].flatMap((bucket) => [...(this.#cache.get(bucket)?.values() ?? [])])
  }

  /** Returns a bucket's entries in order, and splits it if it is large. */
  async #open(at: number): Promise<readonly IndexEntry[]> {
    const bucket = this.#buckets[at]!
    const { from, sum } = bucket
    if (sum.count === 0) return []
    const cached = this.#cache.get(bucket)
    const entries = cached
      ? [...cached.values()].sort((a, b) => compareKeys(this.#keyOf(a), this.#keyOf(b)))
      : await this.#readInOrder(from, sum.count)
    checkIndex(sumOf(entries).equals(sum))
    if (cached === undefined || sum.count >= 2 * PIECE_ENTRIES)
      this.#replace(at, this.#piecesOf(from, entries, true))
    return entries
  }

  #piecesOf(from: EntryKey, entries: readonly IndexEntry[], isCached: boolean): readonly Bucket[] {
    const pieceCount = Math.max(Math.floor(entries.length / PIECE_ENTRIES), 1)
    return Array.from({ length: pieceCount }, (_, i) => {
      const some = entries.slice(i * PIECE_ENTRIES, i + 1 < pieceCount ? (i + 1) * PIECE_ENTRIES : undefined)
      const piece = { from: i === 0 ? from : this.#keyOf(some[0]!), sum: sumOf(some) }
      if (isCached) this.#cache.set(piece, new Map(some.map((entry) => [entry.sequence, entry])))
      if (this.#cache.size > CACHED_BUCKETS_MAX) this.#cache.delete(this.#cache.keys().next().value!)
      return piece
    })
  }

  #replace(at: number, pieces: readonly Bucket[]): void {
    const [bucket] = this.#buckets.splice(at, 1, ...pieces)
    this.#cache.delete(bucket!)
    this.#oversized.delete(bucket!)
  }

  async #readInOrder(from: EntryKey, countMax: number): Promise<readonly IndexEntry[]> {
    const entries = await this.#read(from, countMax)
    let previous = from
    for (const entry of entries) {
      const key = this.#order.keyOf(entry)
      checkIndex(key !== undefined && compareKeys(previous, key) < (previous === from ? 1 : 0))
      previous = key!
    }
    return entries
  }

  #positionOf(key: EntryKey): number {
    return Math.max(binarySearch(this.#buckets, ({ from }) => compareKeys(from, key) <= 0) - 1, 0)
  }

  #keyOf(entry: IndexEntry): EntryKey {
    return this.#order.keyOf(entry)!
  }
}

function sumOf(entries: readonly IndexEntry[]): EntrySum {
  const sum = new EntrySum()
  for (const entry of entries) sum.add(entry)
  return sum
}
