import Type from 'typebox'
import { defineOperation } from '../definition/operation.js'
import { NO_FIELDS } from '../definition/request.js'
import { Count, List, Nullable, Strict, Success, TopicName } from '../definition/response.js'

export const listTopicStats = defineOperation({
  method: 'GET',
  path: '/topic-stats',
  servedBy: 'read-manager',
  scopes: ['view'],
  retry: 'idempotent',
  tag: 'Topics',
  summary: 'List topic statistics',
  description:
    'Returns the size, throughput and consumer groups of every topic. A value is `null` if it is unknown, for example while a partition has no leader.',
  request: NO_FIELDS,
  response: Success({
    topics: List(
      Strict({
        topic: TopicName,
        partitions: Count('Number of partitions.'),
        replicas: Count(
          'The lowest number of replicas that any partition has, whether or not they are in sync.',
        ),
        leaderless: Count('Number of partitions that have no leader.'),
        under_replicated: Count('Number of partitions that have a leader, but lack a replica.'),
        messages: Nullable(
          Count('Number of retained messages, including those that compaction has removed.'),
        ),
        size_bytes: Nullable(
          Count('Size of the retained record batches in one replica, before compaction, in bytes.'),
        ),
        publish_rate: Nullable(
          Type.Number({ description: 'Messages published per second in about the last 30 seconds.' }),
        ),
        groups: Count('Number of consumer groups, including those of Kafka clients.'),
        lag: Nullable(Count('The highest lag of any of these groups.')),
      }),
      'The topics, ordered by name.',
    ),
  }),
})
