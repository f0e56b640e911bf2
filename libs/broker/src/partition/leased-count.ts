import type { CursorRow } from '@sluice/partition'

/** How many messages readers have at this time and have not acknowledged. */
export function countLeased(row: CursorRow | undefined, now: number): number {
  let count = 0
  for (const { from, to, holder, lease } of row?.grants ?? [])
    if (holder !== undefined && lease !== undefined && lease.until > now) count += to - from
  return count
}
