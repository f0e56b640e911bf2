import type { RankedWaitingJobs, RankWaitingJobsRequest } from '@sluice/contracts'
import { BrokerError, followsPriorities, type LeaseTerms } from '@sluice/domain'
import { endedWithin, type Task } from '@sluice/foundation'
import { DeliverySearch } from '@sluice/partition'
import { hasUnfiled, type PriorityFiling } from '../delivery/filing/priority-filing.js'
import { confirmAll } from '../delivery/groups/consumer-state.js'
import { toClusterTime } from '../replica/append-clock.js'
import type { PartitionLeader } from '../replica/partition-replica.js'

/** How long a list or a count waits for the filing of a backlog, which then continues in the background. */
const FILING_WAIT_MS = 2000

/** How a consumer's jobs are delivered. */
export interface DeliveryParts {
  readonly terms: Pick<LeaseTerms, 'order' | 'windowMs'>
  /** Absent if the consumer ignores priorities, or is not running. */
  readonly filing: PriorityFiling | undefined
}

/**
 * Returns the ranks of a consumer's next jobs, in the order of their delivery.
 * @throws BrokerError OVERLOADED, JOB_LIMIT
 */
export async function rankWaitingJobs(
  leader: PartitionLeader,
  { terms, filing }: DeliveryParts,
  request: RankWaitingJobsRequest,
  task: Task,
): Promise<RankedWaitingJobs> {
  const { consumerId, startedAt, limit } = request
  const end = await fileBacklog(leader, filing)
  if (task.isDue()) await task.yield()
  if (followsPriorities(terms)) checkFiled(leader, { consumerId, end, filing })
  const { appendLead, consumers } = leader.replica
  // In these orders, later jobs wait for one that backs off, so it keeps its place.
  const keepsPlace = terms.order === 'key' || terms.order === 'partition'
  const dueAtOf = (until: number): number => {
    const dueAt = Math.ceil(toClusterTime(until, appendLead))
    return keepsPlace || dueAt <= startedAt ? 0 : dueAt
  }
  const query = { ...request, limit: limit + 1, end, dueAtOf }
  const ranks = await task.run(new DeliverySearch(consumers.leases(consumerId), query).run())
  return { ranks: ranks.slice(0, limit), hasMore: ranks.length > limit }
}

/** Files the stored messages that may have a priority, as a lease request would, and returns the offset at which they end. */
export async function fileBacklog(
  leader: PartitionLeader,
  filing: PriorityFiling | undefined,
): Promise<number> {
  await confirmAll(leader)
  const end = leader.replica.stableOffset
  if (filing?.isPending(end) !== true) return end
  const catchUp = filing.file(end)
  if (catchUp !== undefined) await Promise.race([catchUp.ended, endedWithin([catchUp.ended], FILING_WAIT_MS)])
  await confirmAll(leader)
  return end
}

/** @throws BrokerError OVERLOADED or JOB_LIMIT if the committed leases lack the priority of a job before the offset `end` */
export function checkFiled(
  leader: PartitionLeader,
  { consumerId, end, filing }: Pick<DeliveryParts, 'filing'> & { consumerId: number; end: number },
): void {
  const { consumers, info } = leader.replica
  if (!hasUnfiled(leader, consumers.leases(consumerId), end)) return
  const details = { component: 'broker', outcome: 'no' } as const
  throw filing?.isFull === true
    ? new BrokerError(
        'JOB_LIMIT',
        `${info.name} has reached its limit of prioritised jobs, so the priorities of its newer jobs are unknown; let its workers finish some`,
        details,
      )
    : new BrokerError(
        'OVERLOADED',
        `${info.name} is still reading the priorities of its backlog; retry the request`,
        details,
      )
}
