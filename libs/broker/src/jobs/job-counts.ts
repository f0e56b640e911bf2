import type { CountJobsRequest, JobCount, JobCounts } from '@sluice/contracts'
import type { Task } from '@sluice/foundation'
import { erasedOf } from '@sluice/metadata'
import type { FinalState } from '@sluice/partition'
import { confirmConsumer } from '../delivery/groups/consumer-state.js'
import { COUNTED_MATCHES_MAX } from '../delivery/filters/filtered-backlog.js'
import type { JobMessages } from '../delivery/reading/job-messages.js'
import type { PartitionLeader } from '../replica/partition-replica.js'
import { inferredFrom } from './job-candidates.js'
import { JobScan } from './job-scan.js'
import { OutcomeReads } from './outcome-reads.js'

/** Counting the stored outcomes of a state ends at either limit. */
const COUNTED = { outcomesMax: 1000, pagesMax: 5 } as const

/** Counts a consumer's jobs from its cursor and leases, and from a bounded number of stored outcomes. */
export async function countJobs(
  leader: PartitionLeader,
  { consumerId, isSparse }: CountJobsRequest,
  task: Task,
): Promise<JobCounts> {
  await confirmConsumer(leader, consumerId)
  if (task.isDue()) await task.yield()
  const leases = leader.replica.consumers.leases(consumerId)
  const { nextOffset, stableOffset, committed, info } = leader.replica
  const hasGaps = (from: number, to: number): boolean =>
    from < to &&
    (to > stableOffset ||
      committed.transactions?.hasAborted(from, to) === true ||
      erasedOf(info).count(from, to) > 0)
  const { cursor, logStart, firstReached, cancelledAheadCount, cancellingAheadCount, outcomeLog } = leases
  const { ready, leased, blocked, parked, untried, 'backing-off': backingOff } = leases.counts
  const unfinished = ready + leased + blocked + backingOff
  const active = leases.countActive()
  const { unmovedCount } = leases
  const waiting = Math.max(untried + nextOffset - cursor - cancelledAheadCount, 0)
  const cancelledFrom = inferredFrom(leases, 'cancelled')
  const cancelledInferred = (outcomeLog?.cancelled.countFrom(logStart) ?? 0) - cancellingAheadCount
  // From here to the cursor, every job that is in no other state has completed.
  const ackedFrom = Math.min(Math.max(leases.knownFrom, logStart), cursor)
  const hasUncounted = inferredFrom(leases, 'completed') < ackedFrom
  const cancelledAcked = outcomeLog && outcomeLog.cancelled.countFrom(ackedFrom) - cancelledAheadCount
  const endedCount = outcomeLog?.marks?.countEnded(ackedFrom, cursor) ?? 0

  const outcomes = new OutcomeReads(leader, consumerId, task)
  const keptTo = outcomeLog?.summary.keptTo ?? 0
  const completed = await storedOffsets(outcomes, task, 'completed', keptTo > cursor ? keptTo : ackedFrom)
  const failed = await storedOffsets(outcomes, task, 'failed', Infinity)
  const cancelled = await storedOffsets(outcomes, task, 'cancelled', cancelledFrom)
  const countAcked = ({ offsets }: Stored): number =>
    offsets.filter((one) => ackedFrom <= one && one < cursor).length
  const others =
    unfinished -
    cancellingAheadCount +
    parked +
    endedCount +
    countAcked(failed) +
    (cancelledAcked ?? countAcked(cancelled))
  // After an incomplete count, any job may have failed or been cancelled.
  const ackedTo = Math.min(cursor, failed.next, cancelledAcked === undefined ? cancelled.next : cursor)
  const acked = Math.max(ackedTo - ackedFrom - others, 0)
  const isAckedComplete = ackedFrom === cursor || (firstReached >= ackedFrom && ackedTo === cursor)
  const isAckedEstimated = acked > 0 && (isSparse || hasGaps(ackedFrom, cursor))
  // A seek may have kept the outcomes of jobs that have not been replayed yet.
  const mayBeReplayed = keptTo > firstReached && completed.offsets.length > 0
  const isWaitingExact = waiting === 0 || (!isSparse && !hasGaps(cursor, nextOffset))
  return {
    waiting: { count: waiting, accuracy: isWaitingExact ? 'exact' : 'estimate' },
    active: { count: active, accuracy: 'exact' },
    retrying: { count: Math.max(unfinished - untried - active - unmovedCount, 0), accuracy: 'exact' },
    completed: {
      ...countOf(
        { ...completed, isComplete: completed.isComplete && isAckedComplete && !hasUncounted },
        acked,
      ),
      ...((isAckedEstimated || mayBeReplayed) && { accuracy: 'estimate' }),
    },
    failed: countOf(failed, parked + unmovedCount),
    cancelled: countOf(cancelled, cancelledInferred),
  }
}

/** With a filter, the offsets do not show how many jobs are waiting or completed, so a bounded scan counts those. */
export async function countFilteredJobs(
  leader: PartitionLeader,
  messages: JobMessages,
  request: CountJobsRequest,
  task: Task,
): Promise<JobCounts> {
  const counts = await countJobs(leader, request, task)
  const { nextOffset, stableOffset } = leader.replica
  const scan = async (state: 'waiting' | 'completed', end: number): Promise<JobCount> => {
    let count = 0
    const jobs = new JobScan(leader, messages, { consumerId: request.consumerId, states: [state] }, task)
    const next = await jobs.forEach(0, stableOffset, () => ++count <= COUNTED_MATCHES_MAX)
    return { count, accuracy: next >= end ? 'exact' : 'at_least' }
  }
  // The messages of an open transaction are waiting too.
  return {
    ...counts,
    waiting: await scan('waiting', nextOffset),
    completed: await scan('completed', stableOffset),
  }
}

interface Stored {
  readonly offsets: readonly number[]
  /** The offset at which counting stopped. */
  readonly next: number
  readonly isComplete: boolean
}

function countOf({ offsets, isComplete }: Stored, inferredCount: number): JobCount {
  return { count: offsets.length + inferredCount, accuracy: isComplete ? 'exact' : 'at_least' }
}

async function storedOffsets(
  outcomes: OutcomeReads,
  task: Task,
  state: FinalState,
  to: number,
): Promise<Stored> {
  const offsets: number[] = []
  let from = 0
  for (
    let pages = 0;
    from < to && pages < COUNTED.pagesMax && offsets.length < COUNTED.outcomesMax;
    pages++
  ) {
    if (task.isDue()) await task.yield()
    const page = await outcomes.page({
      from,
      to,
      states: [state],
      countMax: COUNTED.outcomesMax - offsets.length,
    })
    offsets.push(...page.outcomes.map(({ offset }) => offset))
    from = page.next
  }
  return { offsets, next: from, isComplete: from >= to }
}
