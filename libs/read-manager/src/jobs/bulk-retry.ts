import type { JobReport, ResponseOf, RetryJobsRequest, RetryTally } from '@sluice/contracts'
import { BrokerError, type GroupId } from '@sluice/domain'
import { systemRandom } from '@sluice/foundation'
import {
  allEnded,
  bulkPage,
  type BulkParts,
  type BulkRun,
  commandEach,
  JOBS_AT_ONCE,
  openWalk,
} from './bulk-page.js'
import type { BulkWalk } from './bulk-walk.js'
import type { RetryScope } from './failed-jobs.js'
import type { CheckScope } from './job-commands.js'
import { checkJobFilter } from './job-filter.js'

type Run = BulkRun<RetryJobsRequest>
type Page = NonNullable<BulkWalk['page']>
/** `deleted` and `leftBehind` are the two kinds of skipped jobs. */
type Counts = Record<'retried' | 'deleted' | 'leftBehind', number>

const PAGE_JOBS_MAX = 1000
/** An older page is not counted after a failover, because its jobs may have been discarded instead. */
const FAILOVER_MS_MAX = 5 * 60_000

/**
 * Retries the next selected jobs. A request retries only the page that its cursor describes, and then describes the next
 * one. If it is sent again, it can therefore recognise the jobs that have run since.
 */
export async function retryJobs(
  parts: BulkParts,
  request: RetryJobsRequest,
  checkScope: CheckScope,
): Promise<Omit<ResponseOf<'retryJobs'>, 'status'>> {
  const { states, isDryRun, isKeyOnly, after } = request
  const owners = await parts.jobDirectory.owners(request)
  checkJobFilter(parts.metadata.state, request, { includesFailed: states.includes('failed') })
  const walk = await openWalk(parts, request)
  const run = { parts, request, owners, walk, checkScope }
  // Clients of 0.6.0 can retry a key's few jobs with a single request.
  const actsAtOnce = isDryRun || (isKeyOnly && after?.kind !== 'bulk')
  const limit = actsAtOnce && !isDryRun ? JOBS_AT_ONCE : PAGE_JOBS_MAX
  const sums = { retried: 0, skipped: 0 }
  let expired = 0
  while (walk.range !== undefined && (await walk.pace())) {
    const { page, partition } = walk
    const { jobs, next } = await bulkPage(run, { states, includesDeleted: true, limit }, page?.to)
    if (page === undefined && jobs.length > 0 && !actsAtOnce) {
      walk.advance(jobs[0]!.offset)
      walk.page = await describePage(run, jobs, next)
      break
    }
    // The finish time would not do, because a failed job gets it only when its dead letter is stored.
    const unchanged = jobs.filter(({ startedAt = 0 }) => startedAt <= (page?.attemptAt ?? Infinity))
    const counts = await retryListed(run, unchanged)
    walk.advance(next)
    if (isDryRun) expired += countExpired(unchanged, parts.clock.now())
    sums.skipped += counts.deleted + counts.leftBehind
    if (page?.tally === undefined) sums.retried += counts.retried
    else if (walk.page === undefined)
      sums.retried += await countPage(parts, partition.groupId, page.tally, counts)
  }
  // Only a finished takeover matters. Until then, the leader rejects the retry of a failed job, and copies have no backoff.
  for (const { consumer, isReplaced } of owners)
    if (!isReplaced) await parts.jobDirectory.pendingSuccessors(consumer)
  return { ...sums, ...(expired > 0 && { expired }), ...(isDryRun && { dry_run: true }), ...walk.rest }
}

async function describePage({ parts, walk }: Run, jobs: readonly JobReport[], to: number): Promise<Page> {
  const id = systemRandom().below(2 ** 31)
  const attemptAt = Math.max(...jobs.map(attemptTimeOf))
  const { term } = (await readTally(parts, walk.partition.groupId, id)) ?? {}
  // A leader before version 0.8.0 would take too long for a full page.
  if (term === undefined) return { to: jobs[JOBS_AT_ONCE]?.offset ?? to, attemptAt }
  const jobCount = jobs.filter(isStored).filter(needsRetry).length
  return { to, attemptAt, tally: { id, jobCount, term, at: Math.round(parts.clock.now()) } }
}

