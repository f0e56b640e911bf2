import type { PartitionLeader } from '../../replica/partition-replica.js'

/**
 * A burst is a series of `expire` operations, each with at least `jobsMin` jobs, at most `gapMsMax` apart. The dead
 * letters of expired jobs wait until the burst ends, but at most `priorityMs` from its start.
 */
const BURST = { jobsMin: 2000, gapMsMax: 1000, priorityMs: 60_000 } as const

/** The start and the end of each partition's newest burst, on the monotonic clock. */
const bursts = new WeakMap<PartitionLeader, { readonly startedMs: number; readonly endsMs: number }>()

export function recordExpiry(leader: PartitionLeader, jobCount: number): void {
  if (jobCount < BURST.jobsMin) return
  const nowMs = leader.replica.clock.monotonic()
  const last = bursts.get(leader)
  const startedMs = last !== undefined && nowMs < last.endsMs ? last.startedMs : nowMs
  bursts.set(leader, { startedMs, endsMs: nowMs + BURST.gapMsMax })
}

/** True while a worker is skipping a backlog of expired jobs. Storing their dead letters would slow it down. */
export function defersExpiredJobs(leader: PartitionLeader): boolean {
  const burst = bursts.get(leader)
  if (burst === undefined) return false
  return leader.replica.clock.monotonic() < Math.min(burst.endsMs, burst.startedMs + BURST.priorityMs)
}
