import type { JobReport } from '@sluice/contracts'
import { BrokerError, type GroupId } from '@sluice/domain'
import { systemRandom } from '@sluice/foundation'
import { countDiscarded, boundsOf } from './discarded-jobs.js'
import { bulkPage, type BulkRun, PAGE_JOBS_MAX } from './bulk-page.js'
import type { BulkWalk } from './bulk-walk.js'
import type { FailureScope } from './failed-jobs.js'

type Page = NonNullable<BulkWalk['page']>

/**
 * What a bulk retry, discard or promotion does to the listed jobs. Applying it twice is not safe, because a job can
 * fail again in between, and would then be changed twice.
 */
export interface BulkChange {
  readonly states: readonly ('retrying' | 'failed')[]
  readonly includesInherited?: boolean
  readonly isDiscard?: boolean
  /** Returns true for a listed job that the operation cannot change. */
  isSkipped(job: JobReport): boolean
  /** Returns false for a listed job that is neither changed nor counted. */
  isNeeded?(job: JobReport): boolean
  /** Receives the jobs of each step before they change, also in a dry run. */
  inspect?(jobs: readonly JobReport[]): void
  /**
   * Changes the jobs, and returns for each whether it was changed, or `undefined` if it was skipped. The results may be
   * in any order. It must pass its commands to the walk's `track`.
   */
  apply(
    jobs: readonly JobReport[],
    scopeOf: (job: JobReport) => FailureScope,
  ): Promise<readonly (boolean | undefined)[]>
}

export type ChangeCounts = Record<'changed' | 'skipped', number>

/**
 * The maximum age of a page for which `countPage` reconstructs the number of changed jobs, after a failover has lost
 * the leader's count. For an older page, another operation may have changed the jobs instead.
 */
const FAILOVER_MS_MAX = 5 * 60_000

/**
 * Changes the next selected jobs. A request changes only the page of jobs that its cursor describes, and then describes
 * the next page in the response's cursor. A resent request can therefore recognise the jobs that have run since its
 * first attempt, and leaves them alone.
 */
export async function changeJobs(run: BulkRun, sums: ChangeCounts, change: BulkChange): Promise<void> {
  const { request, walk } = run
  const { isDryRun } = request
  const { states, includesInherited } = change
  const selection = { states, includesInherited, includesDeleted: true, limit: PAGE_JOBS_MAX }
  while (walk.range !== undefined && (await walk.pace())) {
    const { page, partition } = walk
    const { jobs, next } = await bulkPage(run, selection)
    if (page === undefined && jobs.length > 0 && !isDryRun) {
      await describePage(run, change, { jobs, next })
      break
    }
    // A job that has started since the cursor described its page is left out. The finish time cannot show such a run,
    // because a failed job gets its finish time only when its dead letter is stored.
    const listed = isDryRun
      ? walk.take(jobs, (job) => isTarget(change, job))
      : jobs.filter(({ startedAt = 0 }) => startedAt <= (page?.attemptAt ?? Infinity))
    const targets = listed.filter((job) => isTarget(change, job))
    change.inspect?.(targets)
    const results = isDryRun
      ? targets.map(() => true)
      : await change.apply(targets, (job) => scopeOf(job, page))
    const step = {
      changed: results.filter((isChanged) => isChanged === true).length,
      skipped: results.filter((isChanged) => isChanged === undefined).length,
    }
    walk.advance(next)
    sums.skipped += step.skipped + listed.filter((job) => change.isSkipped(job)).length
    if (page?.tally === undefined) sums.changed += step.changed
    else if (walk.page === undefined)
      sums.changed += await countPage(run, change, { ...page.tally, raftGroupId: partition.groupId }, step)
  }
}

/**
 * Puts the listed jobs into the cursor as the page that the next request changes. The page gets a new tally id, under
 * which the leader counts the jobs that all attempts of that request change.
 */
async function describePage(
  { parts, walk }: BulkRun,
  change: BulkChange,
  { jobs, next }: { readonly jobs: readonly JobReport[]; readonly next: number },
): Promise<void> {
  const id = systemRandom().below(2 ** 31)
  const { term } = await parts.partitions.retryTally(walk.partition.groupId, id, parts)
  const taken = walk.take(
    jobs.filter((job) => change.isSkipped(job) || isTarget(change, job)),
    (job) => isTarget(change, job),
  )
  const targets = taken.filter((job) => isTarget(change, job))
  const bounds = boundsOf(targets)
  walk.advance(jobs[0]!.offset)
  walk.describe(taken, {
    to: next,
    attemptAt: Math.max(...jobs.map(attemptTimeOf)),
    tally: { id, jobCount: targets.length, bounds, term, at: Math.round(parts.clock.now()) },
  })
}

/**
 * Returns how many jobs of a page have been changed by all attempts of its request. The leader counts them (its tally),
 * but a failover loses that count. A discard then counts the page's recorded discards, except those that name another call. A retry or
 * promotion counts the page's jobs that are neither discarded nor skipped.
 * @param last the counts of the page's last step
 */
async function countPage(
  run: BulkRun,
  { isDiscard = false }: BulkChange,
  {
    raftGroupId,
    id,
    jobCount,
    bounds,
    term,
    at,
  }: NonNullable<Page['tally']> & { readonly raftGroupId: GroupId },
  last: ChangeCounts,
): Promise<number> {
  const tally = await run.parts.partitions.retryTally(raftGroupId, id, run.parts)
  const known = Math.max(last.changed, tally.count)
  if (tally.term === term || run.parts.clock.now() - at > FAILOVER_MS_MAX) return known
  if (isDiscard) return Math.max(known, await countDiscarded(run, raftGroupId, bounds, id))
  return Math.max(known, jobCount - last.skipped - (await countDiscarded(run, raftGroupId, bounds)))
}

function isTarget(change: BulkChange, job: JobReport): boolean {
  return !change.isSkipped(job) && change.isNeeded?.(job) !== false
}

function scopeOf(job: JobReport, page: Page | undefined): FailureScope {
  return {
    tallyId: page?.tally?.id,
    attemptAtMax: Math.max(attemptTimeOf(job), job.startedAt ?? 0) || undefined,
  }
}

function attemptTimeOf({ startedAt, finishedAt }: JobReport): number {
  return Math.ceil(finishedAt ?? startedAt ?? 0)
}

export function hasMessage({ key, sizeBytes }: JobReport): boolean {
  return key !== undefined || sizeBytes !== undefined
}

export function ignoring(...codes: readonly BrokerError['code'][]): (error: unknown) => undefined {
  return (error) => {
    if (error instanceof BrokerError && codes.includes(error.code)) return undefined
    throw error
  }
}
