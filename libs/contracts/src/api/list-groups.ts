import Type from 'typebox'
import { defineOperation } from '../definition/operation.js'
import { validated } from '../definition/request.js'
import { List, Strict, Success } from '../definition/response.js'
import { groupInTopic, GroupName } from './shared/group.js'
import {
  kafkaAfter,
  KafkaGroupEntry,
  KafkaNext,
  KafkaUnavailable,
  SluiceProtocol,
} from './shared/kafka-group.js'
import { NextAfter, pageFields } from './shared/optional-pages.js'

export const listGroups = defineOperation({
  method: 'GET',
  path: '/groups',
  servedBy: 'read-manager',
  scopes: ['view'],
  retry: 'idempotent',
  tag: 'Consumer groups',
  summary: 'List consumer groups',
  description:
    'Returns the consumer groups of all topics, with their settings, and the groups of Kafka clients. `limit` and `after` apply to `groups`, and only the first of those pages has `kafka_groups`.',
  request: validated(
    { query: { ...pageFields, kafka_after: kafkaAfter } },
    ({ limit, after, kafka_after }) => ({ limit, after, kafkaAfter: kafka_after }),
  ),
  response: Success({
    groups: List(
      Strict({ group: GroupName, protocol: SluiceProtocol, ...groupInTopic }),
      'One entry for each topic that a group consumes.',
    ),
    next_after: NextAfter,
    kafka_groups: Type.Optional(
      List(KafkaGroupEntry, 'The groups of Kafka clients. Absent until the first one is used.'),
    ),
    kafka_next: KafkaNext,
    kafka_unavailable: KafkaUnavailable,
  }),
})
