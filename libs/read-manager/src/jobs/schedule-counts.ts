import type { JobCount } from '@sluice/contracts'
import { CancelledDelays } from './cancelled-delays.js'
import { countDelayedJobs, type DelayedJobsParts } from './delayed-jobs.js'
import type { JobOwner } from './job-owners.js'

/** A group's jobs in its topic's schedule log. */
interface ScheduleCounts {
  readonly delayed: JobCount
  /** The jobs that were cancelled while they were delayed. */
  readonly withdrawn: JobCount
}

const ATTEMPTS_MAX = 3
const NONE: JobCount = { count: 0, accuracy: 'exact' }

/**
 * Counts a group's jobs in the schedule log, and then calls `countStored` for those in the partitions. That order
 * misses no job that becomes due meanwhile, but can count it twice, so both counts are repeated if the log's count has
 * fallen or is inexact. After `ATTEMPTS_MAX` attempts, such a count of the log is returned as an estimate.
 */
export async function withScheduleCounts<Stored>(
  parts: DelayedJobsParts,
  owners: readonly JobOwner[],
  countStored: () => Promise<Stored>,
): Promise<ScheduleCounts & { readonly stored: Stored }> {
  if ((await parts.jobKeys.scheduleLog(owners[0]!.consumer.topic)) === undefined)
    return { delayed: NONE, withdrawn: NONE, stored: await countStored() }
  const countLog = async (): Promise<ScheduleCounts> => ({
    delayed: await countDelayedJobs(parts, owners),
    withdrawn: await new CancelledDelays(parts, owners).count(),
  })
  let before = await countLog()
  for (let attempt = 1; ; attempt++) {
    const stored = await countStored()
    if (!needsCheck(before.delayed) && !needsCheck(before.withdrawn)) return { ...before, stored }
    const after = await countLog()
    const delayed = checked(before.delayed, after.delayed)
    const withdrawn = checked(before.withdrawn, after.withdrawn)
    const isStable = delayed === before.delayed && withdrawn === before.withdrawn
    if (isStable || attempt === ATTEMPTS_MAX) return { delayed, withdrawn, stored }
    before = after
  }
}

function needsCheck({ count, accuracy }: JobCount): boolean {
  return count > 0 && accuracy !== 'at_least'
}

/** Returns `before` itself unless some of its jobs may have been counted twice. */
function checked(before: JobCount, after: JobCount): JobCount {
  const isExact = before.accuracy === 'exact' && after.accuracy === 'exact' && after.count >= before.count
  return isExact || !needsCheck(before) ? before : { ...before, accuracy: 'estimate' }
}