/**
 * Counts the jobs that all attempts of a page's request have retried. The tally of an earlier leader is lost, so a job then
 * counts if it no longer needs a retry.
 * @param last the counts of the page's last step
 */
async function countPage(
  parts: BulkParts,
  raftGroupId: GroupId,
  { id, jobCount, term, at }: NonNullable<Page['tally']>,
  last: Counts,
): Promise<number> {
  const tally = await readTally(parts, raftGroupId, id)
  const isLost = tally?.term !== term && parts.clock.now() - at <= FAILOVER_MS_MAX
  return Math.max(last.retried, tally?.count ?? 0, isLost ? jobCount - last.leftBehind : 0)
}

/** Returns `undefined` for a leader before version 0.8.0. */
function readTally(parts: BulkParts, raftGroupId: GroupId, id: number): Promise<RetryTally | undefined> {
  return parts.partitions.retryTally(raftGroupId, id, parts).catch(ignoring('UNSUPPORTED_VERSION'))
}

async function retryListed(run: Run, listed: readonly JobReport[]): Promise<Counts> {
  const { request, owners, checkScope } = run
  const stored = listed.filter(isStored)
  if (stored.some(({ state }) => state === 'failed')) {
    for (const { consumer, isReplaced } of owners)
      if (!isReplaced) checkScope('admin', consumer.leases!.deadLetterTopic)
    checkScope('publish', request.topic)
  }
  const jobs = stored.filter(needsRetry)
  const results = request.isDryRun ? jobs.map(() => true) : await retryEach(run, jobs)
  return {
    retried: results.filter((isRetried) => isRetried === true).length,
    deleted: listed.length - stored.length,
    leftBehind: results.filter((isRetried) => isRetried === undefined).length,
  }
}

/** Tells whether each job was retried, in any order. The result for one that was left behind is `undefined`. */
async function retryEach(run: Run, jobs: readonly JobReport[]): Promise<readonly (boolean | undefined)[]> {
  const { parts, owners, walk, checkScope } = run
  const { commands, failedJobs } = parts
  const { partition, page } = walk
  const { consumer } = owners[0]!
  const scopeOf = (job: JobReport): RetryScope => ({
    tallyId: page?.tally?.id,
    attemptAtMax: Math.max(attemptTimeOf(job), job.startedAt ?? 0) || undefined,
  })
  // The list has then shown everything that a retry would find out before it looks for the dead letter.
  const hasLetter = ({ state, isUnmoved }: JobReport): boolean =>
    state === 'failed' && isUnmoved !== true && owners.length === 1 && failedJobs.areIndexed
  const redrive = (job: JobReport): Promise<boolean | undefined> => {
    const stored = { kind: 'stored', partition, position: { offset: job.offset } } as const
    return failedJobs.retry({ consumer, failedIn: consumer }, stored, checkScope, scopeOf(job))
  }
  const redriven = await allEnded(jobs.filter(hasLetter).map(redrive))
  const others = await commandEach(
    run,
    jobs.filter((job) => !hasLetter(job)),
    (request, job) => commands.retry(request, checkScope, scopeOf(job)).catch(ignoring('GROUP_MISMATCH')),
  )
  return [...redriven, ...others.map((result) => result?.retried)]
}

function isStored({ key, sizeBytes }: JobReport): boolean {
  return key !== undefined || sizeBytes !== undefined
}

/** Without `retryAt`, a retrying job already waits for a worker. */
function needsRetry({ state, retryAt }: JobReport): boolean {
  return state === 'failed' || retryAt !== undefined
}

function countExpired(jobs: readonly JobReport[], now: number): number {
  return jobs.filter((job) => needsRetry(job) && (job.expiresAt ?? Infinity) <= now).length
}

function attemptTimeOf({ startedAt, finishedAt }: JobReport): number {
  return Math.ceil(finishedAt ?? startedAt ?? 0)
}

function ignoring(code: BrokerError['code']): (error: unknown) => undefined {
  return (error) => {
    if (error instanceof BrokerError && error.code === code) return undefined
    throw error
  }
}
