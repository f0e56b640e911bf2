import type { TopicName } from '@sluice/domain'
import { optional, required, type ValuesOf } from '../../definition/fields.js'
import { validated } from '../../definition/request.js'
import { Flag, Success } from '../../definition/response.js'
import { list, NAME } from '../../definition/value-types.js'
import { GroupName } from './group.js'
import { topicNameField } from './topic.js'

export const OTHER_TOPICS = list(NAME, 999)

export interface QueueRequest {
  readonly groupName: string
  /** Distinct, in the order of the request. */
  readonly topics: readonly TopicName[]
}

export const queueFields = {
  topic_name: topicNameField(),
  other_topics: optional(OTHER_TOPICS, "The queue's other topics. Each needs the same scopes as the first."),
  group: required(NAME, 'Name of the consumer group.'),
}

export function queueOf({
  topic_name,
  other_topics = [],
  group,
}: ValuesOf<typeof queueFields>): QueueRequest {
  return { groupName: group, topics: [...new Set([topic_name.topic, ...other_topics])] }
}

export const queueInBody = validated({ body: queueFields }, queueOf)
export const EXAMPLE_QUEUE = { topic_name: 'orders', group: 'billing' }
export const QUEUE_ERRORS = ['TOPIC_NOT_FOUND', 'GROUP_NOT_FOUND', 'GROUP_MISMATCH'] as const
export const QueuePause = Success({
  group: GroupName,
  paused: Flag("Whether the group is paused in all of the queue's topics."),
})
