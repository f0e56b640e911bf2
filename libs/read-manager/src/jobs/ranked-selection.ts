import {
  type DiscardJobsRequest,
  type JobCursor,
  type JobView,
  LIST_CURSOR,
  parseJobId,
  RANKED_JOBS_MAX,
  type RankedCursor,
  type RankedJob,
} from '@sluice/contracts'
import { rankTimeOf } from '@sluice/domain'
import { invariant } from '@sluice/foundation'
import { type BulkRun, searchOf } from './bulk-page.js'
import { firstFinishCursor } from './finished-jobs.js'
import { type JobListParts, listSections, type SectionsRequest } from './job-list.js'
import { firstMergeCursor } from './merged-jobs.js'
import { type Doubt, doubtsAbout, mayHaveDoubts } from './undecided-jobs.js'

export type RankedRun = BulkRun<DiscardJobsRequest> & { readonly parts: JobListParts }

export interface Listed {
  readonly job: RankedJob
  readonly view: JobView
  readonly doubt: Doubt | undefined
}

/**
 * Reads the next page of the newest finished jobs, which `keep` spares, and returns the advanced cursor. The place that
 * this list has reached is the boundary of the selection. Every job from there on stays, so the operation keeps at
 * least `keep` jobs, whatever finishes or is discarded meanwhile. A job with a `Doubt` stays too, but is counted as
 * skipped, and not towards `keep`.
 *
 * A job without a finish time can be newer than any job with one. So `keep` jobs of each kind are spared: first those
 * with a finish time, and then the others.
 * @returns no `next` if no job is left to select
 */
export async function spareNewest(
  run: RankedRun,
  cursor: RankedCursor,
): Promise<{ readonly next?: RankedCursor; readonly skippedCount: number }> {
  const countMax = Math.min(cursor.spareCount, RANKED_JOBS_MAX)
  const { listed, next } = await listPage(run, {
    order: 'finished',
    after: cursor.list,
    countMax,
    ...(run.request.ranking?.ignoresLater === true && { cutoffAt: run.walk.cutoffAt, agesAcks: true }),
    isBrief: true,
  })
  const hasTimes = cursor.list?.kind !== 'newest'
  const { boundary } = cursor
  const untimed = {
    spareCount: run.request.ranking!.keepCount,
    list: firstMergeCursor('newest'),
  }
  let { spareCount } = cursor
  let skippedCount = 0
  for (const [i, { job, doubt }] of listed.entries()) {
    if (hasTimes && job.finishedAt === 0) continue
    if (doubt !== undefined) skippedCount++
    else if (--spareCount === 0) {
      if (hasTimes) return { next: { ...untimed, boundary: job }, skippedCount }
      return {
        next: { spareCount, boundary, sparedFrom: sparedOffsets(run, listed.slice(i + 1), next) },
        skippedCount,
      }
    }
  }
  if (hasTimes)
    return { next: next?.kind === 'finished' ? { spareCount, list: next } : untimed, skippedCount }
  if (next !== undefined) return { next: { spareCount, boundary, list: next }, skippedCount }
  return {
    ...(boundary && { next: { spareCount: 0, boundary, sparedFrom: sparedOffsets(run, [], next) } }),
    skippedCount,
  }
}

/**
 * Returns the boundary among the jobs without a finish time. Publish times need not ascend, so only offsets can separate
 * the spared jobs from the others.
 * @param rest the jobs of the page that are not spared
 * @param next where the list continues after them
 */
function sparedOffsets(
  { walk }: RankedRun,
  rest: readonly Listed[],
  next: JobCursor | undefined,
): readonly number[] {
  const pageEnds = next?.kind === 'newest' ? next.offsets : []
  const offsets = new Map<number, number>(
    Array.from(walk.ends.keys(), ({ number }, i) => [number, pageEnds[i] ?? 0]),
  )
  for (const { job } of rest)
    offsets.set(job.partition, Math.max(offsets.get(job.partition)!, job.offset + 1))
  return [...offsets.values()]
}

/**
 * Lists the next jobs to discard, earliest finished first. It omits the jobs that `keep` spares (those from the
 * cursor's `boundary` or `sparedFrom` on), and those that were published after the operation began.
 * @returns the jobs, and where the list continues, unless it has ended
 */
