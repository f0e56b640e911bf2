import { Command } from 'commander'
import { simulate } from '../../simulation/world/world.js'
import { parseCount, parsePositive } from '../command-line.js'
import { measurePhases, PARTITIONS_MIN, type ScaleSettings } from './phases.js'
import { headerOf, rowsOf } from './table.js'

interface Flags extends ScaleSettings {
  readonly seed: number
  readonly detail?: true
}

export const scaleCommand = new Command('scale')
  .description(
    "count each broker's frames and bytes in a simulated cluster: idle, per publish, and in a failover",
  )
  .option('--brokers <count>', 'number of machines, from 3 to 99', parsePositive, 10)
  .option('--partitions <count>', 'number of partitions, with three replicas each', parsePositive, 300)
  .option('--seed <number>', 'the seed of the simulation', parseCount, 1)
  .option('--detail', 'add a row for each RPC method and each kind of Raft frame')
  .action(async (flags: Flags) => {
    if (flags.brokers < 3 || flags.brokers > 99) scaleCommand.error('error: --brokers must be from 3 to 99')
    if (flags.partitions < PARTITIONS_MIN)
      scaleCommand.error(`error: --partitions must be at least ${PARTITIONS_MIN}`)
    console.log(headerOf(flags))
    await simulate({ seed: flags.seed }, async (world) => {
      for await (const phase of measurePhases(world, flags))
        for (const row of rowsOf(phase, { isDetailed: flags.detail === true })) console.log(row)
    })
  })
