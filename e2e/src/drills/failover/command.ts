import { Command, Option } from 'commander'
import { simulate } from '../../simulation/world/world.js'
import { conclude, parseCount, parsePositive } from '../command-line.js'
import { realRig, simulatedRig } from './rigs.js'
import { type FailoverPlan, type FailoverRig, type FailoverRun, runFailover } from './run.js'

interface Flags extends FailoverPlan {
  readonly seed?: number
}

const GOAL_MS = 15_000

export const failoverCommand = new Command('failover')
  .description('fail a broker under many queues with waiting workers, and time one job for each queue')
  .option('--queues <count>', 'number of queues, each with a worker', parsePositive, 2000)
  .option('--partitions <count>', 'number of partitions per queue', parsePositive, 1)
  .addOption(new Option('--fault <kind>', 'how the broker fails').choices(['kill', 'pause']).default('kill'))
  .option('--seed <number>', 'simulate the cluster with this seed, and count every kind of frame', parseCount)
  .action(async ({ seed, ...plan }: Flags) => {
    const play = async (rig: FailoverRig): Promise<void> => {
      try {
        report(await runFailover(rig, plan), plan)
      } finally {
        await rig.cluster.destroy()
      }
    }
    if (seed === undefined) await play(await realRig())
    else await simulate({ seed }, async () => play(await simulatedRig()))
  })

function report(
  { ranAfterMs, redeliveredCount, retries, work, faults }: FailoverRun,
  plan: FailoverPlan,
): void {
  const lastMs = ranAfterMs.at(-1) ?? 0
  const [median, last] = [ranAfterMs[ranAfterMs.length >> 1] ?? 0, lastMs].map((ms) => (ms / 1000).toFixed(1))
  console.log(
    `${ranAfterMs.length} of ${plan.queues} jobs ran, half of them within ${median!} s and the last after ${last!} s; ${redeliveredCount} redeliveries`,
  )
  const rows = [
    ...work,
    ...retries.entries().map(([code, count]) => [`client retries, ${code}`, count] as const),
  ]
  for (const [kind, count] of rows.filter((row) => row[1] > 0).sort((a, b) => b[1] - a[1]))
    console.log(`${count.toLocaleString('en-US', { maximumFractionDigits: 1 }).padStart(10)}  ${kind}`)
  conclude(lastMs > GOAL_MS ? [`the last job ran after more than ${GOAL_MS / 1000} s`, ...faults] : faults)
}
