import { CLOCK_TOLERANCE_MS } from '@sluice/service'
import type { BrokerClock } from '../broker-queries.js'
import { reportsOf, type Snapshot } from '../snapshot.js'
import { durationText } from './amount-text.js'
import type { Problem } from './problem.js'

/** The thresholds of the alert SluiceClockSkew. */
const CLOCK = { skewMsMax: 1000, offsetMsMax: 500 }
/** The threshold of the alert SluiceScheduledMessagesLate. */
const LATENESS_MS_MAX = 10_000

export function skewedClocks(clocks: ReadonlyMap<number, BrokerClock | undefined>): readonly Problem[] {
  return [...clocks].flatMap(([id, clock]) => {
    const skew = clock && skewText(clock)
    if (skew === undefined) return []
    return {
      kind: 'clock_skew',
      severity: 'warning',
      summary: `The clock of broker ${id} ${skew}`,
      detail: `Set the clock of its machine, and synchronise it with a time service such as chrony. While a broker's clock differs from the majority by over ${durationText(CLOCK_TOLERANCE_MS)}, the broker uses the cluster time and gives up its leaderships.`,
      broker_id: id,
    }
  })
}

export function lateSchedules(snapshot: Snapshot): readonly Problem[] {
  return reportsOf(snapshot)
    .flatMap(({ stats }) => stats.lateSchedules ?? [])
    .filter(({ latenessMs }) => latenessMs > LATENESS_MS_MAX)
    .sort((a, b) => b.latenessMs - a.latenessMs)
    .map(({ topic, latenessMs }) => ({
      kind: 'schedules_late',
      severity: 'warning',
      summary: `Scheduled messages of ${topic} are ${durationText(latenessMs)} late`,
      detail:
        "Unless many messages became due at once, check the brokers' databases, and that the topic's partitions have leaders.",
      topic,
    }))
}

function skewText({ skewMs, offsetMs }: BrokerClock): string | undefined {
  if (offsetMs > CLOCK.offsetMsMax) return `differs from NTP by ${durationText(offsetMs)}`
  if (Math.abs(skewMs) <= CLOCK.skewMsMax) return undefined
  return `is ${durationText(Math.abs(skewMs))} ${skewMs > 0 ? 'ahead of' : 'behind'} the cluster time`
}
