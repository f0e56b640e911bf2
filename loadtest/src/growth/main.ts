import { Closers, messageOf } from '@sluice/foundation'
import { Command } from 'commander'
import { parseTimes, parseWhole } from '../behind/options.js'
import { interruptionSignal } from '../interruption.js'
import { parseSeconds } from '../options.js'
import { runRegistrations } from './registrations.js'
import { type GrowthOptions, runGrowth } from './run.js'

const program = new Command('loadtest:growth')
  .description(
    'Starts two clusters and fills one with topics, consumers and messages. Reports the idle CPU and memory use of its brokers, and its throughput relative to the small cluster. Exits with 1 if a request failed.',
  )
  .option(
    '--times <list>',
    'sizes, in multiples of 100 topics, 50,000 messages and 16 connections',
    parseTimes,
    [1, 10, 100],
  )
  .option(
    '--registrations <number>',
    'fill the cluster with this many permanent producers instead, and restart it',
    parseWhole(1000, 10_000_000),
  )
  .option('--rounds <number>', 'number of rounds; the median is reported', parseWhole(1, 100), 3)
  .option('--seconds <number>', 'duration of each workload in each round', parseSeconds, 3)

const { registrations, ...flags } = program
  .parse()
  .opts<Pick<GrowthOptions, 'times' | 'rounds' | 'seconds'> & { readonly registrations?: number }>()
const closers = new Closers()
try {
  const options: GrowthOptions = {
    ...flags,
    closers,
    say: (text) => process.stdout.write(`${text}\n`),
    signal: interruptionSignal(),
  }
  await (registrations === undefined ? runGrowth(options) : runRegistrations(registrations, options))
} catch (error) {
  process.stderr.write(`The benchmark was aborted: ${messageOf(error)}\n`)
  process.exitCode = 1
} finally {
  await closers.closeAll()
}
