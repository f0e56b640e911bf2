import { Command } from 'commander'
import { CLI } from '../../harness/cli-program.js'
import { freePort } from '../../harness/free-port.js'
import { simulate } from '../../simulation/world/world.js'
import { conclude, parseCount, parsePositive } from '../command-line.js'
import { RealMachines } from './real-machines.js'
import { replaceMachine, type Replacement, type ReplacementSettings } from './replacement.js'
import { simulatedMachines } from './simulated-machines.js'

interface Flags extends ReplacementSettings {
  readonly simulated?: true
  readonly seed: number
  readonly program: string
  readonly port?: number
}

const MIB = 1024 * 1024
const PORT_COUNT = 10

export const replacementCommand = new Command('replacement')
  .description('lose one of three machines, replace it, and measure the time until fault tolerance returns')
  .option('--partitions <count>', 'number of partitions, with three replicas each', parsePositive, 1000)
  .option('--mebibytes <count>', 'size of the messages in all partitions together', parseCount, 0)
  .option('--join-first', 'join the new machine before removing the lost one')
  .option('--simulated', 'simulate the machines, instead of starting them on loopback addresses of Linux')
  .option('--seed <number>', 'the seed of the simulation', parseCount, 1)
  .option('--program <file>', 'the sluice command of the real machines, to compare another build', CLI)
  .option('--port <number>', `the first of ${PORT_COUNT} ports of the real machines`, parsePositive)
  .action(async (flags: Flags) => {
    const result = await (flags.simulated ? inSimulation(flags) : onRealMachines(flags))
    for (const line of linesOf(result, flags)) console.log(line)
    conclude(result.faults)
  })

async function inSimulation(flags: Flags): Promise<Replacement> {
  const { result } = await simulate({ seed: flags.seed }, async (world) =>
    replaceMachine(await simulatedMachines(world), flags),
  )
  return result
}

async function onRealMachines(flags: Flags): Promise<Replacement> {
  const machines = new RealMachines(flags.program, flags.port ?? (await freePort(PORT_COUNT)))
  try {
    await machines.start()
    return await replaceMachine(machines, flags)
  } finally {
    await machines.destroy()
  }
}

function linesOf(result: Replacement, { partitions, mebibytes, simulated }: Flags): readonly string[] {
  const seconds = (ms: number): string => `${(ms / 1000).toFixed(1)} s`
  const latencies = result.latenciesMs.toSorted((a, b) => a - b)
  const latency = (share: number): string =>
    `${latencies[Math.floor(share * (latencies.length - 1))]?.toFixed(0)} ms`
  return [
    `${partitions} partitions: fault-tolerant after ${seconds(result.toleranceMs)}, of which the removal took ${seconds(result.removalMs)}`,
    `${result.metadataEntries} metadata entries${simulated ? `, ${seconds(result.cpuMs)} of CPU time` : ''}`,
    `${latencies.length} publishes: p50 ${latency(0.5)}, p99 ${latency(0.99)}, max ${latency(1)}`,
    ...(mebibytes > 0 ? [`peak copy rate: ${(result.peakCopyRate / MIB).toFixed(1)} MiB/s`] : []),
  ]
}
