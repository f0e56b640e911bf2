import type { ServerResponse } from 'node:http'
import { BrokerError, type Component } from '@sluice/domain'
import { Admission, type AdmissionLimits, type DropReason, noteLimitReached, Task } from '@sluice/foundation'
import type { Metrics } from './metrics/metrics.js'

/**
 * The limits of each kind of process. A request passes them in this order. Each wait is shorter than the timeout of its
 * caller, which therefore receives a rejection with the outcome `no`.
 */
export const ADMISSION_LIMITS = {
  /** Its lanes do not adapt, because it cannot see the topic in a request's body. */
  loadBalancer: {
    runningMax: 1024,
    lane: { min: 256, initial: 256, max: 256 },
    slowMs: Infinity,
    queuedMax: 16_384,
    waitMsMax: 14_000,
  },
  manager: {
    runningMax: 512,
    lane: { min: 4, initial: 16, max: 256 },
    slowMs: 2000,
    queuedMax: 8192,
    waitMsMax: 5000,
  },
  broker: {
    runningMax: 512,
    lane: { min: 8, initial: 32, max: 256 },
    slowMs: 2000,
    queuedMax: 8192,
    waitMsMax: 5000,
  },
} as const satisfies Record<string, AdmissionLimits>

/** A slice measures only the synchronous part of a cleanup, so their number is limited too. */
const CLEANUP_STEPS = 128

/** The error of a request that was dropped. It is not logged, because that would add to the overload. */
export class DroppedRequest extends BrokerError {}

/** Creates a process's queue for the requests that can wait, and its metrics. */
export function openAdmission(component: Component, limits: AdmissionLimits, metrics: Metrics): Admission {
  const dropped = new Map<string, Record<DropReason, number>>()
  const admission = new Admission(limits, (reason, operation) => {
    const counts = dropped.get(operation) ?? { full: 0, timeout: 0, abandoned: 0 }
    dropped.set(operation, counts)
    counts[reason]++
    if (reason === 'full')
      noteLimitReached({
        name: 'queued_requests',
        max: limits.queuedMax,
        remedy: `Further ${operation} requests fail with OVERLOADED, because one lane may fill only half of the queue. Send fewer at once.`,
      })
    const message = {
      full: `too many ${operation} requests are queued; retry later`,
      timeout: `the ${operation} request was not started within ${limits.waitMsMax} ms, because too many others are queued; retry later`,
      abandoned: `the ${operation} request was not started, because its caller has abandoned it`,
    }[reason]
    return new DroppedRequest('OVERLOADED', message, { component, outcome: 'no' })
  })
  metrics.gauge(
    'sluice_queued_requests',
    'Requests that are waiting for admission',
    () => admission.queuedCount,
  )
  metrics.counter(
    'sluice_dropped_requests_total',
    'Requests that were never started, by operation and reason: `full`, `timeout` or `abandoned`',
    () =>
      [...dropped].flatMap(([operation, counts]) =>
        Object.entries(counts).map(([reason, count]) => [{ operation, reason }, count] as const),
      ),
  )
  return admission
}

/** Returns a signal that aborts if the client disconnects before it has received the response. */
export function abandonmentOf(response: ServerResponse): AbortSignal {
  const controller = new AbortController()
  const abort = (): void => controller.abort(clientDisconnected())
  if (!response.destroyed)
    response.once('close', () => {
      if (!response.writableFinished) cleanUpInSlices(abort)
    })
  else if (!response.writableFinished) abort()
  return controller.signal
}

export function clientDisconnected(): DroppedRequest {
  return new DroppedRequest('TIMEOUT', 'the client has disconnected', { outcome: 'unknown' })
}

/** Ends the work for a client that has disconnected. A thousand can do so at once, so this runs in slices. */
export function cleanUpInSlices(cleanUp: () => void): void {
  const task = new Task('cleanup after disconnects')
  if (task.isDue(CLEANUP_STEPS)) void task.yield().then(cleanUp)
  else cleanUp()
}
