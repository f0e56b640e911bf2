import { keyHashes, readBatchHeader } from '@sluice/domain'
import { binarySearch } from '@sluice/foundation'
import type { KeyBacklog } from '@sluice/partition'
import type { Gap, MessageRange } from './gaps.js'

/** Consecutive messages with the same key, or with no key. The offsets in a gap count as having no key. */
interface KeyRun {
  readonly key: number | undefined
  readonly to: number
}

/** The key hashes of a batch's messages, indexed by offset relative to `first`. */
interface BatchKeys {
  readonly first: number
  readonly keys: readonly (number | undefined)[]
}

/** Caches key hashes while the batch is in memory, so that each key is hashed only once. */
const keysOfBatches = new WeakMap<Uint8Array, BatchKeys>()

export function keysOf(batch: Uint8Array): BatchKeys {
  const known = keysOfBatches.get(batch)
  if (known !== undefined) return known
  const hashed = { first: readBatchHeader(batch).baseOffset, keys: keyHashes(batch) }
  keysOfBatches.set(batch, hashed)
  return hashed
}

/** Looks up the key hashes of a range's messages, and finds the runs that key order leases or blocks together. */
export class KeyRuns {
  readonly #from: number
  readonly #to: number
  readonly #batches: readonly BatchKeys[]
  readonly #gaps: MessageRange['gaps']
  /** The batch of the last lookup. The next one starts there, because callers mostly move forwards. */
  #place = 0

  constructor({ from, to, batches, gaps }: MessageRange) {
    this.#gaps = gaps
    this.#from = from
    this.#to = to
    this.#batches = batches.map(keysOf).filter(({ keys }) => keys.length > 0)
  }

  has(offset: number): boolean {
    return this.#from <= offset && offset < this.#to
  }

  runAt(from: number, end: number): KeyRun {
    const key = this.keyAt(from)
    let to = from + 1
    while (to < Math.min(end, this.#to) && this.keyAt(to) === key) to++
    return { key, to }
  }

  /**
   * Finds up to `countMax` consecutive messages from `from` on, and stops before the first that has no key, a blocked
   * key or a repeated key. `to` is the offset after them, and `keys` has their key hashes, indexed by the distance from
   * `from`.
   */
  distinctAt(
    from: number,
    end: number,
    countMax: number,
    isBlocked: (key: number) => boolean,
  ): { readonly to: number; readonly keys: readonly number[] } {
    const distinct = new Set<number>()
    const keys: number[] = []
    let to = from
    for (
      let offset = from;
      offset < Math.min(end, this.#to) && distinct.size < countMax;
      offset = this.#nextAfter(offset)
    ) {
      const key = this.keyAt(offset)
      if (key === undefined || distinct.has(key) || isBlocked(key)) break
      distinct.add(key)
      keys[offset - from] = key
      to = offset + 1
    }
    return { to, keys }
  }

  /**
   * Groups offsets by key, from `from` up to the first message that has no key, or whose key is not blocked. `to` is
   * the offset after the last grouped one.
   */
  blockedAt(
    from: number,
    end: number,
    isBlocked: (key: number) => boolean,
  ): { readonly to: number; readonly keys: readonly KeyBacklog[] } {
    const backlogs = new Map<number, number[]>()
    let to = from
    for (let offset = from; offset < Math.min(end, this.#to); offset = this.#nextAfter(offset)) {
      const key = this.keyAt(offset)
      if (key === undefined) break
      const offsets = backlogs.get(key)
      if (offsets !== undefined) offsets.push(offset)
      else if (isBlocked(key)) backlogs.set(key, [offset])
      else break
      to = offset + 1
    }
    return { to, keys: Array.from(backlogs, ([key, offsets]) => ({ key, offsets })) }
  }

  /** Returns the gaps of a filtered read that lie within [from, to). */
  gapsWithin(from: number, to: number): readonly Gap[] {
    const firstAfter = (offset: number): number => binarySearch(this.#gaps ?? [], (gap) => gap.to <= offset)
    return this.#gaps?.slice(firstAfter(from), firstAfter(to)) ?? []
  }

  keyAt(offset: number): number | undefined {
    if (this.#gapAt(offset) !== undefined) return undefined
    while (this.#place > 0 && this.#batches[this.#place]!.first > offset) this.#place--
    while ((this.#batches[this.#place + 1]?.first ?? Infinity) <= offset) this.#place++
    const batch = this.#batches[this.#place]
    return batch?.keys[offset - batch.first]
  }

  /** Returns the next offset, skipping any gap of a filtered read. */
  #nextAfter(offset: number): number {
    return this.#gapAt(offset + 1)?.to ?? offset + 1
  }

  #gapAt(offset: number): Gap | undefined {
    const gap = this.#gaps?.[binarySearch(this.#gaps, ({ to }) => to <= offset)]
    return gap !== undefined && gap.from <= offset ? gap : undefined
  }
}
