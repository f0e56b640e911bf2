import { FAILING_MESSAGES_MIN } from '@sluice/contracts'
import type { GroupStats } from '../group-stats.js'
import type { Trends } from '../history.js'
import { type GroupSnapshot, omittedGroups, type Snapshot } from '../snapshot.js'
import { counted, durationText, numberText } from './amount-text.js'
import type { Problem } from './problem.js'

type Finding = Omit<Problem, 'group' | 'topic'>
type LastMinute = ReturnType<Trends['lastMinute']>

/** How long a group without lag that has lost its members is reported. */
const RECENT_MS = 3_600_000
/** A lag is not reported as growing while its oldest message is younger than this. */
const GROWING_AGE_MS = 10_000
const STALLED_AGE_MS = 60_000
/** The lag of a group that has been inactive for this long is only a warning. */
const ABANDONED_MS = 7 * 24 * 3_600_000
/** Failures are often faster than successes, so a group is not failing until they have lasted this long. */
const FAILING_MS = 10_000
/** How long a group counts as failing after its last failure, unless messages wait for a retry. */
const FAILURE_RECENT_MS = 300_000
/** A handler counts as hung after two lease periods, but not before this time. */
const HUNG_MS_MIN = 60_000

export function groupProblem(
  group: GroupSnapshot,
  stats: GroupStats,
  lastMinute: LastMinute,
  now: number,
): Problem | undefined {
  const finding =
    inactive(group, stats, now) ??
    blocked(stats) ??
    failing(group, stats) ??
    stalled(stats, lastMinute) ??
    hung(group, stats) ??
    growing(stats, lastMinute)
  if (finding === undefined || stats.topic === null) return undefined
  return { ...finding, group: stats.group, topic: stats.topic }
}

/** Returns true if a group looks stalled, but the history is still too short to tell. */
export function mayBeStalled(stats: GroupStats, lastMinute: LastMinute): boolean {
  return lastMinute === undefined && (stats.consume_rate ?? 0) === 0 && hasUnattendedBacklog(stats)
}

export function idleGroups(snapshot: Snapshot): readonly Problem[] {
  const count = omittedGroups(snapshot, 'idle')
  if (count === 0) return []
  return [
    {
      kind: 'idle_groups',
      severity: 'warning',
      summary: `${counted(count, 'idle group is', 'idle groups are')} not monitored`,
      detail:
        'There are so many idle groups that only the most recently active ones are checked. Delete the groups that are no longer used.',
    },
  ]
}

function inactive({ kafka }: GroupSnapshot, stats: GroupStats, now: number): Finding | undefined {
  const { state, last_seen_at: lastSeenAt } = stats
  const silentMs = lastSeenAt === null ? kafka?.idleMs : now - Date.parse(lastSeenAt)
  // While a partition has no leader, workers back off and their requests may not be recorded.
  if (stats.lag === null) return undefined
  const hasLag = stats.lag > 0
  const hasJustLeft = kafka === undefined && (silentMs ?? Infinity) < RECENT_MS
  if (state !== 'inactive' || !(hasLag || hasJustLeft)) return undefined
  const silence = silentMs === undefined ? '' : `Its last request was ${durationText(silentMs)} ago. `
  const remedy =
    kafka === undefined
      ? 'Start a worker, or delete the group'
      : 'Start a Kafka consumer, or delete the Kafka group'
  return {
    kind: 'group_inactive',
    severity: hasLag && (silentMs ?? 0) < ABANDONED_MS ? 'error' : 'warning',
    summary: `Group ${nameOf(stats)} has no live member`,
    detail: `${silence}${backlogText(stats)} ${remedy} if it is no longer used.`,
  }
}

function blocked(stats: GroupStats): Finding | undefined {
  if (stats.state !== 'blocked') return undefined
  return {
    kind: 'group_blocked',
    severity: 'error',
    summary: `Group ${nameOf(stats)} is blocked by a dead letter`,
    detail: `${backlogText(stats)} Later messages of the same key or partition wait until you redrive or discard it in ${stats.dead_letter_topic!}.`,
  }
}

