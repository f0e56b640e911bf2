import { hasDeadLetterName } from '@sluice/domain'
import type { MetadataState } from '@sluice/metadata'

/**
 * Returns a sentence for a client that asked to redrive a source topic instead of its dead-letter topic, with a space
 * before it. Returns an empty string if the topic is itself a dead-letter topic.
 */
export function wrongTopicHint(state: MetadataState, topic: string): string {
  const isDeadLetterTopic =
    hasDeadLetterName(topic) || state.topics().some(({ name }) => deadLetterTopicsOf(state, name).has(topic))
  if (isDeadLetterTopic) return ''
  const names = [...deadLetterTopicsOf(state, topic)]
  const suggested = names.length === 0 ? `${topic}.dead` : names.join(' or ')
  return ` For the dead letters of topic ${topic}, name its dead-letter topic: ${suggested}.`
}

function deadLetterTopicsOf(state: MetadataState, topic: string): ReadonlySet<string> {
  return new Set(
    [...state.consumersOf(topic)].flatMap((id) => state.consumer(id)?.leases?.deadLetterTopic ?? []),
  )
}
