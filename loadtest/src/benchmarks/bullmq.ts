import { sluiceBackend } from '@sluice/bullmq'
import { Sluice } from '@sluice/client'
import { invariant } from '@sluice/foundation'
import { setDefaultBackendFactory } from 'bullmq'
import { type Measure, medianRatio } from '../alternating-rounds.js'
import { reportGoal } from '../goal.js'
import { bullmqResults, drainWithResults } from '../jobs/stored-results.js'
import { requireDisk } from '../machine.js'
import { print } from '../output.js'
import { Payloads } from '../peers/client/payloads.js'
import { bullmq } from '../peers/servers/bullmq.js'
import { single } from '../peers/servers/sluice.js'
import type { RunContext } from '../runner.js'

const JOB_BYTES = 1000
const RATIO_MIN = 1

export async function run(
  { jobs, rounds }: { readonly jobs: number; readonly rounds: number },
  { closers, signal }: RunContext,
): Promise<boolean> {
  requireDisk()
  const redis = await bullmq.start(closers, signal)
  const sluice = new Sluice((await single.start(closers, signal)).address)
  closers.add('the client', () => sluice.close())
  const payloads = new Payloads(JOB_BYTES)
  const drain = (queue: string): Promise<number> =>
    drainWithResults(bullmqResults(redis.address, queue, closers), payloads, signal, jobs)

  const onRedis: Measure = (round) => {
    setDefaultBackendFactory()
    return drain(`redis-${round}`)
  }
  const onSluice: Measure = async (round) => {
    setDefaultBackendFactory(sluiceBackend(sluice))
    const rate = await drain(`sluice-${round}`)
    const { completed } = await sluice.countJobs(`sluice-${round}`)
    invariant(completed.count === jobs, 'every job has completed on Sluice')
    return rate
  }
  for (const warmUp of [onRedis, onSluice]) await warmUp(0)
  const ratio = await medianRatio(onSluice, onRedis, { rounds, unit: 'jobs/s' })
  print(
    `On Sluice, BullMQ has ${ratio.toFixed(2)} × its throughput on Redis. The goal is at least ${RATIO_MIN}.`,
  )
  reportGoal(ratio >= RATIO_MIN)
  return true
}
