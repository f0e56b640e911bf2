import { type ProducerId, toProducerId } from '@sluice/domain'
import { optional } from '../definition/fields.js'
import { defineOperation } from '../definition/operation.js'
import { validated } from '../definition/request.js'
import { Positive, Success, TopicName } from '../definition/response.js'
import { id } from '../definition/value-types.js'
import { ephemeralField } from './shared/health.js'
import { type PurposeRequest, TOPIC_PURPOSE, topicNameField, type TopicRequest } from './shared/topic.js'

export interface RegisterProducerRequest extends TopicRequest, PurposeRequest {
  readonly isEphemeral: boolean
  readonly originalId: ProducerId | undefined
}

export const registerProducer = defineOperation({
  method: 'POST',
  path: '/producer/register',
  servedBy: 'write-manager',
  scopes: ['publish:{topic}'],
  retry: 'registration',
  tag: 'Producers',
  summary: 'Register a producer',
  description: 'Returns a new producer id for a topic, and creates the topic if it does not exist.',
  request: validated(
    {
      body: {
        topic_name: topicNameField(),
        ephemeral: ephemeralField,
        original_id: optional(
          id(toProducerId),
          'The first id of a producer that registers again. Each `message_id` is then deduplicated as if that producer had sent it.',
        ),
        topic_purpose: TOPIC_PURPOSE,
      },
    },
    ({ topic_name, ephemeral, original_id, topic_purpose }): RegisterProducerRequest => ({
      ...topic_name,
      isEphemeral: ephemeral,
      originalId: original_id,
      topicPurpose: topic_purpose,
    }),
  ),
  response: Success({ producer_id: Positive('The id to send with publish requests.'), topic: TopicName }),
  example: { body: { topic_name: 'orders' } },
  errors: ['REGISTRATION_LIMIT', 'PARTITION_LIMIT', 'NOT_ENOUGH_BROKERS'],
})
