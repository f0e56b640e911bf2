import type { FailRequest, LeasedRange } from '@sluice/contracts'
import { endedWithin } from '@sluice/foundation'
import { type ConsumerLeases, isFailed, isFailing, type Lease } from '@sluice/partition'
import type { PartitionLeader } from '../../replica/partition-replica.js'
import { confirmConsumer } from '../groups/consumer-state.js'

/**
 * Resolves once the dead jobs among `messages` are `failed`. It waits up to `waitMs` for their dead letters, and then,
 * marks the jobs that still lack a dead letter as failed. A group whose dead letters
 * are already late does not wait, so that its workers continue.
 *
 * After the wait, or after a move has failed, a `fail` operation marks the lease with `hasFailed`, and the move continues
 * in the background. Marking every job at once would let a client see a failure before its dead letter. Rejecting the nack
 * instead would block the workers while a dead-letter topic is unavailable.
 * @returns the messages whose jobs were already dead or failed, even if they are now leased under another request id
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
  await Promise.all(
    among(leader.proposedLeases(consumerId), messages, isFailing).map(({ from, to }) =>
      leader.updateConsumer({ kind: 'fail', consumerId, from, to }),
    ),
  )
  await confirmConsumer(leader, consumerId)
  return dead
}

/**
 * Waits up to `waitMs` for the dead jobs among `messages` to move to the dead-letter topic. Returns true if there was
 * such a job, and all have moved. It watches committed state, so it needs no confirmation of leadership.
 */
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

/**
 * Returns the parts of `messages` whose leases satisfy `matches`. It ignores the request ids, because a read manager
 * leases a dead job under another id to move it to the dead-letter topic.
 */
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
