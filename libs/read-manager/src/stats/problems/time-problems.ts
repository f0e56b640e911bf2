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
      summary: `The clock of broker ${id} differs from ${skew}`,
      detail:
        'Leases, delays and retention depend on it. Synchronise the clock of every machine with a time service such as chrony.',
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
  if (offsetMs > CLOCK.offsetMsMax) return `NTP by ${durationText(offsetMs)}`
  return skewMs > CLOCK.skewMsMax ? `the read manager's by ${durationText(skewMs)}` : undefined
}
