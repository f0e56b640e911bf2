import type { JobReport } from '@sluice/contracts'
import type { ConsumerInfo } from '@sluice/metadata'

export function canBeInherited(state: JobReport['state']): boolean {
  return ['completed', 'failed', 'cancelled'].includes(state)
}

/** Returns whether a group knows nothing about a job. A discarded job must not get the status of an earlier run. */
function isUnrecorded({ state, isDiscarded }: JobReport): boolean {
  return state === 'unknown' && isDiscarded !== true
}

/**
 * Completes the status of a job that is `unknown` in its group from the newest predecessor that knows the job. That only
 * counts if it is final, because the predecessor's view of the other jobs ended with the takeover.
 * @returns the status, and the predecessor that it is from
 */
export async function inheritedStatus(
  own: JobReport,
  predecessors: readonly ConsumerInfo[],
  statusIn: (predecessor: ConsumerInfo) => Promise<JobReport | undefined>,
): Promise<{ readonly report: JobReport; readonly predecessor?: ConsumerInfo }> {
  for (const predecessor of isUnrecorded(own) && own.isRejected !== true ? predecessors : []) {
    const report = (await statusIn(predecessor)) ?? own
    // A predecessor's cancellation does not count if the group has the message without it, because a seek would run the job.
    if (report.state === 'cancelled' && own.isSkipped === true) break
    if (canBeInherited(report.state)) return { report, predecessor }
    if (!isUnrecorded(report)) break
  }
  return { report: own }
}
