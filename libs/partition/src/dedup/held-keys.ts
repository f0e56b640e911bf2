import { type DedupEntry, type FreedKeys, keyHashes } from '@sluice/domain'

/** About 40 MB per replica. */
export const HELD_KEYS_PER_PARTITION_MAX = 200_000

/** The newest message with a dedup key that has a `KeyHold`. */
export interface HeldKey {
  readonly hash: string
  readonly offset: number
  /** The due time of a delayed message, and otherwise the timestamp that the write manager assigned. */
  readonly at: number
  readonly appendedAt: number
  /** Absent for a delayed message. */
  readonly group?: string | undefined
  readonly consumerId?: number | undefined
  /** The hash of the message's own key, under which its group may have filed it. */
  readonly key?: number | undefined
  /** Set once a delayed message is cancelled. */
  readonly isCancelled?: true | undefined
}

export type HeldKeysChange =
  /** A key stays if a later message has taken it. */
  | { readonly removed: readonly (readonly [hash: string, offset: number])[] }
  /** Records the id of a group in the keys that were stored before it existed. */
  | { readonly group: string; readonly consumerId: number }

export interface HeldKeysDelta {
  readonly changed: readonly HeldKey[]
  readonly removed: readonly string[]
}

/**
 * The dedup keys of a partition that do not expire with the deduplication window, oldest first. Finishing a job changes
 * nothing here: the leader looks at the group's leases whenever it needs to know.
 */
export class HeldKeys {
  readonly #rows: Map<string, HeldKey>
  readonly #changed = new Set<string>()

  constructor(rows: readonly HeldKey[] = []) {
    this.#rows = new Map(rows.map((row) => [row.hash, row]))
  }

  get size(): number {
    return this.#rows.size
  }

  get(hash: string): HeldKey | undefined {
    return this.#rows.get(hash)
  }

  all(): Iterable<HeldKey> {
    return this.#rows.values()
  }

  add(
    entries: readonly DedupEntry[],
    batch: { readonly baseOffset: number; readonly bytes: Uint8Array },
    appendedAt: number,
  ): void {
    let keys: readonly (number | undefined)[] | undefined
    for (const { keyHash: hash, hold, first, at } of entries) {
      if (hash === undefined || hold === undefined) continue
      const { dueAt, group, consumerId } = hold
      const key = group === undefined ? undefined : (keys ??= keyHashes(batch.bytes))[first]
      this.#rows.delete(hash)
      this.#set({
        hash,
        offset: batch.baseOffset + first,
        at: dueAt ?? at,
        appendedAt,
        group,
        consumerId,
        key,
      })
    }
  }

  free({ released, cancelled }: FreedKeys): void {
    for (const hash of released) this.#remove(hash)
    for (const hash of cancelled) {
      const row = this.#rows.get(hash)
      if (row !== undefined) this.#set({ ...row, isCancelled: true })
    }
  }

  apply(change: HeldKeysChange): void {
    if ('removed' in change) {
      for (const [hash, offset] of change.removed)
        if (this.#rows.get(hash)?.offset === offset) this.#remove(hash)
      return
    }
    for (const row of this.#rows.values())
      if (row.group === change.group && row.consumerId === undefined) this.#set({ ...row, ...change })
  }

  /** Returns the changes since the last call, if any. */
  drain(): HeldKeysDelta | undefined {
    if (this.#changed.size === 0) return undefined
    const hashes = [...this.#changed]
    this.#changed.clear()
    return {
      changed: hashes.flatMap((hash) => this.#rows.get(hash) ?? []),
      removed: hashes.filter((hash) => !this.#rows.has(hash)),
    }
  }

  #set(row: HeldKey): void {
    this.#rows.set(row.hash, row)
    this.#changed.add(row.hash)
  }

  #remove(hash: string): void {
    if (this.#rows.delete(hash)) this.#changed.add(hash)
  }
}
