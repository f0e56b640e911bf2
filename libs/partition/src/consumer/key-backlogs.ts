import type { KeyedLeases } from './lease-index.js'
import { countOf, isExpired } from './lease.js'

interface KeyCounts {
  /** The key's newest unfinished message, from which the key itself can be read. */
  offset: number
  waiting: number
  active: number
}

/** Returns the keys with the most waiting messages, largest first. Scans every lease. */
export function largestBacklogs(
  leases: KeyedLeases,
  { countMax, now }: { readonly countMax: number; readonly now: number },
): readonly Readonly<KeyCounts>[] {
  const byKey = new Map<number, KeyCounts>()
  const add = (key: number, offset: number, kind: 'waiting' | 'active', count: number): void => {
    let counts = byKey.get(key)
    if (counts === undefined) byKey.set(key, (counts = { offset, waiting: 0, active: 0 }))
    counts.offset = Math.max(counts.offset, offset)
    counts[kind] += count
  }
  for (const lease of leases.within(0, Infinity))
    if (lease.state === 'blocked') {
      if (lease.priorities === undefined) add(lease.key, lease.offsets.at(-1)!, 'waiting', countOf(lease))
    } else if (lease.state !== 'parked' && lease.isDead !== true) {
      const kind = lease.state === 'leased' && !isExpired(lease.until, now) ? 'active' : 'waiting'
      if (lease.key !== undefined) add(lease.key, lease.from, kind, 1)
      for (const [i, key] of lease.keys?.entries() ?? []) add(key, lease.from + i, kind, 1)
    }
  return [...byKey.values()].sort((a, b) => b.waiting - a.waiting || b.active - a.active).slice(0, countMax)
}
