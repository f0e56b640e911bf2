import { medianRatio } from '../alternating-rounds.js'
import { startClientCluster } from '../client-cluster.js'
import { reportGoal } from '../goal.js'
import { FloodedTopic } from '../jobs/flooded-topic.js'
import { print } from '../output.js'
import { peakMbOf } from '../peak-memory.js'
import { Payloads } from '../peers/client/payloads.js'
import { untilMachineIsIdle } from '../peers/idle-machine.js'
import type { RunContext } from '../runner.js'

interface Flags {
  readonly jobs: number
  readonly rounds: number
}

const JOB_BYTES = 1000
const LATENCY_RATIO_MAX = 2
const BROKER_MB_MAX = 300

export async function run({ jobs, rounds }: Flags, { closers, signal }: RunContext): Promise<boolean> {
  const { cluster, sluice } = await startClientCluster(closers)
  const payloads = new Payloads(JOB_BYTES)
  const empty = new FloodedTopic(sluice, 'empty', payloads, signal)
  const flooded = new FloodedTopic(sluice, 'flooded', payloads, signal)
  await Promise.all([empty.start(closers), flooded.start(closers)])
  await flooded.flood(jobs)
  await untilMachineIsIdle(signal)
  const ratio = await medianRatio(
    () => flooded.measure(),
    () => empty.measure(),
    { rounds, unit: 'ms' },
  )
  const brokerMb = Math.max(
    ...cluster
      .processes()
      .filter(({ kind }) => kind === 'broker')
      .map(peakMbOf),
  )
  print(
    `The latency is ${ratio.toFixed(2)} × that on an empty topic. The goal is at most ${LATENCY_RATIO_MAX}.`,
  )
  print(`${flooded.overtakenCount} of the flood's jobs overtook another tenant's.`)
  print(`The largest broker peaked at ${brokerMb} MB. The goal is under ${BROKER_MB_MAX}.`)
  reportGoal(ratio <= LATENCY_RATIO_MAX && brokerMb < BROKER_MB_MAX)
  return true
}