function failing({ attempts = [] }: GroupSnapshot, stats: GroupStats): Finding | undefined {
  const successAgeMs = Math.min(...attempts.map((one) => one.successAgeMs ?? Infinity))
  const failures = attempts.flatMap((one) => one.failures ?? [])
  const failed = failures.flatMap((one) => one.deliveryAgesMs).filter((ageMs) => ageMs < successAgeMs)
  if (stats.state === 'paused' || failed.length < FAILING_MESSAGES_MIN) return undefined
  const failingMs = Math.min(Math.max(...failures.map((one) => one.firstAgeMs)), successAgeMs)
  const isCurrent = (stats.backing_off ?? 0) > 0 || failures.some((one) => one.lastAgeMs < FAILURE_RECENT_MS)
  if (failingMs < FAILING_MS || !isCurrent) return undefined
  return {
    kind: 'group_failing',
    severity: 'error',
    summary: `All messages of group ${nameOf(stats)} fail`,
    detail: `No attempt has succeeded for ${durationText(failingMs)}. ${backlogText(stats)} Check the errors of the workers. To keep messages from using up their attempts, pause the group.`,
  }
}

function hung({ consumer, positions }: GroupSnapshot, stats: GroupStats): Finding | undefined {
  if (consumer?.leases === undefined) return undefined
  const longestMs = Math.max(...Array.from(positions.values(), (position) => position?.inFlightMs ?? 0))
  if (longestMs < Math.max(2 * consumer.leases.leaseMs, HUNG_MS_MIN)) return undefined
  return {
    kind: 'handler_hung',
    severity: 'warning',
    summary: `A handler of group ${nameOf(stats)} may be hung`,
    detail: `A worker has held the lease of a message for ${durationText(longestMs)}. ${backlogText(stats)} Restart the worker and set handlerTimeoutMs. If handlers need this long, raise the group's lease_ms.`,
  }
}

function hasUnattendedBacklog(stats: GroupStats): boolean {
  if (stats.state === 'paused' || (stats.oldest_age_ms ?? Infinity) < STALLED_AGE_MS) return false
  // A slow handler or a long backoff is not a stall.
  return (stats.in_flight ?? 0) === 0 && (stats.lag ?? 0) > (stats.backing_off ?? 0)
}

function stalled(stats: GroupStats, lastMinute: LastMinute): Finding | undefined {
  if (lastMinute?.consumed !== 0 || !hasUnattendedBacklog(stats)) return undefined
  if (lastMinute.lags.includes(0)) return undefined
  const advice =
    (stats.backing_off ?? 0) > 0
      ? 'Messages are failing and waiting for a retry. Check the errors of the workers.'
      : 'Check that its workers fetch and acknowledge messages.'
  return {
    kind: 'group_stalled',
    severity: 'error',
    summary: `Group ${nameOf(stats)} has finished no message for a minute`,
    detail: `${backlogText(stats)} ${advice}`,
  }
}

function growing(stats: GroupStats, lastMinute: LastMinute): Finding | undefined {
  if (lastMinute === undefined || (stats.oldest_age_ms ?? 0) < GROWING_AGE_MS) return undefined
  const { lags } = lastMinute
  // The lowest lag of each third of the minute must rise, which neither a burst nor a fluctuation achieves.
  const [early = 0, middle = 0, late = 0] = [0, 1, 2].map((third) =>
    Math.min(
      ...lags.slice(Math.floor((third * lags.length) / 3), Math.floor(((third + 1) * lags.length) / 3)),
    ),
  )
  if (early === 0 || middle <= early || late <= middle) return undefined
  const advice =
    stats.state === 'paused'
      ? 'The group is paused.'
      : 'Messages arrive faster than the group finishes them. Add workers, or check for slow or failing handlers.'
  return {
    kind: 'lag_growing',
    severity: 'warning',
    summary: `The lag of group ${nameOf(stats)} is growing`,
    detail: `${backlogText(stats)} A minute ago, the lag was ${numberText(lags[0]!)}. ${advice}`,
  }
}

/** Groups of different topics often have the same name. */
function nameOf({ group, topic }: GroupStats): string {
  return `${group} in ${topic!}`
}

function backlogText({ topic, lag, oldest_age_ms: ageMs }: GroupStats): string {
  if (lag === null) return `Its lag in ${topic!} is unknown.`
  if (lag === 0) return `It has no lag in ${topic!}.`
  const age = ageMs === null ? '' : `, and the oldest is ${durationText(ageMs)} old`
  return `Its lag in ${topic!} is ${counted(lag, 'message', 'messages')}${age}.`
}
