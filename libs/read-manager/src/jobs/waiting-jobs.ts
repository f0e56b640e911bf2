import {
  type DeliveryCursor,
  formatJobCursor,
  type JobListRequest,
  type JobReport,
  type JobView,
  type RankedWaitingJobs,
} from '@sluice/contracts'
import { ALL_PRIORITIES, compareUrgency, type DeliveryRank, searchesContent } from '@sluice/domain'
import { invariant, type Task } from '@sluice/foundation'
import type { PartitionInfo } from '@sluice/metadata'
import { type JobViewPage, storedJobView } from './job-view.js'
import { RANKS_MAX, READ_AT_ONCE, readOffsets, type ReadPage, SCANS_MAX } from './partition-scan.js'

/** The latest due time that fits into a cursor, whose times have at most 15 digits. */
const DUE_AT_MAX = 10 ** 15 - 1

/** One consumer's waiting jobs in one partition. */
export interface WaitingSource {
  readonly partition: PartitionInfo
  readonly isFiltered: boolean
  readonly read: ReadPage
  rank(query: { readonly after: DeliveryRank; readonly limit: number }): Promise<RankedWaitingJobs>
}

interface Candidate extends DeliveryRank {
  /** The job's status. It is absent until the job has been read, and `null` if the list does not select the job. */
  report?: JobReport | null | undefined
}

/** The waiting jobs whose order one source has reported, and that the page has not listed or skipped yet. */
interface Queue {
  readonly source: WaitingSource
  /** The jobs in reverse order, so that the next one is at the end of the array. */
  readonly candidates: Candidate[]
  readonly hasMore: boolean
  passed: DeliveryRank | undefined
}

/** Returns the cursor with which a new list begins at this cluster time. */
export function firstDeliveryCursor(kind: DeliveryCursor['kind'], now: number): DeliveryCursor {
  const urgency =
    kind === 'delivery'
      ? { dueAt: 0, priority: ALL_PRIORITIES.max }
      : { dueAt: DUE_AT_MAX, priority: ALL_PRIORITIES.min }
  return { kind, startedAt: Math.ceil(now), urgency, offsets: [] }
}

/**
 * Lists waiting and retrying jobs in the order of their delivery, or in its reverse. It merges the leaders' ranks by
 * urgency, and reads the jobs, whose publish times decide between partitions. The list's cursor is an urgency (a
 * priority and a due time) and each source's last offset with that urgency, so it does not depend on a leader.
 */
export async function listByDelivery(
  request: JobListRequest,
  cursor: DeliveryCursor,
  sources: readonly WaitingSource[],
  task: Task,
): Promise<JobViewPage> {
  const { countMax } = request
  const sign = cursor.kind === 'delivery' ? 1 : -1
  const isSearch =
    (request.key ?? request.cutoffAt) !== undefined ||
    searchesContent(request) ||
    sources.some(({ isFiltered }) => isFiltered)
  const limit = Math.min(
    isSearch ? SCANS_MAX * READ_AT_ONCE : countMax,
    Math.ceil(RANKS_MAX / sources.length),
  )
  const queues = await Promise.all(
    sources.map(async (source, i): Promise<Queue> => {
      const offset = cursor.offsets[i] ?? (sign === 1 ? -1 : Number.MAX_SAFE_INTEGER)
      const after = { ...cursor.urgency, offset }
      const { ranks, hasMore } = await source.rank({ after, limit })
      if (task.isDue(ranks.length)) await task.yield()
      return {
        source,
        candidates: ranks.toReversed(),
        hasMore,
        passed: cursor.offsets[i] === undefined ? undefined : after,
      }
    }),
  )
  const jobs: JobView[] = []
  let last: DeliveryRank | undefined
  let size = isSearch ? READ_AT_ONCE : countMax
  for (let round = 0; jobs.length < countMax;) {
    if (task.isDue(Math.ceil(queues.length / 16))) await task.yield()
    const queue = nextQueue(queues, sign)
    if (queue === undefined) break
    const { report } = queue.candidates.at(-1)!
    if (report === undefined) {
      if (++round > SCANS_MAX) break
      // If the page has not advanced before the last round, that round reads only each queue's next job, so that the
      // list's cursor moves.
      const isStuck = round === SCANS_MAX && last === undefined
      const batch = await readNext(queues, isStuck ? 0 : size, sign, task)
      // A leader that stops early may not have reached the most urgent jobs, so the next round asks for fewer.
      const readCount = batch.filter((candidate) => candidate.report !== undefined).length
      if (readCount < batch.length) size = Math.ceil(readCount / 2)
      continue
    }
    last = queue.passed = queue.candidates.pop()!
    if (report !== null) jobs.push(storedJobView(request, queue.source.partition, report))
    // The queue's next job is unknown, and may precede all others.
    if (queue.candidates.length === 0 && queue.hasMore) break
  }
  if (queues.every(({ candidates, hasMore }) => candidates.length === 0 && !hasMore)) return { jobs }
  invariant(last !== undefined, 'a page passes at least one job')
  const urgency = { dueAt: last.dueAt, priority: last.priority }
  const offsets = queues.map(({ passed }) =>
    passed && compareUrgency(passed, urgency) === 0 ? passed.offset : undefined,
  )
  return { jobs, next: formatJobCursor({ ...cursor, urgency, offsets }) }
}

/**
 * Returns the queue with the next job. Among equally urgent jobs, a job without a report comes first, because its
 * publish time is unknown.
 */
function nextQueue(queues: readonly Queue[], sign: 1 | -1): Queue | undefined {
  const timeOf = ({ report }: Candidate): number => (report ? sign * report.timestamp! : -Number.MAX_VALUE)
  let best: Queue | undefined
  for (const queue of sign === 1 ? queues : queues.toReversed()) {
    const [own, other] = [queue.candidates.at(-1), best?.candidates.at(-1)]
    if (own === undefined) continue
    if (other === undefined || (sign * compareUrgency(own, other) || timeOf(own) - timeOf(other)) < 0)
      best = queue
  }
  return best
}

/** Reads the next unread job of every queue, and about `count` of the most urgent ones. Returns the jobs that it has asked for. */
async function readNext(
  queues: readonly Queue[],
  count: number,
  sign: 1 | -1,
  task: Task,
): Promise<readonly Candidate[]> {
  const open = queues.filter(({ candidates }) => candidates.length > 0)
  const unread = open.flatMap((queue) => {
    const next = queue.candidates
      .filter(({ report }) => report === undefined)
      .slice(-Math.max(count, 1))
      .reverse()
    return next.map((candidate, place) => ({ queue, candidate, place }))
  })
  if (task.isDue(unread.length)) await task.yield()
  unread.sort((a, b) => sign * compareUrgency(a.candidate, b.candidate) || a.place - b.place)
  // With several queues, twice `count` jobs are read, because the jobs of one urgency can be spread unevenly over them.
  const wanted = unread.filter(({ place }, i) => place === 0 || i < (open.length > 1 ? 2 * count : count))
  const batches = new Map(wanted.map(({ queue }) => [queue.source, [] as Candidate[]]))
  for (const { queue, candidate } of wanted) batches.get(queue.source)!.push(candidate)
  await Promise.all(
    Array.from(batches, async ([{ read, partition }, batch]) => {
      const offsets = batch.map(({ offset }) => offset)
      const reportAt = await readOffsets(read, partition, { offsets, workDivisor: batches.size }, task)
      for (const candidate of batch) candidate.report = reportAt(candidate.offset)
    }),
  )
  return wanted.map(({ candidate }) => candidate)
}
