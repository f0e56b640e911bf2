import { Closers, messageOf } from '@sluice/foundation'
import { closedLoop, type LoopResult } from '../closed-loop.js'
import type { RunningSystem, System } from './system.js'

/** The results of one workload on one system in one round. */
export interface PeerSample {
  readonly system: string
  readonly version: string
  readonly work: string
  readonly messagesPerSecond: number
  /** The publish latency, or null for the consume workload. */
  readonly p50Ms: number | null
  readonly p99Ms: number | null
}

export interface PeerWorkload {
  /** The connection counts for single-message publishing, with one run each. */
  readonly connections: readonly number[]
  readonly seconds: number
}

const WARM_UP_SECONDS_MAX = 1
/** The warm-up of a newly started system, in multiples of a workload's duration. Node needs it for JIT compilation. */
const FIRST_WARM_UP_LENGTHS = 2
const BULK_CONNECTIONS = 4
const BULK_MESSAGES = 500
/** After this many consecutive empty reads, the remaining messages count as lost. */
const EMPTY_READS_MAX = 20

/** Starts one system, runs every workload and stops it, so that no two systems run at the same time. */
export async function measureSystem(
  system: System,
  { connections, seconds }: PeerWorkload,
  signal: AbortSignal,
): Promise<PeerSample[]> {
  const closers = new Closers()
  try {
    const running = await system.start(closers, signal)
    const about = { system: system.name, version: running.version }
    const samples: PeerSample[] = []
    const warmUp = {
      connections: Math.max(...connections),
      messages: 1,
      seconds: seconds * FIRST_WARM_UP_LENGTHS,
    }
    await produce(running, { topic: 'warm-up', ...warmUp }, signal)
    for (const count of connections) {
      const topic = `single-${count}`
      const { result } = await produce(running, { topic, connections: count, messages: 1, seconds }, signal)
      samples.push({ ...about, work: `produce, ${count} at a time`, ...ratesOf(result, 1) })
    }
    const bulk = { topic: 'bulk', connections: BULK_CONNECTIONS, messages: BULK_MESSAGES, seconds }
    const { result, stored } = await produce(running, bulk, signal)
    const together = BULK_CONNECTIONS * BULK_MESSAGES
    samples.push({ ...about, work: `produce, ${together} at a time`, ...ratesOf(result, BULK_MESSAGES) })
    const messagesPerSecond = await readAll(running, bulk.topic, stored, signal)
    samples.push({ ...about, work: 'consume', messagesPerSecond, p50Ms: null, p99Ms: null })
    return samples
  } catch (error) {
    signal.throwIfAborted()
    throw new Error(`${system.name}: ${messageOf(error)}`, { cause: error })
  } finally {
    await closers.closeAll()
  }
}

interface ProduceWork {
  readonly topic: string
  readonly connections: number
  /** The number of messages that a connection sends before it waits for their acknowledgements. */
  readonly messages: number
  readonly seconds: number
}

async function produce(
  running: RunningSystem,
  { topic, connections, messages, seconds }: ProduceWork,
  signal: AbortSignal,
): Promise<{ result: LoopResult; stored: number }> {
  await running.createTopic(topic)
  const producers = await Promise.all(Array.from({ length: connections }, () => running.openProducer(topic)))
  const fire = async (length: number): Promise<LoopResult> => {
    signal.throwIfAborted()
    const loop = { inFlight: connections, seconds: length }
    const result = await closedLoop(loop, (caller) => producers[caller]!.send(messages))
    const [failure] = Object.keys(result.failures)
    if (failure !== undefined) throw new Error(`a message was not stored: ${failure}`)
    return result
  }
  const warmUp = await fire(Math.min(seconds, WARM_UP_SECONDS_MAX))
  const result = await fire(seconds)
  return { result, stored: (warmUp.calls + result.calls) * messages }
}

function ratesOf(
  { calls, seconds, p50Ms, p99Ms }: LoopResult,
  messages: number,
): Pick<PeerSample, 'messagesPerSecond' | 'p50Ms' | 'p99Ms'> {
  return { messagesPerSecond: (calls * messages) / seconds, p50Ms, p99Ms }
}

/** Reads every stored message, and returns the throughput. @throws Error when it reads too few or too many */
async function readAll(
  running: RunningSystem,
  topic: string,
  stored: number,
  signal: AbortSignal,
): Promise<number> {
  const reader = await running.openReader(topic)
  const beganAt = performance.now()
  let count = 0
  for (let emptyReads = 0; count < stored && emptyReads < EMPTY_READS_MAX;) {
    signal.throwIfAborted()
    const read = await reader.read()
    emptyReads = read === 0 ? emptyReads + 1 : 0
    count += read
  }
  const seconds = (performance.now() - beganAt) / 1000
  if (count !== stored) throw new Error(`${stored} messages were stored, but ${count} were read`)
  return count / seconds
}
