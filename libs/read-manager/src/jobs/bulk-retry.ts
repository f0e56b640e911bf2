import type { JobReport, ResponseOf, RetryJobsRequest } from '@sluice/contracts'
import { type BulkChange, changeJobs, hasMessage, ignoring } from './bulk-changes.js'
import { allEnded, type BulkParts, type BulkRun, commandEach, openWalk } from './bulk-page.js'
import { bulkResponse, checkTakeovers } from './bulk-response.js'
import { checkFailureScopes, type CheckScope } from './job-commands.js'
import { checkJobFilter } from './job-filter.js'

/** Serves one request of a bulk retry: it retries the next jobs that the request selects. */
export async function retryJobs(
  parts: BulkParts,
  request: RetryJobsRequest,
  checkScope: CheckScope,
): Promise<Omit<ResponseOf<'retryJobs'>, 'status'>> {
  const { states, isDryRun } = request
  const owners = await parts.jobDirectory.owners(request)
  checkJobFilter(parts.metadata.state, request, { includesFailed: states.includes('failed') })
  const walk = await openWalk(parts, request)
  const run = { parts, request, owners, walk, checkScope }
  let expired = 0
  const change: BulkChange = {
    states,
    isSkipped: (job) => !hasMessage(job),
    // A retrying job without `retryAt` needs no retry, because its backoff has already ended.
    isNeeded: ({ state, retryAt }) => state === 'failed' || retryAt !== undefined,
    inspect(jobs) {
      if (jobs.some(({ state }) => state === 'failed')) checkFailureScopes(owners, checkScope)
      if (isDryRun) expired += countExpired(jobs, parts.clock.now())
    },
    apply: (jobs, scopeOf) => retryEach(run, jobs, scopeOf),
  }
  const sums = { changed: 0, skipped: 0 }
  try {
    return await bulkResponse(
      run,
      () => ({ retried: sums.changed, skipped: sums.skipped, ...(expired > 0 && { expired }) }),
      () => changeJobs(run, sums, change),
    )
  } finally {
    await checkTakeovers(run)
  }
}

/** Retries the jobs of one step. It skips the jobs of a replaced group that no successor has taken over. */
async function retryEach(
  run: BulkRun<RetryJobsRequest>,
  jobs: readonly JobReport[],
  scopeOf: Parameters<BulkChange['apply']>[1],
): ReturnType<BulkChange['apply']> {
  const { parts, owners, walk, checkScope } = run
  const { commands, failedJobs } = parts
  const { partition } = walk
  const { consumer } = owners[0]!
  // A failed job with a stored dead letter goes straight to `FailedJobs`, because the list has already shown all that
  // the retry of a single job would check first.
  const hasLetter = ({ state, isUnmoved }: JobReport): boolean =>
    state === 'failed' && isUnmoved !== true && owners.length === 1
  const redrive = (job: JobReport): Promise<boolean | undefined> => {
    const stored = { kind: 'stored', partition, position: { offset: job.offset } } as const
    return walk.track(
      failedJobs.retry({ consumer, failedIn: consumer }, stored, checkScope, scopeOf(job)),
      Boolean,
    )
  }
  const redriven = await allEnded(jobs.filter(hasLetter).map(redrive))
  const others = await commandEach(
    run,
    jobs.filter((job) => !hasLetter(job)),
    (request, job) =>
      commands
        .retry({ ...request, states: run.request.states }, checkScope, scopeOf(job))
        .catch(ignoring('GROUP_MISMATCH')),
    (result) => result?.retried === true,
  )
  return [...redriven, ...others.map((result) => result?.retried)]
}

function countExpired(jobs: readonly JobReport[], now: number): number {
  return jobs.filter(({ expiresAt = Infinity }) => expiresAt <= now).length
}
