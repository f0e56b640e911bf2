import { toProducerId } from '@sluice/domain'
import { required } from '../../definition/fields.js'
import { id } from '../../definition/value-types.js'
import { topicNameField } from './topic.js'

export const producerFields = {
  producer_id: required(id(toProducerId), 'The id that `POST /producer/register` returned.'),
  topic_name: topicNameField(),
}

export const EXAMPLE_PRODUCER = { producer_id: 1, topic_name: 'orders' }
export const PRODUCER_ERRORS = ['TOPIC_NOT_FOUND', 'PRODUCER_NOT_FOUND', 'PRODUCER_TOPIC_MISMATCH'] as const
