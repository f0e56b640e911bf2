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

export const listGroups = defineOperation({
  method: 'GET',
  path: '/groups',
  servedBy: 'read-manager',
  scopes: ['view'],
  retry: 'idempotent',
  tag: 'Consumer groups',
  summary: 'List consumer groups',
  description:
    'Returns the consumer groups of all topics, with their settings, and the groups of Kafka clients.',
  request: validated(
    {
      query: { kafka_after: kafkaAfter },
      // Released programs may send other query fields, which are ignored.
      input: ({ query }) => ({
        kafka_after: (query as Record<string, unknown> | undefined)?.['kafka_after'],
      }),
    },
    ({ kafka_after }): { readonly kafkaAfter: string | undefined } => ({ kafkaAfter: kafka_after }),
  ),
  response: Success({
    groups: List(
      Strict({ group: GroupName, protocol: SluiceProtocol, ...groupInTopic }),
      'One entry for each topic that a group consumes.',
    ),
    kafka_groups: Type.Optional(
      List(KafkaGroupEntry, 'The groups of Kafka clients. Absent until the first one is used.'),
    ),
    kafka_next: KafkaNext,
    kafka_unavailable: KafkaUnavailable,
  }),
})
