import type { CountPrioritiesRequest, JobCount } from '@sluice/contracts'
import { countByPriority } from '@sluice/partition'
import type { JobMessages } from '../delivery/reading/job-messages.js'
import { checkFiled, type DeliveryParts, fileBacklog } from './delivery-ranks.js'
import { censusOf, countJobs, countMatches, type CountParts } from './job-counts.js'

/**
 * Counts a consumer's jobs that could start now, for each range of priorities.
 * @param matching the messages of a consumer that has a filter
 * @throws BrokerError OVERLOADED, JOB_LIMIT, NOT_LEADER, STORAGE_FAILED; any error of the database
 */
export async function countPriorities(
  parts: CountParts & DeliveryParts,
  { consumerId, ranges }: CountPrioritiesRequest,
  matching: JobMessages | undefined,
): Promise<readonly JobCount[]> {
  const { leader, filing, task } = parts
  const end = await fileBacklog(leader, filing)
  // This count finds the offsets that have lost their messages, and its accuracy tells whether it has found all.
  const { waiting, retrying } = await countJobs(parts, { consumerId, isSparse: false })
  checkFiled(leader, { consumerId, end, filing })
  const leases = leader.replica.consumers.leases(consumerId)
  const { cursor } = leases
  const newCount = censusOf(leader, consumerId).countNew(end)
  const counts = await task.run(countByPriority(leases, ranges, leader.countIndex.tallies.gaps))
  // The messages that the cursor has not reached have the priority 0.
  const unreached: JobCount =
    matching === undefined
      ? { count: newCount, accuracy: 'exact' }
      : await countMatches(parts, matching, { consumerId, state: 'waiting', from: cursor, to: end })
  const isExact = waiting.accuracy === 'exact' && retrying.accuracy === 'exact'
  return ranges.map(({ min, max }, i) => {
    const { count, accuracy } = min <= 0 && max >= 0 ? unreached : ({ count: 0, accuracy: 'exact' } as const)
    return { count: counts[i]! + count, accuracy: isExact ? accuracy : 'estimate' }
  })
}
