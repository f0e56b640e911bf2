import { setTimeout as sleep } from 'node:timers/promises'
import { machineMs, type Period } from '../../tail/span.js'
import { CONCURRENCY } from '../workloads.js'
import { DeliveryCheck } from './delivery-check.js'
import type { NumberedQueue } from './numbered-queue.js'

export interface Phase {
  readonly perSecond: number
  readonly seconds: number
}

/**
 * Publishes to an idle worker at each phase's rate, without waiting for responses.
 * @returns the jobs of the last phase, from the publish call to the handler
 * @throws Error when a publish fails, or a message is lost or invented
 */
export async function publishAtRates(
  target: NumberedQueue,
  phases: readonly Phase[],
  stallMs: number,
): Promise<Period[]> {
  const counts = phases.map(({ perSecond, seconds }) => Math.ceil(perSecond * seconds))
  const publishedAt = new Float64Array(counts.reduce((sum, count) => sum + count, 0))
  const check = new DeliveryCheck(target.payloads, publishedAt.length)
  const { handle, onError } = check
  const worker = await target.queue.startWorker({ handle, onError, prefetch: CONCURRENCY, order: 'any' })
  let last: Promise<unknown> | undefined
  for (const [phase, count] of counts.entries()) {
    // The schedule drifts by one interval, or every job would meet a server's timers at the same few offsets.
    const intervalMs = (1000 / phases[phase]!.perSecond) * (1 + 1 / count)
    const startMs = performance.now()
    for (let sent = 0; sent < count; sent++) {
      const waitMs = startMs + sent * intervalMs - performance.now()
      if (waitMs > 0) await sleep(waitMs)
      check.throwIfFailed()
      publishedAt[target.published] = performance.now()
      last = target.publish().catch(onError)
    }
  }
  await last
  await check.untilHandled(stallMs)
  await worker.stop()
  check.throwIfFailed()
  const first = publishedAt.length - counts.at(-1)!
  return Array.from(publishedAt.subarray(first), (at, index) => ({
    fromMs: machineMs(at),
    toMs: machineMs(check.handledAt[first + index]),
  }))
}
