// The limits on age, size and count that a topic has copied from the cluster's default. The topic's owner has not chosen
// them, so they delete no unfinished or failed job (ADR 89).
import { FEATURE_LEVELS } from '@sluice/domain'
import type { ConsumerInfo, RetentionSettings } from '../../entities/entities.js'
import { isWorkerGroup } from '../../entities/group-periods.js'
import { defaultKeysOf } from '../../entities/own-retention.js'
import type { MetadataState } from '../metadata-state.js'
import { isPartlyReplaced, sharesOf } from '../replaced-groups.js'

/** Returns none below the feature level at which they keep jobs, because they then act like the topic's own limits. */
export function inheritedLimitsOf(state: MetadataState, name: string): RetentionSettings {
  const topic = state.topic(name)
  if (topic === undefined || state.settings.featureLevel < FEATURE_LEVELS.inheritedLimits) return {}
  const keys = defaultKeysOf(topic).filter((key) => key !== 'retentionAckedMs')
  return Object.fromEntries(keys.map((key) => [key, topic.settings[key]]))
}

/** Returns a topic's consumers, without the groups whose successors have taken over all of their jobs. */
export function unreplacedConsumersOf(state: MetadataState, topic: string): readonly ConsumerInfo[] {
  return Array.from(state.consumersOf(topic), (id) => state.consumer(id)!).filter(
    (consumer) => sharesOf(state, consumer).length === 0 || isPartlyReplaced(state, consumer),
  )
}

/** Returns true if the topic has inherited limits, and a worker group whose jobs they keep. */
export function inheritedLimitsKeepJobs(state: MetadataState, topic: string): boolean {
  return (
    Object.keys(inheritedLimitsOf(state, topic)).length > 0 &&
    state
      .consumersOf(topic)
      .values()
      .some((id) => isWorkerGroup(state.consumer(id)!))
  )
}
