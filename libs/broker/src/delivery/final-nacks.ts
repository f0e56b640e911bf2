import type { FailRequest, LeasedRange, NackExpiringRequest } from '@sluice/contracts'
import { hasFeature, timelinessOf } from '@sluice/domain'
import { endedWithin, expiryTime } from '@sluice/foundation'
import { type ConsumerLeases, isFailed, isFailing, type Lease, LEASE_MS_MAX } from '@sluice/partition'
import type { PartitionLeader } from '../replica/partition-replica.js'
import { confirmConsumer } from './consumer-state.js'

/**
 * Expires the nacked jobs whose retry would certainly begin after their deadline. Call it right after proposing the nack,
 * without awaiting that.
 * @returns their offsets, including those that an earlier attempt of the nack has ended
 */
export async function expireLateRetries(
  leader: PartitionLeader,
  { consumerId, messages, afterMs, deadlines }: NackExpiringRequest,
): Promise<readonly number[]> {
  const { clock } = leader.replica
  // The backoff counts from the append time, but that can be ahead of the cluster time.
  const now = expiryTime(clock)
  if (now === undefined) return []
  const retryAt = now + Math.min(afterMs, LEASE_MS_MAX)
  const late = new Set(
    deadlines.filter(({ at }) => timelinessOf(at, retryAt, clock) === 'late').map(({ offset }) => offset),
  )
  if (late.size === 0) return []
  const leases = leader.proposedLeases(consumerId)
  const offsets: number[] = []
  for (const { requestId, from, to } of messages)
    for (const lease of leases.within(from, to)) {
      if (lease.state !== 'backing-off' || lease.requestId !== requestId || lease.isDead === true) continue
      for (let offset = Math.max(from, lease.from); offset < Math.min(to, lease.to); offset++)
        if (lease.ignoresDeadline === true) late.delete(offset)
        else if (late.has(offset)) offsets.push(offset)
    }
  if (offsets.length > 0) {
    offsets.sort((a, b) => a - b)
    const jobs = { consumerId, from: offsets[0]!, to: offsets.at(-1)! + 1, offsets, keys: [] }
    await leader.updateConsumer({ kind: 'expire', ...jobs, knownFrom: 0, at: leases.now, keepsErrors: true })
  }
  return [...late]
}

/**
 * Resolves once the dead jobs among `messages` are `failed`. It waits up to `waitMs` for their dead letters, and then marks the
 * others as failed without one. A group whose dead letters are already late does not wait, so that its workers continue.
 * @returns the messages that were failing or parked, which a repeated nack finds under another request id
 */
export async function failJobs(
  leader: PartitionLeader,
  { consumerId, messages, waitMs }: FailRequest,
): Promise<readonly LeasedRange[]> {
  const dead = among(
    leader.proposedLeases(consumerId),
    messages,
    (lease) => isFailing(lease) || isFailed(lease),
  )
  const mayWait = waitMs > 0 && leader.proposedLeases(consumerId).unmovedCount === 0
  if (mayWait && (await awaitMoves(leader, { consumerId, messages, waitMs }))) return dead
  if (hasFeature(leader.replica.featureLevel, 'earlyFailures'))
    await Promise.all(
      among(leader.proposedLeases(consumerId), messages, isFailing).map(({ from, to }) =>
        leader.updateConsumer({ kind: 'fail', consumerId, from, to }),
      ),
    )
  await confirmConsumer(leader, consumerId)
  return dead
}

/** Returns true if it has seen the moves end. That is committed state, so it needs no confirmation of leadership. */
async function awaitMoves(
  leader: PartitionLeader,
  { consumerId, messages, waitMs }: FailRequest,
): Promise<boolean> {
  const leases = (): ConsumerLeases => leader.replica.consumers.leases(consumerId)
  const moving = new Set<number>()
  for (const { from, to } of among(leases(), messages, isFailing))
    for (let offset = from; offset < to; offset++) moving.add(offset)
  if (moving.size === 0) return false
  let resolve!: () => void
  const moved = new Promise<void>((done) => (resolve = done))
  const unwatch = leader.jobWatchers.watch(consumerId, new Set(moving), (offset) => {
    if (
      !leases()
        .within(offset, offset + 1)
        .some(isFailing)
    )
      moving.delete(offset)
    if (moving.size === 0 || !leader.isCurrent) resolve()
  })
  try {
    await endedWithin([moved], waitMs)
    return moving.size === 0
  } finally {
    unwatch()
  }
}

/** Ignores the leases' request ids, because a read manager takes a lease over for its move. */
function among(
  leases: ConsumerLeases,
  messages: readonly LeasedRange[],
  matches: (lease: Lease) => boolean,
): readonly LeasedRange[] {
  return messages.flatMap(({ requestId, from, to }) =>
    leases
      .within(from, to)
      .flatMap((lease) =>
        lease.state !== 'blocked' && matches(lease)
          ? { requestId, from: Math.max(from, lease.from), to: Math.min(to, lease.to) }
          : [],
      ),
  )
}
