import { Closers } from '@sluice/foundation'
import { type Measure, medianRatio } from '../alternating-rounds.js'
import { startInstantJobs } from '../jobs/instant-jobs.js'
import { bullmqQueue, sluiceQueue } from '../jobs/job-queues.js'
import { finishSlowJobs } from '../jobs/slow-jobs.js'
import { print } from '../output.js'
import { bullmq } from '../peers/servers/bullmq.js'
import { clusterOf, sluice } from '../peers/servers/sluice.js'
import type { Deployment } from '../peers/system.js'
import type { RunContext } from '../runner.js'

interface Flags {
  readonly baseline?: string
  readonly rounds: number
}

const TIME_RATIO_MAX = 1.1
const THROUGHPUT_RATIO_MIN = 0.9

export async function run({ baseline, rounds }: Flags, context: RunContext): Promise<boolean> {
  return baseline === undefined ? keepsUpWithBullmq(rounds, context) : keepsUpWith(baseline, rounds, context)
}

function slowJobsOn({ address }: Deployment, queueOf: typeof sluiceQueue, signal: AbortSignal): Measure {
  return async (round) => {
    const clients = new Closers()
    try {
      return await finishSlowJobs(queueOf(address, `jobs-${round}`, clients), round, signal)
    } finally {
      await clients.closeAll()
    }
  }
}

async function keepsUpWithBullmq(rounds: number, { closers, signal }: RunContext): Promise<boolean> {
  const theirs = slowJobsOn(await bullmq.start(closers, signal), bullmqQueue, signal)
  const ours = slowJobsOn(await sluice.start(closers, signal), sluiceQueue, signal)
  const ratio = await medianRatio(ours, theirs, { rounds, unit: 's' })
  print(`Slow jobs take ${ratio.toFixed(2)} × the time of BullMQ. The goal is at most ${TIME_RATIO_MAX}.`)
  return ratio <= TIME_RATIO_MAX
}

async function keepsUpWith(
  baseline: string,
  rounds: number,
  { closers, signal }: RunContext,
): Promise<boolean> {
  const theirs = await startInstantJobs(clusterOf('baseline', baseline), closers, signal)
  const ours = await startInstantJobs(sluice, closers, signal)
  const ratio = await medianRatio(ours, theirs, { rounds, unit: 'msg/s' })
  print(
    `Instant jobs have ${ratio.toFixed(2)} × the baseline's throughput. The goal is at least ${THROUGHPUT_RATIO_MIN}.`,
  )
  return ratio >= THROUGHPUT_RATIO_MIN
}
