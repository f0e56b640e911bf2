import { BrokerError } from '@sluice/domain'
import { endedWithin, systemClock } from '@sluice/foundation'
import type { OutcomeWork } from '../../replica/outcome-memory.js'
import type { PartitionLeader } from '../../replica/partition-replica.js'

/**
 * The size of a consumer's unflushed outcomes up to which its requests never wait for outcome memory, even if other
 * consumers have filled that memory.
 */
const OWN_BYTES_MIN = 256 * 1024
/** How long a request waits for room. It is well below the timeout of a manager's attempt. */
const WAIT_MS_MAX = 1000

/**
 * Waits while the memory for unflushed outcomes is full, and the consumer has more than `OWN_BYTES_MIN` of them.
 * Returns `undefined` if there is no need to wait.
 *
 * While the database lags, a leader thus delays and then rejects the leases and acks of the groups that have many
 * unflushed outcomes (ADR 52).
 * @throws BrokerError OVERLOADED
 */
export function awaitOutcomeRoom(
  leader: PartitionLeader,
  consumerId: number,
  work: OutcomeWork,
): Promise<void> | undefined {
  return lacksRoom(leader, consumerId, work) ? wait(leader, consumerId, work) : undefined
}

function lacksRoom({ replica }: PartitionLeader, consumerId: number, work: OutcomeWork): boolean {
  if (!replica.outcomeMemory.isFullFor(work)) return false
  return (replica.committed.recentOutcomes?.get(consumerId)?.unflushedBytes ?? 0) > OWN_BYTES_MIN
}

async function wait(leader: PartitionLeader, consumerId: number, work: OutcomeWork): Promise<void> {
  const { outcomeMemory, info } = leader.replica
  const deadline = systemClock.monotonic() + WAIT_MS_MAX
  while (lacksRoom(leader, consumerId, work)) {
    const leftMs = deadline - systemClock.monotonic()
    if (leftMs <= 0)
      throw new BrokerError(
        'OVERLOADED',
        `too many job results of ${info.name} are waiting to be flushed to the database, which is slow or down; retry later`,
        { component: 'broker', outcome: 'no' },
      )
    await endedWithin([outcomeMemory.freed()], Math.ceil(leftMs))
  }
}
