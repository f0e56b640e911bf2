import { type CommittedOffset, NO_OFFSET } from './group-record.js'
import type { TopicOffsets } from './stored-groups.js'

/** Returns a placeholder for each subscribed work queue in which a group has stored nothing. */
export function missingPlaceholders(
  stored: readonly TopicOffsets[],
  subscribed: Iterable<string | null>,
  queueIdOf: (topic: string) => string | undefined,
): CommittedOffset[] {
  const storedIds = new Set(stored.map(({ topicId }) => topicId))
  return [...subscribed].flatMap((topic) => {
    if (topic === null) return []
    const topicId = queueIdOf(topic)
    if (topicId === undefined || storedIds.has(topicId)) return []
    return {
      topicId,
      topic,
      partition: 0,
      offset: NO_OFFSET,
      leaderEpoch: -1,
      metadata: '',
      isPlaceholder: true,
    }
  })
}

/** Returns the offsets whose topic is subscribed again, without their `unsubscribedAt`. */
export function resubscribedOffsets(
  stored: readonly TopicOffsets[],
  subscribed: ReadonlySet<string | null>,
): CommittedOffset[] {
  return stored
    .filter(({ topic }) => subscribed.has(topic) || subscribed.has(null))
    .flatMap(({ partitions }) => [...partitions.values()])
    .filter(({ unsubscribedAt }) => unsubscribedAt !== undefined)
    .map((offset) => ({ ...offset, unsubscribedAt: undefined }))
}
