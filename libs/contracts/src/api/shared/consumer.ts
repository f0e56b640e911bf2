import Type from 'typebox'
import { BrokerError, toConsumerId } from '@sluice/domain'
import { optional, required, type ValuesOf } from '../../definition/fields.js'
import { bodyOrQuery, validated } from '../../definition/request.js'
import { Flag, Positive, Text, TopicName } from '../../definition/response.js'
import { id, NAME, TIME, type ValueType } from '../../definition/value-types.js'
import { ACK_IDS } from '../../parsers/ack-request.js'
import type { ConsumerRequest } from '../../parsers/consumer-request.js'
import { shown } from '../../request-fields.js'
import { topicNameField } from './topic.js'

export const consumerFields = {
  consumer_id: required(id(toConsumerId), 'The id that `POST /consumer/register` returned.'),
  topic_name: topicNameField(),
}

export function consumerOf({ consumer_id, topic_name }: ValuesOf<typeof consumerFields>): ConsumerRequest {
  return { consumerId: consumer_id, ...topic_name }
}

export const consumerInBody = validated({ body: consumerFields }, consumerOf)
export const consumerInQuery = validated({ query: consumerFields, input: bodyOrQuery }, consumerOf)

export const ackIdsField = required(ACK_IDS, 'The `ack_id` of each message.')

export const memberField = optional(
  NAME,
  'With `order: partition`: a name for this worker. The partitions are divided among the workers that have a name.',
)

export type ConsumerStart =
  | { readonly kind: 'earliest' }
  | { readonly kind: 'latest' }
  | { readonly kind: 'time'; readonly ms: number }

/** Returns the type of a position that is one of these words or a time. */
export function position<const Word extends string>(
  words: readonly Word[],
): ValueType<{ readonly kind: Word } | { readonly kind: 'time'; readonly ms: number }> {
  return {
    schema: { anyOf: [{ type: 'string', enum: [...words] }, TIME.schema] },
    parse(value, field) {
      const kind = words.find((word) => word === value)
      if (kind !== undefined) return { kind }
      try {
        return { kind: 'time', ms: TIME.parse(value, field) }
      } catch (cause) {
        const message = `${field} must be ${words.join(', ')} or a time, not ${shown(value)}`
        throw new BrokerError('INVALID_REQUEST', message, { field, cause })
      }
    },
  }
}

export const ConsumerId = Positive('Id of the consumer.')
export const AlreadyFinished = Type.Optional(
  Type.Array(Text('An ack id.'), {
    description:
      'The messages whose jobs had already finished, so that the request did not change their outcome. Another attempt may have finished them, or an earlier try of this request.',
  }),
)
export const pauseFields = {
  consumer_id: ConsumerId,
  topic: TopicName,
  paused: Flag('Whether the consumer is now paused.'),
}

export const EXAMPLE_CONSUMER = { consumer_id: 1, topic_name: 'orders' }
export const EXAMPLE_LEASES = { ...EXAMPLE_CONSUMER, ack_ids: ['1.17.1.-AaPAYpDMLGSNRpWAAABrA'] }

export const CONSUMER_ERRORS = ['TOPIC_NOT_FOUND', 'CONSUMER_NOT_FOUND', 'CONSUMER_TOPIC_MISMATCH'] as const
export const LEASE_ERRORS = [...CONSUMER_ERRORS, 'PARTITION_NOT_FOUND', 'LEASE_EXPIRED'] as const
