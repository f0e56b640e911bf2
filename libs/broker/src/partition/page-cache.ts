import { invariant } from '@sluice/foundation'

/** A record batch in memory, with its place in the partition. */
export interface HeldBatch {
  readonly baseOffset: number
  readonly lastOffset: number
  readonly bytes: Uint8Array
  /** It was compacted: not every offset has a message, perhaps none has. */
  readonly isSparse?: true
}

export interface ReadBounds {
  readonly messagesMax: number
  readonly bytesMax: number
}

/** Batches that follow one another and were read in one go. */
interface Page {
  readonly owner: PartitionPages
  readonly batches: readonly HeldBatch[]
  /** Offset of the first message. */
  readonly from: number
  /** One past the last message. */
  readonly end: number
  readonly sizeBytes: number
  /** The page before it was in memory when this one was loaded: somebody reads one after the other. */
  readonly isNext: boolean
}

/** A cache has room for about so many pages. */
const PAGES = 32
/** A reader needs its page and the next one, and the one before has to outlast the load of that. */
const PAGES_PER_PARTITION = 3
const PAGE_BYTES_MIN = 64 * 1024
const PAGE_BYTES_MAX = 2 * 1024 * 1024
/** The next page for a reader that goes on is so many times as large as the one before. */
const GROWTH = 4

/** The memory that all partitions of a broker share for batches that were read back for consumers. */
export class PageCache {
  readonly #bytesMax: number
  /** The page used least recently comes first. */
  readonly #pages = new Set<Page>()
  /** How many pages each partition has here. */
  readonly #pageCounts = new Map<PartitionPages, number>()
  #usedBytes = 0

  constructor({ bytesMax }: { readonly bytesMax: number }) {
    this.#bytesMax = bytesMax
  }

