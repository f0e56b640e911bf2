import { loadavg } from 'node:os'
import { Sluice } from '@sluice/client'
import { LocalCluster } from '@sluice/e2e'
import { delay } from '@sluice/foundation'
import { reportGoal } from '../goal.js'
import { print } from '../output.js'
import type { RunContext } from '../runner.js'

const TOPIC = 'promoted'
const HOUR_MS = 3_600_000
const JOBS_PER_MINUTE_MIN = 100_000
const POLL_MS = 200

export async function run(
  { jobs }: { readonly jobs: number },
  { closers, signal }: RunContext,
): Promise<boolean> {
  const cluster = await LocalCluster.start({ single: true })
  closers.add('the cluster', () => cluster.destroy())
  const sluice = new Sluice(`http://127.0.0.1:${cluster.port}`)
  closers.add('the client', () => sluice.close())
  const queue = sluice.queue(TOPIC)
  await queue.create()
  await sluice.publishAll(TOPIC, jobsOf(jobs))
  print(`Published ${jobs} delayed jobs.`)

  const startedMs = performance.now()
  const secondsNow = (): number => (performance.now() - startedMs) / 1000
  const { promoted } = await queue.promoteJobs({ all: true, signal })
  print(`Promoted ${promoted} jobs in ${secondsNow().toFixed(1)} s.`)
  while ((await queue.countJobs()).waiting.count < promoted) {
    signal.throwIfAborted()
    await delay(POLL_MS)
  }
  const seconds = secondsNow()
  print(`All were waiting after ${seconds.toFixed(1)} s.`)
  print(
    `The load average was ${loadavg()[0]!.toFixed(1)}. The goal is ${JOBS_PER_MINUTE_MIN} jobs per minute.`,
  )
  reportGoal((60 * jobs) / seconds >= JOBS_PER_MINUTE_MIN)
  return promoted === jobs
}

function* jobsOf(count: number): Generator<{ value: string; delayMs: number }> {
  for (let n = 1; n <= count; n++) yield { value: String(n).padEnd(100), delayMs: HOUR_MS + n }
}
