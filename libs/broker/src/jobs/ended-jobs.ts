import type { FilterMatcher } from '@sluice/domain'
import type { Task } from '@sluice/foundation'
import { type ConsumerLeases, type JobStatus, leasesIn, offsetsOfLease } from '@sluice/partition'
import type { JobMessages } from '../delivery/reading/job-messages.js'
import type { OutcomeReads } from './outcome-reads.js'

/** The work of one call. */
const READ = { countMax: 1024, loadsMax: 32 } as const

export interface EndedJob extends JobStatus {
  readonly offset: number
}

/** The jobs of a range, in offset order, and complete up to `to`. */
interface EndedJobs {
  readonly jobs: readonly EndedJob[]
  readonly to: number
}

interface Reads {
  readonly messages: JobMessages
  readonly outcomes: OutcomeReads
  readonly task: Task
  /** Selects the failures. Every cancellation is returned, because a later group can have a wider filter. */
  readonly matcher: FilterMatcher | undefined
}

/**
 * Reads the first cancelled and failed jobs of [from, to), for a consumer that has an outcome log. It always advances.
 * @param leases is used only before the first `await`
 */
export async function endedJobs(
  { messages, outcomes, task, matcher }: Reads,
  leases: ConsumerLeases,
  { from, to }: { readonly from: number; readonly to: number },
): Promise<EndedJobs> {
  if (from >= to) return { jobs: [], to }
  const found = new Set<number>()
  const nextCancelled = (offset: number): number => leases.outcomeLog?.cancelled.next(offset) ?? Infinity
  for (let at = nextCancelled(from); at < to && found.size <= READ.countMax; at = nextCancelled(at + 1))
    found.add(at)
  const cancelled = new Set(found)
  for (const lease of leasesIn(leases, ['failed'], { from, to })) {
    if (found.size > cancelled.size + READ.countMax) break
    if (lease.state === 'parked')
      for (const at of offsetsOfLease(lease, { from, to }, READ.countMax + 1)) found.add(at)
  }
  const failed = await outcomes.page({ from, to, states: ['failed'], countMax: READ.countMax })
  for (const { offset } of failed.outcomes) found.add(offset)
  const offsets = [...found].filter((offset) => offset < failed.next).sort((a, b) => a - b)
  const loadCount = (): number => messages.loadCount + outcomes.loadCount
  const loadsMax = loadCount() + READ.loadsMax
  const jobs: EndedJob[] = []
  outcomes.expect(offsets)
  for (const [place, offset] of offsets.entries()) {
    if (task.isDue()) await task.yield()
    if (place === READ.countMax || loadCount() >= loadsMax) return { jobs, to: offset }
    const status = await outcomes.withStatus({ offset }, await messages.read(offset), (statusOf) =>
      statusOf({}),
    )
    // A cancellation outlasts a message that compaction has removed.
    if (cancelled.has(offset)) jobs.push({ ...status, state: 'cancelled', offset })
    else if (status.state === 'failed' && !messages.isRejected(offset, matcher))
      jobs.push({ ...status, offset })
  }
  return { jobs, to: failed.next }
}
