import { Command, Option } from 'commander'
import { parsePositive, say } from '../command-line.js'
import { failureText, type Kind, KIND_NAMES, kindOf, runSeed } from './seeds.js'
import { Testbed, type TestbedOptions } from './testbed.js'

interface Flags extends Omit<TestbedOptions, 'trace'> {
  readonly seed: number
  readonly seeds: number
  readonly kinds?: readonly Kind[]
  readonly trace?: true
}

export const bullmqCommand = new Command('bullmq')
  .description('run the same BullMQ calls on Redis and on Sluice, and compare the results; needs Redis')
  .option('--seed <number>', 'the first seed', parsePositive, 1)
  .option('--seeds <count>', 'number of seeds', parsePositive, 3 * KIND_NAMES.length)
  .addOption(new Option('--kinds <kind...>', 'run only the seeds of these kinds').choices(KIND_NAMES))
  .option('--checkout <directory>', 'test the cluster and the backend of another built checkout')
  .option('--kill-leader', "run three brokers, and kill the queue's leader once in each seed")
  .addOption(
    new Option('--redis-only', 'compare Redis with Redis, to check the drill itself').conflicts([
      'checkout',
      'killLeader',
    ]),
  )
  .option('--port <number>', 'the first of two ports for the servers (default: free ones)', parsePositive)
  .option('--trace', 'print every step')
  .action(runSeeds)

async function runSeeds({
  seed: firstSeed,
  seeds,
  kinds = KIND_NAMES,
  trace,
  ...options
}: Flags): Promise<void> {
  const testbed = await Testbed.start({ ...options, ...(trace && { trace: say }) })
  const failed: number[] = []
  try {
    for (let seed = firstSeed, doneCount = 0; doneCount < seeds; seed++) {
      if (!kinds.includes(kindOf(seed))) continue
      const findings = await runSeed(testbed, seed)
      doneCount++
      if (findings.length > 0) failed.push(seed)
      say(
        findings.length > 0 ? failureText(seed, findings, options) : `seed ${seed} (${kindOf(seed)}) passed`,
      )
    }
  } finally {
    await testbed.close()
  }
  console.log(`${failed.length} of ${seeds} seeds failed${failed.length > 0 ? `: ${failed.join(', ')}` : ''}`)
  if (failed.length > 0) process.exitCode = 1
}
