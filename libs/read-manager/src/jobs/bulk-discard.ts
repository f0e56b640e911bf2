import type { DiscardJobsRequest, ResponseOf } from '@sluice/contracts'
import { searchesContent } from '@sluice/domain'
import { type BulkChange, changeJobs, hasMessage } from './bulk-changes.js'
import { type BulkParts, openWalk } from './bulk-page.js'
import { bulkResponse } from './bulk-response.js'
import { discardFailures } from './failure-discards.js'
import { checkFailureScopes, type CheckScope } from './job-commands.js'
import { checkJobFilter } from './job-filter.js'
import type { JobListParts } from './job-list.js'
import { discardRanked } from './ranked-discard.js'

/** Serves one request of a bulk discard: it discards the next jobs that the request selects. */
export async function discardJobs(
  parts: BulkParts & JobListParts,
  request: DiscardJobsRequest,
  checkScope: CheckScope,
): Promise<Omit<ResponseOf<'discardJobs'>, 'status'>> {
  const owners = await parts.jobDirectory.owners(request)
  const includesFailed = request.states.includes('failed')
  if (includesFailed) checkFailureScopes(owners, checkScope)
  checkJobFilter(parts.metadata.state, request, { includesFailed })
  const walk = await openWalk(parts, request)
  const run = { parts, request, owners, walk, checkScope }
  if (request.ranking !== undefined) return discardRanked(run, request.ranking)
  const isSearch = request.key !== undefined || searchesContent(request)
  const change: BulkChange = {
    states: ['failed'],
    includesInherited: true,
    isDiscard: true,
    // A job whose dead letter may not be stored yet is skipped, because that dead letter would make the job failed
    // again after the discard.
    isSkipped: (job) => job.isUnmoved === true || (isSearch && !hasMessage(job)),
    apply: (jobs, scopeOf) => discardFailures(run, walk.partition, jobs, scopeOf),
  }
  const sums = { changed: 0, skipped: 0 }
  return bulkResponse(
    run,
    () => ({ discarded: sums.changed, skipped: sums.skipped }),
    () => changeJobs(run, sums, change),
  )
}
