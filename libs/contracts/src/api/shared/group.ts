import Type from 'typebox'
import { type Field, required } from '../../definition/fields.js'
import { Count, Flag, List, Positive, Strict, Text, TopicName } from '../../definition/response.js'
import { NAME } from '../../definition/value-types.js'
import { TOPIC_SPELLINGS } from '../../request-fields.js'
import { EffectiveSettings } from './consumer-settings.js'
import { topicNameField, type TopicRequest } from './topic.js'

export const groupParams = { group: required(NAME, 'Name of the consumer group.') }
export const GroupName = Text('Name of the consumer group.')

export const LeftBehind = Type.Optional(
  Strict(
    {
      delayed: Count('Jobs that are not due yet.'),
      waiting: Count('Jobs that wait for a worker or a retry.'),
      failed: Count('Failed jobs.'),
      accuracy: Type.Enum(['exact', 'at_least'], {
        description: '`at_least` if not all jobs could be examined in time.',
      }),
    },
    {
      description:
        'After a replacement with a narrower filter: the jobs of the old group that no new group has taken over.',
    },
  ),
)

export const groupInTopic = {
  topic: TopicName,
  consumer_id: Positive('The consumer id that all members of the group share in this topic.'),
  ack: Text('The acknowledgement mode: `auto`, `manual` or `each`.'),
  paused: Flag('Whether the consumer is paused.'),
  replaced_by: Type.Optional(
    List(GroupName, 'The groups that have replaced this one. Empty while the replacement is in progress.'),
  ),
  settings: EffectiveSettings,
}

const topicName = topicNameField()
export const optionalTopicName: Field<TopicRequest | undefined> = {
  ...topicName,
  description: 'The topic in which to change the group. The default is every topic that the group consumes.',
  isRequired: false,
  read: (input, name) =>
    input.pick(TOPIC_SPELLINGS).value === undefined ? undefined : topicName.read(input, name),
}
