import type { ResponseOf } from '@sluice/contracts'
import { type GroupSnapshot, lagOf, totalOf } from './snapshot.js'

export type GroupStats = Omit<ResponseOf<'listGroupStats'>['groups'][number], 'problems'>

/** What is known about a consumer group besides its snapshot. Times are in milliseconds since the epoch. */
export interface GroupFacts {
  readonly now: number
  readonly lastSeenAt: number | undefined
  /** When the oldest unacknowledged message was appended. */
  readonly oldestAt: number | undefined
  readonly consumeRate: number | null
  readonly deadLetters: number | null
  readonly expiredLetters?: number
}

/** An idle member sends a request at least every 30 seconds, which is the longest long poll. */
const SILENCE_MS = 40_000

export function groupStats(group: GroupSnapshot, facts: GroupFacts): GroupStats {
  const { name, topic, consumer, kafka, positions } = group
  const { now, lastSeenAt, oldestAt, expiredLetters = 0 } = facts
  const leases = consumer?.leases
  const named = kafka?.memberCount ?? totalOf(group, 'members') ?? 0
  const isLive = named > 0 || hasAnonymousMember(group, facts)
  // A Kafka group that has committed no offset has no position from which to count.
  const lag = positions.size === 0 ? null : lagOf(group)
  const isBound =
    leases?.filter !== undefined &&
    [...positions.values()].some((one) => one !== undefined && one.lag > 0 && one.isScanned !== true)
  return {
    group: name,
    protocol: kafka === undefined ? 'sluice' : 'kafka',
    topic: topic ?? null,
    ack: consumer?.ack ?? null,
    state: stateOf(group, isLive),
    members: named === 0 && isLive ? null : named,
    last_seen_at: lastSeenAt === undefined ? null : new Date(lastSeenAt).toISOString(),
    lag,
    ...(isBound && { lag_is_upper_bound: true }),
    oldest_age_ms: oldestAt === undefined || lag === 0 ? null : Math.max(Math.round(now - oldestAt), 0),
    consume_rate: lag === null ? null : facts.consumeRate,
    in_flight: leases === undefined ? null : totalOf(group, 'inFlight'),
    backing_off: leases === undefined ? null : totalOf(group, 'backingOff'),
    dead_letters: facts.deadLetters,
    ...(expiredLetters > 0 && { expired_letters: expiredLetters }),
    dead_letter_topic: leases?.deadLetterTopic ?? null,
  }
}

function hasAnonymousMember(group: GroupSnapshot, { now, lastSeenAt, consumeRate }: GroupFacts): boolean {
  // Kafka consumers that assign partitions themselves commit offsets without joining the group.
  if (group.kafka !== undefined) return (consumeRate ?? 0) > 0
  // A worker with a long lease need not send anything while its handler runs.
  return now - (lastSeenAt ?? 0) < SILENCE_MS || (totalOf(group, 'inFlight') ?? 0) > 0
}

function stateOf(group: GroupSnapshot, isLive: boolean): GroupStats['state'] {
  if (group.consumer?.isPaused === true) return 'paused'
  if (!isLive) return 'inactive'
  if (group.kafka?.state.endsWith('Rebalance') === true) return 'rebalancing'
  return (totalOf(group, 'parked') ?? 0) > 0 ? 'blocked' : 'active'
}
