import type { BrokerStats } from '@sluice/contracts'
import type { MetadataState } from '@sluice/metadata'
import { CLOCK_TOLERANCE_MS, JUMP_HOLD_MS } from '@sluice/service'
import type { BrokerClock } from '../broker-queries.js'
import { reportsOf, type Snapshot } from '../snapshot.js'
import { durationText } from './amount-text.js'
import type { Problem } from './problem.js'

/** The thresholds of the alert SluiceClockSkew. */
const CLOCK = { skewMsMax: 1000, offsetMsMax: 500 }
/** The threshold of the alert SluiceScheduledMessagesLate. */
const LATENESS_MS_MAX = 10_000

type Clocks = ReadonlyMap<number, BrokerClock | undefined>

/** @param jumpMs a jump that is in doubt. A clock that has made it may well be right. */
export function clockProblems(
  snapshot: Snapshot,
  clocks: Clocks,
  state: MetadataState,
  jumpMs: number | undefined,
): readonly Problem[] {
  const reports = reportsOf(snapshot).map(({ stats }) => stats)
  const [heldMs] = reports.flatMap(({ heldJumpMs }) => heldJumpMs ?? [])
  const [contestedMs] = reports.flatMap(({ contestedJumpMs }) => contestedJumpMs ?? [])
  const rightSkews = [jumpMs, heldMs, contestedMs && -contestedMs]
  return [
    ...(heldMs === undefined ? contestedJump(clocks, state, contestedMs) : heldJump(clocks, heldMs)),
    ...skewProblems(clocks, state, (skewMs) => rightSkews.some((ms) => agrees(skewMs, ms))),
    ...setBack(reports.flatMap(({ appendLead }) => appendLead ?? [])),
  ]
}

function heldJump(clocks: Clocks, sizeMs: number): readonly Problem[] {
  const ids = brokersAt(clocks, sizeMs)
  if (ids.length === 0) return []
  return [
    {
      kind: 'clock_jump',
      severity: 'warning',
      summary: `The cluster time is about to jump ${jumpText(sizeMs)}, to ${clocksText(ids)}`,
      detail: `Sluice accepts a jump once it has lasted ${durationText(JUMP_HOLD_MS)}. If the new time is wrong, correct the clocks now, and check their time server or hypervisor. Delayed messages can be late meanwhile.`,
    },
  ]
}

function contestedJump(clocks: Clocks, state: MetadataState, sizeMs: number | undefined): readonly Problem[] {
  if (sizeMs === undefined) return []
  const [jumped, stayed] = [brokersAt(clocks, 0), brokersAt(clocks, -sizeMs)]
  const isAnySilent = state.brokers().some(({ id }) => clocks.get(id) === undefined)
  if (jumped.length === 0 || (stayed.length === 0 && !isAnySilent)) return []
  const witness = stayed.length > 0 ? clocksText(stayed) : 'the clock of a broker that is not responding'
  return [
    {
      kind: 'clock_jump',
      severity: 'warning',
      summary: `The cluster time has jumped ${jumpText(sizeMs)} with ${clocksText(jumped)}`,
      detail: `It may be wrong, because ${witness} did not jump. Compare every machine's clock with an independent source, and correct those that differ from it.`,
    },
  ]
}

function setBack(leads: readonly NonNullable<BrokerStats['appendLead']>[]): readonly Problem[] {
  if (leads.length === 0) return []
  return [
    {
      kind: 'clock_set_back',
      severity: 'warning',
      summary: `The cluster's clock was set back by ${durationText(Math.max(...leads.map(({ sizeMs }) => sizeMs)))}`,
      detail:
        'Dedup windows, leases and backoffs keep their length. Delayed messages that were published while the time was ahead are late by that much, so reschedule them. This warning ends within a day.',
      topics: leads.flatMap(({ topics }) => topics),
    },
  ]
}

function agrees(aMs: number, bMs = Infinity): boolean {
  return Math.abs(aMs - bMs) <= CLOCK_TOLERANCE_MS
}

function brokersAt(clocks: Clocks, skewMs: number): readonly number[] {
  return [...clocks].flatMap(([id, clock]) => (agrees(skewMs, clock?.skewMs) ? id : []))
}

function clocksText(ids: readonly number[]): string {
  return `the ${ids.length === 1 ? 'clock of broker' : 'clocks of brokers'} ${ids.join(', ')}`
}

function jumpText(sizeMs: number): string {
  return `${durationText(Math.abs(sizeMs))} ${sizeMs > 0 ? 'ahead' : 'back'}`
}

function skewProblems(
  clocks: Clocks,
  state: MetadataState,
  mayBeRight: (skewMs: number) => boolean,
): readonly Problem[] {
  const skews = [...clocks].flatMap(([id, clock]) => (clock === undefined ? [] : { id, ms: clock.skewMs }))
  const voters = state
    .brokers()
    .filter(({ id }) => clocks.has(id) || state.healthCheck('broker', id)?.status !== 'dead')
  const isMajority = (some: readonly unknown[]): boolean => 2 * some.length > voters.length
  if (!isMajority(skews) || skews.some((one) => isMajority(skews.filter(({ ms }) => agrees(ms, one.ms)))))
    return skewedClocks(clocks, mayBeRight)
  skews.sort((a, b) => a.ms - b.ms)
  const [earliest, latest] = [skews[0]!, skews.at(-1)!]
  return [
    {
      kind: 'clock_skew',
      severity: 'warning',
      summary: `The brokers' clocks have no majority: broker ${latest.id} is ${durationText(latest.ms - earliest.ms)} ahead of broker ${earliest.id}`,
      detail:
        "Sluice cannot tell which clock is right, so the cluster time may be wrong. Check every machine's clock, and synchronise it with a time service such as chrony.",
    },
    ...skewedClocks(clocks, () => true),
  ]
}

function skewedClocks(clocks: Clocks, mayBeRight: (skewMs: number) => boolean): readonly Problem[] {
  return [...clocks].flatMap(([id, clock]) => {
    const skew = clock && skewText(mayBeRight(clock.skewMs) ? { ...clock, skewMs: 0 } : clock)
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
