import { BrokerError } from '@sluice/domain'
import { endedWithin, systemClock } from '@sluice/foundation'
import type { OutcomeWork } from '../../replica/outcome-memory.js'
import type { PartitionLeader } from '../../replica/partition-replica.js'

/** The size of unflushed outcomes up to which a consumer is never held up by the outcomes of others. */
const OWN_BYTES_MIN = 256 * 1024
/** How long a request waits for room. It is well below the timeout of a manager's attempt. */
const WAIT_MS_MAX = 1000

/**
 * Waits while the database lags too far behind a consumer's outcomes. Returns `undefined` if it does not.
 *
 * As unflushed outcomes fill their memory, a leader thus delays and then rejects the leases and acks of the groups that
 * have many (ADR 52).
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