  /**
   * The size of the largest pages. A consumer reads the partitions of its topic in turn, so pages of all of them have to
   * fit: otherwise each page would be pushed out before it is read to its end.
   */
  get pageBytes(): number {
    const pages = Math.max(PAGES, this.#pageCounts.size * PAGES_PER_PARTITION)
    return Math.min(Math.max(Math.floor(this.#bytesMax / pages), PAGE_BYTES_MIN), PAGE_BYTES_MAX)
  }

  get usedBytes(): number {
    return this.#usedBytes
  }

  // What follows is for the partitions' pages.

  /** Takes a page; others make room for it. The newest page always stays, however large it is. */
  add(page: Page): void {
    this.#pages.add(page)
    this.#usedBytes += page.sizeBytes
    this.#pageCounts.set(page.owner, (this.#pageCounts.get(page.owner) ?? 0) + 1)
    for (const oldest of this.#pages) {
      if (this.#usedBytes <= this.#bytesMax || oldest === page) return
      oldest.owner.drop(oldest)
    }
  }

  used(page: Page): void {
    this.#pages.delete(page)
    this.#pages.add(page)
  }

  remove(page: Page): void {
    if (!this.#pages.delete(page)) return
    this.#usedBytes -= page.sizeBytes
    const left = this.#pageCounts.get(page.owner)! - 1
    if (left === 0) this.#pageCounts.delete(page.owner)
    else this.#pageCounts.set(page.owner, left)
  }
}

/** Reads batches in order, from the one that holds `offset` on: at least one. */
export type LoadPage = (offset: number) => Promise<readonly HeldBatch[]>

/** The pages of one partition. Readers that want the same page share one load of it. */
export class PartitionPages {
  readonly #cache: PageCache
  /** In order of their offsets; no two have a message in common. */
  #pages: Page[] = []
  /** Loads under way, by the offset that they begin at. */
  readonly #loads = new Map<number, Promise<void>>()
  /** Messages of the newest page: about as many as the next one has. */
  #messagesPerPage = 1
  #isClosed = false

  constructor(cache: PageCache) {
    this.#cache = cache
  }

  /**
   * What `load` should bring from an offset on, as far as one batch is not larger. Pages are small at first and grow with a
   * reader that goes on. When there are more readers than room, the page before is gone by then, and little is loaded in vain.
   */
  pageBytesAt(offset: number): number {
    const before = this.#pageOf(offset - 1)
    const wanted = before === undefined ? PAGE_BYTES_MIN : before.sizeBytes * GROWTH
    return Math.min(Math.max(wanted, PAGE_BYTES_MIN), this.#cache.pageBytes)
  }

  /** The batches from the one that holds `offset` on, as far as they are in one page; `undefined` when none is. */
  read(offset: number, bounds: ReadBounds): readonly HeldBatch[] | undefined {
    const page = this.#pageOf(offset)
    if (page === undefined) return undefined
    this.#cache.used(page)
    return takeBatches(page.batches, placeOf(page.batches, offset), { ...bounds, offset })
  }

  /** Where the next page has to begin for a reader that goes on and has half of its page behind it; else `undefined`. */
  nextPageAt(offset: number): number | undefined {
    const page = this.#pageOf(offset)
    if (page?.isNext !== true || (offset + 1 - page.from) * 2 < page.end - page.from) return undefined
    return this.#pageOf(page.end) === undefined ? page.end : undefined
  }

  /** Resolves once the page with `offset` was loaded, perhaps for another reader. Throws what `load` throws. */
  load(offset: number, load: LoadPage): Promise<void> {
    for (const [from, loading] of this.#loads)
      if (from <= offset && offset < from + this.#messagesPerPage) return loading
    const loading = load(offset)
      .then((batches) => this.#add(batches))
      .finally(() => this.#loads.delete(offset))
    this.#loads.set(offset, loading)
    return loading
  }

  /** Lets all pages go; what is still being loaded is not kept. */
  close(): void {
    this.#isClosed = true
    for (const page of this.#pages) this.#cache.remove(page)
    this.#pages = []
  }

  /** For the cache. */
  drop(page: Page): void {
    this.#pages.splice(this.#pages.indexOf(page), 1)
    this.#cache.remove(page)
  }

  #add(loaded: readonly HeldBatch[]): void {
    if (this.#isClosed) return
    const first = loaded[0]
    // Another reader has loaded it meanwhile.
    if (first === undefined || first.lastOffset < (this.#pageOf(first.baseOffset)?.end ?? 0)) return
    // Compaction makes one batch of several: pages with some of them make way.
    for (let page = this.#pageIn(first); page !== undefined; page = this.#pageIn(first)) this.drop(page)
    // Pages that were loaded for other readers meanwhile keep their place.
    const known = loaded.findIndex((batch) => this.#pageIn(batch) !== undefined)
    const batches = known === -1 ? loaded : loaded.slice(0, known)
    const last = batches.at(-1)!
    let sizeBytes = 0
    for (const { bytes } of batches) sizeBytes += bytes.length
    const isNext = this.#pageOf(first.baseOffset - 1) !== undefined
    const page = { owner: this, batches, from: first.baseOffset, end: last.lastOffset + 1, sizeBytes, isNext }
    this.#messagesPerPage = page.end - page.from
    const place = this.#pages.findIndex(({ from }) => from > page.from)
    this.#pages.splice(place === -1 ? this.#pages.length : place, 0, page)
    this.#cache.add(page)
  }

  /** The first page that has an offset of the batch. */
  #pageIn({ baseOffset, lastOffset }: HeldBatch): Page | undefined {
    const page = this.#pages[this.#placeBehind(baseOffset)]
    return page !== undefined && page.from <= lastOffset ? page : undefined
  }

  #pageOf(offset: number): Page | undefined {
    const page = this.#pages[this.#placeBehind(offset)]
    return page !== undefined && page.from <= offset ? page : undefined
  }

  /** Place of the first page that ends behind the offset. */
  #placeBehind(offset: number): number {
    let low = 0
    let high = this.#pages.length
    while (low < high) {
      const middle = (low + high) >>> 1
      if (this.#pages[middle]!.end <= offset) low = middle + 1
      else high = middle
    }
    return low
  }
}

/** The place of the batch that holds `offset` among batches that follow one another, one of which does. */
function placeOf(batches: readonly HeldBatch[], offset: number): number {
  let low = 0
  let high = batches.length - 1
  while (low < high) {
    const middle = (low + high + 1) >>> 1
    if (batches[middle]!.baseOffset <= offset) low = middle
    else high = middle - 1
  }
  return low
}

function takeBatches(
  batches: readonly HeldBatch[],
  start: number,
  { offset, messagesMax, bytesMax }: ReadBounds & { readonly offset: number },
): readonly HeldBatch[] {
  const taken: HeldBatch[] = []
  let bytes = 0
  for (let at = start; at < batches.length; at++) {
    const batch = batches[at]!
    bytes += batch.bytes.length
    if (taken.length > 0 && bytes > bytesMax) break
    taken.push(batch)
    if (batch.lastOffset - offset + 1 >= messagesMax) break
  }
  invariant(taken.length > 0, 'the page holds the offset')
  return taken
}
