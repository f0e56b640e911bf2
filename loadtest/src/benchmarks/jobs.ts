import { Closers } from '@sluice/foundation'
import { type Measure, medianRatio } from '../alternating-rounds.js'
import { reportGoal } from '../goal.js'
import { bullmqQueue, sluiceQueue } from '../jobs/job-queues.js'
import { finishSlowJobs } from '../jobs/slow-jobs.js'
import { print } from '../output.js'
import { bullmq } from '../peers/servers/bullmq.js'
import { sluice } from '../peers/servers/sluice.js'
import type { Deployment } from '../peers/system.js'
import type { RunContext } from '../runner.js'

const TIME_RATIO_MAX = 1.1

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

export async function run(
  { rounds }: { readonly rounds: number },
  { closers, signal }: RunContext,
): Promise<boolean> {
  const theirs = slowJobsOn(await bullmq.start(closers, signal), bullmqQueue, signal)
  const ours = slowJobsOn(await sluice.start(closers, signal), sluiceQueue, signal)
  const ratio = await medianRatio(ours, theirs, { rounds, unit: 's' })
  print(`Slow jobs take ${ratio.toFixed(2)} × the time of BullMQ. The goal is at most ${TIME_RATIO_MAX}.`)
  reportGoal(ratio <= TIME_RATIO_MAX)
  return true
}
