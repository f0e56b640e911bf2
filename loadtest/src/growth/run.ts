import { type Closers, delay, median } from '@sluice/foundation'
import { alternate, ratiosOf } from '../alternating-rounds.js'
import { Api } from '../api.js'
import { fillTopic } from '../behind/filled-topic.js'
import { consumeWork } from '../bench/consume-work.js'
import { type MeasuredCluster, startMeasuredCluster } from '../bench/measured-cluster.js'
import { produceWork } from '../bench/produce-work.js'
import type { Work } from '../bench/work.js'
import { processorMs } from '../cpu-meter.js'
import { sized } from '../smoke.js'
import { residentMb } from '../storage/cluster.js'

export interface GrowthOptions {
  /** The sizes to measure, as multiples of the base size in ascending order. */
  readonly times: readonly number[]
  readonly rounds: number
  readonly seconds: number
  readonly closers: Closers
  readonly say: (text: string) => void
  readonly signal: AbortSignal
}

/** The base size. Each topic has one partition and one consumer, and the messages are in a separate topic. */
const USUAL = { topics: sized(100, 5), messages: sized(50_000, 500), connections: 16 }
const CALLERS = 64
const CREATED_AT_ONCE = 50
const READ_TOPIC = { messages: 20_000, partitions: 1, batchMessages: 500 }
/** The wait for new partitions to be flushed and go idle, and for V8 to collect garbage. */
const SETTLE_MS = sized(90_000, 0)
const IDLE_MS = sized(30_000, 100)

/** Grows one cluster in steps, and measures it alternately with a cluster that stays small. */
export async function runGrowth(options: GrowthOptions): Promise<void> {
  const { closers, say, signal } = options
  const small = await startMeasuredCluster({ brokers: 3, closers })
  const large = await startMeasuredCluster({ brokers: 3, closers })
  const reading = [await consuming(small, signal), await consuming(large, signal)] as const
  let size = 0
  for (const times of options.times) {
    await grow(large, { from: size, to: times }, signal)
    size = times
    say(`${times * USUAL.topics} topics, partitions and consumers, ${times * USUAL.messages} messages`)
    say(`  idle: ${await describeIdle(large, signal)}`)
    say(
      `  produce: ${await compare([producing(small, CALLERS), producing(large, CALLERS)], options)} of a small cluster`,
    )
    say(`  consume: ${await compare(reading, options)} of a small cluster`)
  }
  for (const times of options.times.filter((multiple) => multiple > 1)) {
    const connections = times * USUAL.connections
    const share = await compare([producing(small, USUAL.connections), producing(small, connections)], options)
    say(`produce over ${connections} connections: ${share} of ${USUAL.connections} connections`)
  }
}

function producing(cluster: MeasuredCluster, connections: number): Work {
  return produceWork(cluster, { name: 'produce', connections, messagesPerCall: 1 })
}

async function consuming(cluster: MeasuredCluster, signal: AbortSignal): Promise<Work> {
  const topic = await fillTopic(cluster.running, READ_TOPIC, signal)
  return consumeWork(cluster, topic, { name: 'consume', consumers: CALLERS, messagesPerCall: 1 })
}

async function grow(
  { url, running }: MeasuredCluster,
  { from, to }: { readonly from: number; readonly to: number },
  signal: AbortSignal,
): Promise<void> {
  await fillTopic(running, { ...READ_TOPIC, messages: (to - from) * USUAL.messages }, signal)
  const api = new Api(url)
  let next = from * USUAL.topics
  const create = async (): Promise<void> => {
    while (next < to * USUAL.topics) {
      signal.throwIfAborted()
      const topic = `idle-${next++}`
      await api.createTopic(topic)
      await api.registerConsumer(topic)
    }
  }
  await Promise.all(Array.from({ length: CREATED_AT_ONCE }, create))
}

async function describeIdle({ running }: MeasuredCluster, signal: AbortSignal): Promise<string> {
  await delay(SETTLE_MS, signal)
  const pids = running.brokers.map(({ pid }) => pid)
  const before = pids.map(processorMs)
  await delay(IDLE_MS, signal)
  const shares = pids.map((pid, i) => (((processorMs(pid) - before[i]!) / IDLE_MS) * 100).toFixed(1))
  return `the brokers use ${shares.join(', ')} % of a core, and at most ${Math.max(...pids.map(residentMb))} MB`
}

function compare(works: readonly [Work, Work], options: GrowthOptions): Promise<string> {
  const rateOf = async (one: Work): Promise<number> => {
    const { callsPerSecond, faults } = await one.run(options.seconds, (load) => load())
    if (faults.length > 0) throw new Error(`${one.title}: ${faults.join('; ')}`)
    return callsPerSecond
  }
  return compareRates(works, rateOf, options)
}

/** Describes the second workload's throughput as a percentage of the first's, after one warm-up round. */
export async function compareRates<Workload>(
  [reference, work]: readonly [Workload, Workload],
  rateOf: (workload: Workload) => Promise<number>,
  { rounds, signal }: GrowthOptions,
): Promise<string> {
  const rates = await alternate([work, reference], { rounds, hasWarmUp: true }, (workload) => {
    signal.throwIfAborted()
    return rateOf(workload)
  })
  const percents = ratiosOf(...rates).map((ratio) => Math.round(ratio * 100))
  return `${median(percents)} % (${Math.min(...percents)} to ${Math.max(...percents)} %)`
}
