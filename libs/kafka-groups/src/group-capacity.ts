import type { GroupLimits } from './group-limits.js'
import { type CommittedOffset, longNameBytes, offsetBytes } from './group-record.js'
import type { GroupShares, Principal, Usage } from './group-shares.js'
import type { IdleGroups } from './idle-groups.js'
import type { StoredGroups } from './stored-groups.js'

interface Parts {
  readonly limits: GroupLimits
  readonly stored: Pick<StoredGroups, 'hasOffsets' | 'offset' | 'topics'>
  readonly shares: GroupShares
  readonly idle: IdleGroups
  readonly groups: ReadonlyMap<string, unknown>
  readonly evict: (groups: readonly string[]) => void
}

/** What a principal can still add within a limit, and which groups it may evict to add more. */
interface Room extends Usage {
  readonly isEvictable: (group: string) => boolean
}

/** Keeps each principal within its share, by evicting its idle groups or rejecting its growth. */
export class GroupCapacity {
  readonly #parts: Parts

  constructor(parts: Parts) {
    this.#parts = parts
  }

  /** Makes room for a group to exist and grow. Returns false, and evicts nothing, if that is impossible. */
  makeRoom(name: string, growthBytes: number, principal = this.#parts.shares.latestOwner(name)): boolean {
    if (growthBytes <= 0) return true
    const { stored, idle, groups, evict } = this.#parts
    const isNew = !groups.has(name)
    const addedBytes = growthBytes + (isNew ? longNameBytes(name) : 0)
    const full = this.#roomsOf(principal).filter(
      ({ groupCount, sizeBytes }) => sizeBytes < addedBytes || (isNew && groupCount <= 0),
    )
    if (full.length === 0) return true
    // A principal that is already above a limit must not lose more than it adds.
    const evicted = idle.toEvict(
      addedBytes - Math.max(Math.min(...full.map(({ sizeBytes }) => sizeBytes)), 0),
      (other) =>
        other !== name &&
        full[0]!.isEvictable(other) &&
        stored.topics(other).every(({ topic }) => principal.mayConsume(topic)),
    )
    evict(evicted)
    return evicted.length > 0
  }

  makeRoomForOffsets(name: string, offsets: readonly CommittedOffset[], principal?: Principal): boolean {
    // A request may name a partition many times, which must not evict more groups.
    const growths = new Map<string, number>()
    for (const offset of offsets) {
      const bytes = this.growthBytes(name, offset)
      if (bytes > 0) growths.set(`${offset.topicId}/${offset.partition}`, bytes)
    }
    const growthBytes = [...growths.values()].reduce((sum, bytes) => sum + bytes, 0)
    return this.makeRoom(name, growthBytes, principal)
  }

  growthBytes(name: string, offset: CommittedOffset): number {
    const previous = this.#parts.stored.offset(name, offset)
    return offsetBytes(offset) - (previous === undefined ? 0 : offsetBytes(previous))
  }

  /** The first limit that is reached decides what is evicted. A valid owner loses offsets only through its own use. */
  #roomsOf({ id, isNarrow = false }: Principal): Room[] {
    const { limits, shares, idle, stored } = this.#parts
    const { groupCount, sizeBytes } = shares.usageOf(id)
    const isOwn = (name: string): boolean => shares.isSoleOwner(name, id)
    const isStale = (name: string): boolean => idle.idleMs(name)! >= limits.staleMs
    return [
      {
        groupCount: limits.groupsMax - groupCount,
        sizeBytes: limits.stateBytesMax - sizeBytes,
        isEvictable: isOwn,
      },
      {
        groupCount: Infinity,
        sizeBytes: isNarrow ? limits.narrowBytesMax - sizeBytes : Infinity,
        isEvictable: (name) => (!stored.hasOffsets(name) || isStale(name)) && isOwn(name),
      },
      {
        ...shares.sharedRoomOf(id),
        isEvictable: (name) =>
          stored.hasOffsets(name) ? isStale(name) && shares.isOrphan(name) : isOwn(name),
      },
    ]
  }
}