export async function selectEarliest(
  run: RankedRun,
  { boundary, sparedFrom, list }: RankedCursor,
  { isBrief }: { readonly isBrief: boolean },
): Promise<{ readonly listed: readonly Listed[]; readonly next: JobCursor | undefined }> {
  const { cutoffAt, left = Infinity, ends } = run.walk
  const countMax = Math.min(left, RANKED_JOBS_MAX)
  const order = 'earliest-finished'
  const query = { order, after: list, countMax, cutoffAt, agesAcks: true, isBrief } as const
  const sparesRanked = sparedFrom !== undefined && boundary === undefined
  const page = await listPage(run, { ...query, rankedTo: sparesRanked ? 0 : boundary?.finishedAt })
  const endsByNumber = new Map(Array.from(ends, ([{ number }, end]) => [number, end]))
  const untimedEnds = new Map(
    Array.from(endsByNumber, ([number, end], i) => [number, Math.min(end, sparedFrom?.[i] ?? end)]),
  )
  const isSelected = ({ job }: Listed): boolean =>
    job.finishedAt === 0
      ? job.offset < (untimedEnds.get(job.partition) ?? 0)
      : job.offset < (endsByNumber.get(job.partition) ?? 0) &&
        !sparesRanked &&
        (boundary === undefined || isEarlier(job, boundary))
  const listed = page.listed.filter(isSelected)
  // The list ends at an unselected job that has a finish time, because all later jobs are spared too, or have finished
  // after the operation began. A job without a finish time does not end the list, because publish times need not
  // ascend.
  if (page.listed.some((one) => one.job.finishedAt > 0 && !isSelected(one)))
    return { listed, next: undefined }
  if (page.next?.kind !== 'oldest') return { listed, next: page.next }
  // Each partition's list stops at its spared jobs, or where the partition ended when the operation began. On a busy
  // queue, the list would otherwise follow the new jobs forever.
  const positions = page.next.offsets
  const offsets = [...untimedEnds.values()].map((end, i) => {
    const offset = i < positions.length ? positions[i] : 0
    return offset !== undefined && offset < end ? offset : undefined
  })
  const hasMore = offsets.some((offset) => offset !== undefined)
  return { listed, next: hasMore ? { kind: 'oldest', offsets } : firstFinishCursor(order) }
}

async function listPage(
  run: RankedRun,
  query: Pick<
    SectionsRequest,
    'order' | 'after' | 'countMax' | 'cutoffAt' | 'agesAcks' | 'rankedTo' | 'isBrief'
  >,
): Promise<{ readonly listed: readonly Listed[]; readonly next: JobCursor | undefined }> {
  const { parts, request } = run
  const { topic, group, states, key } = request
  const selection = { topic, group, states, ...searchOf(request), key, skipCount: 0, includesData: false }
  // Jobs in doubt count towards neither `keep` nor `limit`, so small pages could take very many steps to pass them.
  const withDoubts = mayHaveDoubts(run) && { includesDeleted: true, countMax: RANKED_JOBS_MAX }
  const { jobs, next } = await listSections(parts, { ...selection, ...query, ...withDoubts })
  const doubts = await doubtsAbout(run, jobs)
  return {
    listed: jobs.map((view) => ({ job: rankedJobOf(view), view, doubt: doubts.get(view) })),
    next: next === undefined ? undefined : LIST_CURSOR.parse(next, 'after').position,
  }
}

function rankedJobOf({ job_id, topic, state, started_at, finished_at }: JobView): RankedJob {
  const id = parseJobId(job_id, topic)
  invariant(id.kind === 'stored', 'a completed or failed job in a list has the id of its position')
  const finishedAt = rankTimeOf({ state, startedAt: started_at, finishedAt: finished_at }) ?? 0
  return {
    partition: id.partition,
    offset: id.offset,
    timestamp: id.timestamp,
    finishedAt: Math.ceil(finishedAt),
  }
}

/** Returns true if `a` finished before `b`. As in a list by finish time, ties go by offset, and then by partition. */
function isEarlier(a: RankedJob, b: RankedJob): boolean {
  return (a.finishedAt - b.finishedAt || a.offset - b.offset || a.partition - b.partition) < 0
}
