import type {
  CancelJobsRequest,
  CancelledJobs,
  CancelRangeRequest,
  JobReport,
  JobView,
  ResponseOf,
} from '@sluice/contracts'
import { cancelDelayedJobs } from './bulk-delayed.js'
import {
  bulkPage,
  type BulkParts,
  type BulkRun,
  type CancelCounts,
  commandEach,
  openWalk,
  PAGE_JOBS_MAX,
  searchOf,
} from './bulk-page.js'
import { bulkResponse } from './bulk-response.js'
import type { CheckScope } from './job-commands.js'
import { checkJobFilter } from './job-filter.js'

type Run = BulkRun<CancelJobsRequest>

/** Cancels the next selected jobs. The delayed ones come first, because one that becomes due is then found in its partition. */
export async function cancelJobs(
  parts: BulkParts,
  request: CancelJobsRequest,
  checkScope: CheckScope,
): Promise<Omit<ResponseOf<'cancelJobs'>, 'status'>> {
  const owners = await parts.jobDirectory.owners(request)
  checkJobFilter(parts.metadata.state, request, { includesFailed: false })
  const walk = await openWalk(parts, request)
  const run = { parts, request, owners, walk, checkScope }
  const counts: CancelCounts = { cancelled: 0, cancelling: 0, skipped: 0, sharing: [] }
  return bulkResponse(
    run,
    () => fieldsOf(counts),
    async () => {
      await cancelDelayedJobs(run, counts)
      await cancelStoredJobs(run, counts)
    },
  )
}

function fieldsOf({ skipped, sharing, ...counts }: CancelCounts): Omit<ResponseOf<'cancelJobs'>, 'status'> {
  if (skipped > 0) return { ...counts, skipped, shared_with: [...sharing] }
  return { ...counts, ...(sharing.length > 0 && { other_groups: [...sharing] }) }
}

async function cancelStoredJobs(run: Run, counts: CancelCounts): Promise<void> {
  const { walk } = run
  while (walk.range !== undefined && (await walk.pace())) {
    const step = await cancelNext(run)
    if (step === undefined) break
    const { cancelled, cancelling, next = walk.page?.to } = step
    counts.cancelled += cancelled
    counts.cancelling += cancelling
    walk.advance(next)
  }
}

/**
 * Takes the next step of a cancellation in the walk's current range. If the operation has a `limit`, a request cancels
 * only the jobs that the previous request has listed in the paging cursor, so that a resent request cancels no others.
 * @returns `undefined` if the step has only listed the jobs that the next request cancels
 */
async function cancelNext(run: Run): Promise<CancelledJobs | undefined> {
  const { request, owners, walk } = run
  if (walk.left === undefined || walk.page !== undefined)
    return owners.length > 1 ? cancelEach(run) : cancelSlice(run)
  const page = await bulkPage(run, { states: statesOf(run), limit: Math.min(walk.left, PAGE_JOBS_MAX) })
  const jobs = walk.take(page.jobs)
  if (request.isDryRun || jobs.length === 0) {
    const cancelling = jobs.filter(isRunning).length
    return { cancelled: jobs.length - cancelling, cancelling, next: page.next }
  }
  walk.advance(jobs[0]!.offset)
  walk.describe(jobs, { to: page.next, attemptAt: 0 })
  return undefined
}

async function cancelSlice(run: Run): Promise<CancelledJobs> {
  const { parts, request, owners, walk } = run
  const { partitions, jobDirectory } = parts
  const { isDryRun } = request
  const { from, delayedBefore } = walk.range!
  const { to } = walk.page ?? walk.range!
  const { groupId } = walk.partition
  const { consumer } = owners[0]!
  const sent = partitions.cancelJobRange(
    groupId,
    {
      consumerId: consumer.id,
      from,
      ...searchOf(request),
      cutoffAt: walk.cutoffAt,
      to,
      offsets: walk.page?.offsets,
      delayedBefore,
      states: statesOf(run),
      isDryRun,
    },
    parts,
  )
  const slice = await walk.track(sent, ({ cancelled, cancelling }) => !isDryRun && cancelled + cancelling > 0)
  if (isDryRun || (await jobDirectory.pendingSuccessors(consumer)).length === 0) return slice
  return { ...slice, ...(await repeatInSuccessors(run, slice.next)) }
}

/**
 * Repeats the range's cancellations in the groups that are taking over, which may have copied a job before it was
 * cancelled. Each job is cancelled again on its own, because that command reaches the successors too. Older
 * cancellations are included, because an earlier attempt of the request may have failed here.
 */
async function repeatInSuccessors(
  run: Run,
  to: number | undefined,
): Promise<Omit<CancelledJobs, 'cancelled'>> {
  const { jobs, next } = await bulkPage(run, { states: ['active', 'cancelled'], isAgeFromPublish: true }, to)
  const cancelled = jobs.filter(({ state }) => state === 'cancelled')
  await cancelAll(run, cancelled)
  return { cancelling: jobs.filter(({ state }) => state === 'cancelling').length, next }
}

/**
 * Cancels the next page of jobs one by one, each in the group that has it now, and returns the counts. Jobs that are
 * already cancelled are included but not counted, because an earlier attempt may not have reached every group.
 */
async function cancelEach(run: Run): Promise<CancelledJobs> {
  const { jobs, next } = await bulkPage(run, {
    states: [...statesOf(run), 'cancelled'],
    isAgeFromPublish: true,
  })
  const views = run.request.isDryRun
    ? jobs.map((job) => ({ state: isRunning(job) ? 'cancelling' : 'cancelled' }))
    : await cancelAll(run, jobs)
  const countOf = (state: JobReport['state']): number =>
    views.filter((view, i) => view.state === state && jobs[i]!.state !== 'cancelled').length
  return { cancelled: countOf('cancelled'), cancelling: countOf('cancelling'), next }
}

function cancelAll(run: Run, jobs: readonly JobReport[]): Promise<readonly JobView[]> {
  return commandEach(
    run,
    jobs,
    (job) => run.parts.commands.cancel(job, run.checkScope),
    ({ state }) => state === 'cancelled' || state === 'cancelling',
  )
}

function isRunning({ state }: JobReport): boolean {
  return state === 'active' || state === 'cancelling'
}

/**
 * Returns the states to cancel in the current range. In a range of jobs that were delayed when the operation began, and
 * have become due since, those are all of `waiting`, `active` and `retrying`.
 */
function statesOf({ request, walk }: Run): CancelRangeRequest['states'] {
  return (['waiting', 'active', 'retrying'] as const).filter(
    (state) => walk.range!.delayedBefore !== undefined || request.states.includes(state),
  )
}
