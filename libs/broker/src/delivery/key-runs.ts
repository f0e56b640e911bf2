import { keyHashes, readBatchHeader } from '@sluice/domain'
import type { KeyBacklog } from '@sluice/partition'
import type { MessageRange } from './partition-reader.js'

/** Consecutive messages with the same key, or with no key. Offsets removed by compaction count as having no key. */
interface KeyRun {
  readonly key: number | undefined
  readonly to: number
}

/** The key hashes of a batch's messages, indexed by offset relative to its base offset (`first`). */
interface BatchKeys {
  readonly first: number
  readonly keys: readonly (number | undefined)[]
}

/** Caches key hashes while the batch is in memory, so that each key is hashed only once. */
const keysOfBatches = new WeakMap<Uint8Array, BatchKeys>()

function keysOf(batch: Uint8Array): BatchKeys {
  const known = keysOfBatches.get(batch)
  if (known !== undefined) return known
  const hashed = { first: readBatchHeader(batch).baseOffset, keys: keyHashes(batch) }
  keysOfBatches.set(batch, hashed)
  return hashed
}

/** Looks up the key hashes of a range of messages. */
export class KeyRuns {
  readonly #from: number
  readonly #to: number
  readonly #batches: readonly BatchKeys[]
  /**
   * Position in `#batches` of the batch used by the last key lookup. The next lookup starts there, because callers
   * mostly move forwards.
   */
  #place = 0

  constructor({ from, to, batches }: MessageRange) {
    this.#from = from
    this.#to = to
    this.#batches = batches.map(keysOf).filter(({ keys }) => keys.length > 0)
  }

  has(offset: number): boolean {
    return this.#from <= offset && offset < this.#to
  }

  /**
   * Returns the key hash of the message at offset `from`, and the end of the consecutive messages with that key, capped
   * at `end`.
   */
  runAt(from: number, end: number): KeyRun {
    const key = this.keyAt(from)
    let to = from + 1
    while (to < Math.min(end, this.#to) && this.keyAt(to) === key) to++
    return { key, to }
  }

  /**
   * Returns the key hashes of the consecutive messages that can be leased together, from offset `from` up to `end`. Stops
   * at the first message that has no key, or whose key is blocked or has already occurred.
   */
  distinctAt(from: number, end: number, isBlocked: (key: number) => boolean): readonly number[] {
    const keys = new Set<number>()
    for (let offset = from; offset < Math.min(end, this.#to); offset++) {
      const key = this.keyAt(offset)
      if (key === undefined || keys.has(key) || isBlocked(key)) break
      keys.add(key)
    }
    return [...keys]
  }

  /**
   * Collects the offsets of messages that must wait for an earlier message with the same key, grouped by key. Starts at
   * offset `from`, and stops at `end` or at the first message that need not wait.
   */
  blockedAt(
    from: number,
    end: number,
    isBlocked: (key: number) => boolean,
  ): { readonly to: number; readonly keys: readonly KeyBacklog[] } {
    const backlogs = new Map<number, number[]>()
    let to = from
    for (; to < Math.min(end, this.#to); to++) {
      const key = this.keyAt(to)
      if (key === undefined) break
      const offsets = backlogs.get(key)
      if (offsets !== undefined) offsets.push(to)
      else if (isBlocked(key)) backlogs.set(key, [to])
      else break
    }
    return { to, keys: Array.from(backlogs, ([key, offsets]) => ({ key, offsets })) }
  }

  keyAt(offset: number): number | undefined {
    while (this.#place > 0 && this.#batches[this.#place]!.first > offset) this.#place--
    while ((this.#batches[this.#place + 1]?.first ?? Infinity) <= offset) this.#place++
    const batch = this.#batches[this.#place]
    return batch?.keys[offset - batch.first]
  }
}
