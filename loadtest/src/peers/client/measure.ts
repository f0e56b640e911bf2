import { setTimeout as sleep } from 'node:timers/promises'
import { quantile, unreachable } from '@sluice/foundation'
import type { NamedProcess } from '../../cpu-meter.js'
import type { Period } from '../../tail/span.js'
import { CLIENT } from '../system.js'
import {
  CONCURRENCY,
  type IdleWorkload,
  type LatencyWorkload,
  type PublishWorkload,
  type WorkersWorkload,
  type Workload,
} from '../workloads.js'
import { DeliveryCheck } from './delivery-check.js'
import type { Driver } from './driver.js'
import { type Phase, publishAtRates } from './fixed-rate.js'
import { NumberedQueue } from './numbered-queue.js'
import { Payloads } from './payloads.js'
import { type ResourceUse, startResourceMeter } from './resource-meter.js'

/** The results of one workload. A value that the workload does not measure is null or absent. */
export interface Measurement extends ResourceUse {
  readonly messages: number
  readonly messagesPerSecond: number | null
  readonly p50Ms: number | null
  readonly p99Ms: number | null
  /** The publish throughput without the final wait for the flush, which `messagesPerSecond` includes. */
  readonly acknowledgedPerSecond?: number
  /** The CPU time of the servers and the client. */
  readonly cpuMsPerMessage?: number | null
  /** The CPU time of the idle servers, as a percentage of one core. */
  readonly corePercent?: number | null
}

interface RunnerOptions {
  readonly servers?: readonly NamedProcess[] | undefined
  /** How long workers may receive nothing before the remaining messages count as lost. */
  readonly stallMs?: number
  readonly poolBytes?: number
}

/** The share of additional messages at the start of a latency workload that are not measured, while workers join. */
const LATENCY_LEAD_IN_SHARE = 0.2
/** The pause before an idle measurement, as a share of its duration. */
const IDLE_LEAD_IN_SHARE = 0.25
const JOB_BYTES = 1000

export class WorkloadRunner {
  readonly #driver: Driver
  readonly #servers: readonly NamedProcess[]
  readonly #stallMs: number
  readonly #poolBytes: number | undefined
  readonly #payloads = new Map<number, Payloads>()
  readonly #queues: NumberedQueue[] = []
  /** The queue that the previous workload filled. Workers drain it, which saves filling another. */
  #backlog: NumberedQueue | undefined

  constructor(driver: Driver, { servers = [], stallMs = 20_000, poolBytes }: RunnerOptions) {
    this.#driver = driver
    this.#servers = servers
    this.#stallMs = stallMs
    this.#poolBytes = poolBytes
  }

  /** @throws Error when a publish fails, or a message is lost, invented or out of order */
  measure(workload: Workload, seconds: number): Promise<Measurement> {
    const backlog = this.#backlog
    this.#backlog = undefined
    switch (workload.kind) {
      case 'publish':
        return this.#publish(workload, seconds)
      case 'workers':
        return this.#workers(workload, seconds, backlog)
      case 'latency':
        return this.#latency(workload, seconds)
      case 'idle':
        return this.#idle(workload, seconds)
      default:
        return unreachable(workload)
    }
  }

  async publishAtRates(phases: readonly Phase[]): Promise<readonly Period[]> {
    return publishAtRates(await this.#createQueue(JOB_BYTES), phases, this.#stallMs)
  }

  async #publish({ bytes, inFlight }: PublishWorkload, seconds: number): Promise<Measurement> {
    const target = await this.#createQueue(bytes)
    // The first publish may have to register a producer or wait for a leader.
    await target.publish()
    const readMeter = startResourceMeter(this.#servers)
    const beganAt = performance.now()
    const { calls, p50Ms, p99Ms, ...loop } = await target.publishFor(seconds, inFlight)
    await target.untilFlushed()
    const elapsed =
      target.queue.untilFlushed === undefined ? loop.seconds : (performance.now() - beganAt) / 1000
    const acknowledgedPerSecond = calls / loop.seconds
    if (inFlight >= CONCURRENCY && target.queue.insert === undefined) this.#backlog = target
    return {
      messages: calls,
      messagesPerSecond: calls / elapsed,
      p50Ms,
      p99Ms,
      acknowledgedPerSecond,
      ...readMeter(),
    }
  }

  async #workers(workload: WorkersWorkload, seconds: number, previous?: NumberedQueue): Promise<Measurement> {
    const { bytes, keys } = workload
    if (previous?.payloads.bytes === bytes && keys === undefined) return this.#drain(previous, workload)
    const backlog = await this.#createQueue(bytes, 1, keys)
    await backlog.fillFor(seconds)
    await backlog.untilFlushed()
    return this.#drain(backlog, workload)
  }

