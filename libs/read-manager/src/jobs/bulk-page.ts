import type { PartitionClient } from '@sluice/broker-client'
import type { BulkJobsRequest, JobIdRequest, JobPage, JobReport, ScanJobsRequest } from '@sluice/contracts'
import type { GroupId, JobSearch } from '@sluice/domain'
import { BulkWalk, type BulkWalkParts } from './bulk-walk.js'
import type { FailedJobs } from './failed-jobs.js'
import { inheritedPage } from './inherited-page.js'
import { withCutoff } from './job-age.js'
import type { CheckScope, JobCommands } from './job-commands.js'
import type { JobDirectory } from './job-directory.js'
import type { JobOwner } from './job-owners.js'
import { scanJobs } from './partition-scan.js'
import type { SharingCheck } from './sharing-check.js'

export interface BulkParts extends BulkWalkParts {
  readonly jobDirectory: JobDirectory
  readonly commands: Pick<JobCommands, 'cancel' | 'retry' | 'discard'>
  readonly failedJobs: FailedJobs
  readonly partitions: PartitionClient
  readonly sharing: SharingCheck
}

/** The state that the steps of one bulk request share. */
export interface BulkRun<Request extends BulkJobsRequest = BulkJobsRequest> {
  readonly parts: BulkParts
  readonly request: Request
  readonly owners: readonly JobOwner[]
  readonly walk: BulkWalk
  readonly checkScope: CheckScope
}

export interface CancelCounts {
  cancelled: number
  cancelling: number
  skipped: number
  /** The other groups that receive a selected delayed job. */
  sharing: readonly string[]
}

interface PageSelection extends Pick<ScanJobsRequest, 'states' | 'includesDeleted' | 'isAgeFromPublish'> {
  readonly limit?: number
  /**
   * Also lists the failed jobs that only a replaced group records. Its successor has not copied them, because their
   * messages were deleted.
   */
  readonly includesInherited?: boolean | undefined
}

/** The number of jobs whose commands run concurrently, so that they share log entries. */
export const JOBS_AT_ONCE = 128
export const PAGE_JOBS_MAX = 1000

/**
 * Begins or resumes the walk of a bulk request.
 * @throws BrokerError INVALID_REQUEST
 */
export async function openWalk(
  parts: BulkParts,
  request: BulkJobsRequest,
  Walk = BulkWalk,
): Promise<BulkWalk> {
  const partitions = await parts.directory.freshPartitions(request.topic)
  const walk = new Walk(parts, withCutoff(parts.clock, request), partitions)
  await walk.start()
  return walk
}

/** Lists the next selected jobs of the walk's page or range, before the offset `to`. */
export async function bulkPage(
  { parts, request, owners, walk }: BulkRun,
  { includesInherited = false, ...selection }: PageSelection,
  to = (walk.page ?? walk.range!).to,
): Promise<{ readonly jobs: JobPage['jobs']; readonly next: number }> {
  const { from, delayedBefore } = walk.range!
  const { groupId } = walk.partition
  const query = {
    limit: JOBS_AT_ONCE,
    isBrief: true,
    ...selection,
    ...searchOf(request),
    cutoffAt: walk.cutoffAt,
    offsets: walk.page?.offsets,
    from,
    delayedBefore,
  }
  const { jobs, next = to } = await scanOwned({ parts, owners }, groupId, query, includesInherited)
  return { jobs: jobs.filter(({ offset }) => offset < to), next: Math.min(next, to) }
}

/**
 * Lists one partition's jobs in the request's group, or in the groups that have taken over its jobs. See
 * `PageSelection` for `includesInherited`.
 */
export function scanOwned(
  { parts, owners }: Pick<BulkRun, 'parts' | 'owners'>,
  raftGroupId: GroupId,
  query: Omit<ScanJobsRequest, 'consumerId'>,
  includesInherited: boolean,
): Promise<JobPage> {
  return owners.length === 1 && !(includesInherited && owners[0]!.predecessors.length > 0)
    ? scanJobs(parts, raftGroupId, { ...query, consumerId: owners[0]!.consumer.id })
    : inheritedPage(parts, raftGroupId, owners, query)
}

export function searchOf({ key, filter, dedupKey, text, search }: JobSearch): JobSearch {
  return { key, filter, dedupKey, text, search }
}

/** Runs a command for each job of a page, and tracks whether it has changed the job. */
export async function commandEach<Result>(
  { request: { topic, group }, walk }: BulkRun,
  jobs: readonly JobReport[],
  command: (request: JobIdRequest, job: JobReport) => Promise<Result>,
  isChange: (result: Result, job: JobReport) => boolean,
  partition = walk.partition.number,
): Promise<Result[]> {
  const run = (job: JobReport): Promise<Result> =>
    walk.track(
      command(
        { topic, group, id: { kind: 'stored', partition, offset: job.offset, timestamp: job.timestamp! } },
        job,
      ),
      (result) => isChange(result, job),
    )
  const results: Result[] = []
  for (const left = [...jobs]; left.length > 0;)
    results.push(...(await allEnded(left.splice(0, JOBS_AT_ONCE).map(run))))
  return results
}

/** Like `Promise.all`, but it waits for every promise to settle before it rejects. */
export async function allEnded<Result>(results: readonly Promise<Result>[]): Promise<Result[]> {
  await Promise.allSettled(results)
  return Promise.all(results)
}
