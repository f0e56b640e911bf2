import Type from 'typebox'
import { required } from '../definition/fields.js'
import { defineOperation } from '../definition/operation.js'
import { validated } from '../definition/request.js'
import { List, PartitionName, Strict, Success, Text } from '../definition/response.js'
import { consumerLag } from './shared/consumer-lag.js'
import { groupInTopic, GroupName, LeftBehind } from './shared/group.js'
import { ANY_GROUP_NAME, KafkaGroup, KafkaUnavailable, SluiceProtocol } from './shared/kafka-group.js'

const params = {
  group: required(
    ANY_GROUP_NAME,
    "Name of the consumer group. A Kafka group's name may have any characters.",
  ),
}

const assignments = {
  members: Type.Optional(
    List(
      Strict({
        member: Text('Name of the member.'),
        partitions: List(Type.String(), 'Names of the partitions that are assigned to the member.'),
      }),
      'With `order: partition`: the members and their partitions.',
    ),
  ),
  moves: Type.Optional(
    List(
      Strict({
        partition: PartitionName,
        from: Type.Optional(Text('The member that had the partition before.')),
        to: Text('The member that received the partition.'),
        at: Type.Integer({
          description: 'When the partition was reassigned, in milliseconds since the epoch.',
        }),
        why: Text('The reason for the reassignment.'),
      }),
      'With `order: partition`: recent partition reassignments.',
    ),
  ),
}

export const getGroup = defineOperation({
  method: 'GET',
  path: '/groups/{group}',
  servedBy: 'read-manager',
  scopes: ['view'],
  retry: 'idempotent',
  tag: 'Consumer groups',
  summary: 'Get a consumer group',
  description:
    'Returns the settings, positions and lag of a consumer group in each topic that it consumes. If Kafka clients use a group with this name, `kafka_group` has its members, offsets and lag.',
  request: validated({ params }, ({ group }): string => group),
  response: Success({
    group: GroupName,
    topics: List(
      Strict({
        protocol: SluiceProtocol,
        ...groupInTopic,
        ...consumerLag,
        ...assignments,
        left_behind: LeftBehind,
      }),
      'The topics that the group consumes. It is empty if only Kafka clients use the name.',
    ),
    kafka_group: Type.Optional(KafkaGroup),
    kafka_unavailable: KafkaUnavailable,
  }),
  example: { params: { group: 'billing' } },
  errors: ['GROUP_NOT_FOUND'],
})