  /** Measures from the first handler call until the server has recorded the last acknowledgement. */
  async #drain(backlog: NumberedQueue, { keys, prefetch }: WorkersWorkload): Promise<Measurement> {
    const { queue, payloads, published: messages } = backlog
    const check = new DeliveryCheck(payloads, messages, keys)
    const { handle, onError } = check
    const order = keys === undefined ? 'any' : 'key'
    const readMeter = startResourceMeter(this.#servers)
    const worker = await queue.startWorker({ handle, onError, prefetch, order })
    await check.untilHandled(this.#stallMs)
    await worker.stop()
    const endedAt = performance.now()
    check.throwIfFailed()
    const elapsed = (endedAt - check.handledAt.reduce((first, at) => Math.min(first, at))) / 1000
    return { messages, messagesPerSecond: messages / elapsed, p50Ms: null, p99Ms: null, ...readMeter() }
  }

  async #latency(workload: LatencyWorkload, seconds: number): Promise<Measurement> {
    const { bytes, partitions, workers, intervalMs, isAfterBulk } = workload
    // Distinct keys spread the messages over all partitions.
    const target = await this.#createQueue(bytes, partitions, partitions > 1 ? Infinity : undefined)
    const messages = Math.ceil((seconds * 1000) / intervalMs)
    const leadIn = workload.phase === 'first' ? 1 : Math.ceil(messages * LATENCY_LEAD_IN_SHARE)
    const check = new DeliveryCheck(target.payloads, leadIn + messages)
    const { handle, onError } = check
    const started = await Promise.all(
      Array.from({ length: workers }, () =>
        target.queue.startWorker({ handle, onError, prefetch: CONCURRENCY, order: 'any' }),
      ),
    )
    await publishPaced(target, leadIn, intervalMs)
    if (isAfterBulk) await (await this.#createQueue(bytes)).fillFor(seconds)
    const readMeter = startResourceMeter(this.#servers)
    const publishedAt = await publishPaced(target, messages, intervalMs)
    await check.untilHandled(this.#stallMs)
    const use = readMeter()
    await Promise.all(started.map((worker) => worker.stop()))
    check.throwIfFailed()
    const latencies = publishedAt.map((at, i) => check.handledAt[leadIn + i]! - at)
    const [p50Ms, p99Ms] = [quantile(latencies, 0.5), quantile(latencies, 0.99)]
    const cpuMs = Object.values(use.cpuMs ?? {}).reduce((sum, ms) => sum + ms, 0)
    const cpuMsPerMessage = this.#servers.length === 0 || cpuMs === 0 ? null : cpuMs / messages
    return { messages, messagesPerSecond: null, p50Ms, p99Ms, cpuMsPerMessage, ...use }
  }

  /** The messages of earlier workloads count as stored, because Sluice retains handled messages. */
  async #idle({ bytes, storedMin }: IdleWorkload, seconds: number): Promise<Measurement> {
    const stored = (): number => this.#queues.reduce((sum, { published }) => sum + published, 0)
    const filler = await this.#createQueue(bytes)
    while (stored() < storedMin) await filler.fillFor(Math.min(seconds, 1))
    await filler.untilFlushed()
    await sleep(seconds * 1000 * IDLE_LEAD_IN_SHARE)
    const readMeter = startResourceMeter(this.#servers)
    await sleep(seconds * 1000)
    const use = readMeter()
    const servers = Object.entries(use.cpuMs ?? {}).filter(([name]) => name !== CLIENT)
    const cores = servers.reduce((sum, [, ms]) => sum + ms, 0) / (seconds * 1000)
    const corePercent = servers.length === 0 ? null : cores * 100
    return { messages: stored(), messagesPerSecond: null, p50Ms: null, p99Ms: null, corePercent, ...use }
  }

  async #createQueue(bytes: number, partitions = 1, keys?: number): Promise<NumberedQueue> {
    const payloads = this.#payloads.get(bytes) ?? new Payloads(bytes, this.#poolBytes)
    this.#payloads.set(bytes, payloads)
    // A client process that replaces a failed one must not reuse its queues.
    const name = `queue-${process.pid}-${this.#queues.length}`
    const created = new NumberedQueue(await this.#driver.createQueue(name, partitions), payloads, keys)
    this.#queues.push(created)
    return created
  }
}

/** Publishes one message at a time, and returns the time of each call. */
async function publishPaced(target: NumberedQueue, messages: number, intervalMs: number): Promise<number[]> {
  const publishedAt: number[] = []
  while (publishedAt.length < messages) {
    publishedAt.push(performance.now())
    await Promise.all([sleep(intervalMs), target.publish()])
  }
  return publishedAt
}
