import { defineOperation } from '../definition/operation.js'
import { PartitionName, Success } from '../definition/response.js'
import { GROWTH_ERRORS, topicInBody } from './shared/topic.js'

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
  request: topicInBody,
  response: Success({ partition: PartitionName }),
  example: { body: { topic_name: 'orders' } },
  errors: GROWTH_ERRORS,
})
