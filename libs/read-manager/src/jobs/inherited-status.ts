import type { JobReport } from '@sluice/contracts'
import type { ConsumerInfo } from '@sluice/metadata'

export function canBeInherited(state: JobReport['state']): boolean {
  return ['completed', 'failed', 'cancelled'].includes(state)
}

/**
 * Returns whether a group knows nothing about a job. A discarded job counts as known, so that it does not get the
 * status of an earlier run in a replaced group.
 */
function isUnrecorded({ state, isDiscarded }: JobReport): boolean {
  return state === 'unknown' && isDiscarded !== true
}

/**
 * Looks up a job that is `unknown` in its group in the groups that this group has replaced (its predecessors), newest
 * first. A predecessor's status counts only if it is a final state, because a predecessor has not tracked its
 * unfinished jobs since the takeover.
 * @returns the status, and the predecessor that it is from
 */
export async function inheritedStatus(
  own: JobReport,
  predecessors: readonly ConsumerInfo[],
  statusIn: (predecessor: ConsumerInfo) => Promise<JobReport | undefined>,
): Promise<{ readonly report: JobReport; readonly predecessor?: ConsumerInfo }> {
  for (const predecessor of isUnrecorded(own) && own.isRejected !== true ? predecessors : []) {
    const report = (await statusIn(predecessor)) ?? own
    // A predecessor's cancellation does not count if the group itself has only skipped the stored message, because a
    // seek in this group would run the job.
    if (report.state === 'cancelled' && own.isSkipped === true) break
    if (canBeInherited(report.state)) return { report, predecessor }
    if (!isUnrecorded(report)) break
  }
  return { report: own }
}
