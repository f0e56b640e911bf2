import Type from 'typebox'
import { optional } from '../definition/fields.js'
import { defineOperation } from '../definition/operation.js'
import { validated } from '../definition/request.js'
import { Count, DateTime, List, Nullable, Strict, Success, Text, TopicName } from '../definition/response.js'
import { choice } from '../definition/value-types.js'
import { LagIsUpperBound } from './shared/consumer-lag.js'
import { GroupName } from './shared/group.js'
import { ANY_GROUP_NAME, kafkaAfter, KafkaNext, KafkaUnavailable } from './shared/kafka-group.js'
import { Problem } from './shared/problem.js'

const GroupStats = Strict({
  group: GroupName,
  protocol: Type.Enum(['sluice', 'kafka'], { description: 'The protocol that the members use.' }),
  topic: Nullable(TopicName),
  ack: Nullable(Text('The acknowledgement mode, or `null` for a Kafka group.')),
  state: Type.Enum(['active', 'inactive', 'paused', 'blocked', 'rebalancing'], {
    description:
      'A group is `inactive` if it has no live member, and `blocked` if dead letters block a key or a partition. Only a Kafka group can be `rebalancing`.',
  }),
  members: Nullable(
    Count(
      'Number of live members. It is `null` if there is at least one, but the members are anonymous: only those of Kafka groups and of groups with `order: partition` have names.',
    ),
  ),
  last_seen_at: Nullable(DateTime('The time of the last request of a member, or `null` for a Kafka group.')),
  lag: Nullable(Count('The consumer lag in messages.')),
  lag_is_upper_bound: LagIsUpperBound,
  oldest_age_ms: Nullable(
    Count('The age of the oldest unacknowledged message in milliseconds, or `null` if there is no lag.'),
  ),
  consume_rate: Nullable(
    Type.Number({ description: 'Messages finished per second in about the last 30 seconds.' }),
  ),
  in_flight: Nullable(Count('With `ack: each`: messages whose lease has not expired.')),
  backing_off: Nullable(Count('With `ack: each`: nacked messages that are waiting for a retry.')),
  dead_letters: Nullable(Count("With `ack: each`: the group's messages in its dead-letter topic.")),
  expired_letters: Type.Optional(
    Count('The part of `dead_letters` whose jobs expired. Absent if there are none.'),
  ),
  dead_letter_topic: Nullable(Text("With `ack: each`: the name of the group's dead-letter topic.")),
  problems: List(Problem, 'The problems of the group in this topic, as in `GET /overview`.'),
})

export const listGroupStats = defineOperation({
  method: 'GET',
  path: '/group-stats',
  servedBy: 'read-manager',
  scopes: ['view'],
  retry: 'idempotent',
  tag: 'Consumer groups',
  summary: 'List consumer group statistics',
  description:
    'Returns the state, lag and problems of every consumer group, including those of Kafka clients. A value is `null` if it does not apply or is unknown, for example while a partition has no leader.',
  request: validated(
    {
      query: {
        group: optional(ANY_GROUP_NAME, 'Returns only the groups with this name.'),
        kafka_groups: optional(
          choice(['all', 'recent']),
          'With `recent`, each coordinator reports only its Kafka groups in use and up to 100 others, which suits polling. The default is `all`.',
        ),
        kafka_after: kafkaAfter,
      },
    },
    ({ group, kafka_groups, kafka_after }) => ({
      group,
      isRecentOnly: kafka_groups === 'recent',
      kafkaAfter: kafka_after,
    }),
  ),
  response: Success({
    groups: List(
      GroupStats,
      'One entry for each topic that a group consumes, ordered by name. A Kafka group without a topic has one entry.',
    ),
    kafka_omitted: Type.Optional(
      Count('With `kafka_groups=recent`: the number of Kafka groups that were left out.'),
    ),
    kafka_next: KafkaNext,
    kafka_unavailable: KafkaUnavailable,
  }),
})
