import {
  type CompletedDiscard,
  type DiscardJobsRequest,
  formatJobId,
  type JobReport,
  type RankedCursor,
  type RankedJob,
  type ResponseOf,
} from '@sluice/contracts'
import { BrokerError } from '@sluice/domain'
import { systemRandom } from '@sluice/foundation'
import type { PartitionInfo } from '@sluice/metadata'
import { allEnded, scanOwned } from './bulk-page.js'
import { bulkResponse } from './bulk-response.js'
import { discardCompleted } from './completed-jobs.js'
import { discardFailures } from './failure-discards.js'
import { MERGED_PARTITIONS_MAX } from './job-list.js'
import { findOwners } from './job-owners.js'
import { type Listed, type RankedRun, selectEarliest, spareNewest } from './ranked-selection.js'

type Response = Omit<ResponseOf<'discardJobs'>, 'status'>
type JobNames = NonNullable<Response['jobs']>[number]
type Page = NonNullable<RankedCursor['page']>

/** What has become of the jobs of a page, or of those in one partition. */
interface Discarded {
  readonly jobs: ReadonlyMap<RankedJob, CompletedDiscard>
  readonly skippedCount: number
}

const PARTITIONS_AT_ONCE = 32

/**
 * Discards the next selected jobs, in the order of their finish times. A request discards only the page that its cursor names,
 * and then names the next one. A resent request therefore discards no further job, and reports the same ones.
 * @throws BrokerError INVALID_REQUEST
 */
export async function discardRanked(
  run: RankedRun,
  { keepCount, returnsJobs }: NonNullable<DiscardJobsRequest['ranking']>,
): Promise<Response> {
  const { parts, request, walk } = run
  checkPartitionCount(run)
  walk.ranked ??= { spareCount: keepCount }
  let jobs: readonly JobNames[] = []
  let [discarded, skipped] = [0, 0]
  const report = (names: readonly JobNames[]): void => {
    discarded += names.length
    if (returnsJobs) jobs = [...jobs, ...names]
  }
  /**
   * Takes one step: it discards the cursor's page, passes jobs that `keep` spares, or selects the next page. Returns
   * false if the request must end.
   */
  const step = async (cursor: RankedCursor): Promise<boolean> => {
    const { page, boundary, sparedFrom } = cursor
    if (page !== undefined) {
      const result = await discardPage(run, page)
      report(page.jobs.flatMap((job) => namesOf(request.topic, job, result.jobs.get(job))))
      skipped += result.skippedCount
      moveTo(run, cursor.list && { ...cursor, page: undefined })
    } else if (cursor.spareCount > 0) {
      const { next, skippedCount } = await spareNewest(run, cursor)
      skipped += skippedCount
      moveTo(run, next)
    } else {
      const { listed, next } = await selectEarliest(run, cursor, {
        isBrief: !(request.isDryRun && returnsJobs),
      })
      const passed = walk.take(listed, isTarget)
      const taken = passed.filter(isTarget)
      skipped += passed.length - taken.length
      const rest = { spareCount: 0, boundary, sparedFrom, list: next }
      if (request.isDryRun || taken.length === 0) {
        report(taken.map(({ view }) => listedNamesOf(view)))
        moveTo(run, next && rest)
        return jobs.length === 0
      }
      const tally = { id: systemRandom().below(2 ** 31), at: Math.round(parts.clock.now()) }
      moveTo(run, { ...rest, page: { ...tally, jobs: taken.map(({ job }) => job) } })
      return false
    }
    return true
  }
  return bulkResponse(
    run,
    () => ({ discarded, skipped, ...(returnsJobs && { jobs }) }),
    async () => {
      while (walk.range !== undefined && (await walk.pace())) if (!(await step(walk.ranked!))) break
    },
  )
}

function isTarget({ doubt }: Listed): boolean {
  return doubt !== 'skipped'
}

function checkPartitionCount({ walk }: RankedRun): void {
  if (walk.ends.size > MERGED_PARTITIONS_MAX)
    throw new BrokerError(
      'INVALID_REQUEST',
      `A bulk discard with completed jobs, keep, finished_by, order or return_jobs supports up to ${MERGED_PARTITIONS_MAX} partitions. Discard the jobs by their ids, or with their acks.`,
      { outcome: 'no' },
    )
}

/** Moves the walk to this cursor, or ends the operation if there is none. */
function moveTo({ walk }: RankedRun, cursor: RankedCursor | undefined): void {
  walk.ranked = cursor
  if (cursor === undefined) walk.end()
}

