import type { DiscardJobsRequest, JobReport, ResponseOf } from '@sluice/contracts'
import { searchesContent } from '@sluice/domain'
import { JobClaimed } from '../redrive/job-claimed.js'
import { type BulkChange, changeJobs, hasMessage, ignoring } from './bulk-changes.js'
import { allEnded, type BulkParts, type BulkRun, commandEach, openWalk } from './bulk-page.js'
import { bulkResponse } from './bulk-response.js'
import { checkFailureScopes, type CheckScope } from './job-commands.js'
import { checkJobFilter } from './job-filter.js'

/** Discards the next selected failed jobs. */
export async function discardJobs(
  parts: BulkParts,
  request: DiscardJobsRequest,
  checkScope: CheckScope,
): Promise<Omit<ResponseOf<'discardJobs'>, 'status'>> {
  const owners = await parts.jobDirectory.owners(request)
  checkFailureScopes(owners, checkScope)
  checkJobFilter(parts.metadata.state, request, { includesFailed: true })
  const walk = await openWalk(parts, request)
  const run = { parts, request, owners, walk, checkScope }
  const isSearch = request.key !== undefined || searchesContent(request)
  const change: BulkChange = {
    states: request.states,
    includesInherited: true,
    isDiscard: true,
    // A job whose dead letter is late is skipped, because that dead letter would make it failed again after the discard.
    isSkipped: (job) => job.isUnmoved === true || (isSearch && !hasMessage(job)),
    apply: (jobs, scopeOf) => discardEach(run, jobs, scopeOf),
  }
  const sums = { changed: 0, skipped: 0 }
  return bulkResponse(
    run,
    () => ({ discarded: sums.changed, skipped: sums.skipped }),
    () => changeJobs(run, sums, change),
  )
}

async function discardEach(
  run: BulkRun,
  jobs: readonly JobReport[],
  scopeOf: Parameters<BulkChange['apply']>[1],
): ReturnType<BulkChange['apply']> {
  const { parts, owners, walk, checkScope } = run
  const skip = (error: unknown): undefined =>
    error instanceof JobClaimed ? undefined : ignoring('GROUP_MISMATCH')(error)
  const withLookups = (some: readonly JobReport[]): ReturnType<BulkChange['apply']> =>
    commandEach(
      run,
      some,
      (request, job) =>
        parts.commands
          .discard({ ...request, states: ['failed'] }, checkScope, scopeOf(job))
          .then(({ discarded }) => discarded, skip),
      Boolean,
    )
  if (owners.length > 1) return withLookups(jobs)
  const { partition } = walk
  const { consumer, predecessors } = owners[0]!
  const groups = { owners, predecessors, failedIn: consumer }
  const discard = (job: JobReport): Promise<boolean | undefined> => {
    const stored = { kind: 'stored', partition, position: { offset: job.offset } } as const
    return walk.track(parts.failedJobs.discard(groups, stored, checkScope, scopeOf(job)).catch(skip), Boolean)
  }
  const results = await allEnded(jobs.map(discard))
  if (predecessors.length === 0) return results
  // A job that is not failed in the group itself may have a predecessor's failure.
  const inherited = await withLookups(jobs.filter((_, i) => results[i] === false))
  return [...results.filter((result) => result !== false), ...inherited]
}
