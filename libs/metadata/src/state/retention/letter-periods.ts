import { hasFeature } from '@sluice/domain'
import { level10OverrideOf } from '../../compat/retention-override.js'
import type {
  ConsumerInfo,
  RetentionOverride,
  SharedRetentionKey,
  TopicInfo,
} from '../../entities/entities.js'
import { neededMsIn, periodMsIn } from '../../entities/group-periods.js'
import { ownPeriodMsOf } from '../../entities/own-retention.js'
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
  return longestAmongOwners(state, writer, (owner) => groupFailureRetentionMsOf(state, owner, letterTopic))
}

/** Returns the period that `expiredRetentionMs` gives the dead letters of a writer's expired jobs. */
export function expiredRetentionMsOf(state: MetadataState, writer: Writer): number | undefined {
  return longestAmongOwners(state, writer, ({ leases }) => leases?.expiredRetentionMs)
}

/** Returns the longer of a group's period for a dead-letter topic and that topic's own, if the group has one. */
export function groupFailureRetentionMsOf(
  state: MetadataState,
  group: ConsumerInfo,
  letterTopic: TopicInfo,
): number | undefined {
  const override = retentionOverrideOf(state, letterTopic, 'retentionMs')
  if (periodMsIn(group, letterTopic.name, 'retentionMs') === undefined || override === 'removed')
    return undefined
  const ownMs = override === 'replaced' ? null : ownPeriodMsOf(letterTopic, 'retentionMs')
  return Math.max(neededMsIn(group, letterTopic.name, 'retentionMs'), ownMs ?? 0)
}

export function retentionOverrideOf(
  { settings }: MetadataState,
  topic: TopicInfo,
  key: SharedRetentionKey,
): RetentionOverride | undefined {
  return hasFeature(settings.featureLevel, 'longestRetention')
    ? topic.retentionOverrides?.[key]
    : level10OverrideOf(topic, key)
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
