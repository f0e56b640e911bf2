import { Closers, messageOf } from '@sluice/foundation'
import { Command } from 'commander'
import { withBrokerMemory } from '../behind/broker-memory.js'
import { parseWhole } from '../behind/options.js'
import { startMeasuredCluster } from '../bench/measured-cluster.js'
import { interruptionSignal } from '../interruption.js'
import { SteadyLoad } from './steady-load.js'

const PEAK_SECONDS = 15

const program = new Command('loadtest:steady')
  .description(
    'Starts a cluster, finds the peak throughput of 32 producers with 16 consumers that keep up, and then sustains a percentage of it. Prints throughput, latency and memory every minute. Exits with 1 if a request failed, or a message was duplicated or lost.',
  )
  .option('--minutes <number>', 'how long to sustain the rate', parseWhole(1, 10_080), 30)
  .option('--percent <number>', 'the sustained rate, as a percentage of the peak', parseWhole(1, 100), 70)

const { minutes, percent } = program.parse().opts<{ minutes: number; percent: number }>()
const signal = interruptionSignal()
const closers = new Closers()
try {
  const { url, running } = await startMeasuredCluster({ brokers: 3, closers })
  const load = await SteadyLoad.open(url)
  closers.add('the clients', () => load.close())
  const measure = async (
    title: string,
    pace: { readonly seconds: number; readonly rate: number },
  ): Promise<number> => {
    const { result, brokerMb } = await withBrokerMemory(running, () => load.run(pace, signal))
    const { publishedPerSecond, p50Ms, p99Ms, faults } = result
    process.stdout.write(
      `${title}: ${publishedPerSecond.toFixed(0)} messages/s, p50 ${p50Ms.toFixed(1)} ms, p99 ${p99Ms.toFixed(0)} ms, largest broker ${brokerMb} MB\n`,
    )
    if (faults.length > 0) throw new Error(faults.join('; '))
    return publishedPerSecond
  }
  const fullSpeed = { seconds: PEAK_SECONDS, rate: Number.POSITIVE_INFINITY }
  await measure('warming up', fullSpeed)
  const rate = ((await measure('peak', fullSpeed)) * percent) / 100
  for (let minute = 1; minute <= minutes; minute++) await measure(`minute ${minute}`, { seconds: 60, rate })
  await measure('peak at the end', fullSpeed)
  process.stdout.write('passed: no request failed, and every message was delivered once\n')
} catch (error) {
  process.stderr.write(`FAILED: ${messageOf(error)}\n`)
  process.exitCode = 1
} finally {
  await closers.closeAll()
}
