import { delay, endedWithin, median, messageOf } from '@sluice/foundation'
import { countFrames } from '../../../simulation/network/frame-count.js'
import type { SimulatedNetwork } from '../../../simulation/network/simulated-network.js'

/** A client's pause after a failure that its library has not retried. */
const RETRY_MS = 100
/** Ten times the load that fits is ten seconds of work, or twenty at half of the throughput. A failover may add ten more. */
const DRAIN_LIMIT_MS = 30_000
/** Paced clients saturate nothing, so they leave no backlog. */
const PACED_DRAIN_LIMIT_MS = 2000

/** Sends one request of a client, and rejects if it fails. */
export type Request = () => Promise<unknown>

export interface Round {
  readonly completedCount: number
  /** The requests that had not ended in time after the load. */
  readonly stuckCount: number
  readonly errors: readonly unknown[]
  /** Completed requests per second, until the last request has ended. */
  readonly throughput: number
  readonly medianMs: number
  readonly slowestMs: number
  readonly durationMs: number
}

/** Each client sends one request after another for `offerMs`. Resolves when the last one has ended. */
export async function runRound(clients: readonly Request[], offerMs: number, pauseMs = 0): Promise<Round> {
  const startMs = performance.now()
  const latencies: number[] = []
  const errors: unknown[] = []
  let stuckCount = clients.length
  const loop = async (request: Request): Promise<void> => {
    for (let sentMs = startMs; sentMs < startMs + offerMs; sentMs = performance.now())
      try {
        await request()
        latencies.push(performance.now() - sentMs)
        if (pauseMs > 0) await delay(Math.max(0, sentMs + pauseMs - performance.now()))
      } catch (error) {
        errors.push(error)
        await delay(RETRY_MS)
      }
    stuckCount--
  }
  await endedWithin(clients.map(loop), offerMs + (pauseMs > 0 ? PACED_DRAIN_LIMIT_MS : DRAIN_LIMIT_MS))
  const durationMs = performance.now() - startMs
  return {
    completedCount: latencies.length,
    stuckCount,
    errors,
    throughput: (1000 * latencies.length) / durationMs,
    medianMs: latencies.length === 0 ? Infinity : median(latencies),
    slowestMs: latencies.reduce((most, ms) => Math.max(most, ms), 0),
    durationMs,
  }
}

export function describeRound({
  completedCount,
  durationMs,
  throughput,
  medianMs,
  slowestMs,
  stuckCount,
  errors,
}: Round): string {
  const failures = errors.length === 0 ? '' : `, ${errors.length} failed (${messageOf(errors[0])})`
  const stuck = stuckCount === 0 ? '' : `, ${stuckCount} stuck`
  return `${completedCount} requests in ${(durationMs / 1000).toFixed(1)} s, ${throughput.toFixed(1)} per second, median ${medianMs.toFixed(0)} ms, slowest ${slowestMs.toFixed(0)} ms${stuck}${failures}`
}

export interface Traffic {
  frames: number
  bytes: number
}

/** Returns the running totals of all connections that are opened from now on. */
export function countTraffic(network: SimulatedNetwork): Readonly<Traffic> {
  const traffic = { frames: 0, bytes: 0 }
  network.tap = () => (bytes) => {
    traffic.frames += countFrames(bytes)
    traffic.bytes += bytes.length
  }
  return traffic
}

export function trafficSince(before: Readonly<Traffic>, now: Readonly<Traffic>): Traffic {
  return { frames: now.frames - before.frames, bytes: now.bytes - before.bytes }
}
