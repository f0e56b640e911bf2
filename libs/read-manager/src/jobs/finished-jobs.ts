import {
  type FinishCursor,
  formatJobCursor,
  type JobListRequest,
  type JobView,
  type RankedJobs,
  type RankJobsRequest,
} from '@sluice/contracts'
import { compareRanks, rankBefore, rankTimeOf, searchesContent } from '@sluice/domain'
import { systemRandom, type Task } from '@sluice/foundation'
import type { PartitionInfo } from '@sluice/metadata'
import type { CancelledDelays, RankedViews } from './cancelled-delays.js'
import { type JobViewPage, storedJobView } from './job-view.js'
import { RANKS_MAX, READ_AT_ONCE, readOffsets, type ReadPage, SCANS_MAX } from './partition-scan.js'

/** One consumer's finished jobs in one partition. */
export interface RankSource {
  readonly partition: PartitionInfo
  rank(query: Omit<RankJobsRequest, 'consumerId' | 'states'>): Promise<RankedJobs>
}

type Place = Pick<FinishCursor, 'rank' | 'partition'>

interface Candidate extends Place {
  /** The job's partition. Absent for a job that was cancelled while delayed. */
  readonly source?: PartitionInfo
  /**
   * The job's status. It is absent until the job has been read, and `null` if the list does not select the job, or if
   * the job has finished again since it was ranked.
   */
  view?: JobView | null
}

type ComparePlaces = (a: Place, b: Place) => number

/** Returns the cursor with which a new list begins. */
export function firstFinishCursor(kind: FinishCursor['kind']): FinishCursor {
  const time = kind === 'finished' ? Number.MAX_SAFE_INTEGER : 0
  return { kind, listId: systemRandom().below(2 ** 31), rank: [time, 0], partition: 0 }
}

/**
 * Lists the jobs that have a finish time, in the order of the cursor. It merges the leaders' ranks, each of which is a finish time
 * and an offset, and then reads those jobs in order until the page is full. The cursor is a place in that order, so
 * jobs that finish later shift no page.
 */
export async function listByFinishTime(
  request: JobListRequest,
  cursor: FinishCursor,
  sources: readonly RankSource[],
  read: ReadPage,
  task: Task,
  cancelled?: Pick<CancelledDelays, 'rank'>,
): Promise<JobViewPage> {
  const { countMax, cutoffAt } = request
  const isSearch = request.key !== undefined || searchesContent(request)
  const wanted = isSearch ? SCANS_MAX * READ_AT_ONCE : countMax + 1
  const unstored = await cancelled?.rank(request, cursor.rank, wanted)
  const { candidates, end } = await rank(sources, cursor, { wanted, cutoffAt }, unstored, task)
  const jobs: JobView[] = []
  let passed = 0
  let size = isSearch ? READ_AT_ONCE : countMax
  for (let round = 1; round <= SCANS_MAX && passed < candidates.length && jobs.length < countMax; round++) {
    if (task.isDue(size)) await task.yield()
    // If the page has not advanced before the last round, that round reads only the first job, so that the cursor
    // moves.
    if (round === SCANS_MAX && passed === 0) size = 1
    const batch = candidates.filter(({ view }) => view === undefined).slice(0, size)
    await readReports(request, batch, read, task)
    const readCount = batch.filter(({ view }) => view !== undefined).length
    if (readCount < batch.length) size = Math.ceil(readCount / 2)
    for (; candidates[passed]?.view !== undefined && jobs.length < countMax; passed++) {
      const { view } = candidates[passed]!
      if (view) jobs.push(view)
    }
  }
  const next = passed < candidates.length ? candidates[passed - 1]! : end
  return { jobs, ...(next && { next: formatJobCursor({ ...cursor, ...next }) }) }
}

/**
 * Returns the places of the next finished jobs after the list's cursor, in order. They are complete up to the returned
 * `end`, which is `undefined` if no other jobs follow.
 */
async function rank(
  sources: readonly RankSource[],
  cursor: FinishCursor,
  { wanted, cutoffAt }: { readonly wanted: number; readonly cutoffAt: number | undefined },
  unstored: RankedViews | undefined,
  task: Task,
): Promise<{ readonly candidates: readonly Candidate[]; readonly end: Place | undefined }> {
  const limit = Math.min(wanted, Math.ceil(RANKS_MAX / sources.length))
  const isReversed = cursor.kind === 'earliest-finished'
  const comparePartitions = (a: number, b: number): number => (isReversed ? a - b : b - a)
  const comparePlaces: ComparePlaces = (a, b) =>
    compareRanks(a.rank, b.rank, isReversed) || comparePartitions(a.partition, b.partition)
  const workDivisor = Math.ceil(sources.length / SCANS_MAX)
  const query = { listId: cursor.listId, limit, workDivisor, cutoffAt, ...(isReversed && { isReversed }) }
  const pages = await Promise.all(
    sources.map(async (source) => {
      const partition: number = source.partition.number
      const before =
        comparePartitions(cursor.partition, partition) < 0 ? rankBefore(cursor.rank, isReversed) : cursor.rank
      const { ranks, next } = await source.rank({ ...query, before })
      if (task.isDue(ranks.length)) await task.yield()
      return {
        found: ranks.map((one): Candidate => ({ rank: one, partition, source: source.partition })),
        ends: next === undefined ? [] : [{ rank: next, partition }],
      }
    }),
  )
  if (unstored !== undefined)
    pages.push({
      found: unstored.jobs.map((job) => ({ ...job, partition: 0 })),
      ends: unstored.end === undefined ? [] : [{ rank: unstored.end, partition: 0 }],
    })
  const [end] = pages.flatMap(({ ends }) => ends).sort(comparePlaces)
  const lists = pages.map(({ found }) =>
    found.filter((place) => end === undefined || comparePlaces(place, end) <= 0),
  )
  const candidates = await task.run(merge(lists, comparePlaces))
  return { candidates, end: end !== undefined && comparePlaces(end, cursor) < 0 ? cursor : end }
}

/** Merges the lists in pairs, so that no step sorts more than two. It drops duplicates, because a takeover copies outcomes. */
function* merge(lists: Candidate[][], comparePlaces: ComparePlaces): Generator<number, readonly Candidate[]> {
  do {
    const pair = lists.splice(0, 2).flat()
    yield pair.length
    lists.push(
      pair.sort(comparePlaces).filter((place, i) => i === 0 || comparePlaces(pair[i - 1]!, place) < 0),
    )
  } while (lists.length > 1)
  return lists[0]!
}

async function readReports(
  request: JobListRequest,
  batch: readonly Candidate[],
  read: ReadPage,
  task: Task,
): Promise<void> {
  const partitions = new Map(batch.map(({ source }) => [source!, [] as Candidate[]]))
  for (const candidate of batch) partitions.get(candidate.source!)!.push(candidate)
  await Promise.all(
    Array.from(partitions, async ([partition, own]) => {
      const offsets = own.map((one) => one.rank[1])
      const reportAt = await readOffsets(read, partition, { offsets, workDivisor: partitions.size }, task)
      for (const candidate of own) {
        const [time, offset] = candidate.rank
        const report = reportAt(offset)
        // A job that has finished again since it was ranked is left out, because it now has another place.
        if (report !== undefined)
          candidate.view =
            report !== null && rankTimeOf(report) === time ? storedJobView(request, partition, report) : null
      }
    }),
  )
}
