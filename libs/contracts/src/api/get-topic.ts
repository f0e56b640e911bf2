import Type from 'typebox'
import { defineOperation } from '../definition/operation.js'
import { List, Positive, Strict, Success, Text, TopicName } from '../definition/response.js'
import { topicDetails, topicInPath, TopicLineage } from './shared/topic.js'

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
    topic_lineage: TopicLineage,
    purpose: Type.Optional(
      Type.Union([Type.String(), Type.Null()], {
        description:
          'The `topic_purpose` of the request that created the topic, or null if it had none. Absent if the topic was created before purposes were recorded.',
      }),
    ),
    unset_settings: List(
      Type.String(),
      'The settings that were never set, which `if_missing` can change. One that has a value took it from `default_retention`.',
    ),
    default_limits_keep_jobs: Type.Optional(
      Type.Literal(true, {
        description:
          'Present if the topic has limits from `default_retention`, and a worker group whose unfinished and failed jobs they keep.',
      }),
    ),
    // Only 0.10.0 reads this. Remove it in the release after 0.11.0.
    feature_level: Positive('The feature level of the cluster, for a client that may not read its settings.'),
    replicas: List(
      Strict({
        name: Text('Name of the partition.'),
        brokers: List(Type.Integer({ minimum: 1 }), 'Ids of the brokers that hold a replica.'),
      }),
      'The current replicas of each partition, including the internal one that holds delayed messages.',
    ),
    replication_settled: Type.Boolean({
      description:
        'Whether every partition has `replication_factor` replicas, and none is being moved. It does not say whether their brokers are running.',
    }),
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
    kafka_settings: Type.Record(Type.String(), Type.String(), {
      description:
        'The enforced settings that Kafka clients have changed and that no other field shows, such as `min.compaction.lag.ms`.',
    }),
  }),
  example: { params: { topic: 'orders' } },
  errors: ['TOPIC_NOT_FOUND'],
})
