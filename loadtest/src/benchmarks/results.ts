import { type Measure, medianRatio } from '../alternating-rounds.js'
import { reportGoal } from '../goal.js'
import { bullmqResults, drainWithResults, sluiceResults } from '../jobs/stored-results.js'
import { print } from '../output.js'
import { Payloads } from '../peers/client/payloads.js'
import { bullmq } from '../peers/servers/bullmq.js'
import { single } from '../peers/servers/sluice.js'
import type { System } from '../peers/system.js'
import type { RunContext } from '../runner.js'

const JOB_BYTES = 1000
const RATIO_MIN = 2

export async function run(
  { rounds }: { readonly rounds: number },
  { closers, signal }: RunContext,
): Promise<boolean> {
  const payloads = new Payloads(JOB_BYTES)
  const warmUp = async (system: System, queueOf: typeof sluiceResults): Promise<Measure> => {
    const { address } = await system.start(closers, signal)
    const measure: Measure = (round) =>
      drainWithResults(queueOf(address, `jobs-${round}`, closers), payloads, signal)
    await measure(0)
    return measure
  }
  const theirs = await warmUp(bullmq, bullmqResults)
  const ratio = await medianRatio(await warmUp(single, sluiceResults), theirs, { rounds, unit: 'jobs/s' })
  print(
    `Fair jobs with results have ${ratio.toFixed(2)} × BullMQ's throughput. The goal is at least ${RATIO_MIN}.`,
  )
  reportGoal(ratio >= RATIO_MIN)
  return true
}
