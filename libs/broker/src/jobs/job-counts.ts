import type { CountJobsRequest, JobCount, JobCounts } from '@sluice/contracts'
import { endedWithin, runAtOnce, systemClock, type Task } from '@sluice/foundation'
import { FINAL_STATES, type FinalState, JobCensus, type OutcomeIndexes } from '@sluice/partition'
import { COUNTED_MATCHES_MAX } from '../delivery/filters/filtered-backlog.js'
import { confirmConsumer } from '../delivery/groups/consumer-state.js'
import type { JobMessages } from '../delivery/reading/job-messages.js'
import type { PartitionReader } from '../delivery/reading/partition-reader.js'
import type { PartitionLeader } from '../replica/partition-replica.js'
import { residentIndexes } from './stored/resident-indexes.js'
import { CountIndexing, INDEXING_WAIT_MS } from './count-indexing.js'
import { JobScan } from './job-scan.js'

export interface CountParts {
  readonly leader: PartitionLeader
  readonly reader: PartitionReader
  readonly task: Task
}

/**
 * Counts a consumer's jobs from its cursor, leases and marks, and from the leader's `CountIndex`.
 * @throws BrokerError NOT_LEADER, STORAGE_FAILED; any error of the database
 */
export async function countJobs(parts: CountParts, { consumerId }: CountJobsRequest): Promise<JobCounts> {
  const { leader, reader, task } = parts
  await confirmConsumer(leader, consumerId)
  const deadlineMs = systemClock.monotonic() + INDEXING_WAIT_MS
  // Every wait can make more indexing necessary, so the count follows a check in the same turn of the event loop.
  for (let isPrepared = false; ;) {
    if (task.isDue()) await task.yield()
    const indexing = new CountIndexing(leader, reader)
    const census = censusOf(leader, consumerId)
    const running = indexing.findGaps() ?? indexing.indexOutcomes(consumerId, census)
    // A failure is reported to the requests that are still waiting, and the next request starts again.
    const failures: unknown[] = []
    const ending = running?.catch((error: unknown) => failures.push(error))
    const leftMs = Math.ceil(deadlineMs - systemClock.monotonic())
    if (ending !== undefined && leftMs > 0) {
      await endedWithin([ending], leftMs)
      if (failures.length > 0) throw failures[0]
      isPrepared = false
    } else if (isPrepared) return countsOf(leader, consumerId, indexing.hasAllGaps)
    else {
      await task.run(expire(leader, consumerId))
      await task.run(censusOf(leader, consumerId).prepare())
      isPrepared = true
    }
  }
}

/** With a filter, the offsets do not show how many jobs are waiting or completed, so a bounded scan counts those. */
export async function countFilteredJobs(
  parts: CountParts,
  messages: JobMessages,
  request: CountJobsRequest,
): Promise<JobCounts> {
  const counts = await countJobs(parts, request)
  const { nextOffset, stableOffset } = parts.leader.replica
  const scan = (state: 'waiting' | 'completed', to: number): Promise<JobCount> =>
    countMatches(parts, messages, { consumerId: request.consumerId, state, from: 0, to })
  // The messages of an open transaction are waiting too.
  return {
    ...counts,
    waiting: await scan('waiting', nextOffset),
    completed: await scan('completed', stableOffset),
  }
}

/** Counts the jobs of one state in an offset range, by comparing a limited number of messages with the consumer's filter. */
export async function countMatches(
  { leader, task }: CountParts,
  messages: JobMessages,
  {
    consumerId,
    state,
    from,
    to,
  }: { consumerId: number; state: 'waiting' | 'completed'; from: number; to: number },
): Promise<JobCount> {
  let count = 0
  const jobs = new JobScan(leader, messages, { consumerId, states: [state] }, task)
  const next = await jobs.forEach(
    from,
    Math.min(to, leader.replica.stableOffset),
    () => ++count <= COUNTED_MATCHES_MAX,
  )
  return { count, accuracy: next >= to ? 'exact' : 'at_least' }
}

export function censusOf(
  { replica, countIndex }: PartitionLeader,
  consumerId: number,
  indexes?: OutcomeIndexes,
): JobCensus {
  const { outcomes } = countIndex.use(consumerId)
  countIndex.tallies.gaps.add(0, replica.logStart)
  return new JobCensus(replica.consumers.leases(consumerId), countIndex.tallies, indexes ?? outcomes)
}

/** Removes the expired outcomes from a consumer's indexes. */
function* expire(leader: PartitionLeader, consumerId: number): Generator<number, void> {
  const { outcomes } = leader.countIndex.use(consumerId)
  const keptFrom = (state: FinalState): number =>
    leader.replica.consumers.leases(consumerId).outcomeLog?.summary.keptFrom[state] ?? 0
  for (const state of FINAL_STATES) yield* outcomes[state].expire(() => keptFrom(state))
}

function countsOf(leader: PartitionLeader, consumerId: number, hasAllGaps: boolean): JobCounts {
  const { nextOffset, stableOffset, committed, consumers } = leader.replica
  const leases = consumers.leases(consumerId)
  const { cursor, logStart, outcomeLog } = leases
  runAtOnce(expire(leader, consumerId))
  const census = censusOf(leader, consumerId, outcomeLog === undefined ? residentIndexes(leases) : undefined)
  const { waiting, active, retrying, due, completed, failed, cancelled } = census.count(nextOffset)
  // Only their batches tell which offsets of a range are aborted, and an open transaction may still be.
  const hasAborted = (from: number, to: number): boolean =>
    from < to && committed.transactions?.hasAborted(from, to) === true
  const checked = ({ count, accuracy }: JobCount, mayBeTooHigh = false): JobCount =>
    count < 0 || (count > 0 && (mayBeTooHigh || !hasAllGaps))
      ? { count: Math.max(count, 0), accuracy: 'estimate' }
      : { count, accuracy }
  const firstCancelled = outcomeLog?.cancelled.next(logStart) ?? Infinity
  return {
    waiting: checked(waiting, stableOffset < nextOffset || hasAborted(cursor, nextOffset)),
    active: checked({ count: active, accuracy: 'exact' }),
    retrying: { ...checked({ count: retrying, accuracy: 'exact' }), due },
    completed: checked(completed, stableOffset < cursor || hasAborted(census.ackedFrom, cursor)),
    failed: checked(failed),
    cancelled: checked(cancelled, hasAborted(firstCancelled, nextOffset)),
  }
}
