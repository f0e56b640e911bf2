import { checkDerived } from '@sluice/foundation'
import { GroupShares } from '../group-shares.js'
import type { TransactionLimits } from './transaction-limits.js'

/** Keeps each principal's transactional ids within its share, and selects idle ids for eviction and expiry. */
export class IdCapacity {
  readonly #limits: TransactionLimits
  readonly #shares: GroupShares
  /** The monotonic time since which each id has been idle, the oldest first. */
  readonly #idle = new Map<string, number>()
  /** The idle ids of each principal, the oldest first. */
  readonly #idleByOwner = new Map<string, Set<string>>()

  constructor(limits: TransactionLimits) {
    this.#limits = limits
    this.#shares = new GroupShares(
      { groupCount: limits.idsMax, sizeBytes: limits.stateBytesMax },
      () => false,
    )
  }

  get peakLoad(): { readonly idCount: number; readonly sizeBytes: number } {
    const { groupCount, sizeBytes } = this.#shares.peakLoad
    return { idCount: groupCount, sizeBytes }
  }

  /** @param idleSince `undefined` while the id has an unfinished transaction */
  set(id: string, { owner, sizeBytes }: Charge, idleSince: number | undefined): void {
    this.delete(id)
    this.#shares.set(id, { ownership: { owners: [owner], topic: null }, sizeBytes })
    if (idleSince === undefined) return
    this.#idle.set(id, idleSince)
    this.#idleByOwner.set(owner, (this.#idleByOwner.get(owner) ?? new Set<string>()).add(id))
  }

  delete(id: string): void {
    if (this.#idle.delete(id)) {
      const owner = this.#ownerOf(id)!
      const ids = this.#idleByOwner.get(owner)!
      ids.delete(id)
      if (ids.size === 0) this.#idleByOwner.delete(owner)
    }
    this.#shares.delete(id)
  }

  /** Returns the owner's ids that must be evicted for an id to have this size, or `undefined` if too few are idle. */
  toEvict(id: string, { owner, sizeBytes }: Charge, now: number): string[] | undefined {
    const { idsMax, stateBytesMax, evictableMs } = this.#limits
    const shares = this.#shares
    const used = shares.usageOf(owner)
    const shared = shares.sharedRoomOf(owner)
    const isOwn = this.#ownerOf(id) === owner
    const evictedMin = isOwn || Math.min(idsMax - used.groupCount, shared.groupCount) > 0 ? 0 : 1
    const roomBytes = Math.max(Math.min(stateBytesMax - used.sizeBytes, shared.sizeBytes), 0)
    let missingBytes = sizeBytes - (isOwn ? shares.sizeBytesOf(id) : 0) - roomBytes
    const evicted: string[] = []
    const fits = (): boolean => missingBytes <= 0 && evicted.length >= evictedMin
    for (const other of this.#idleByOwner.get(owner) ?? []) {
      if (fits() || now - this.#idle.get(other)! < evictableMs) break
      if (other === id) continue
      evicted.push(other)
      missingBytes -= shares.sizeBytesOf(other)
    }
    return fits() ? evicted : undefined
  }

  expired(now: number, countMax: number): string[] {
    const expired: string[] = []
    for (const [id, since] of this.#idle)
      if (now - since < this.#limits.retentionMs || expired.push(id) === countMax) break
    return expired
  }

  /** @param expected has the same ids, each set once */
  checkConsistency(expected: IdCapacity, ids: readonly string[]): void {
    this.#shares.checkConsistency(ids)
    checkDerived("the ids' shares and idle lists", this.#derived(ids), expected.#derived(ids))
  }

  #derived(ids: readonly string[]): unknown {
    const charges = ids.map((id) => [this.#ownerOf(id), this.#shares.sizeBytesOf(id)])
    return [charges, new Set(this.#idle.keys()), this.#idleByOwner]
  }

  #ownerOf(id: string): string | undefined {
    return this.#shares.ownership(id)?.owners[0]
  }
}

interface Charge {
  readonly owner: string
  readonly sizeBytes: number
}
