import { BrokerError } from '@sluice/domain'

/** Returns whether a topic has the default name of a dead-letter topic, such as `orders.dead`. */
export function hasDeadLetterName(topic: string): boolean {
  return topic.endsWith('.dead')
}

/**
 * Returns the error for a request that names a topic which does not exist.
 * @param field the request field in which the client sent the topic
 */
export function topicNotFound(topic: string, field: string): BrokerError {
  const hint = hasDeadLetterName(topic)
    ? '; a dead-letter topic is created when its first dead letter arrives'
    : ''
  return new BrokerError('TOPIC_NOT_FOUND', `topic ${topic} does not exist${hint}`, { field })
}
