import Type from 'typebox'
import { required } from '../definition/fields.js'
import { defineOperation } from '../definition/operation.js'
import { validated } from '../definition/request.js'
import { BareSuccess, Count, List, PartitionName, Strict, Text } from '../definition/response.js'
import { NAME } from '../definition/value-types.js'
import { topicParams } from './shared/topic.js'

export const getSource = defineOperation({
  method: 'GET',
  path: '/topics/{topic}/sources/{source_id}',
  servedBy: 'write-manager',
  scopes: ['publish:{topic}'],
  retry: 'idempotent',
  tag: 'Producers',
  summary: 'Get a source',
  description:
    "Returns a source's position in each partition, from which the source can tell that it or the cluster was restored.",
  request: validated(
    { params: { ...topicParams, source_id: required(NAME, 'The id of the source.') } },
    ({ topic, source_id }) => ({ topic, sourceId: source_id }),
  ),
  response: BareSuccess({
    partitions: List(
      Strict({
        partition: Type.Optional(PartitionName),
        position: Count('The highest position that the partition has stored.'),
        token: Text('The token of the request at that position.'),
      }),
      'The partitions that have stored messages of the source. The entry for delayed messages has no `partition`.',
    ),
  }),
  example: { params: { topic: 'orders', source_id: 'billing-export' } },
  errors: ['TOPIC_NOT_FOUND'],
})