async function discardPage(run: RankedRun, page: Page): Promise<Discarded> {
  const shares = new Map<number, RankedJob[]>()
  for (const job of page.jobs) {
    if (!shares.has(job.partition)) shares.set(job.partition, [])
    shares.get(job.partition)!.push(job)
  }
  const discardShare = (partition: PartitionInfo): Promise<Discarded> => {
    const jobs = shares.get(partition.number)!.toSorted((a, b) => a.offset - b.offset)
    return discardIn(run, partition, { ...page, jobs })
  }
  const results: Discarded[] = []
  for (const left = [...run.walk.ends.keys()].filter(({ number }) => shares.has(number)); left.length > 0;)
    results.push(...(await allEnded(left.splice(0, PARTITIONS_AT_ONCE).map(discardShare))))
  return {
    jobs: new Map(results.flatMap(({ jobs }) => [...jobs])),
    skippedCount: results.reduce((sum, { skippedCount }) => sum + skippedCount, 0),
  }
}

/**
 * Discards a page's jobs in one partition, the failed ones first. The request that discards the completed jobs then
 * names every job of the page, because its response also reports those that an earlier attempt has discarded.
 */
async function discardIn(
  run: RankedRun,
  partition: PartitionInfo,
  { jobs, ...tally }: Page,
): Promise<Discarded> {
  const { parts, owners, walk } = run
  const byOffset = new Map(jobs.map((job) => [job.offset, job]))
  const failed = (await failedAmong(run, partition, jobs)).filter(
    ({ offset, startedAt = 0 }) => startedAt <= byOffset.get(offset)!.finishedAt,
  )
  // A job whose dead letter may not be stored yet is skipped, because that dead letter would make the job failed again
  // after the discard.
  const moved = failed.filter(({ isUnmoved }) => isUnmoved !== true)
  const failures = await discardFailures(run, partition, moved, ({ offset }) => ({
    tallyId: tally.id,
    attemptAtMax: byOffset.get(offset)!.finishedAt || undefined,
  }))
  const positions = jobs.map(({ offset }) => ({ offset }))
  const found = await findOwners(parts, owners, partition.groupId, positions)
  const results = new Map<RankedJob, CompletedDiscard>()
  for (const owner of new Set(found)) {
    const owned = jobs.filter((_, i) => found[i] === owner)
    const discarding = discardCompleted(parts, owner, partition.groupId, {
      jobs: owned,
      tally,
      cutoffAt: walk.cutoffAt,
      includesHeaders: run.request.ranking?.returnsJobs,
    })
    const own = await walk.track(discarding, (all) =>
      [...all.values()].some(({ result }) => result === 'done'),
    )
    for (const [job, result] of own) results.set(job, result)
  }
  for (const { offset } of moved.filter((_, i) => failures[i] === true))
    results.set(byOffset.get(offset)!, { ...results.get(byOffset.get(offset)!), result: 'done' })
  return { jobs: results, skippedCount: failed.length - failures.filter((one) => one !== undefined).length }
}

/** @param jobs in ascending order */
async function failedAmong(
  run: RankedRun,
  { groupId }: PartitionInfo,
  jobs: readonly RankedJob[],
): Promise<readonly JobReport[]> {
  const failed: JobReport[] = []
  if (!run.request.states.includes('failed')) return failed
  const offsets = jobs.map(({ offset }) => offset)
  const query = {
    states: ['failed'],
    offsets,
    limit: offsets.length,
    isBrief: true,
    includesDeleted: true,
  } as const
  for (let from = 0; from <= offsets.at(-1)!;) {
    const page = await scanOwned(run, groupId, { ...query, from }, true)
    failed.push(...page.jobs)
    from = page.next ?? Infinity
  }
  return failed
}

/** Returns the response's entry for a discarded job (its ids, dedup key and headers), or no entry for any other job. */
function namesOf(
  topic: RankedRun['request']['topic'],
  job: RankedJob,
  discard: CompletedDiscard | undefined,
): readonly JobNames[] {
  if (discard?.result !== 'done') return []
  const job_id = formatJobId({ kind: 'stored', ...job }, topic)
  const { receiptId, dedupKey, headers } = discard
  return [
    { ...listedNamesOf({ job_id, receipt_id: receiptId, dedup_key: dedupKey }), ...(headers && { headers }) },
  ]
}

function listedNamesOf({
  job_id,
  receipt_id = job_id,
  dedup_key,
}: Pick<JobNames, 'job_id'> & Partial<Record<'receipt_id' | 'dedup_key', string | undefined>>): JobNames {
  return {
    job_id,
    ...(receipt_id !== job_id && { receipt_id }),
    ...(dedup_key !== undefined && { dedup_key }),
  }
}
