import { groupBy } from '../harness/grouping.js'
import { isFinal, type JobReport, type Violation } from '../workload/history.js'

/** A delivery of a job. Its lease began between the request and the response. */
interface Lease {
  readonly job: string
  /** The partition and the key. */
  readonly key: string
  readonly askedMs: number
  readonly atMs: number
  /** The time until which the lease was certainly neither settled nor expired. */
  readonly heldUntilMs: number
}

/** A handler returned, and its ack may have reached the cluster from `atMs` on. */
export interface Completion {
  readonly job: string
  readonly result: unknown
  readonly atMs: number
}

/** What the clients of one group saw between two seeks or redrives. */
interface JobHistory {
  readonly leases: readonly Lease[]
  readonly completions: readonly Completion[]
  readonly reports: readonly JobReport[]
  readonly cancelRequests: ReadonlySet<string>
  readonly deadLetters: ReadonlySet<string>
  readonly keyConcurrency: number | undefined
}

/** One event counts as later than another only if its request followed the other's response, so no delay causes a violation. */
export function* checkJobs(history: JobHistory): Iterable<Violation> {
  const byJob = ({ job }: { readonly job: string }): string => job
  const leases = groupBy(history.leases, byJob)
  const completions = groupBy(history.completions, byJob)
  for (const [job, reports] of groupBy(history.reports, byJob)) {
    const own = {
      ...history,
      reports,
      leases: leases.get(job) ?? [],
      completions: completions.get(job) ?? [],
    }
    for (const [check, what] of checkJob(own)) yield { check, detail: `job ${job} ${what}` }
  }
  yield* checkKeyConcurrency(history)
}

function* checkJob(own: JobHistory): Iterable<readonly [check: string, what: string]> {
  const { reports, leases, completions, cancelRequests, deadLetters } = own
  if (reports.some(({ state }) => state === 'unknown')) yield ['job-unknown', 'was reported as unknown']
  const first = reports.find(isFinal)
  if (first === undefined) return
  const { job, state, result, atMs } = first
  const other = reports.find(
    (one) => (isFinal(one) || one.askedMs > atMs) && (one.state !== state || one.result !== result),
  )
  if (other !== undefined) yield ['job-changed', `was ${described(first)}, and then ${described(other)}`]
  const results = completions.filter((one) => one.atMs <= atMs).map((one) => one.result)
  if (state === 'completed' && results.length === 0)
    yield ['job-false-outcome', 'was reported as completed before any handler completed it']
  else if (state === 'completed' && !results.includes(result))
    yield ['job-result', `was ${described(first)}, but its handlers returned ${JSON.stringify(results)}`]
  if (state === 'failed' && !deadLetters.has(job))
    yield ['job-false-outcome', 'was reported as failed, but has no dead letter']
  if (state === 'cancelled' && !cancelRequests.has(job))
    yield ['job-false-outcome', 'was reported as cancelled, but no client cancelled it']
  if (leases.some(({ askedMs }) => askedMs > atMs))
    yield ['job-redelivered', `was delivered after it was reported as ${state}`]
}

function* checkKeyConcurrency({ leases, keyConcurrency }: JobHistory): Iterable<Violation> {
  if (keyConcurrency === undefined) return
  for (const [key, own] of groupBy(leases, (lease) => lease.key)) {
    let held: readonly Lease[] = []
    for (const lease of own.toSorted((a, b) => a.atMs - b.atMs)) {
      held = [...held, lease].filter(({ heldUntilMs }) => heldUntilMs > lease.atMs)
      if (held.length <= keyConcurrency) continue
      const jobs = held.map(({ job }) => job).join(', ')
      yield {
        check: 'key-concurrency',
        detail: `${key} allows ${keyConcurrency} leases, but had ${jobs} at once`,
      }
      break
    }
  }
}

function described({ state, result }: JobReport): string {
  return state === 'completed' ? `completed with the result ${JSON.stringify(result)}` : state
}
