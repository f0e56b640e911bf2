import { checkDerived } from '@sluice/foundation'
import type { GroupLimits } from './group-limits.js'
import type { GroupShares } from './group-shares.js'
import type { StoredGroups } from './stored-groups.js'

interface Parts {
  readonly stored: Pick<StoredGroups, 'hasOffsets' | 'isStandalone' | 'pending'>
  readonly shares: Pick<GroupShares, 'sizeBytesOf'>
  readonly limits: GroupLimits
  readonly now: () => number
  readonly connected: ReadonlyMap<string, unknown>
  readonly holdsQueue: (group: string) => boolean
}

/** The groups without members in order of their last use. It decides which of them expire or are evicted. */
export class IdleGroups {
  readonly #parts: Parts
  /** The monotonic time of each group's last use, oldest first. */
  readonly #since = new Map<string, number>()
  readonly #withoutOffsets = new Set<string>()
  readonly #loadedAt: number

  constructor(parts: Parts) {
    this.#parts = parts
    this.#loadedAt = parts.now()
  }

  /** The groups without offsets, in the order in which they became so. */
  get withoutOffsets(): ReadonlySet<string> {
    return this.#withoutOffsets
  }

  /** Adds a group as the most recently used. One that is already idle keeps its place. */
  add(name: string, idleMs = 0): void {
    if (!this.#since.has(name)) this.#since.set(name, this.#parts.now() - idleMs)
    if (!this.#parts.stored.hasOffsets(name)) this.#withoutOffsets.add(name)
  }

  delete(name: string): void {
    this.#since.delete(name)
    this.#withoutOffsets.delete(name)
  }

  idleMs(name: string): number | undefined {
    const since = this.#since.get(name)
    return since === undefined ? undefined : Math.round(this.#parts.now() - since)
  }

  /** Returns the groups that are in use, and the most recently used of the others, newest first. */
  recent(unusedMax: number): { readonly inUse: string[]; readonly unused: string[] } {
    const { limits, now, connected } = this.#parts
    const inUse = new Set([...connected.keys()].filter((name) => this.#since.has(name)))
    const unused: string[] = []
    const staleAt = now() - limits.inUseMs
    for (const name of [...this.#since.keys()].reverse()) {
      if (this.#isInUse(name)) inUse.add(name)
      else if (unused.length < unusedMax) unused.push(name)
      else if (this.#since.get(name)! <= staleAt) break
    }
    return { inUse: [...inUse], unused }
  }

  expired(countMax: number): string[] {
    const { offsetsRetentionMs, inUseMs } = this.#parts.limits
    const now = this.#parts.now()
    const names: string[] = []
    // After an outage or a restore, clients need time to return.
    if (now - this.#loadedAt < Math.min(offsetsRetentionMs, inUseMs)) return names
    for (const [name, since] of this.#since) {
      if (now - since < offsetsRetentionMs || names.length === countMax) break
      if (!this.#parts.stored.pending.hasOffsets(name)) names.push(name)
    }
    return names
  }

  /** Returns at least one group to evict, and enough to free `neededBytes`, or none if that is impossible. */
  toEvict(neededBytes: number, isEvictable: (group: string) => boolean): string[] {
    const { shares } = this.#parts
    const names = new Set<string>()
    let freedBytes = 0
    for (const name of this.#evictionOrder(isEvictable)) {
      if (names.has(name) || this.#isInUse(name)) continue
      names.add(name)
      freedBytes += shares.sizeBytesOf(name)
      if (freedBytes >= neededBytes) return [...names]
    }
    return []
  }

  checkConsistency(idle: readonly string[]): void {
    const withoutOffsets = idle.filter((name) => !this.#parts.stored.hasOffsets(name))
    checkDerived('the idle groups', new Set(this.#since.keys()), new Set(idle))
    checkDerived('the groups without offsets', this.#withoutOffsets, new Set(withoutOffsets))
  }

  /** A group without offsets loses nothing, whereas one that holds a work queue may lose its unfinished messages. */
  *#evictionOrder(isEvictable: (group: string) => boolean): Generator<string> {
    for (const name of this.#withoutOffsets) if (isEvictable(name)) yield name
    const holders: string[] = []
    for (const name of this.#since.keys()) {
      if (!isEvictable(name)) continue
      if (this.#parts.holdsQueue(name)) holders.push(name)
      else yield name
    }
    yield* holders
  }

  #isInUse(name: string): boolean {
    const { stored, limits, now, connected } = this.#parts
    return (
      connected.has(name) ||
      stored.pending.hasOffsets(name) ||
      (stored.isStandalone(name) && now() - this.#since.get(name)! < limits.inUseMs)
    )
  }
}
