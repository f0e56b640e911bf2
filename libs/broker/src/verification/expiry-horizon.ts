import { DELAY_MS_MAX, hasFeature, RESULT_RETENTION_MS_DEFAULT, topicOfScheduleLog } from '@sluice/domain'
import { dedupWindowMsOf, type MetadataState } from '@sluice/metadata'

/** Allows for the duration of a comparison, for clock skew, and for an expiry that overlaps a change of settings. */
const MARGIN_MS = 60_000

/** No replica has expired the dedup keys and the tickets after these times. */
export interface ExpiryHorizon {
  readonly keysAfter: number
  readonly ticketsAfter: number
}

/** Each replica expires keys and tickets on its own schedule, and earlier settings may have kept them for less time. */
export function expiryHorizon(state: MetadataState, groupId: number, now: number): ExpiryHorizon {
  const name = state.partitionByGroup(groupId)?.topic ?? ''
  const topic = state.topic(name)
  if (topic === undefined) return { keysAfter: now, ticketsAfter: now }
  const groups = [...state.consumersOf(topicOfScheduleLog(name) ?? name)]
    .map((id) => state.consumer(id)!)
    .filter(({ groupName, leases }) => groupName !== undefined && leases !== undefined)
  const subjects = new Set(groups.map(({ id }) => `consumer/${id}`))
  const { featureLevel, featureLevelRaisedAt = -Infinity } = state.settings
  // An evicted event may have been a change of settings.
  const evictedUntil = state.auditEvictedUntil()
  let keysAfter = Math.max(now - dedupWindowMsOf(topic.settings), evictedUntil.cluster)
  // A group keeps the tickets from its creation on. Without any group, the default applies.
  let ticketsAfter = groups.reduce(
    (earliest, { createdAt, leases }) =>
      Math.min(
        earliest,
        Math.max(createdAt, now + MARGIN_MS - (leases!.resultRetentionMs ?? RESULT_RETENTION_MS_DEFAULT)),
      ),
    groups.length === 0 ? now + MARGIN_MS - RESULT_RETENTION_MS_DEFAULT : Infinity,
  )
  ticketsAfter = Math.max(ticketsAfter, featureLevelRaisedAt + MARGIN_MS, evictedUntil.groups + MARGIN_MS)
  for (const { kind, subject, at } of state.auditEvents())
    if (kind === 'topic-changed' && subject === `topic/${name}`) keysAfter = Math.max(keysAfter, at)
    else if (
      (kind === 'group-deleted' && groups.length === 0) ||
      (kind === 'consumer-changed' && subjects.has(subject))
    )
      ticketsAfter = Math.max(ticketsAfter, at + MARGIN_MS)
  if (!hasFeature(featureLevel, 'storedTickets')) return { keysAfter, ticketsAfter: Number.MAX_SAFE_INTEGER }
  // A delayed message's ticket has its due time, which does not show whether it preceded the raise.
  const storedFrom = ticketsStoredFrom(state)
  if (topicOfScheduleLog(name) !== undefined && topic.createdAt <= storedFrom)
    ticketsAfter = Math.max(ticketsAfter, storedFrom + DELAY_MS_MAX)
  return { keysAfter, ticketsAfter }
}

/** Returns true if replicas may have expired tickets after an earlier horizon, for example because they were suspended. */
export function isOutdated(earlier: ExpiryHorizon, current: ExpiryHorizon): boolean {
  return current.ticketsAfter - earlier.ticketsAfter >= MARGIN_MS
}

/** A replica of version 0.6.0 starts to store tickets with its first flush after the feature level is raised. */
function ticketsStoredFrom(state: MetadataState): number {
  const raise = state
    .auditEvents()
    .findLast(
      ({ kind, reason }) =>
        kind === 'feature-level-raised' &&
        !hasFeature(Number(/^from (\d+)/.exec(reason)?.[1]), 'storedTickets'),
    )
  const { featureLevelRaisedAt = -Infinity } = state.settings
  return (raise?.at ?? Math.min(featureLevelRaisedAt, state.auditEvictedUntil().cluster)) + MARGIN_MS
}
