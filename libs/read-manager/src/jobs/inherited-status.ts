import type { JobReport } from '@sluice/contracts'
import type { ConsumerInfo } from '@sluice/metadata'

export function canBeInherited(state: JobReport['state']): boolean {
  return ['completed', 'failed', 'cancelled'].includes(state)
}

/**
 * Completes the status of a job that is `unknown` in its group from the newest predecessor that knows the job. That only
 * counts if it is final, because the predecessor's view of the other jobs ended with the takeover.
 * @returns the status, and the predecessor that it is from
 */
export async function inheritedStatus(
  own: JobReport,
  {
    consumer,
    predecessors,
  }: { readonly consumer: ConsumerInfo; readonly predecessors: readonly ConsumerInfo[] },
  statusIn: (predecessor: ConsumerInfo) => Promise<JobReport | undefined>,
): Promise<{ readonly report: JobReport; readonly predecessor?: ConsumerInfo }> {
  let successor = { consumer, report: own }
  for (const predecessor of own.state === 'unknown' && own.isRejected !== true ? predecessors : []) {
    const report = (await statusIn(predecessor)) ?? own
    // The direct successor copied the cancellation, so a seek has cleared it, and another seek would run the job.
    const isDirect = successor.consumer.predecessors?.[0]?.id === predecessor.id
    if (report.state === 'cancelled' && isDirect && successor.report.isSkipped === true) break
    if (canBeInherited(report.state)) return { report, predecessor }
    if (report.state !== 'unknown') break
    successor = { consumer: predecessor, report }
  }
  return { report: own }
}
