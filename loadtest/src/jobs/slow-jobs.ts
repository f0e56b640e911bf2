import { delay, SeededRandom } from '@sluice/foundation'
import { until } from '@sluice/e2e'
import { ATTEMPTS, type JobQueue } from './job-queues.js'
import { sized } from '../smoke.js'

const JOBS = sized(2000, 200)
const JOB_BYTES = 1000
const DURATION_MS = { min: 10, max: sized(5000, 50) }
const FAILING_PERCENT = 5
/** When each worker starts. */
const JOIN_MS = sized([0, 0, 5000, 10_000], [0, 0])
const LIMIT_MS = 600_000

/**
 * Returns the seconds in which workers finish a backlog. Durations are distributed log-uniformly, and a failing job fails
 * at the end of every attempt.
 * @throws Error if a job runs too often, or the backlog is not finished
 */
export async function finishSlowJobs(queue: JobQueue, seed: number, signal: AbortSignal): Promise<number> {
  const random = new SeededRandom(seed)
  const jobs = Array.from({ length: JOBS }, () => {
    const durationMs = DURATION_MS.min * (DURATION_MS.max / DURATION_MS.min) ** (random.below(1001) / 1000)
    const fails = random.below(100) < FAILING_PERCENT
    return { durationMs, fails, runsLeft: fails ? ATTEMPTS : 1 }
  })
  await queue.add(jobs.map((_, n) => String(n).padEnd(JOB_BYTES)))
  const startedAt = performance.now()
  let endedAt = startedAt
  const handle = async (body: string): Promise<void> => {
    const job = jobs[Number(body)]!
    await delay(job.durationMs)
    job.runsLeft--
    endedAt = performance.now()
    if (job.fails) throw new Error('The endpoint is down.')
  }
  const unfinishedCount = (): number => jobs.filter(({ runsLeft }) => runsLeft > 0).length
  await Promise.race([
    ...JOIN_MS.map((ms) => delay(ms).then(() => queue.work(handle))),
    until(
      () => signal.aborted || unfinishedCount() === 0,
      LIMIT_MS,
      () => `${unfinishedCount()} jobs are unfinished`,
    ),
  ])
  signal.throwIfAborted()
  const wrong = jobs.findIndex(({ runsLeft }) => runsLeft !== 0)
  if (wrong !== -1) throw new Error(`job ${wrong} did not run the expected number of times`)
  return (endedAt - startedAt) / 1000
}
