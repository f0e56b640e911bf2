import Type from 'typebox'
import { withDefault } from '../definition/fields.js'
import { defineOperation } from '../definition/operation.js'
import { validated } from '../definition/request.js'
import { BareSuccess, Count, List, Nullable, PartitionName, Strict, Text } from '../definition/response.js'
import { integer, NAME } from '../definition/value-types.js'
import { topicParams } from './shared/topic.js'

export const listKeys = defineOperation({
  method: 'GET',
  path: '/topics/{topic}/keys',
  servedBy: 'read-manager',
  scopes: ['consume:{topic}'],
  retry: 'idempotent',
  tag: 'Topics',
  summary: 'List the keys with the largest backlog',
  description:
    'Returns the message keys for which a consumer group has the most waiting messages, largest backlog first.',
  request: validated(
    {
      params: topicParams,
      query: {
        group: withDefault(NAME, 'workers', 'A consumer group with `order: fair` or `order: key`.'),
        limit: withDefault(integer({ min: 1, max: 100 }), 20, 'Maximum number of keys to return.'),
      },
      input: ({ query }) => query ?? {},
    },
    ({ topic, group, limit }) => ({ topic, group, countMax: limit }),
  ),
  response: BareSuccess({
    keys: List(
      Strict({
        key: Type.Optional(Nullable(Text('The key, or `null` for the messages without one.'))),
        key_base64: Type.Optional(Text('In place of `key`, if that is not valid UTF-8.')),
        partition: PartitionName,
        waiting: Count('Messages that wait for their first delivery or for a retry.'),
        active: Count('Messages that workers hold.'),
      }),
      'The keys that have unfinished messages.',
    ),
    uncounted: Count(
      'The newest messages, whose keys the group has not read yet. With `order: key`, it reads only as far as its workers need.',
    ),
  }),
  example: { params: { topic: 'orders' } },
  errors: ['TOPIC_NOT_FOUND', 'GROUP_NOT_FOUND'],
})
