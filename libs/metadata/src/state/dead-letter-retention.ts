import type { ConsumerInfo, TopicInfo } from '../entities/entities.js'
import { RETENTION_FIELDS } from '../entities/topic-settings.js'
import type { ClusterTables } from './tables.js'
import { withTopicChange } from './topic-change.js'

/**
 * Removes the default retention from a topic that was created before a consumer named it as its dead-letter topic.
 * @returns the changed topics
 */
export function keepDeadLetters(tables: ClusterTables, { leases }: ConsumerInfo): TopicInfo[] {
  const topic = leases && tables.topics.get(leases.deadLetterTopic)
  if (topic?.hasDefaultRetention !== true) return []
  const changed = withTopicChange(topic, {
    settings: Object.fromEntries(RETENTION_FIELDS.map((field) => [field, null])),
  })
  tables.topics.set(topic.name, changed)
  return [changed]
}
