import type { TopicName } from './ids.js'

/** The topic in which Kafka's consumer groups keep their members and offsets. */
export const GROUP_LOG = 'kafka:groups' as TopicName

/** Returns true for a topic that Sluice keeps for itself. Clients cannot name one, because it has a colon. */
export function isInternalTopic(name: string): boolean {
  return name.includes(':')
}
