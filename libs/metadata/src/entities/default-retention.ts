import { hadFeature, hasDeadLetterName, isInternalTopic, type TopicSettingsChange } from '@sluice/domain'
import type { ClusterSettings, RetentionSettings } from './entities.js'
import { RETENTION_FIELDS } from './topic-settings.js'

interface Cluster {
  readonly settings: ClusterSettings
  readonly consumers: {
    sendDeadLettersTo(topic: string): boolean
    letterOwnersOf(topic: string): ReadonlySet<number>
  }
}

/**
 * Returns the retention settings that a new topic takes from the cluster. One retention setting of its own replaces all
 * of them: each deletes independently, so an inherited one would delete what the topic's own is meant to keep.
 */
export function inheritedRetention(
  cluster: Cluster,
  topic: string,
  own: TopicSettingsChange = {},
): RetentionSettings {
  const { defaultRetention = {} } = cluster.settings
  if (Object.keys(defaultRetention).length === 0) return {}
  if (own.retentionByKey === true || RETENTION_FIELDS.some((field) => own[field] !== undefined)) return {}
  if (isInternalTopic(topic) || hasDeadLetterName(topic)) return {}
  // A dead letter that is in flight can still create the topic that its group has just left.
  const hasLetters = hadFeature(cluster.settings.featureLevel, 'inheritedLimits')
    ? cluster.consumers.letterOwnersOf(topic).size > 0
    : cluster.consumers.sendDeadLettersTo(topic)
  return hasLetters ? {} : defaultRetention
}
