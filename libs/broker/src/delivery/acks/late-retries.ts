import type { LeasedRange, NackExpiringRequest } from '@sluice/contracts'
import { timelinessOf } from '@sluice/domain'
import { expiryTime } from '@sluice/foundation'
import { LEASE_MS_MAX } from '@sluice/partition'
import type { PartitionLeader } from '../../replica/partition-replica.js'

/**
 * The step to which a backoff is rounded when it is shortened to the job's deadline. It then ends between one and two
 * steps after the deadline. Jobs with similar deadlines thus share a log entry, and a leader whose clock differs
 * slightly still finds their retries too late.
 */
const STEP_MS = 100

/** How a nack treats the jobs whose retry would certainly begin after their deadline. */
export interface LateRetries {
  /** The offsets of those jobs, including any that an earlier attempt of the nack has ended. */
  readonly late: readonly number[]
  /** The late jobs whose deadline has passed. They expire with the nack. */
  readonly overdue: ReadonlySet<number>
  /** All nacked messages, by their backoff in milliseconds. A late job backs off only until its deadline. */
  readonly backoffs: ReadonlyMap<number, readonly LeasedRange[]>
}

export function findLateRetries(leader: PartitionLeader, request: NackExpiringRequest): LateRetries {
  const { consumerId, messages, afterMs, deadlines } = request
  const { clock } = leader.replica
  // Deadlines are compared with the cluster time. The backoff counts from the append time, but that can be ahead.
  const now = expiryTime(clock)
  const leftMs = new Map<number, number>()
  if (now !== undefined)
    for (const { offset, at } of deadlines)
      if (timelinessOf(at, now + Math.min(afterMs, LEASE_MS_MAX), clock) === 'late')
        leftMs.set(offset, at - now)
  if (leftMs.size === 0) return { late: [], overdue: new Set(), backoffs: new Map([[afterMs, messages]]) }

  const leases = leader.proposedLeases(consumerId)
  const overdue = new Set<number>()
  const backoffs = new Map<number, LeasedRange[]>()
  for (const { requestId, from, to } of messages)
    for (let offset = from; offset < to; offset++) {
      const [lease] = leases.within(offset, offset + 1)
      if (lease?.state !== 'blocked' && lease?.ignoresDeadline === true) leftMs.delete(offset)
      const ms = leftMs.get(offset) ?? Infinity
      if (ms <= 0) overdue.add(offset)
      const backoffMs = Math.min(afterMs, (Math.ceil(Math.max(ms, 0) / STEP_MS) + 1) * STEP_MS)
      const ranges = backoffs.get(backoffMs) ?? []
      backoffs.set(backoffMs, ranges)
      const last = ranges.at(-1)
      if (last?.requestId === requestId && last.to === offset)
        ranges[ranges.length - 1] = { ...last, to: offset + 1 }
      else ranges.push({ requestId, from: offset, to: offset + 1 })
    }
  return { late: [...leftMs.keys()], overdue, backoffs }
}

/** Expires the overdue jobs of a nack. Call it right after proposing the nack, without awaiting the nack's commit. */
export async function expireOverdue(
  leader: PartitionLeader,
  { consumerId, messages }: NackExpiringRequest,
  overdue: ReadonlySet<number>,
): Promise<void> {
  if (overdue.size === 0) return
  const leases = leader.proposedLeases(consumerId)
  const offsets: number[] = []
  for (const { requestId, from, to } of messages)
    for (const lease of leases.within(from, to)) {
      if (lease.state !== 'backing-off' || lease.requestId !== requestId || lease.isDead === true) continue
      for (let offset = Math.max(from, lease.from); offset < Math.min(to, lease.to); offset++)
        if (overdue.has(offset)) offsets.push(offset)
    }
  if (offsets.length === 0) return
  offsets.sort((a, b) => a - b)
  const jobs = { consumerId, from: offsets[0]!, to: offsets.at(-1)! + 1, offsets, keys: [] }
  await leader.updateConsumer({ kind: 'expire', ...jobs, knownFrom: 0, at: leases.now, keepsErrors: true })
}
