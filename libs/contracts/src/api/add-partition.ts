import { defineOperation } from '../definition/operation.js'
import { validated } from '../definition/request.js'
import { PartitionName, Success } from '../definition/response.js'
import { FORCE_KEY_MOVES, GROWTH_ERRORS, topicNameField } from './shared/topic.js'

export const addPartition = defineOperation({
  method: 'POST',
  path: '/partition',
  servedBy: 'write-manager',
  scopes: ['admin:{topic}'],
  retry: 'none',
  tag: 'Topics',
  summary: 'Add a partition',
  description:
    'Adds one partition to a topic. Keys stay in their partitions, so messages are only routed to the new partition if they have no key.',
  request: validated(
    { body: { topic_name: topicNameField(), force: FORCE_KEY_MOVES } },
    ({ topic_name: topic, force }) => ({ ...topic, force }),
  ),
  response: Success({ partition: PartitionName }),
  example: { body: { topic_name: 'orders' } },
  errors: GROWTH_ERRORS,
})
