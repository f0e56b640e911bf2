import type { ConsumerInfo, SharedRetentionKey, TopicInfo } from '../../entities/entities.js'
import { neededMsIn, periodMsIn } from '../../entities/group-periods.js'
import { isReplacedByGroup, ownPeriodMsOf } from '../../entities/own-retention.js'
import type { MetadataState } from '../metadata-state.js'
import { ownersOf } from '../replaced-groups.js'

/** The consumer that wrote a dead letter. */
interface Writer {
  readonly topic: string
  readonly consumerId: number
}

/** Returns how long a writer's failed jobs stay in a dead-letter topic, or `undefined` if no group's period ends them. */
export function failureRetentionMsOf(
  state: MetadataState,
  writer: Writer,
  letterTopic: TopicInfo,
): number | undefined {
  return longestAmongOwners(state, writer, (owner) => groupFailureRetentionMsOf(owner, letterTopic))
}

/** Returns the period that `expiredRetentionMs` gives the dead letters of a writer's expired jobs. */
export function expiredRetentionMsOf(state: MetadataState, writer: Writer): number | undefined {
  return longestAmongOwners(state, writer, ({ leases }) => leases?.expiredRetentionMs)
}

/** Returns the longer of a group's period for a dead-letter topic and that topic's own, if the group has one. */
export function groupFailureRetentionMsOf(group: ConsumerInfo, letterTopic: TopicInfo): number | undefined {
  if (periodMsIn(group, letterTopic.name, 'retentionMs') === undefined) return undefined
  return Math.max(
    neededMsIn(group, letterTopic.name, 'retentionMs'),
    appliedOwnMsOf(letterTopic, 'retentionMs'),
  )
}

/** Returns a topic's own period, or 0 if it has none or a lone group has replaced it. */
export function appliedOwnMsOf(topic: TopicInfo, key: SharedRetentionKey): number {
  return isReplacedByGroup(topic, key) ? 0 : (ownPeriodMsOf(topic, key) ?? 0)
}

/** After a split, several groups own the writer's jobs. Every one of them must have a period, and the longest applies. */
function longestAmongOwners(
  state: MetadataState,
  { topic, consumerId }: Writer,
  periodMsOf: (owner: ConsumerInfo) => number | undefined,
): number | undefined {
  const { running, replaced } = ownersOf(state, topic, consumerId)
  const longestMs = Math.max(...[...running, ...replaced].map((owner) => periodMsOf(owner) ?? Infinity))
  return Number.isFinite(longestMs) ? longestMs : undefined
}
