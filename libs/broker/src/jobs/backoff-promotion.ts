import type { EndBackoffsRequest } from '@sluice/contracts'
import { afterChange } from '@sluice/domain'
import { confirmAll } from '../delivery/groups/consumer-state.js'
import type { PartitionLeader } from '../replica/partition-replica.js'
import { tallyRetry } from './retry-tallies.js'

/** Ends the backoff of the given jobs that are in one, and returns their offsets. Their deadlines still apply. */
export async function endBackoffs(
  leader: PartitionLeader,
  { consumerId, offsets, tallyId }: EndBackoffsRequest,
): Promise<readonly number[]> {
  await confirmAll(leader)
  const leases = leader.proposedLeases(consumerId)
  const backingOff = offsets.filter((offset) => leases.within(offset, offset + 1)[0]?.state === 'backing-off')
  const ended = backingOff.map(async (offset) =>
    tallyRetry(
      leader,
      { tallyId, offset },
      leader.updateConsumer({ kind: 'end-backoff', consumerId, offset }),
    ),
  )
  await (ended.length > 0 ? afterChange(Promise.all(ended)) : confirmAll(leader))
  return backingOff
}
