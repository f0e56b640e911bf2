import type { ListJobsRequest } from '@sluice/contracts'
import { type ConsumerLeases, type JobStatus, stateOfLease } from '@sluice/partition'

const LISTED_MAX = 1000
/** Leases visited per page. */
const VISITED_MAX = 100_000

export function isListed(state: JobStatus['state'], request: ListJobsRequest): boolean {
  return (state === 'cancelling' ? 'active' : state) === request.state
}

/** Returns the offsets of one page of jobs, and where the next page starts, which is infinity after the last. */
export function listedOffsets(
  leases: ConsumerLeases,
  request: ListJobsRequest,
): { readonly offsets: readonly number[]; readonly next: number } {
  const limit = Math.min(request.limit, LISTED_MAX)
  const found: number[] = []
  let end = Infinity
  let visited = 0
  const mayHaveLeases = request.state !== 'failed' || leases.counts.parked > 0
  for (const lease of mayHaveLeases ? leases.startingAt(request.from) : []) {
    if (++visited > VISITED_MAX) end = lease.from
    if (end < Infinity || found.length > limit) break
    if (lease.state === 'blocked' || !isListed(stateOfLease(lease, leases.now), request)) continue
    for (
      let offset = Math.max(lease.from, request.from);
      offset < lease.to && found.length <= limit;
      offset++
    )
      found.push(offset)
  }
  if (request.state === 'failed') {
    const countMax = found.length + limit
    for (const offset of leases.outcomes?.offsetsOf('failed', request.from) ?? [])
      if (offset >= end || found.push(offset) > countMax) break
    found.sort((a, b) => a - b)
  }
  return { offsets: found.slice(0, limit), next: found[limit] ?? end }
}
