import {
  formatJobCursor,
  type JobCursor,
  type JobListRequest,
  type JobReport,
  type JobView,
} from '@sluice/contracts'
import type { Task } from '@sluice/foundation'
import type { PartitionInfo } from '@sluice/metadata'
import { type JobViewPage, storedJobView } from './job-view.js'
import { type ReadPage, SCANS_MAX } from './partition-scan.js'

/** The offset at which each order starts in a partition. */
const MERGE_STARTS = { oldest: 0, newest: Number.MAX_SAFE_INTEGER } as const

/** Returns the cursor with which a new list begins. A partition that a cursor omits is read from its start. */
export function firstMergeCursor(kind: keyof typeof MERGE_STARTS): JobCursor {
  return { kind, offsets: [MERGE_STARTS[kind]] }
}

/** The jobs that a partition has returned and the page has not taken yet, and where the partition continues after them. */
interface Source {
  readonly partition: PartitionInfo
  reports: JobReport[]
  next: number | undefined
  nextTimestamp?: number | undefined
}

/**
 * Lists jobs by publish time, by merging a page from each partition, and refilling the page that runs out. If a
 * partition's scan reaches its work limit without finding a job, the other partitions' jobs are still listed up to the
 * publish time that the scan has reached. Among jobs with equal times, the first partition's job comes first, or the
 * last partition's with `prefersLast`.
 */
export async function listByPublishTime(
  request: JobListRequest & { readonly order: 'oldest' | 'newest' },
  partitions: readonly PartitionInfo[],
  read: ReadPage,
  task: Task,
  { prefersLast = false } = {},
): Promise<JobViewPage> {
  const { order, after, countMax } = request
  const isNewest = order === 'newest'
  const offsets = after !== undefined && 'offsets' in after ? after.offsets : []
  const sources = partitions.map((partition, i): Source => ({
    partition,
    reports: [],
    next: i < offsets.length ? offsets[i] : MERGE_STARTS[order],
  }))
  const fill = async (source: Source, limit: number, workDivisor = 1): Promise<void> => {
    const page = await read(source.partition, {
      from: source.next!,
      limit,
      isReversed: isNewest,
      workDivisor,
    })
    source.reports = [...page.jobs]
    source.next = page.next
    source.nextTimestamp = page.nextTimestamp
  }
  const open = sources.filter(({ next }) => next !== undefined)
  await Promise.all(
    open.map((source) =>
      fill(
        source,
        Math.min(Math.ceil((2 * countMax) / open.length), countMax),
        Math.ceil(open.length / SCANS_MAX),
      ),
    ),
  )
  const timeOf = ({ reports, nextTimestamp }: Source) => reports[0]?.timestamp ?? nextTimestamp
  const rankOf = (source: Source): number => (isNewest ? -1 : 1) * timeOf(source)!
  const jobs: JobView[] = []
  for (let refillCount = 0; jobs.length < countMax;) {
    if (task.isDue(Math.ceil(open.length / 16))) await task.yield()
    const filled = open.filter((source) => timeOf(source) !== undefined)
    if (filled.length === 0) break
    if (prefersLast) filled.reverse()
    const first = filled.reduce((best, source) => (rankOf(source) < rankOf(best) ? source : best))
    if (first.reports.length > 0) jobs.push(storedJobView(request, first.partition, first.reports.shift()!))
    if (first.reports.length > 0 || first.next === undefined || jobs.length === countMax) continue
    if (refillCount++ === SCANS_MAX) break
    await fill(first, countMax - jobs.length)
  }
  const rest = sources.map(({ reports: [report], next }) =>
    report === undefined ? next : report.offset + Number(isNewest),
  )
  return rest.every((offset) => offset === undefined)
    ? { jobs }
    : { jobs, next: formatJobCursor({ kind: order, offsets: rest }) }
}
