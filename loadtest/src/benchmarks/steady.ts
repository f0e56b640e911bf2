import { withBrokerMemory } from '../behind/broker-memory.js'
import { startMeasuredCluster } from '../bench/measured-cluster.js'
import { print } from '../output.js'
import type { RunContext } from '../runner.js'
import { sized } from '../smoke.js'
import { SteadyLoad } from '../steady/steady-load.js'

interface Flags {
  readonly minutes: number
  readonly percent: number
}

const PEAK_SECONDS = sized(15, 1)
const MINUTE_SECONDS = sized(60, 1)

export async function run({ minutes, percent }: Flags, { closers, signal }: RunContext): Promise<boolean> {
  const { url, running } = await startMeasuredCluster({ brokers: 3, closers })
  const load = await SteadyLoad.open(url)
  closers.add('the clients', () => load.close())
  const measure = async (
    title: string,
    pace: { readonly seconds: number; readonly rate: number },
  ): Promise<number> => {
    const { result, brokerMb } = await withBrokerMemory(running, () => load.run(pace, signal))
    const { publishedPerSecond, p50Ms, p99Ms, faults } = result
    print(
      `${title}: ${publishedPerSecond.toFixed(0)} messages/s, p50 ${p50Ms.toFixed(1)} ms, p99 ${p99Ms.toFixed(0)} ms, largest broker ${brokerMb} MB`,
    )
    if (faults.length > 0) throw new Error(faults.join('; '))
    return publishedPerSecond
  }
  const fullSpeed = { seconds: PEAK_SECONDS, rate: Number.POSITIVE_INFINITY }
  await measure('warming up', fullSpeed)
  const rate = ((await measure('peak', fullSpeed)) * percent) / 100
  for (let minute = 1; minute <= minutes; minute++)
    await measure(`minute ${minute}`, { seconds: MINUTE_SECONDS, rate })
  await measure('peak at the end', fullSpeed)
  print('passed: no request failed, and every message was delivered once')
  return true
}
