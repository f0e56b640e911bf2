import { required } from '../definition/fields.js'
import { defineOperation } from '../definition/operation.js'
import { validated } from '../definition/request.js'
import { Success } from '../definition/response.js'
import { NAME } from '../definition/value-types.js'
import { topicParams } from './shared/topic.js'

export const deleteSource = defineOperation({
  method: 'DELETE',
  path: '/topics/{topic}/sources/{source_id}',
  servedBy: 'write-manager',
  scopes: ['admin:{topic}'],
  retry: 'idempotent',
  tag: 'Producers',
  summary: 'Delete a source',
  description:
    'Removes the position of a source that is no longer used. If the source resends messages afterwards, they are stored again.',
  request: validated(
    { params: { ...topicParams, source_id: required(NAME, 'The id of the source.') } },
    ({ topic, source_id }) => ({ topic, sourceId: source_id }),
  ),
  response: Success({}),
  example: { params: { topic: 'orders', source_id: 'billing-export' } },
  errors: ['TOPIC_NOT_FOUND'],
})
