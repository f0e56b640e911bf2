import type { ConsumerLeases } from './consumer-leases.js'
import type { Lease } from './lease.js'

/**
 * The offsets of the jobs that a consumer has reached and not finished, in ascending order. The search ended at the
 * offset `to`. Parked jobs and jobs that are being cancelled count as finished.
 */
export interface UnfinishedJobs {
  readonly offsets: readonly number[]
  readonly to: number
}

/**
 * Returns the unfinished jobs within `spanMax` offsets of the first one at or after `from`. It scans all earlier
 * leases, because a blocked list is indexed only by its first offset.
 */
export function unfinishedJobs(leases: ConsumerLeases, from: number, spanMax: number): UnfinishedJobs {
  const found: Lease[] = []
  let first = leases.cursor
  for (const lease of leases.startingAt(0)) {
    if (lease.from >= first + spanMax) break
    const start = firstUnfinished(lease, from)
    if (start === undefined) continue
    first = Math.min(first, start)
    found.push(lease)
  }
  const to = Math.min(first + spanMax, leases.cursor)
  const offsets: number[] = []
  for (const lease of found)
    if (lease.state === 'blocked') offsets.push(...lease.offsets.filter((one) => from <= one && one < to))
    else for (let at = Math.max(lease.from, from); at < Math.min(lease.to, to); at++) offsets.push(at)
  return { offsets: offsets.sort((a, b) => a - b), to }
}

function firstUnfinished(lease: Lease, from: number): number | undefined {
  if (lease.state === 'blocked')
    return lease.offsets.at(-1)! < from ? undefined : lease.offsets.find((one) => one >= from)
  if (lease.state === 'parked' || lease.cancellation !== undefined || lease.to <= from) return undefined
  return Math.max(lease.from, from)
}
