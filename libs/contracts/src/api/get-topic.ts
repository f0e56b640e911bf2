import Type from 'typebox'
import { defineOperation } from '../definition/operation.js'
import { List, Strict, Success, Text, TopicName } from '../definition/response.js'
import { topicDetails, topicInPath } from './shared/topic.js'

export const getTopic = defineOperation({
  method: 'GET',
  path: '/topics/{topic}',
  servedBy: 'write-manager',
  scopes: ['view', 'publish:{topic}', 'consume:{topic}'],
  retry: 'idempotent',
  tag: 'Topics',
  summary: 'Get a topic',
  description: 'Returns the partitions and settings of one topic.',
  request: topicInPath,
  response: Success({
    topic: TopicName,
    ...topicDetails,
    replicas: List(
      Strict({
        name: Text('Name of the partition.'),
        brokers: List(Type.Integer({ minimum: 1 }), 'Ids of the brokers that hold a replica.'),
      }),
      'The current replicas of each partition. Their number differs from `replication_factor` until a rebalance has added or removed replicas.',
    ),
    kafka_partitions: List(
      Strict({
        name: Text('Name of the partition.'),
        index: Type.Integer({
          minimum: 0,
          description: 'The number by which Kafka clients address the partition.',
        }),
      }),
      'The Kafka index of each partition that accepts messages.',
    ),
  }),
  example: { params: { topic: 'orders' } },
  errors: ['TOPIC_NOT_FOUND'],
})
