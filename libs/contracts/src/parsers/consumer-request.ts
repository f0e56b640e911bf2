import { type ConsumerId, toConsumerId, type TopicName } from '@sluice/domain'
import { type RequestFields, TOPIC_SPELLINGS } from '../request-fields.js'

export interface ConsumerRequest {
  readonly consumerId: ConsumerId
  readonly topic: TopicName
  /** The client's spelling, such as `topic_name` or `topic`, which errors repeat. */
  readonly topicField: string
}

export const CONSUMER_REQUEST_FIELDS = ['consumer_id', ...TOPIC_SPELLINGS] as const

export function consumerRequestOf(fields: RequestFields): ConsumerRequest {
  return {
    consumerId: toConsumerId(fields.value('consumer_id')),
    topic: fields.topic(),
    topicField: fields.topicField,
  }
}
