import { defineOperation } from '../definition/operation.js'
import { validated } from '../definition/request.js'
import { BareSuccess, Count, List, Strict, Text } from '../definition/response.js'
import { NextAfter, pageFields } from './shared/optional-pages.js'
import { topicParams } from './shared/topic.js'

export const listSources = defineOperation({
  method: 'GET',
  path: '/topics/{topic}/sources',
  servedBy: 'write-manager',
  scopes: ['admin:{topic}'],
  retry: 'idempotent',
  tag: 'Producers',
  summary: 'List sources',
  description:
    'Returns the sources, such as outbox tables, that have published to a topic with a `source` position.',
  request: validated({ params: topicParams, query: pageFields }, ({ topic, limit, after }) => ({
    topic,
    limit,
    after,
  })),
  response: BareSuccess({
    sources: List(
      Strict({
        id: Text('The id of the source.'),
        position: Count('The highest position that any partition has stored.'),
      }),
      'The sources, ordered by id.',
    ),
    next_after: NextAfter,
  }),
  example: { params: { topic: 'orders' } },
  errors: ['TOPIC_NOT_FOUND'],
})
