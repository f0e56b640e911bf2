import type { JobReport } from '@sluice/contracts'
import type { PartitionInfo } from '@sluice/metadata'
import { JobClaimed } from '../redrive/job-claimed.js'
import { ignoring } from './bulk-changes.js'
import { allEnded, type BulkRun, commandEach } from './bulk-page.js'
import type { FailureScope } from './failed-jobs.js'

/**
 * Discards failed jobs of one partition. It returns for each job true if it was discarded, and false if it is no longer
 * failed or has failed again since it was listed. `undefined` means that the job was skipped, because a redrive is
 * republishing it, or it belongs to another group.
 */
export async function discardFailures(
  run: BulkRun,
  partition: PartitionInfo,
  jobs: readonly JobReport[],
  scopeOf: (job: JobReport) => FailureScope,
): Promise<readonly (boolean | undefined)[]> {
  const { parts, owners, walk, checkScope } = run
  const skip = (error: unknown): undefined =>
    error instanceof JobClaimed ? undefined : ignoring('GROUP_MISMATCH')(error)
  const withLookups = (some: readonly JobReport[]): Promise<readonly (boolean | undefined)[]> =>
    commandEach(
      run,
      some,
      (request, job) =>
        parts.commands
          .discard({ ...request, states: ['failed'] }, checkScope, scopeOf(job))
          .then(({ discarded }) => discarded, skip),
      Boolean,
      partition.number,
    )
  if (owners.length > 1) return withLookups(jobs)
  const { consumer, predecessors } = owners[0]!
  const groups = { owners, predecessors, failedIn: consumer }
  const discard = (job: JobReport): Promise<boolean | undefined> => {
    const stored = { kind: 'stored', partition, position: { offset: job.offset } } as const
    return walk.track(parts.failedJobs.discard(groups, stored, checkScope, scopeOf(job)).catch(skip), Boolean)
  }
  const results = await allEnded(jobs.map(discard))
  if (predecessors.length === 0) return results
  // For a job that is not failed in the group itself, the discard is repeated with a full lookup, because a group that this one has
  // replaced may record the failure.
  const inherited = (await withLookups(jobs.filter((_, i) => results[i] === false))).values()
  return results.map((result) => (result === false ? inherited.next().value : result))
}
