import { PENDING_TIMEOUT_MS } from '@sluice/contracts'
import { groupBy } from '../harness/grouping.js'
import type { ConsumerEvent, ConsumerHistory } from '../workload/history.js'

/** A crash loses the confirmations of the responses that arrive this close to it. */
const UNCONFIRMED_MS = 1000
/** The timeout begins before the response is sent, or at its latest renewal. */
const REDELIVERY_MS_MIN = PENDING_TIMEOUT_MS - 5000

/**
 * Omits what an `ack: auto` consumer received twice, or was told had been deleted after it had received it, because a
 * load balancer crashed before it confirmed the response (ADR 91).
 */
export function withoutUnconfirmed(consumer: ConsumerHistory, crashesMs: readonly number[]): ConsumerHistory {
  if (consumer.ack !== 'auto') return consumer
  const changes = new Map<ConsumerEvent, readonly ConsumerEvent[]>()
  const placed = consumer.events.filter((event) => event.kind !== 'empty')
  for (const events of groupBy(placed, ({ partition }) => partition).values()) {
    /** The earliest time at which each message may be redelivered. */
    const repeatsMs = new Map<string, number>()
    /** The offsets of the unconfirmed responses, including those that they reported as deleted. */
    let unconfirmedCount = 0
    let next = 0
    for (const [i, event] of events.entries()) {
      if (event.kind !== 'delivered') continue
      const { offset, value, atMs } = event
      const key = `${offset} ${value}`
      const before = events[i - 1]
      const report = before?.kind === 'skipped' ? before : undefined
      const count = Math.max(offset - next, 0)
      if (report !== undefined && report.count > count && report.count <= count + unconfirmedCount)
        changes.set(report, count > 0 ? [{ ...report, count }] : [])
      if (atMs >= (repeatsMs.get(key) ?? Infinity) && repeatsMs.delete(key)) changes.set(event, [])
      if (crashesMs.some((crashMs) => Math.abs(crashMs - atMs) <= UNCONFIRMED_MS)) {
        repeatsMs.set(key, atMs + REDELIVERY_MS_MIN)
        unconfirmedCount += 1 + (report?.count ?? 0)
      }
      next = Math.max(next, offset + 1)
    }
  }
  return { ...consumer, events: consumer.events.flatMap((event) => changes.get(event) ?? event) }
}
